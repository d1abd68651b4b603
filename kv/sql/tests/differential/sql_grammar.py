"""Expands templates such as `ABS({number})` into random trees."""

import dataclasses
import random
import re
from collections.abc import Mapping, Sequence

from sql_columns import Type
from sql_tree import Sql, listed

Rules = Mapping[str, Sequence[str]]
SYMBOL = re.compile(r"\{([a-z_]+)(\+?)\}")


def choices(text: str) -> list[str]:
    """Splits alternatives that are separated by `;`."""
    return [" ".join(it.split()) for it in text.split(";")]


class Grammar:
    """A symbol stands for one of its `words`, `leaves` or `operations`; `{symbol+}` for a list of up to three.

    Words are plain syntax. Leaves are literals, or made of words and other leaves. Operations are chosen while depth
    is left.
    """

    def __init__(self, rng: random.Random, columns: Mapping[str, Type], words: Rules, leaves: Rules,
                 operations: Rules) -> None:
        self.rng, self.columns, self.words, self.leaves, self.operations = rng, columns, words, leaves, operations

    def expand(self, template: str, depth: int, label: str = "") -> Sql:
        parts: list[Sql | str] = []
        end = 0
        for match in SYMBOL.finditer(template):
            items = [self.symbol(match[1], depth) for _ in range(self.rng.randint(1, 3) if match[2] else 1)]
            parts += [template[end:match.start()], listed(items) if match[2] else items[0]]
            end = match.end()
        return Sql((*parts, template[end:]), label)

    def symbol(self, name: str, depth: int) -> Sql:
        if name in self.words:
            return self.expand(self.rng.choice(self.words[name]), depth)
        if name.endswith("_column"):
            return self.column(name.removesuffix("_column"))
        is_operation = name in self.operations and (name not in self.leaves or (depth > 0 and self.rng.random() < 0.55))
        template = self.rng.choice((self.operations if is_operation else self.leaves)[name])
        if alias := SYMBOL.fullmatch(template):
            return self.symbol(alias[1], depth)
        if not is_operation:
            return self.expand(template, 0, name.replace("_", " "))
        # The name of a function may be a word, too.
        template = re.sub(r"^\{(\w+)\}(?=\()", lambda it: self.rng.choice(self.words[it[1]]), template)
        tree = self.expand(template, depth - 1, operator_of(template))
        return dataclasses.replace(tree, is_aggregate=name == "aggregate")

    def column(self, domain: str) -> Sql:
        """Returns a column of a domain, or a literal if the table has none."""
        names = [name for name, kind in self.columns.items() if kind.domain == domain]
        if not names:
            return self.symbol(f"{domain}_literal", 0)
        name = self.rng.choice(names)
        return Sql((name,), re.sub(r"\(.*\)", "", self.columns[name].definition))


def operator_of(template: str) -> str:
    """Returns a name for the outermost operator: `ABS()` for a function, and otherwise its keywords."""
    if function := re.match(r"\w+\(", template):
        return f"{function[0]})"
    named = re.sub(r"\{(compared|arithmetic|bitwise)\}", r"\1", template)
    return " ".join(re.sub(r"[(),]", " ", SYMBOL.sub("", named)).split())
