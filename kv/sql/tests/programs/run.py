"""Runs real programs, unchanged, against a server that speaks MySQL's protocol.

The first run installs the programs under target/sql-programs, and each run leaves their output in its folder logs.
BIN names the folder of this project's programs, and MYSQL_BIN the folder of MySQL 8.4's.
"""

import argparse
import os
import signal
import sys

import dependencies


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", nargs="*", metavar="PROGRAM", help="the programs to run (default: all)")
    parser.add_argument("--port", type=int, help="a server on 127.0.0.1 to test (default: start a cluster)")
    parser.add_argument("--mysql-port", type=int, help="a MySQL 8.4 to compare with (default: start one if needed)")
    parser.add_argument("--apps", help="the apps of django-tests, separated by commas")
    parser.add_argument("-k", dest="filter", default="", help="pytest's filter for the tests of sqlalchemy")
    parser.add_argument("--new-baseline", action="store_true", help="run the suites on MySQL again")
    parser.add_argument("--timeout", type=int, default=1800, help="seconds for each command (default: 1800)")
    return parser.parse_intermixed_args()


def main() -> int:
    options = parse_options()
    python = dependencies.python()
    if sys.prefix != str(python.parent.parent):
        path = str(dependencies.SOURCE.parent / "interop")
        environment = {**os.environ, "PYTHONPATH": path, "PYTHONDONTWRITEBYTECODE": "1"}
        os.execve(python, [str(python), *sys.argv], environment)
    # This needs the packages that were installed above.
    import programs

    # Leaves by an exception, so that the servers are stopped.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("stopped"))
    return programs.run(options)


if __name__ == "__main__":
    sys.exit(main())
