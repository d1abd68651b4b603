"""TiKV's client for Python, unchanged, against a cluster with many regions: raw keys and transactions.

python3 tikv_python.py SCHEDULER
"""

import asyncio
import os
import sys
import threading

from tikv_client import RawClient, TransactionClient

PAIRS = {b"raw %03d" % n: b"value %d" % n for n in range(200)}

pd = [sys.argv[1]]
checks = 0


def check(found, expected):
    global checks
    assert found == expected, f"{found!r} is not {expected!r}"
    checks += 1


def scan(reader, start, end, limit=1000):
    return reader.scan(start, end=end, limit=limit, include_start=True, include_end=False)


def scan_raw(client, pairs, start, end, limit=1000):
    """Scans until the result is right. `pairs` are all that exist, in order.

    This version of the client treats a region error in a raw scan as an empty region. It also keeps the outdated region
    in its cache, so a scan alone would be repeated forever. Reads of keys refresh the cache.
    """
    global checks
    expected = [pair for pair in pairs if start <= pair[0] < end][:limit]
    while (found := scan(client, start, end, limit)) != expected:
        assert set(found) <= set(pairs), f"{found!r} has pairs that do not exist"
        client.batch_get([start, *PAIRS])
    checks += 1


def raw():
    client = RawClient.connect(pd)
    client.batch_put(PAIRS)
    check(client.get(b"raw 007"), b"value 7")
    check(client.get(b"raw"), None)
    check(dict(client.batch_get([*PAIRS, b"none"])), PAIRS)
    pairs = sorted(PAIRS.items())
    scan_raw(client, pairs, b"raw", b"rax")
    scan_raw(client, pairs, b"raw 010", b"raw 150")
    scan_raw(client, pairs, b"raw", b"rax", limit=33)
    client.delete(b"raw 007")
    check(client.get(b"raw 007"), None)
    client.batch_delete([b"raw 001", b"raw 199"])
    client.delete_range(b"raw 100", end=b"raw 190")
    scan_raw(client, [pairs[0], *pairs[2:7], *pairs[8:100], *pairs[190:199]], b"raw", b"rax")
    client.put(b"empty", b"")
    check(client.get(b"empty"), b"")


def balances(reader):
    return [int(value) for _, value in scan(reader, b"account", b"accounu")]


def transfers(clerk, conflicts, ended):
    """Moves money between accounts, which are in many regions."""
    asyncio.set_event_loop(asyncio.new_event_loop())
    client = TransactionClient.connect(pd)
    for turn in range(20):
        one, other = b"account %02d" % ((clerk + turn) % 16), b"account %02d" % ((clerk * 7 + turn * 3 + 1) % 16)
        if one == other:
            continue
        while True:
            txn = client.begin(pessimistic=clerk % 2 == 0)
            try:
                first, second = sorted([one, other])
                read = txn.get_for_update if clerk % 2 == 0 else txn.get
                amounts = {first: int(read(first)), second: int(read(second))}
                txn.put(one, b"%d" % (amounts[one] - 1))
                txn.put(other, b"%d" % (amounts[other] + 1))
                txn.commit()
                break
            except Exception as error:  # pylint: disable=broad-except
                conflicts.append(str(error))
                try:
                    txn.rollback()
                except Exception:  # pylint: disable=broad-except
                    pass
    ended.append(clerk)


def transactions():
    client = TransactionClient.connect(pd)
    txn = client.begin(pessimistic=False)
    for n in range(16):
        txn.put(b"account %02d" % n, b"100")
    txn.commit()
    before = client.snapshot(client.current_timestamp(), pessimistic=False)
    conflicts, ended = [], []
    clerks = [threading.Thread(target=transfers, args=(clerk, conflicts, ended)) for clerk in range(4)]
    for clerk in clerks:
        clerk.start()
    for clerk in clerks:
        clerk.join()
    check(len(ended), 4)
    after = client.snapshot(client.current_timestamp(), pessimistic=False)
    check(sum(balances(after)), 1600)
    check(balances(before), [100] * 16)
    txn = client.begin(pessimistic=True)
    check(txn.get_for_update(b"none"), None)
    txn.put(b"none", b"")
    txn.delete(b"account 00")
    check(txn.get(b"account 00"), None)
    txn.commit()
    latest = client.snapshot(client.current_timestamp(), pessimistic=False)
    check(latest.get(b"none"), b"")
    check(len(balances(latest)), 15)
    print(f"{len(conflicts)} conflicts")


raw()
transactions()
print(f"{checks} checks passed", flush=True)
# Without the interpreter's finalization, in which the client's threads sometimes crash: they still use Python's objects.
os._exit(0)
