"""The package tikv-python, unchanged, against a cluster with many regions. It has raw keys only.

python3 tikv_pure_python.py SCHEDULER
"""

import sys

import tikv

PAIRS = {b"pure %03d" % n: b"value %d" % n for n in range(200)}

with tikv.RawClient(sys.argv[1]) as db, tikv.RawClient(sys.argv[1], atomic=True) as atomic:
    db.put_many(PAIRS)
    assert db.get_many([*PAIRS, b"none"]) == PAIRS
    assert list(db.scan(prefix=b"pure ")) == sorted(PAIRS.items())
    assert list(db.scan_keys(prefix=b"pure ", reverse=True)) == sorted(PAIRS, reverse=True)
    assert list(db.scan_keys(reverse=True)) == list(db.scan_keys())[::-1]
    _, keys, size = db.checksum(prefix=b"pure ")
    assert (keys, size) == (len(PAIRS), sum(len(key + value) for key, value in PAIRS.items()))
    db.delete_range(b"pure 001", b"pure 199")
    assert list(db.scan_keys(prefix=b"pure ")) == [b"pure 000", b"pure 199"]
    assert atomic.compare_and_swap(b"pure lock", None, b"one") == (True, None)
    assert atomic.compare_and_swap(b"pure lock", None, b"other") == (False, b"one")
    db.put(b"pure session", b"", ttl=3600)
    assert db.get(b"pure session") == b"" and 0 < db.ttl(b"pure session") <= 3600
print("all checks passed")
