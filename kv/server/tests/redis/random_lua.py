"""Seeded random programs in Lua 5.1, which cover its syntax and return a log of all that they have observed."""

import contextlib
import random
from collections.abc import Iterator

# `spy` logs each operation on it, so the order of evaluation shows. `fuel` ends loops and recursion.
PRELUDE = """
local log, fuel = {}, 300
local function text(v, depth)
  if type(v) == 'function' or getmetatable(v) and type(v) == 'table' then return type(v) end
  if type(v) == 'number' then return v ~= v and 'nan' or v == 0 and '0' or ('%.17g'):format(v) end
  if type(v) ~= 'table' then return (tostring(v):sub(1, 120):gsub('%-nan', 'nan'):gsub('%-0', '0')) end
  if depth then return 'table' end
  return ('{%d %s %s %s %s}'):format(#v, text(v[1], 1), text(v[2], 1), text(v[3], 1), text(v.x, 1))
end
local function show(...)
  local words = {}
  for i = 1, select('#', ...) do words[i] = text((select(i, ...))) end
  log[#log + 1] = table.concat(words, ' ')
  return ...
end
local function more() fuel = fuel - 1 return fuel > 0 end
local function count(n) return unpack({1, 'two', 3.5, false}, 1, n) end
local spy = setmetatable({}, {})
for _, event in ipairs{'add', 'sub', 'mul', 'div', 'mod', 'pow', 'unm', 'concat', 'index', 'call'} do
  getmetatable(spy)['__' .. event] = function(...) show(event, ...) return spy end
end
getmetatable(spy).__newindex = function(_, key, value)
  -- The reference implementation refuses these keys before it calls the metamethod.
  if key == nil or key ~= key then error('table index is ' .. (key and 'NaN' or 'nil')) end
  show('newindex', key, value)
end
local collections = 3
local function pause(...)
  if coroutine.running() then return coroutine.yield(...) end
  if collections > 0 then collections = collections - 1 collectgarbage() end
  return ...
end
local kept = {}
"""
# Closures that outlive their block are called twice at the end.
EPILOGUE = "\nfor i = 1, 2 * #kept do show(pcall(kept[(i - 1) % #kept + 1], i)) end\nreturn log"
NUMBERS = ["1", "2", "3", "-1", "7", "0.1", "5.5", "1e18", "1000000007", "'10'"]
LITERALS = [*NUMBERS, "nil", "nil", "true", "false", "'a'", "''"]
NAMES = "abcdef"


class Program:
    """Writes one program. Its variables hold anything, so some statements fail, inside `pcall`."""

    def __init__(self, rng: random.Random) -> None:
        self._rng, self._has_varargs, self._in_loop = rng, True, False
        self._literal_functions_left = 12

    def text(self) -> str:
        start = f"local {', '.join(NAMES)} = 1, nil, 3, spy, {{4, 5, x = 6}}, false\n"
        return PRELUDE + start + "\n".join(self._protected(3) for _ in range(8)) + EPILOGUE

    @contextlib.contextmanager
    def _context(self, has_varargs: bool, in_loop: bool) -> Iterator[None]:
        before, self._has_varargs, self._in_loop = (self._has_varargs, self._in_loop), has_varargs, in_loop
        yield
        self._has_varargs, self._in_loop = before

    def _name(self) -> str:
        return self._rng.choice(NAMES)

    def _names(self) -> str:
        return ", ".join(self._name() for _ in range(self._rng.randint(1, 3)))

    def _list(self, depth: int, least: int = 1) -> str:
        return ", ".join(self._value(depth) for _ in range(self._rng.randint(least, 3)))

    def _protected(self, depth: int) -> str:
        return f"show(pcall(function{self._function(depth)}, 2, spy, nil, 'z'))"

    def _function(self, depth: int) -> str:
        parameters = self._rng.choice(["", "...", self._names(), f"{self._names()}, ..."])
        # Beyond 255 constants, an operand can no longer name one.
        many = f"local _ = {{{', '.join(map(str, range(100, self._rng.randint(340, 370))))}}}\n"
        start = many if self._rng.random() < 0.03 else ""
        with self._context("..." in parameters, False):
            return f"({parameters})\n{start}{self._block(depth)}\nend"

    def _number(self, depth: int) -> str:
        """An expression that is likely to support arithmetic."""
        if depth <= 0 or self._rng.random() < 0.4:
            name = self._name()
            return self._rng.choice([*NUMBERS, "spy", "spy", name, f"(tonumber({name}) or 4)", f"#{{{self._list(0)}}}"])
        left, right = self._number(depth - 1), self._number(depth - 1)
        return self._rng.choice([f"{left} {self._rng.choice('+-*/%%^')} {right}", f"({left} % {right})", f"- {left}"])

    def _value(self, depth: int) -> str:
        rng, deeper = self._rng, depth - 1
        if depth <= 0 or rng.random() < 0.25:
            several = ["..." if self._has_varargs else "count(2)", f"count({rng.randrange(5)})"]
            return rng.choice([*several, rng.choice(LITERALS), rng.choice(LITERALS), self._name(), self._name()])
        match rng.randrange(13):
            case 0 | 1 | 2:
                return f"{self._value(deeper)} {rng.choice(['and', 'or'])} {self._value(deeper)}"
            case 3:
                return f"not {self._value(deeper)}"
            case 4 | 5:
                return f"({self._value(depth)})"
            case 6:
                return f"({self._value(deeper)} {rng.choice(['==', '~='])} {self._value(deeper)})"
            case 7:
                left, right = (rng.choice(["1", "2", f"(tonumber({self._name()}) or 2)", "show(2)"]) for _ in "lr")
                return f"({left} {rng.choice(['<', '<=', '>', '>='])} {right})"
            case 8:
                return f"({' .. '.join(self._number(deeper) for _ in range(rng.randint(1, 3)))})"
            case 9:
                return self._table(deeper)
            case 10:
                return self._place(deeper)
            case 11 if self._literal_functions_left:
                self._literal_functions_left -= 1
                return f"function{self._function(min(deeper, 1))}"
            case _:
                return self._call(deeper)

    def _table(self, depth: int) -> str:
        keys = ["", "", "", "x = ", "[2] = ", "[show(3)] = "]
        fields = [self._rng.choice(keys) + self._value(depth) for _ in range(self._rng.randrange(5))]
        filler = ["1"] * self._rng.randint(47, 51) if self._rng.random() < 0.05 else []
        return f"{{{', '.join(filler + fields)}}}"

    def _place(self, depth: int) -> str:
        name = self._name()
        return self._rng.choice([name, name, name, "spy.x", f"spy[{self._value(depth)}]", f"spy[{name}]", "e.x", "d[a]"])

    def _call(self, depth: int) -> str:
        name = self._name()
        # The last one changes a variable while its expression is evaluated.
        callees = ["show", "show", "spy", "spy:m", "pause", f"show(function(...) {name} = 9 return ... end)"]
        return f"{self._rng.choice(callees)}({self._list(depth, 0)})"

    def _block(self, depth: int) -> str:
        statements = [self._statement(depth) for _ in range(self._rng.randint(1, 4))]
        statements.append(f"show({', '.join(NAMES)})")
        if self._rng.random() < 0.2:
            statements.append("break" if self._in_loop else f"return {self._list(2, 0)}")
        return ";\n".join(statements)

    def _loop(self, depth: int) -> str:
        with self._context(self._has_varargs, True):
            body, condition = self._block(depth), self._value(2)
        return self._rng.choice([
            f"while more() and ({condition}) do\n{body}\nend",
            f"repeat\n{body}\nuntil {condition} or not more()",
            f"for {self._name()} = {self._rng.choice(['1, 2', '3, 1, -2', 'count(2), 3, 1'])} do\n{body}\nend",
            f"for {self._names()} in ipairs({{1, {self._list(1)}}}) do\n{body}\nend",
            # Redis miscompiles more than three expressions here.
            f"for {self._names()} in next, {{'k'}}, count(0) do\n{body}\nend",
        ])

    def _statement(self, depth: int) -> str:
        rng, deeper = self._rng, depth - 1
        match rng.randrange(13 if depth > 0 else 6):
            case 0:
                return f"local {self._names()}" + (f" = {self._list(3)}" if rng.random() < 0.7 else "")
            case 1:
                return f"{self._place(1)} = {self._value(3)}"
            case 2:
                return f"{', '.join(self._place(1) for _ in range(rng.randint(1, 3)))} = {self._list(2)}"
            case 3 | 4:
                return self._call(3)
            case 5:
                name = self._name()
                return f"kept[#kept + 1] = more() and function(n) local old = {name} {name} = n return old end or nil"
            case 6 | 7:
                branches = [f"if {self._value(3)} then\n{self._block(deeper)}\n" for _ in range(rng.randint(1, 3))]
                return "else".join(branches) + (f"else\n{self._block(deeper)}\nend" if rng.random() < 0.5 else "end")
            case 8:
                return self._loop(deeper)
            case 9:
                return f"do\n{self._block(deeper)}\nend"
            case 10:
                head = rng.choice([f"local function {self._name()}", "function spy.x.y", "function spy:m"])
                return head + self._function(deeper)
            case 11:
                start = f"local co = coroutine.wrap(function{self._function(deeper)})"
                return f"do {start} kept[#kept + 1] = more() and co or nil show(pcall(co, 1)) show(pcall(co, 2, 3)) end"
            case _:
                return self._protected(deeper)
