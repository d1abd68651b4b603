"""Django's own tests. Each app runs alone, so that a table that is refused costs only the tests of its app."""

import functools
import sys

import baseline
import dependencies
from trial import Server, Trial

APPS = [
    "basic",
    "lookup",
    "queries",
    "aggregation",
    "transactions",
    "many_to_many",
    "many_to_one",
    "one_to_one",
    "delete",
    "expressions",
    "annotations",
    "db_functions",
    "ordering",
    "update",
    "bulk_create",
    "select_for_update",
    "introspection",
    "timezones",
]


def run_app(trial: Trial, app: str, server: Server) -> baseline.Results:
    tests = dependencies.source_of("django") / "tests"
    for alias in ("default", "other"):
        server.empty_database(f"django_tests_{alias}")
        server.query(f"DROP DATABASE IF EXISTS django_tests_{alias}_run")
    results = trial.folder / "results"
    results.unlink(missing_ok=True)
    env = {
        "PYTHONPATH": str(dependencies.SOURCE / "recorders"),
        "PORT": str(server.port),
        "RESULTS": str(results),
        "APP": app,
    }
    flags = ["--settings=django_suite_settings", "--noinput", "--parallel=1"]
    trial.run(sys.executable, "runtests.py", *flags, app, env=env, cwd=tests, check=False)
    return baseline.read_results(results)


def run(trial: Trial) -> str:
    expected: list[str] = []
    results: baseline.Results = {}
    for app in trial.options.apps.split(",") if trial.options.apps else APPS:
        passing = baseline.passing_on_mysql(trial, app, functools.partial(run_app, trial, app))
        found = run_app(trial, app, trial.server)
        passed = sum(baseline.result_of(test, found).passed for test in passing)
        trial.note(f"== {app}: {passed} of {len(passing)}")
        expected += passing
        results |= found
    return baseline.judge(trial, expected, results, percent=99)
