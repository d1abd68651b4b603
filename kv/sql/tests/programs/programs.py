"""The list of programs, and the loop that runs them."""

import argparse
import contextlib
import functools
import pathlib
import sys
import tempfile
import time
import traceback
from collections.abc import Callable

import alembic_project
import django_project
import django_suite
import dumps
import launch
import node_projects
import sqlalchemy_suite
import wordpress
from trial import LOGS, Server, Trial

# Each returns a summary, or raises an exception.
PROGRAMS: dict[str, Callable[[Trial], str]] = {
    "django": django_project.run,
    "alembic": alembic_project.run,
    "knex": node_projects.run,
    "sequelize": node_projects.run,
    "typeorm": node_projects.run,
    "drizzle": node_projects.run,
    "wordpress": wordpress.run,
    "mysqldump": dumps.run,
    "django-tests": django_suite.run,
    "sqlalchemy": sqlalchemy_suite.run,
}


def passes(trial: Trial) -> bool:
    start = time.monotonic()
    try:
        passed, summary = True, PROGRAMS[trial.name](trial)
    except Exception as error:  # noqa: BLE001 - the other programs still have to run
        trial.note(traceback.format_exc())
        passed, summary = False, f"{' '.join(str(error).split())[:300]} (see {trial.log.name})"
    print(f"{'ok' if passed else 'FAILED':6} {trial.name:12} {time.monotonic() - start:4.0f} s  {summary}", flush=True)
    return passed


def run(options: argparse.Namespace) -> int:
    if unknown := [name for name in options.programs if name not in PROGRAMS]:
        sys.exit(f"unknown program {unknown[0]}: choose from {', '.join(PROGRAMS)}")
    LOGS.mkdir(exist_ok=True)
    results = []
    with contextlib.ExitStack() as stack:
        server = Server(options.port) if options.port else launch.tinysql(stack)

        @functools.cache
        def mysql() -> Server:
            found = Server(options.mysql_port) if options.mysql_port else launch.mysql(stack)
            [(version,)] = found.query("SELECT VERSION()")
            if not str(version).startswith("8.4.") or "tiny" in str(version).lower():
                raise ValueError(f"the server to compare with is {version}, not MySQL 8.4")
            if found.query("SELECT CONVERT_TZ(NOW(), 'UTC', 'Europe/Berlin')") == [(None,)]:
                raise ValueError("MySQL lacks its time zone tables: load them with mysql_tzinfo_to_sql")
            return found

        for name in options.programs or PROGRAMS:
            with tempfile.TemporaryDirectory() as folder, (LOGS / f"{name}.log").open("w") as log:
                results.append(passes(Trial(name, options, server, mysql, pathlib.Path(folder), log)))
    return 0 if all(results) else 1
