#!/usr/bin/env python3
"""record.py PORT SCRIPT...: writes the answers of a local MySQL 8.4 into scripts. It drops the database `test`."""
import sys
from pathlib import Path

import pymysql

# Warnings about InnoDB's statistics, or about deprecated or doubtful syntax. They report no loss of data.
ADVICE = {1025, 1235, 1287, 1681, 1831, 3005, 3135, 3719, 3720, 3778, 3986, 4095, 4096}


def text(cell: bytes | None) -> str:
    return "NULL" if cell is None else cell.decode(errors="replace").replace("\n", "\\n")


def answer(cursor: pymysql.cursors.Cursor, statement: str) -> list[str]:
    try:
        cursor.execute(statement)
    except pymysql.MySQLError as error:
        return [f"error {error.args[0]}"]
    lines = [" | ".join(map(text, row)).rstrip() for row in cursor.fetchall()]
    cursor.execute("SHOW WARNINGS")
    warns = any(level != b"Note" and int(code) not in ADVICE for level, code, _ in cursor.fetchall())
    return [line or "(empty)" for line in lines] + ["(warning)"] * warns


for path in sys.argv[2:]:
    cursor = pymysql.connect(host="127.0.0.1", port=int(sys.argv[1]), user="root", autocommit=True, conv={},
                             use_unicode=False, collation="utf8mb4_0900_ai_ci",
                             client_flag=pymysql.constants.CLIENT.MULTI_STATEMENTS).cursor()
    for statement in ("DROP DATABASE IF EXISTS test", "CREATE DATABASE test COLLATE utf8mb4_0900_ai_ci", "USE test"):
        cursor.execute(statement)
    lines = []
    for line in Path(path).read_text(encoding="utf-8").split("\n")[:-1]:
        if line.startswith("> "):
            lines += [line, *answer(cursor, line[2:])]
        elif not line or line.startswith("#"):
            lines.append(line)
    Path(path).write_text("".join(line + "\n" for line in lines), encoding="utf-8")
