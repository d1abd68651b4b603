"""Alembic generates two migrations from SQLAlchemy's models, applies them, and must then find no difference."""

import re
import shutil
import sys

import dependencies
import relations
from trial import Trial, expect


def run(trial: Trial) -> str:
    database = trial.server.empty_database("alembic_library")
    url = f"mysql+mysqldb://root@127.0.0.1:{trial.server.port}/{database}?charset=utf8mb4"

    def alembic(*arguments: str, revision: int = 2) -> str:
        return trial.run(sys.executable, "-m", "alembic", *arguments, env={"REVISION": str(revision)})

    def configure(name: str, setting: str, replacement: str) -> None:
        path = trial.folder / name
        text, count = re.subn(f"(?m)^{setting} = .*$", replacement, path.read_text())
        expect(f"lines of {name} that set {setting}", count, 1)
        path.write_text(text)

    alembic("init", "migrations")
    shutil.copy(dependencies.SOURCE / "alembic_schema/shelf.py", trial.folder)
    configure("alembic.ini", "sqlalchemy.url", f"sqlalchemy.url = {url}")
    configure("migrations/env.py", "target_metadata", "from shelf import metadata as target_metadata")
    for revision in (1, 2):
        alembic("revision", "--autogenerate", f"--message=revision {revision}", revision=revision)
        alembic("upgrade", "head", revision=revision)
        alembic("check", revision=revision)
    before = relations.definitions(trial, database)
    alembic("upgrade", "head")
    expect("tables after the second run", relations.definitions(trial, database), before)
    relations.foreign_keys(trial, database)
    trial.run(sys.executable, "shelf.py", url, env={"REVISION": "2"})
    return "two generated migrations, no change afterwards, constraints hold"
