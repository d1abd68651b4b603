#!/usr/bin/env python3
"""weights.py PORT FOLDER: writes the tables of kv/expr/src/datum/weights from WEIGHT_STRING of a local MySQL 8.4."""
import sys
from collections.abc import Iterator

import pymysql

Levels = list[list[int]]

UCA = "the Default Unicode Collation Element Table {}, (c) Unicode, Inc., under the Unicode License"
TABLES = {
    "0900_as_cs": UCA.format("9.0.0"),
    "unicode_520_ci": UCA.format("5.2.0"),
    "unicode_ci": UCA.format("4.0.0"),
    "general_ci": "one for each character of the Basic Multilingual Plane",
    **{f"latin1_{it}": "one for each character" for it in ("swedish_ci", "general_ci", "general_cs", "bin")},
}
QUERY = """WITH RECURSIVE n (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 255)
    SELECT code, HEX(WEIGHT_STRING(CONVERT(CHAR(code USING utf32) USING {}) COLLATE {}))
    FROM (SELECT %s * 65536 + a.i * 256 + b.i AS code FROM n a, n b) codes
    WHERE code NOT BETWEEN 0xd800 + 0 AND 0xdfff + 0 ORDER BY code"""


def collation(name: str) -> str:
    return name if name.startswith("latin1") else f"utf8mb4_{name}"


def characters(name: str) -> Iterator[tuple[int, Levels]]:
    """Yields each code point with its weights: a list for each level."""
    charset = collation(name).split("_")[0]
    planes, width = (1, 2) if charset == "latin1" else (17, 4)
    for plane in range(planes):
        cursor.execute(QUERY.format(charset, collation(name)), (plane,))
        for code, digits in cursor.fetchall():
            levels: Levels = [[]]
            for weight in (int(digits[at : at + width], 16) for at in range(0, len(digits), width)):
                if weight == 0 and name == "0900_as_cs":
                    levels.append([])
                else:
                    levels[-1].append(weight)
            yield code, levels


def advanced(levels: Levels, distance: int) -> Levels:
    return [levels[0][:-1] + [weight + distance for weight in levels[0][-1:]], *levels[1:]]


cursor = pymysql.connect(host="127.0.0.1", port=int(sys.argv[1]), user="root").cursor()
for name, origin in TABLES.items():
    runs: list[tuple[int, list[int], Levels]] = []
    for code, levels in characters(name):
        if runs:
            first, steps, base = runs[-1]
            if fitting := [step for step in steps if advanced(base, step * (code - first)) == levels]:
                runs[-1] = (first, fitting, base)
                continue
        runs.append((code, [0, 1], levels))
    with open(f"{sys.argv[2]}/{name}.txt", "w") as file:
        file.write(f"# @{'generated'} by testdata/mysql/weights.py. Stored keys contain these weights: never change them.\n")
        file.write(f"# The weights of {collation(name)}: {origin}.\n")
        for first, steps, levels in runs:
            weights = "/".join(",".join(f"{it:x}" for it in level) for level in levels)
            file.write(f"{first:x}{'=+'[steps[0]]}{weights}\n")
