"""Removes from a reply what Redis leaves open: some orders, clock readings and the layout of a stream in memory."""

from wire import Command, Reply

OPEN = Reply("?")
UNORDERED = {b"SMEMBERS", b"SINTER", b"SUNION", b"SDIFF", b"KEYS"}
WHOLE_HASH = {b"HGETALL", b"HKEYS", b"HVALS"}
# Times to live are rounded to a multiple of this many units.
TIME_STEPS = {b"TTL": 10**4, b"EXPIRETIME": 10**4, b"PTTL": 10**7}
OPEN_FIELDS = {b"radix-tree-keys", b"radix-tree-nodes", b"seen-time", b"idle"}


def normal(command: Command, reply: Reply, is_hash_ordered: bool) -> Reply:
    name = command[0].upper()
    reply = in_one_notation(reply)
    if name in TIME_STEPS and reply.kind == ":" and int(reply.text) > 0:
        return Reply(":", b"about %d" % (round(int(reply.text) / TIME_STEPS[name]) * TIME_STEPS[name]))
    if name == b"HGETALL" and not is_hash_ordered and len(reply.items) % 2 == 0:
        return reply.holding([item for pair in sorted(pairs(reply)) for item in pair])
    if name in UNORDERED or (name in WHOLE_HASH and not is_hash_ordered):
        return reply.holding(sorted(reply.items))
    if name == b"XPENDING" and len(command) > 3:
        return reply.holding([without_time(entry, 2) for entry in reply.items])
    if name == b"XINFO":
        return without_open_fields(reply)
    return reply


def in_one_notation(reply: Reply) -> Reply:
    """Evens out the bytes of errors that are not UTF-8."""
    if reply.is_error:
        return Reply(reply.kind, reply.text.decode(errors="replace").encode())
    return reply.holding([in_one_notation(it) for it in reply.items])


def pairs(reply: Reply) -> list[tuple[Reply, Reply]]:
    return list(zip(reply.items[::2], reply.items[1::2], strict=False))


def without_time(entry: Reply, place: int) -> Reply:
    return entry.holding([OPEN if at == place and it.kind == ":" else it for at, it in enumerate(entry.items)])


def without_open_fields(reply: Reply) -> Reply:
    items = [without_open_fields(item) for item in reply.items]
    for at in range(1, len(items), 2):
        field, value = items[at - 1].text, items[at]
        if field in OPEN_FIELDS and value.kind == ":":
            items[at] = OPEN
        elif field == b"pending":
            # A pending entry ends with the time and the count of its deliveries.
            items[at] = value.holding([without_time(entry, len(entry.items) - 2) for entry in value.items])
    return reply.holding(items)


def shape(reply: Reply) -> Reply:
    """Keeps only the types and the lengths of a reply that is not an error."""
    return reply if reply.is_error else Reply(reply.kind, items=tuple(map(shape, reply.items)))


def leaves(reply: Reply) -> list[Reply]:
    if reply.kind in ("$", ","):
        return [reply]
    return [leaf for item in reply.items for leaf in leaves(item)]
