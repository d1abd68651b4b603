"""No command, flag, key, route, metric or field of a release is gone."""

import unittest

from interface import interface
from servers import TESTDATA


class Interface(unittest.TestCase):
    maxDiff = None

    def test_everything_that_was_released_is_still_there(self):
        released = set((TESTDATA / "interface.txt").read_text().splitlines())
        self.assertEqual(sorted(released - set(interface())), [])
