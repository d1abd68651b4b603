"""The schema that Alembic migrates to, in the revision that REVISION names. As a program, it tries the constraints."""

import os
import sys
import unittest

import sqlalchemy as sql

SECOND = os.environ["REVISION"] == "2"
metadata = sql.MetaData()
authors = sql.Table(
    "authors",
    metadata,
    sql.Column("id", sql.Integer, primary_key=True),
    sql.Column("name", sql.String(100), nullable=False, unique=True, comment="as it's printed"),
)
tags = sql.Table("tags", metadata, sql.Column("id", sql.Integer, primary_key=True), sql.Column("label", sql.Text))
books = sql.Table(
    "books",
    metadata,
    sql.Column("id", sql.Integer, primary_key=True),
    sql.Column("title", sql.String(200 if SECOND else 50), nullable=False, index=SECOND),
    sql.Column("author_id", sql.ForeignKey("authors.id", ondelete="CASCADE"), nullable=False),
    sql.Column("price", sql.Numeric(8, 2), server_default="0"),
    sql.Column("state", sql.Enum("draft", "sold"), server_default="draft"),
    sql.Column("in_print", sql.Boolean, server_default=sql.true()),
    sql.Column("details", sql.JSON),
    sql.Column("created", sql.DateTime, server_default=sql.func.now()),
)
if SECOND:
    books.append_column(sql.Column("editor_id", sql.ForeignKey("authors.id", ondelete="SET NULL")))
book_tags = sql.Table(
    "book_tags",
    metadata,
    sql.Column("book_id", sql.ForeignKey("books.id", ondelete="CASCADE"), primary_key=True),
    sql.Column("tag_id", sql.ForeignKey("tags.id", ondelete="RESTRICT"), primary_key=True),
)


def try_constraints(connection: sql.Connection) -> None:
    check = unittest.TestCase()
    connection.execute(authors.insert(), [{"id": 1, "name": "Ada"}, {"id": 2, "name": "Bo"}])
    connection.execute(tags.insert().values(id=1, label="sea"))
    connection.execute(books.insert().values(id=1, title="Tides", author_id=1, editor_id=2, details={"pages": 90}))
    connection.execute(book_tags.insert().values(book_id=1, tag_id=1))
    for refused in (
        books.insert().values(title="Orphan", author_id=3),
        books.update().values(editor_id=3),
        authors.insert().values(name="Ada"),
        tags.delete(),
    ):
        check.assertRaises(sql.exc.IntegrityError, connection.execute, refused)
    connection.execute(authors.delete().where(authors.c.id == 2))
    found = connection.execute(sql.select(books.c.editor_id, books.c.state, books.c.details["pages"].as_integer()))
    check.assertEqual(found.all(), [(None, "draft", 90)])
    connection.execute(authors.delete())
    check.assertEqual([connection.execute(table.select()).all() for table in (books, book_tags)], [[], []])


if __name__ == "__main__":
    with sql.create_engine(sys.argv[1]).begin() as opened:
        try_constraints(opened)
