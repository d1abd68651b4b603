"""Compares the results of a test suite with its results on MySQL."""

import collections
import dataclasses
import hashlib
import json
import pathlib
import re
from collections.abc import Callable

import dependencies
from trial import LOGS, Failure, Server, Trial


@dataclasses.dataclass(frozen=True)
class Result:
    """A line that a recorder wrote. A failure outside of a test has the name of its class, module or app."""

    test: str
    passed: bool
    message: str = ""
    sql: str = ""


Results = dict[str, Result]
# The name in the last line that a recorder writes, unless its run is cut short.
FINISHED = "(finished)"


def read_results(path: pathlib.Path) -> Results:
    """Keeps the first failure of a test that has several results, as one with subtests does."""
    results: Results = {}
    for line in path.read_text().splitlines() if path.exists() else []:
        result = Result(**json.loads(line))
        if result.test not in results or results[result.test].passed:
            results[result.test] = result
    return results


def passing_on_mysql(trial: Trial, part: str, run: Callable[[Server], Results]) -> list[str]:
    """The tests of one part of a suite that pass on MySQL. They are cached for the pinned versions."""
    key = hashlib.sha256((dependencies.REQUIREMENTS.read_text() + part).encode()).hexdigest()[:12]
    path = dependencies.TARGET / "baselines" / f"{trial.name}-{key}.txt"
    if trial.options.new_baseline or not path.exists():
        trial.note(f"taking the baseline of {part!r} from MySQL")
        results = run(trial.mysql())
        passing = sorted(test for test, result in results.items() if result.passed)
        if not passing or FINISHED not in results:
            raise Failure(f"MySQL gave no baseline for {part!r}: no test passed, or the run did not finish")
        path.parent.mkdir(exist_ok=True)
        path.write_text("".join(f"{test}\n" for test in passing))
    return path.read_text().splitlines()


def result_of(test: str, results: Results) -> Result:
    """A test that did not run gets the failure of the nearest thing that contains it."""
    name = test
    while name and name not in results:
        name = name.rpartition(".")[0]
    if name not in results:
        return Result(test, False, "did not run, as after a timeout: see the log")
    return dataclasses.replace(results[name], test=test)


def kind_of(message: str) -> str:
    """A message without the values that differ between failures of one kind."""
    first = message.partition("\n")[0]
    if first.startswith("AssertionError"):
        return "AssertionError: another answer than MySQL's"
    if first.lower().startswith("skipped"):
        return "skipped here but not on MySQL, as for the server's version or a feature that it lacks"
    return re.sub(r"(?<![(\w])\d+\b", "N", first)[:160]


def describe(failures: list[Result]) -> str:
    kinds = collections.defaultdict(list)
    for failure in failures:
        kinds[kind_of(failure.message)].append(failure)
    ordered = sorted(kinds.items(), key=lambda item: -len(item[1]))
    lines = [f"{len(group):5} {kind}" for kind, group in ordered]
    for kind, group in ordered:
        lines.append(f"\n== {len(group)}: {kind}")
        shown = set()
        for failure in group:
            lines.append(failure.test)
            for detail in (failure.message, failure.sql and f"SQL: {failure.sql}"):
                if detail and detail != kind and detail not in shown:
                    shown.add(detail)
                    lines.append(f"    {' '.join(detail.split())[:1500]}")
    return "".join(f"{line}\n" for line in lines)


def judge(trial: Trial, expected: list[str], results: Results, percent: int) -> str:
    """Demands that `percent` of the expected tests passed. A skipped test did not pass."""
    failures = [result for test in expected if not (result := result_of(test, results)).passed]
    path = LOGS / f"{trial.name}.failures"
    path.write_text(describe(failures))
    passed = len(expected) - len(failures)
    summary = f"{passed} of the {len(expected)} tests that pass on MySQL: {passed / len(expected):.2%}"
    if passed * 100 < percent * len(expected):
        raise Failure(f"{summary}, below {percent}%; failures by kind are in {path.name}")
    return summary
