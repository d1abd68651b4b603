"""A client of RESP2 and RESP3 that keeps the type of every reply, which client libraries discard."""

import dataclasses
import socket
from collections.abc import Sequence

Command = Sequence[bytes]


@dataclasses.dataclass(frozen=True, order=True)
class Reply:
    """`kind` is the type's first byte on the wire. A map's items alternate between keys and values."""

    kind: str
    text: bytes = b""
    items: tuple["Reply", ...] = ()

    def __str__(self) -> str:
        if self.kind in AGGREGATES:
            return f"{self.kind}[{', '.join(map(str, self.items))}]"
        return self.kind + repr(self.text)[2:-1]

    @property
    def is_error(self) -> bool:
        return self.kind in ("-", "!")

    def holding(self, items: Sequence["Reply"]) -> "Reply":
        return Reply(self.kind, self.text, tuple(items))


AGGREGATES = ("*", "%", "~", ">")


def command(*words: bytes | str | int) -> list[bytes]:
    return [word if isinstance(word, bytes) else str(word).encode() for word in words]


def encode(words: Command) -> bytes:
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(it), it) for it in words)


class Connection:
    """A connection to a port of the loopback interface. Its methods raise OSError if the server breaks it."""

    def __init__(self, port: int, timeout: float = 30) -> None:
        self._socket = socket.create_connection(("127.0.0.1", port), timeout)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._input = self._socket.makefile("rb")

    def close(self) -> None:
        self._input.close()
        self._socket.close()

    def call(self, *words: bytes | str | int) -> Reply:
        self.send(command(*words))
        return self.read()

    def send(self, *commands: Command) -> None:
        """Sends commands in one write."""
        self._socket.sendall(b"".join(map(encode, commands)))

    def read(self) -> Reply:
        line = self._input.readline()
        if not line.endswith(b"\r\n"):
            raise ConnectionError("the server closed the connection")
        kind, text = chr(line[0]), line[1:-2]
        if kind in "+-:,_#(":
            return Reply(kind, text)
        if kind in "$*" and text == b"-1":
            return Reply(f"{kind}nil")
        if kind in "$=!" and text.isdigit():
            return Reply(kind, self._input.read(int(text) + 2)[:-2])
        if kind in AGGREGATES and text.isdigit():
            return Reply(kind, items=tuple(self.read() for _ in range(int(text) * (2 if kind == "%" else 1))))
        raise ConnectionError(f"not RESP: {line[:80]!r}")
