"""SQLAlchemy's suite for dialects, with MySQL's dialect and the driver mysqlclient."""

import functools
import sys

import baseline
import dependencies
from trial import Server, Trial

DATABASE = "sqlalchemy_suite"


def run_suite(trial: Trial, server: Server) -> baseline.Results:
    source = dependencies.source_of("sqlalchemy")
    for suffix in ("_test_schema_2", "_test_schema", ""):
        server.empty_database(DATABASE + suffix)
    results = trial.folder / "results"
    results.unlink(missing_ok=True)
    env = {"PYTHONPATH": str(dependencies.SOURCE / "recorders"), "RESULTS": str(results), "DATABASE": DATABASE}
    flags = [
        f"--dburi=mysql+mysqldb://root@127.0.0.1:{server.port}/{DATABASE}?charset=utf8mb4",
        "--maxfail=0",
        "--tb=line",
        *("-p", "sqlalchemy_recorder", "-p", "no:cacheprovider", "-k", trial.options.filter),
    ]
    trial.run(sys.executable, "-m", "pytest", "test/dialect/test_suite.py", *flags, env=env, cwd=source, check=False)
    return baseline.read_results(results)


def run(trial: Trial) -> str:
    expected = baseline.passing_on_mysql(trial, trial.options.filter, functools.partial(run_suite, trial))
    return baseline.judge(trial, expected, run_suite(trial, trial.server), percent=98)
