"""Statements as trees, which can be made smaller, and the steps that a round consists of."""

import dataclasses
import enum
from collections.abc import Callable, Iterable, Iterator


@dataclasses.dataclass(frozen=True)
class Sql:
    """A piece of a statement. An expression has a `label`: its operator, or the type of a leaf."""

    parts: tuple["Sql | str", ...]
    label: str = ""
    separator: str = ""  # If there is one, the parts are a list, and all but one may be dropped.
    is_aggregate: bool = False  # Then it must stay, or the query would return rows in no order.

    def __str__(self) -> str:
        return self.separator.join(map(str, self.parts))

    def is_leaf(self) -> bool:
        return not any(self.expressions())

    def expressions(self) -> Iterator["Sql"]:
        """Yields the expressions below this node, the outer ones first."""
        for part in self.parts:
            if isinstance(part, Sql):
                if part.label:
                    yield part
                yield from part.expressions()

    def reductions(self) -> Iterator["Sql"]:
        """Yields the trees that are one step smaller."""
        if self.label and not self.is_leaf() and not self.is_aggregate:
            yield from self.expressions()
            yield Sql(("1",))
        for at, part in enumerate(self.parts):
            before, after = self.parts[:at], self.parts[at + 1:]
            if self.separator and len(self.parts) > 1:
                yield dataclasses.replace(self, parts=before + after)
            if isinstance(part, Sql):
                for smaller in part.reductions():
                    yield dataclasses.replace(self, parts=(*before, smaller, *after))


def sql(*parts: Sql | str) -> Sql:
    return Sql(parts)


def listed(parts: Iterable[Sql | str], separator: str = ", ") -> Sql:
    return Sql(tuple(parts), separator=separator)


class Effect(enum.Enum):
    """What a statement may change."""

    NOTHING = enum.auto()
    SESSION = enum.auto()
    ROWS = enum.auto()
    SCHEMA = enum.auto()


@dataclasses.dataclass(frozen=True)
class Step:
    statement: Sql
    effect: Effect = Effect.NOTHING
    tables: tuple[str, ...] = ("t",)  # They are compared after a change. Each has a column `id` of distinct values.
    is_setup: bool = False  # Agreement on it does not count towards the rate.
    session: int = 0  # Any other is a further connection, whose statements are neither undone nor recorded.


def setting(statement: str) -> Step:
    return Step(sql(statement), Effect.SESSION, (), is_setup=True)


# Tells a generator the names and types that the columns of `t` have by now.
Describe = Callable[[], dict[str, str]]
