"""A test runner for Django that records the result of each test."""
# Django is not installed where types are checked.
# mypy: disable-error-code="import-not-found, import-untyped, misc"

import os
import re
import unittest
from typing import TYPE_CHECKING

from django.test.runner import DiscoverRunner
from result_lines import record, record_end, record_error

if TYPE_CHECKING:
    from _typeshed import OptExcInfo


def name_of(test: unittest.TestCase) -> str:
    """A subtest has the name of its test, and a failure of `setUpClass` that of its class."""
    fixture = re.fullmatch(r"\w+ \((.*)\)", test.id())
    return fixture[1] if fixture else test.id().partition(" ")[0]


def record_failure(test: unittest.TestCase, info: "OptExcInfo | None") -> None:
    if info and info[1]:
        record_error(name_of(test), info[1])


class Recorder(unittest.TextTestResult):
    def addSuccess(self, test: unittest.TestCase) -> None:
        record(name_of(test), True)
        super().addSuccess(test)

    def addSkip(self, test: unittest.TestCase, reason: str) -> None:
        # A skipped subtest says nothing about the rest of its test.
        if not hasattr(test, "test_case"):
            record(name_of(test), False, f"skipped: {reason}")
        super().addSkip(test, reason)

    def addError(self, test: unittest.TestCase, err: "OptExcInfo") -> None:
        record_failure(test, err)
        super().addError(test, err)

    def addFailure(self, test: unittest.TestCase, err: "OptExcInfo") -> None:
        record_failure(test, err)
        super().addFailure(test, err)

    def addSubTest(self, test: unittest.TestCase, subtest: unittest.TestCase, err: "OptExcInfo | None") -> None:
        record_failure(test, err)
        super().addSubTest(test, subtest, err)


class Runner(DiscoverRunner):
    def get_resultclass(self) -> type[Recorder]:
        return Recorder

    def run_tests(self, *labels: object, **options: object) -> object:
        try:
            failures = super().run_tests(*labels, **options)
        except Exception as error:
            record_error(os.environ["APP"], error)
            raise
        record_end()
        return failures
