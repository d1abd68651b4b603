"""The relations that the sample project of each migration tool declares."""

from trial import Trial, expect

# A table, its column, the table that it refers to, and what happens when a row of that is deleted.
FOREIGN_KEYS = [
    ("book_tags", "book_id", "books", "CASCADE"),
    ("book_tags", "tag_id", "tags", "RESTRICT"),
    ("books", "author_id", "authors", "CASCADE"),
    ("books", "editor_id", "authors", "SET NULL"),
]


def foreign_keys(trial: Trial, database: str) -> None:
    """Demands that the server lists exactly these."""
    found = trial.server.query(
        "SELECT k.TABLE_NAME, k.COLUMN_NAME, k.REFERENCED_TABLE_NAME, r.DELETE_RULE "
        "FROM information_schema.KEY_COLUMN_USAGE k JOIN information_schema.REFERENTIAL_CONSTRAINTS r "
        "ON r.CONSTRAINT_SCHEMA = k.CONSTRAINT_SCHEMA AND r.CONSTRAINT_NAME = k.CONSTRAINT_NAME "
        f"WHERE k.TABLE_SCHEMA = '{database}' AND k.REFERENCED_TABLE_NAME IS NOT NULL"
    )
    expect("foreign keys", sorted(found), FOREIGN_KEYS)


def definitions(trial: Trial, database: str) -> list[object]:
    tables = trial.server.query("SHOW TABLES", database)
    return [trial.server.query(f"SHOW CREATE TABLE `{table}`", database) for (table,) in tables]
