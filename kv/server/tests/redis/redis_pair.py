"""Sends each command to the target and to Redis, and records where their replies or their data differ."""

import dataclasses
from collections.abc import Iterable, Sequence

from normal_form import WHOLE_HASH, leaves, normal, pairs, shape
from targets import Failure
from wire import Command, Connection, Reply, command

# For each command that picks at random, the command that looks up a pick.
PICKS = {b"SPOP": "SISMEMBER", b"SRANDMEMBER": "SISMEMBER", b"HRANDFIELD": "HGET", b"ZRANDMEMBER": "ZSCORE"}
SCANS = {b"HSCAN", b"SSCAN", b"ZSCAN"}
CONTENT = {
    b"string": [["GET"]],
    b"hash": [["HGETALL"], ["HLEN"]],
    b"set": [["SMEMBERS"], ["SCARD"]],
    b"list": [["LRANGE", "0", "-1"], ["LLEN"]],
    b"zset": [["ZRANGE", "0", "-1", "WITHSCORES"], ["ZCARD"]],
    b"stream": [["XRANGE", "-", "+"]],
}


@dataclasses.dataclass(frozen=True)
class Difference:
    group: str
    context: str
    commands: Sequence[Command]
    expected: Reply
    actual: Reply


def is_nestable(words: Command) -> bool:
    """Whether a command can be compared inside MULTI or a script, where nothing can follow it up.

    A cluster refuses commands over the whole key space there.
    """
    return words[0].upper() not in {*PICKS, *SCANS, b"KEYS", b"DBSIZE", b"FLUSHDB"} and b"~" not in words[2:4]


def name_of(words: Command) -> str:
    length = 2 if words[0].upper() in (b"XINFO", b"XGROUP") else 1
    return b" ".join(words[:length]).upper().decode(errors="replace")


class Pair:
    """Two connections with the same protocol and database. Each comparing method returns whether they agreed."""

    def __init__(self, port: int, reference_port: int, protocol: int, compares_hash_order: bool) -> None:
        self.differences: list[Difference] = []
        self._ports, self._protocol, self._compares_hash_order = (port, reference_port), protocol, compares_hash_order
        self._database = 0
        self._target, self._reference = self._connect()

    def close(self) -> None:
        self._target.close()
        self._reference.close()

    def select(self, database: int) -> None:
        if self.plain(command("SELECT", database)):
            self._database = database
        else:
            self.close()
            self._target, self._reference = self._connect()

    def plain(self, words: Command) -> bool:
        name = words[0].upper()
        if name in SCANS:
            return self._scan(words)
        expected, actual = self._both(words)
        if name in PICKS and not expected.is_error:
            has_same_shape = self._agree(name_of(words), [words], shape(expected), shape(actual))
            return has_same_shape and self._check_picks(words, expected, actual)
        if name in (b"XADD", b"XTRIM") and words[3:4] == [b"~"] and not expected.is_error:
            if name == b"XTRIM":
                expected, actual = shape(expected), shape(actual)
            # Exact trimming makes both equal again, unless the target has removed too much.
            self._both([b"XTRIM", words[1], words[2], words[4]])
        return self._compare(name_of(words), [words], words, expected, actual)

    def in_script(self, runner: str, script: str, keys: Sequence[bytes], words: Command) -> bool:
        """Sends a command through `EVAL` and a source, or `FCALL` and a name."""
        call = command(runner, script, len(keys), *keys, *words)
        return self._compare(f"{name_of(words)} in {runner}", [call], words, *self._both(call))

    def in_transaction(self, commands: Sequence[Command]) -> bool:
        sent = [command("MULTI"), *commands, command("EXEC")]
        *queued, (expected, actual) = [self._both(words) for words in sent]
        for words, replies in zip(sent, queued, strict=False):
            if not self._agree(f"{name_of(words)} queued", sent, *replies):
                return False
        if expected.kind != "*" or (actual.kind, len(actual.items)) != ("*", len(commands)):
            return self._agree("EXEC", sent, expected, actual)
        # The size that a hash had inside the transaction is unknown.
        return all(
            self._agree(f"{name_of(words)} in MULTI", sent, normal(words, theirs, False), normal(words, ours, False))
            for words, theirs, ours in zip(commands, expected.items, actual.items, strict=True)
        )

    def same_data(self, keys: Iterable[bytes], group: str, cause: Sequence[Command]) -> bool:
        for key in keys:
            kind = self._reference.call("TYPE", key).text
            reads = [command(name, key, *rest) for name, *rest in [["TYPE"], ["PTTL"], *CONTENT.get(kind, [])]]
            reads += [command("XINFO", "STREAM", key, "FULL")] if kind == b"stream" else []
            for words in reads:
                expected, actual = (normal(words, reply, False) for reply in self._both(words))
                if not self._agree(f"data after {group}", [*cause, words], expected, actual):
                    return False
        return True

    def keys(self) -> list[bytes]:
        return sorted(key.text for key in self._reference.call("KEYS", "*").items)

    def resynchronise(self) -> None:
        """Rebuilds the database on both sides from Redis's data, without times to live and consumer groups."""
        writes = [words for key in self.keys() for words in self._rebuilding(key)]
        for words in [command("FLUSHDB"), *writes]:
            expected, actual = self._both(words)
            if actual.is_error and not expected.is_error and words[0] != b"FLUSHDB":
                self._both([b"DEL", words[1]])

    def _rebuilding(self, key: bytes) -> list[Command]:
        kind = self._reference.call("TYPE", key).text
        name, *rest = CONTENT[kind][0]
        content = self._reference.call(name, key, *rest)
        if kind == b"stream":
            return [command("XADD", key, *(leaf.text for leaf in leaves(entry))) for entry in content.items]
        texts = [leaf.text for leaf in leaves(content)]
        if kind == b"set":
            texts.sort()
        elif kind == b"zset":
            texts.reverse()
        elif kind == b"hash" and not self._is_listpack(key):
            texts = [item.text for pair in sorted(pairs(content)) for item in pair]
        write = {b"string": "SET", b"hash": "HSET", b"set": "SADD", b"list": "RPUSH", b"zset": "ZADD"}[kind]
        return [command(write, key, *texts)]

    def _check_picks(self, words: Command, expected: Reply, actual: Reply) -> bool:
        """Checks the target's picks against Redis's data. After SPOP, Redis removes those instead of its own."""
        name, key, found = words[0].upper(), words[1], leaves(actual)
        members = found[::2] if len(words) > 3 else found
        is_swapped = name == b"SPOP" and sorted(leaves(expected)) != sorted(found)
        if name == b"SPOP" and not is_swapped:
            return True
        if is_swapped:
            self._reference.call("SADD", key, *(leaf.text for leaf in leaves(expected)))
        stored = [self._reference.call(PICKS[name], key, member.text) for member in members]
        if is_swapped:
            self._reference.call("SREM", key, *(member.text for member in members))
        is_valid = all(it.kind in ("$", ",") or it == Reply(":", b"1") for it in stored)
        is_valid &= len(words) <= 3 or stored == found[1::2]
        is_valid &= len(set(members)) == len(members) or words[2].startswith(b"-")
        return is_valid or self._agree(name_of(words), [words], Reply("+", b"picks from the collection"), actual)

    def _scan(self, words: Command) -> bool:
        """Compares whole iterations. Redis leaves the pages open, and may repeat an element."""

        def iterate(connection: Connection) -> Reply:
            cursor, found = b"0", set[Reply]()
            for _ in range(100_000):
                page = self._call(connection, [*words[:2], cursor, *words[3:]])
                if len(page.items) != 2:
                    return page
                cursor, elements = page.items[0].text, page.items[1]
                is_set = words[0].upper() == b"SSCAN"
                found.update(elements.items if is_set else (Reply("*", items=pair) for pair in pairs(elements)))
                if cursor == b"0":
                    return elements.holding(sorted(found))
            return Reply("-", b"the iteration does not end")

        return self._agree(name_of(words), [words], iterate(self._reference), iterate(self._target))

    def _compare(self, group: str, sent: Sequence[Command], words: Command, expected: Reply, actual: Reply) -> bool:
        is_whole_hash = words[0].upper() in WHOLE_HASH and len(words) > 1
        is_ordered = is_whole_hash and self._compares_hash_order and self._is_listpack(words[1])
        return self._agree(group, sent, normal(words, expected, is_ordered), normal(words, actual, is_ordered))

    def _is_listpack(self, key: bytes) -> bool:
        """Whether Redis keeps a hash in the order of insertion."""
        return self._reference.call("OBJECT", "ENCODING", key).text == b"listpack"

    def _agree(self, group: str, commands: Sequence[Command], expected: Reply, actual: Reply) -> bool:
        if expected != actual:
            context = f"RESP{self._protocol}, database {self._database}"
            self.differences.append(Difference(group, context, commands, expected, actual))
        return expected == actual

    def _both(self, words: Command) -> tuple[Reply, Reply]:
        return self._call(self._reference, words), self._call(self._target, words)

    def _call(self, connection: Connection, words: Command) -> Reply:
        try:
            return connection.call(*words)
        except OSError as error:
            if connection is self._reference:
                raise Failure(f"redis-server failed at {words}: {error}") from error
            connection.close()
            self._target = self._open(self._ports[0], f" after {words[:12]}")
            return Reply("-", f"(no reply: {error})".encode())

    def _connect(self) -> tuple[Connection, Connection]:
        return self._open(self._ports[0]), self._open(self._ports[1])

    def _open(self, port: int, when: str = "") -> Connection:
        try:
            connection = Connection(port)
            connection.call("HELLO", self._protocol)
            connection.call("SELECT", self._database)
        except OSError as error:
            raise Failure(f"the server on port {port} does not answer{when}: {error}") from error
        return connection
