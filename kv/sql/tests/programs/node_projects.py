"""Knex, Sequelize, TypeORM and Drizzle. Each has a script in the folder node, with the steps that are run here."""

import shutil

import dependencies
import relations
from trial import Trial, expect


def run(trial: Trial) -> str:
    shutil.copytree(dependencies.SOURCE / "node", trial.folder, dirs_exist_ok=True)
    (trial.folder / "node_modules").symlink_to(dependencies.node_modules())
    database = trial.server.empty_database(f"{trial.name}_library")

    def step(name: str) -> None:
        env = {"PORT": str(trial.server.port), "DATABASE": database}
        trial.run(dependencies.program("node", "Node.js 26"), f"{trial.name}.cjs", name, env=env)

    step("migrate")
    relations.foreign_keys(trial, database)
    before = relations.definitions(trial, database)
    step("migrateAgain")
    expect("tables after the second run", relations.definitions(trial, database), before)
    step("use")
    relations.foreign_keys(trial, database)
    return "migrated, no change in the second run, constraints hold"
