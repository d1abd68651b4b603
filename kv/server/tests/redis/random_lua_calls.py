"""Seeded random programs that call the libraries of Lua and of Redis, and return a log with a line for each call."""

import random

PRELUDE = """
local log = {}
local function text(v, depth)
  if type(v) == 'number' then return v ~= v and 'nan' or ('%.17g'):format(v) end
  if type(v) == 'string' then return ('%q'):format((v:gsub('%-nan', 'nan'))) end
  if type(v) ~= 'table' or depth == 4 then return type(v) == 'boolean' and tostring(v) or type(v) end
  local words = {}
  for key, value in pairs(v) do words[#words + 1] = text(key, 4) .. '=' .. text(value, depth + 1) end
  -- Lua leaves the order open, and it differs for numbers outside of a table's array.
  table.sort(words)
  return '{' .. table.concat(words, ' ') .. '}'
end
local function show(name, ok, ...)
  local words = {name, ok and '' or 'fails'}
  for i = 1, ok and select('#', ...) or 0 do words[i + 2] = text((select(i, ...)), 0) end
  log[#log + 1] = table.concat(words, ' ')
end
local function changed(f, t, ...) return t, f(t, ...) end
local function all(...) local found = {} for a, b in ... do found[#found + 1] = {a, b} end return found end
"""
# $ and a letter stand for a random operand: see `OPERANDS`.
CALLS = """
$n .. ''; $d + 0; tostring($n); tonumber($d); tonumber($d, $b); $s < $s; $s <= $s; $n ^ $n; $n % $n; $l; #$t
select($i, 1, 2, 3); unpack($t); unpack($t, $i, $i); next($a, $i); rawequal($v, $v); type($v); assert($v, $v); all(ipairs($t))
pcall(error, $s); pcall(error, $w, $i); pcall(assert, false, '\\200'); pcall(assert, nil, $w); select('#', $v, nil)
string.byte($s, $i, $i); string.char($i, 200); string.sub($s, $i, $i); string.rep($s, $i); string.len($n)
string.upper($s); string.lower($s); string.reverse($s); string.find($s, $p, $i); string.find($s, $s, 1, true)
string.match($s, $p); all(string.gmatch($s, $p)); string.gsub($s, $p, $r); string.gsub($s, $p, $r, $i)
string.format($f, $n); string.format('%s|%5s|%-5.2s|%q', $w, $w, $w, $s); string.format('%c%5d', 65, $d)
math.abs($n); math.ceil($n); math.floor($n); math.fmod($n, $n); math.modf($n); math.frexp($n); math.ldexp($n, $i)
math.max($n, $n, $n); math.min($n, $n); math.pow($n, $n); math.sqrt($n); math.exp($n); math.log($n); math.log10($n)
math.deg($n); math.rad($n); math.sin($n); math.cosh($n); math.atan2($n, $n); math.floor($d)
math.randomseed($i), math.random(), math.random(100), math.random($i, 50)
changed(table.insert, $t, $v); changed(table.insert, $a, $i, $v); changed(table.remove, $t); changed(table.remove, $t, $i)
table.concat($a, $w); table.concat($a, ',', $i, $i); table.maxn($t); table.getn($t); changed(table.sort, $a)
changed(table.sort, $a, function(a, b) return #tostring(a) < #tostring(b) end); $m
bit.band($n, $n); bit.bor($n, $i); bit.bxor($n, $n, $n); bit.bnot($n); bit.lshift($n, $i); bit.rshift($n, $i)
bit.arshift($n, $i); bit.rol($n, $i); bit.bswap($n); bit.tobit($n); bit.tohex($n, $i)
cjson.encode($a); cjson.encode({a = $s, [$w .. 1] = $n}); cjson.decode(cjson.encode($t)); cjson.decode($j); cmsgpack.pack($a, $s); cmsgpack.unpack(cmsgpack.pack($t, $n))
struct.pack($k, $i, $i); struct.unpack($k, 'abcdefghijklmnopqrstuvwxyz'); struct.size($k); redis.sha1hex($v)
"""
OPERANDS = {
    "b": "2 8 10 16 36",
    "i": "0 1 1 2 2 3 4 5 -1 -2 -7 31 32 33 1.5 -1.5 '2'",
    "w": "'' 'a' 'abc' 'name' 'id' 'x1' 'timestamp' 'a_rather_long_key_of_more_than_32_bytes' 12 1.5",
}
NUMBERS = "0 1 -1 0.5 -2.5 0.1 255 2^31 -2^31 2^32+5 2^53 1e14 1e15 99999999999999.95 1e-4 1e-5 1e100 5e-324 1/0 -1/0"
# Pieces of which random strings are made.
PIECES = {
    "d": ["1", "0", "9", "12", ".", "e", "-", "+", " ", "0x1", "f", "z", "\\t", "\\n", "E3", "p1"],
    "s": ["a", "a", "b", "B", "1", " ", "(", ")", ".", "%", "\\0", "\\n", "\\200", "\\\\", "ab", '"'],
    "p": [*"aab.*+-?^$", "%a", "%d", "%s", "%W", "%z", "%.", "(.)", "(a*)", "()", "%1", "[a-c]", "[^%s]", "%b()", "%f[%w]"],
    "j": [*"[]{},:", "1", "-0.5e2", '"a"', '"\\\\u00e9\\\\n"', '{"a":', "[1,", "null", "true", " ", "1e999", "0x1"],
    "k": [*"<>bBhHlLfdx", "i2", "I3", "!4", "c2", "s", " "],
}
LITERALS = ["0x1F", "1e+2", ".5", "3.", "0xA.8", "1e", "08", "[[\na]b]]", "[==[a]]\r\n]==]", "1 --[[ c ]] + 2", "'\\65\\0659\\q'"]


class Calls:
    def __init__(self, rng: random.Random) -> None:
        self._rng = rng

    def text(self) -> str:
        templates = [it.strip() for it in CALLS.strip().replace("\n", ";").split(";")]
        calls = (self._filled(self._rng.choice(templates)) for _ in range(150))
        lines = (f"show([===[{it} ]===], pcall(function() return {it} end))\n" for it in calls)
        return PRELUDE + "".join(lines) + "return log"

    def _filled(self, template: str) -> str:
        first, *rest = template.split("$")
        return first + "".join(f"({self._operand(it[0])}){it[1:]}" for it in rest)

    def _some(self, kinds: str, most: int) -> list[str]:
        return [self._operand(self._rng.choice(kinds)) for _ in range(self._rng.randint(0, most))]

    def _operand(self, kind: str) -> str:
        rng = self._rng
        if kind in OPERANDS:
            return rng.choice(OPERANDS[kind].split())
        if kind in PIECES:
            return f"'{''.join(rng.choices(PIECES[kind], k=rng.randint(0, 7 if kind in 'sj' else 4)))}'"
        match kind:
            case "n":
                # As a constant, a negative zero would share a slot with zero in Redis.
                scaled = round(rng.uniform(-1, 1), rng.randint(1, 17)) * 10.0 ** rng.randint(-8, 20)
                return rng.choice([rng.choice(NUMBERS.split()), f"tonumber('{scaled}')", str(rng.randrange(1 << 45))])
            case "v":
                return rng.choice([*self._some("nswaat", 1), "true", "false", "nil"][:2])
            case "a":
                return f"{{{', '.join(self._some(rng.choice('nw'), 9))}}}"
            case "t":
                items = [rng.choice([it, it, it, "nil"]) for it in self._some("wwa", 5)]
                return f"{{{', '.join(items + [f'[{it}] = 1' for it in self._some('wi', 4)])}}}"
            case "m":
                writes = (f"t[{key}] = {rng.choice(['1', '1', 'nil'])}" for key in self._some("wiibn", 30))
                return f"(function(t) {' '.join(writes)} return t end)({self._operand('t')})"
            case "r":
                return rng.choice(["'x'", "'%0%1'", "'%%'", "'%2'", "{a = 1, b = false}", "string.upper", "7"])
            case "f":
                flags = "".join(rng.sample("-+ #0", rng.randrange(3))) + rng.choice(["", "7", ".0", "12.3", ".20"])
                return f"'%{flags}{rng.choice('dixXouefgGs')}'"
            case _:
                source = f"return {rng.choice(LITERALS)}"
                return f"loadstring({source!r})()"
