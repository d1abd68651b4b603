"""Expands the templates of command_templates.py into commands, and mangles some of them."""

import random
import re
from collections.abc import Sequence

from command_templates import FAMILIES, GROWTH, KEYSPACE

DATABASES = [0, 1]
KEYS_OF = {kind: [f"{kind}:{number}" for number in (1, 2)] for kind in FAMILIES}
KEYS = [key for keys in KEYS_OF.values() for key in keys]
# Ranges by member are defined only if all scores are equal, so no other command touches this key.
LEX_KEY = "lexset"
# SORT has its own key too: it leaves the order of a set open, and changes the encoding of a sorted set in Redis.
SORT_KEY = "sortlist"
# So do HyperLogLogs: Redis adds to one that APPEND has damaged, unless it happens to notice, and tinykv refuses.
SKETCH_KEYS = ["sketch:1", "sketch:2"]

EXTREMES = ["9223372036854775807", "-9223372036854775808", "2147483648", "-2147483649", "4294967296"]
# None is a short time to live or a large offset of a bit.
GARBAGE = [b"", b"x", b"1.5", b"-1", b"0", b"9223372036854775808", b" 1", b"+1", b"01", b"nan", b"\xff\0", b"NX"]
ODD_MEMBERS = [b"", b"\0", b"a\0", b"a\0b", b"\xff", b"\xff\xff", b"a b\r\n", "é".encode(), b"1", b"-7", b"z" * 300]
ODD_SCORES = ["inf", "-inf", "+inf", "0.1", "-0.25", "1e3", "1e-7", "1e17", "1.7e308", "9007199254740993", ".5"]
ODD_SCORES += ["-0", "-0", "0x1f", "-0X1.8p1", "5e-324", "4611686018427387904", "1e19"]
ODD_FRACTIONS = ["1e400", "-1.1e4932", "1e4933", "1e-4940", "1e-5000", "Infinity", "1e", "0x", "3."]
FIXED = {
    "picks": "-20 -3 -2 -1 0 1 1 2 3 20",
    "count": "0 1 1 2 2 3 5 10 -1",
    "width": "u1 u4 i5 u8 i8 u8 i16 u31 i32 u63 i64 u64 i0",
    "slot": "0 0 1 7 8 13 100 #0 #1 #3 -1",
    "offset": "0 1 7 8 9 30 100 1000 -1 4294967296",
    "pattern": "* m* m[1-3] *1 ? *:1 s*",
    "timeout": "0.002 0.002 0.002 0.002 -1 x",
    "group": "g1 g1 g1 g2",
    "consumer": "alice bob carol",
    "idle": "0 0 0 1000000000",
    "database": "0 1 0 1 16",
    "lexset": LEX_KEY,
    "sortlist": SORT_KEY,
    "sketch": " ".join(SKETCH_KEYS),
}
CLOSERS = {"(": ")", "[": "]", "{": "}"}


class Generator:
    """`size` is about the number of distinct members, and so the size that collections reach."""

    def __init__(self, rng: random.Random, size: int) -> None:
        self._rng, self._size = rng, size
        self._newest_id = 0

    def command(self, family: str) -> list[bytes]:
        """Returns a command, mostly of this family."""
        rng = self._rng
        is_small = self._size < 100
        draw = rng.random() * (1 if is_small else 5)
        templates = KEYSPACE if draw < 0.08 else rng.choice(list(FAMILIES.values())) if draw < 0.2 else FAMILIES[family]
        template = rng.choice(templates)
        words = self.expand(template.removeprefix("!"))
        if not template.startswith("!") and rng.random() < 0.1:
            self._mangle(words)
        if rng.random() < 0.05:
            words[0] = words[0].lower()
        return words

    def opening(self, family: str) -> list[list[bytes]]:
        """Returns commands that create a group with pending entries, which most commands on streams need."""
        if family != "stream":
            return []
        key = KEYS_OF[family][0]
        entries = [f"XADD {key} newid member value"] * 8
        group = [f"XGROUP CREATE {key} g1 0", f"XREADGROUP GROUP g1 consumer COUNT 6 STREAMS {key} >"]
        return [self.expand(template) for template in entries + group]

    def growth(self, family: str) -> list[list[bytes]]:
        """Returns commands that add a few hundred elements."""
        if family == "stream":
            return [self.expand("XADD stream newid member value") for _ in range(100)]
        head, element = GROWTH[family]
        return [self.expand(f"{head} {' '.join([element] * self._rng.randint(100, 600))}")]

    def expand(self, template: str) -> list[bytes]:
        # Reversed, so that the next token is popped from the end.
        return self._choice(re.findall(r"[][(){}|]|[^][(){}|\s]+", template)[::-1])

    def _choice(self, tokens: list[str]) -> list[bytes]:
        """Expands one of the alternatives before the closing bracket."""
        alternatives: list[list[str]] = [[]]
        depth = 0
        for token in reversed(tokens):
            depth += (token in CLOSERS) - (token in CLOSERS.values())
            if token == "|" and depth == 0:
                alternatives.append([])
            else:
                alternatives[-1].append(token)
        return self._sequence(self._rng.choice(alternatives)[::-1])

    def _sequence(self, tokens: list[str]) -> list[bytes]:
        words = []
        while tokens:
            token = tokens.pop()
            if token not in CLOSERS:
                value = self._value(token) if token.isalpha() and token.islower() and token != "x" else token
                words.append(value if isinstance(value, bytes) else str(value).encode())
                continue
            inner, depth = [], 1
            while depth:
                inner.append(tokens.pop())
                depth += (inner[-1] in CLOSERS) - (inner[-1] in CLOSERS.values())
            for _ in range(self._rng.choice({"(": [1], "[": [0, 1], "{": [1, 1, 2, 3]}[token])):
                words += self._choice(inner[-2::-1])
        return words

    def _mangle(self, words: list[bytes]) -> None:
        place, garbage = self._rng.randrange(1, max(2, len(words))), self._rng.choice(GARBAGE)
        # The first argument is never replaced, so that the keys stay few.
        match self._rng.randrange(3):
            case 0 if place > 1:
                words[place] = garbage
            case 1 if len(words) > 1:
                del words[place if place > 1 else -1]
            case _:
                words.append(garbage)

    def _rarely(self, odd: Sequence[bytes | str | int], usual: bytes | str | int) -> bytes | str | int:
        return self._rng.choice(odd) if self._rng.random() < (0.15 if self._size < 100 else 0.02) else usual

    def _value(self, kind: str) -> bytes | str | int:
        rng, size = self._rng, self._size
        if kind in FIXED:
            return rng.choice(FIXED[kind].split())
        if kind in KEYS_OF:
            return self._rarely(KEYS, rng.choice(KEYS_OF[kind])) if rng.random() < 0.5 else KEYS_OF[kind][0]
        match kind:
            case "key":
                return rng.choice(KEYS)
            case "member":
                return self._rarely(ODD_MEMBERS, f"m{rng.randrange(size)}")
            case "value":
                return self._rarely(ODD_MEMBERS, rng.choice([rng.randbytes(rng.randint(1, 6)), b"42"]))
            case "integer":
                return self._rarely(EXTREMES, rng.randint(-20, 300))
            case "index":
                return self._rarely(EXTREMES, rng.choice([0, -1, rng.randint(-size, size), rng.randrange(size // 2)]))
            case "front":
                return rng.randrange(size // 20 + 2)
            case "back":
                return -1 - rng.randrange(size // 20 + 2)
            case "length":
                return rng.randrange(2 * size)
            case "score":
                return self._rarely(ODD_SCORES, f"{rng.randint(-size, size) / 2:g}")
            case "fraction":
                usual = f"{rng.uniform(-1, 1) * 10 ** rng.randint(-18, 21):.{rng.randint(1, 21)}g}"
                return self._rarely(ODD_SCORES + ODD_FRACTIONS, usual)
            case "bound":
                return rng.choice(["-inf", "+inf", *(f"{it}{self._value('score')!s}" for it in ("", "", "("))])
            case "lex":
                return rng.choice([b"-", b"+", *(it + self.expand("member")[0] for it in (b"[", b"[", b"("))])
            # Times to live are days apart, so that they can be compared roughly.
            case "seconds":
                return 100_000 * rng.randint(1, 50)
            case "moment":
                return 4_100_000_000 + 100_000 * rng.randrange(5)
            case "newid":
                self._newest_id += 1
                return f"{self._newest_id // 2 + 1}-{self._rarely(['*'], self._newest_id % 2)!s}"
            case "id":
                number = max(0, self._newest_id + 1 - rng.randrange(size))
                return self._rarely(["0-0", "0-1", "1-18446744073709551615"], f"{number // 2 + 1}-{number % 2}")
            case "edge":
                return rng.choice([f"{it}{self._value('id')!s}" for it in ("", "(")] + [str(self._newest_id // 2)])
        raise ValueError(f"a template has the unknown word {kind}")
