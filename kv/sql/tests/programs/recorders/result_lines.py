"""Appends results to the file that RESULTS names, one at a time, so that a run that is cut short keeps them."""

import json
import os
import traceback


def record(test: str, passed: bool, message: str = "", sql: str = "") -> None:
    with open(os.environ["RESULTS"], "a") as results:
        print(json.dumps({"test": test, "passed": passed, "message": message, "sql": sql}), file=results)


def record_error(test: str, error: BaseException) -> None:
    """Records the server's own error with its statement, if that is what led to `error`."""
    cause: BaseException | None = error
    while cause:
        # SQLAlchemy's own errors have the driver's traceback too.
        for frame, _ in [] if hasattr(cause, "orig") else traceback.walk_tb(cause.__traceback__):
            if frame.f_globals.get("__name__") == "MySQLdb.connections" and frame.f_code.co_name == "query":
                sql = bytes(frame.f_locals["query"]).decode(errors="replace")
                record(test, False, f"{type(cause).__name__}: {cause}", sql)
                return
        cause = cause.__cause__ or cause.__context__
    record(test, False, f"{type(error).__name__}: {error}")


def record_end() -> None:
    record("(finished)", False)
