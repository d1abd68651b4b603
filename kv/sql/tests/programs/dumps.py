"""Carries a database from MySQL and from MariaDB into the server and back, each time with that system's mysqldump."""

import contextlib
import dataclasses
import pathlib

import dependencies
import launch
import pymysql
from trial import Server, Trial, expect

RELATIONS = ["writers", "books", "loans", "totals", "sold", "active"]
# These ask for what all three kinds of server describe in the same words.
CATALOG = {
    "tables": "SELECT TABLE_NAME, TABLE_TYPE, TABLE_COMMENT FROM information_schema.TABLES WHERE TABLE_SCHEMA",
    "keys": "SELECT TABLE_NAME, CONSTRAINT_NAME, ORDINAL_POSITION, COLUMN_NAME, REFERENCED_TABLE_NAME, "
    "REFERENCED_COLUMN_NAME FROM information_schema.KEY_COLUMN_USAGE WHERE TABLE_SCHEMA",
    "indexes": "SELECT TABLE_NAME, INDEX_NAME, SEQ_IN_INDEX, COLUMN_NAME, NON_UNIQUE, SUB_PART "
    "FROM information_schema.STATISTICS WHERE TABLE_SCHEMA",
}
RULES = (
    "SELECT CONSTRAINT_NAME, UPDATE_RULE, DELETE_RULE "
    "FROM information_schema.REFERENTIAL_CONSTRAINTS WHERE CONSTRAINT_SCHEMA = DATABASE()"
)
REFUSED = [
    "INSERT INTO books (writer_id, number) VALUES (99, 1)",
    "INSERT INTO writers (name) VALUES ('O''Brien')",
    "UPDATE books SET price = -1",
    "DELETE FROM writers WHERE id = 3",
]


@dataclasses.dataclass
class Database:
    server: Server
    name: str

    def __post_init__(self) -> None:
        self.server.empty_database(self.name)

    def rows(self, sql: str) -> list[tuple[object, ...]]:
        return sorted(self.server.query(sql, self.name), key=repr)

    def contents(self) -> dict[str, object]:
        queries = {f"rows of {name}": f"SELECT * FROM {name}" for name in RELATIONS}
        queries |= {name: f"{sql} = DATABASE()" for name, sql in CATALOG.items()}
        found: dict[str, object] = {name: self.rows(sql) for name, sql in queries.items()}
        # The two rules mean the same, and a dump may leave out either.
        found["rules"] = repr(self.rows(RULES)).replace("NO ACTION", "RESTRICT")
        return found

    def refuses(self, sql: str) -> bool:
        try:
            self.rows(sql)
        except pymysql.MySQLError as error:
            # A duplicate, the two ends of a foreign key, and a check as MySQL and MariaDB number it.
            return error.args[0] in (1062, 1451, 1452, 3819, 4025)
        return False

    def try_constraints(self) -> None:
        for sql in REFUSED:
            expect(f"{self.name} refuses {sql}", self.refuses(sql), True)
        self.rows("DELETE FROM writers WHERE id = 1")
        self.rows("UPDATE writers SET id = 30 WHERE id = 3")
        expect(f"mentors in {self.name}", self.rows("SELECT mentor_id FROM writers"), [(None,), (None,)])
        for table in ("books", "loans"):
            expect(f"{table} in {self.name}", self.rows(f"SELECT writer_id FROM {table}"), [(30,)])


@dataclasses.dataclass
class Tools:
    trial: Trial
    client: str | pathlib.Path
    dumper: str | pathlib.Path

    def load(self, file: pathlib.Path, into: Database) -> None:
        self.trial.run(
            self.client, *into.server.client_flags(), "--default-character-set=utf8mb4", into.name, stdin=file
        )

    def copy(self, source: Database, into: Database, *flags: str) -> None:
        file = self.trial.folder / f"{source.name}.sql"
        output = self.trial.run(
            self.dumper, *source.server.client_flags(), f"--result-file={file}", *flags, source.name
        )
        self.trial.note(file.read_text(errors="replace"))
        # mysqldump reports some statements that fail, and still ends with 0.
        expect("mysqldump's complaints", output, "")
        self.load(file, into)
        found = into.contents()
        for name, expected in source.contents().items():
            expect(f"{name} in {into.name}", found[name], expected)


def round_trip(kind: str, home: Server, tools: Tools) -> None:
    original = Database(home, f"dump_{kind}_original")
    loaded = Database(tools.trial.server, f"dump_{kind}_loaded")
    returned = Database(home, f"dump_{kind}_returned")
    tools.load(dependencies.SOURCE / "dumps.sql", original)
    tools.copy(original, loaded)
    tools.copy(loaded, returned)
    tools.copy(loaded, returned, "--single-transaction", "--routines", "--events", "--hex-blob")
    for database in (original, loaded, returned):
        database.try_constraints()


def run(trial: Trial) -> str:
    round_trip("mysql", trial.mysql(), Tools(trial, launch.mysql_program("mysql"), launch.mysql_program("mysqldump")))
    client, dumper = (dependencies.program(name, "mariadb-client") for name in ("mariadb", "mariadb-dump"))
    with contextlib.ExitStack() as stack:
        round_trip("mariadb", launch.mariadb(stack), Tools(trial, client, dumper))
    return "MySQL's and MariaDB's dumps, in and out, with the same rows and constraints"
