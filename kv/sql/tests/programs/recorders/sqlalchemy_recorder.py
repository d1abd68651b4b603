"""A plugin for pytest that records the result of each of SQLAlchemy's tests."""
# pytest is not installed where types are checked.
# mypy: disable-error-code="import-not-found, untyped-decorator"

import os
import re

import pytest
from result_lines import record, record_end, record_error


def pytest_collection() -> None:
    """Gives the two further databases of the suite our prefix."""
    # The suite's conftest.py has to choose the copy of SQLAlchemy first.
    from sqlalchemy.testing import config

    for holder in (config, *config.Config.all_configs()):  # type: ignore[no-untyped-call]
        for name in ("test_schema", "test_schema_2"):
            setattr(holder, name, f"{os.environ['DATABASE']}_{name}")


def pytest_runtest_makereport(item: pytest.Item, call: pytest.CallInfo[None]) -> None:
    # The name of a class ends with the server's version.
    test = re.sub(r"_mysql\+mysqldb[^:]*", "", item.nodeid.partition("::")[2]).replace("::", ".")
    if call.excinfo:
        record_error(test, call.excinfo.value)
    elif call.when == "call":
        record(test, True)


def pytest_sessionfinish(exitstatus: int) -> None:
    if exitstatus in (pytest.ExitCode.OK, pytest.ExitCode.TESTS_FAILED):
        record_end()
