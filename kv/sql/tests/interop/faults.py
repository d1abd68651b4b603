"""A bank, appends to lists and cached reads through three SQL servers, while servers, stores and the scheduler are
killed and an index is built and dropped: `make faults-sql`. MINUTES sets the duration, SEED the choices."""

import collections
import concurrent.futures
import graphlib
import itertools
import os
import random
import threading
import time

import pymysql

from cluster import Cluster, query

ACCOUNTS, LISTS, BALANCE, NOTICES = 20, 4, 100, 10
# Errors after which a transaction has had no effect, and after which a commit may have had one.
FAILED, UNKNOWN = {1030, 1205, 1213, 2003}, {1180, 2006, 2013}

Txn = collections.namedtuple("Txn", "id work outcome seen")
ids, history, stop = itertools.count(1), [], threading.Event()
# The last acknowledged version of each notice, and the hits that row caches have reported.
published, cache_hits = [0] * NOTICES, []


def transfer(db, rng, txn):
    source, target, amount = *rng.sample(range(ACCOUNTS), 2), rng.randint(1, 9)
    begin, lock = rng.choice([("BEGIN", "FOR UPDATE"), ("BEGIN OPTIMISTIC", "")])
    query(db, begin)
    [(balance,)] = query(db, f"SELECT balance FROM account WHERE id = {source} {lock}")
    query(db, f"UPDATE account SET balance = {balance - amount} WHERE id = {source}")
    query(db, f"UPDATE account SET balance = balance + {amount} WHERE id = {target}")
    query(db, f"INSERT INTO ledger VALUES ({txn}, {source}, {-amount}), ({txn}, {target}, {amount})")


def audit(db, rng, _):
    through = rng.choice(["", "WHERE balance > -1000000 ORDER BY balance DESC"])
    balances = [balance for balance, in query(db, f"SELECT balance FROM account {through}")]
    assert (len(balances), sum(balances)) == (ACCOUNTS, ACCOUNTS * BALANCE), f"a torn read: {balances} {through}"


def append(db, rng, txn):
    """Reads two lists, and appends its id to two."""
    read, written = ([txn // 1000 * LISTS + key for key in rng.sample(range(LISTS), 2)] for _ in range(2))
    query(db, "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE")
    query(db, "BEGIN")
    found = lists(query(db, "SELECT * FROM list WHERE id IN %s", read))
    for key in sorted(written):
        query(db, f"INSERT INTO list VALUES ({key}, {txn}) ON DUPLICATE KEY UPDATE items = CONCAT(items, ' {txn}')")
    return {key: found[key] for key in read}, written


def publish(db, rng, txn):
    notice = rng.randrange(NOTICES)
    query(db, f"UPDATE notice SET version = {txn} WHERE id = {notice}")
    db.commit()
    published[notice] = txn
    stop.wait(0.02)


def look(db, rng, _):
    """Reads notices far more often than they change, so that they are cached."""
    for _ in range(50):
        known, condition = list(published), rng.choice(["=", "<="])
        for notice, version in query(db, f"SELECT * FROM notice WHERE id {condition} {rng.randrange(NOTICES)}"):
            assert version >= known[notice], f"a stale read: notice {notice} is at {known[notice]}, not at {version}"
        db.commit()
    cache_hits.append(int(query(db, "SHOW STATUS LIKE 'Tinysql_row_cache_hits'")[0][1]))
    stop.wait(0.02)


def reindex(db, rng, _):
    stop.wait(rng.uniform(1, 4))
    check_tables(db)
    exists = query(db, "SHOW INDEX FROM account WHERE Key_name = 'b'")
    query(db, "DROP INDEX b ON account" if exists else "CREATE INDEX b ON account (balance)")


def lists(rows):
    return collections.defaultdict(list, {key: [int(item) for item in items.split()] for key, items in rows})


def client(servers, work, rng):
    db = None
    while not stop.is_set():
        txn, outcome, seen = next(ids), "failed", None
        try:
            db = db or rng.choice(servers).connect()
            seen, outcome = work(db, rng, txn), "unknown"
            db.commit()
            outcome = "committed"
        except pymysql.Error as error:
            assert error.args[0] in FAILED | UNKNOWN, error
            outcome = "failed" if error.args[0] in FAILED else outcome
            # Closing rolls back what is left.
            if db and db.open:
                db.close()
            db = None
            stop.wait(0.05)
        history.append(Txn(txn, work, outcome, seen))


def check_tables(db):
    results = query(db, "CHECK TABLE account, ledger")
    assert all(row[3] == "OK" for row in results), results


def check_outcomes(work, writes):
    """Each transaction has made both of its writes or none, as it was told."""
    counts, allowed = collections.Counter(writes), {"committed": {2}, "failed": {0}, "unknown": {0, 2}}
    assert counts, f"no {work.__name__} was committed"
    for txn in history:
        assert txn.work != work or counts[txn.id] in allowed[txn.outcome], f"{counts[txn.id]} writes of {txn}"


def check_bank(db):
    check_outcomes(transfer, [txn for txn, in query(db, "SELECT txn FROM ledger")])
    moved = dict(query(db, "SELECT account, SUM(amount) FROM ledger GROUP BY account"))
    for account, balance in query(db, "SELECT * FROM account"):
        assert balance == BALANCE + moved.get(account, 0), f"account {account} has lost an update"


def check_lists(db):
    """The dependencies between the transactions have no cycle, so they are serializable."""
    final, graph = lists(query(db, "SELECT * FROM list")), graphlib.TopologicalSorter()
    check_outcomes(append, itertools.chain(*final.values()))
    orders = list(final.values())
    for txn in (txn for txn in history if txn.work == append and txn.seen):
        read, written = txn.seen
        for key, items in read.items():
            assert items == final[key][: len(items)], f"{txn} has read what is no prefix of {final[key]}"
            if txn.id in final[written[0]]:
                orders.append([*items[-1:], txn.id, *final[key][len(items) :][:1]])
    for earlier, later in itertools.chain(*map(itertools.pairwise, orders)):
        if earlier != later:
            graph.add(later, earlier)
    graph.prepare()


def main(cluster, rng, seconds):
    servers = cluster.start(stores=3, servers=3, store_flags=["--region-keys=500"])
    cluster.wait_for_copies()
    with servers[0].connect() as db:
        query(db, "CREATE TABLE account (id INT PRIMARY KEY, balance INT)")
        query(db, "CREATE TABLE ledger (txn INT, account INT, amount INT, UNIQUE (account, txn))")
        query(db, "CREATE TABLE list (id INT PRIMARY KEY, items TEXT)")
        query(db, "INSERT INTO account VALUES " + ",".join(f"({id}, {BALANCE})" for id in range(ACCOUNTS)))
        query(db, "CREATE TABLE notice (id INT PRIMARY KEY, version INT)")
        query(db, "INSERT INTO notice VALUES " + ",".join(f"({id}, 0)" for id in range(NOTICES)))
    works = [transfer] * 3 + [append] * 2 + [audit, reindex, publish, look, look]
    kills, end = 0, time.monotonic() + seconds
    with concurrent.futures.ThreadPoolExecutor(len(works)) as pool:
        clients = [pool.submit(client, servers, work, random.Random(rng.random())) for work in works]
        try:
            while not concurrent.futures.wait(clients, rng.uniform(4, 8)).done and time.monotonic() < end:
                victims = [rng.choice(cluster.stores + [cluster.scheduler]), rng.choice(servers)]
                for victim in victims:
                    assert victim.child.poll() is None, f"{victim.name} has ended:\n{victim.log.read_text()}"
                    victim.kill()
                stop.wait(rng.uniform(0, 4))
                for victim in victims:
                    victim.start()
                kills += len(victims)
        finally:
            stop.set()
        for finished in clients:
            finished.result()
    for (work, outcome), count in sorted(collections.Counter((it.work.__name__, it.outcome) for it in history).items()):
        print(f"{work:9}{outcome:10}{count:8}")
    with servers[0].connect(autocommit=False) as db:
        check_tables(db)
        check_bank(db)
        check_lists(db)
    assert not any("panicked" in server.log.read_text() for server in servers), "a session has panicked"
    assert any(cache_hits) and any(published), "no read was cached, or no notice has changed"
    print(f"{kills} processes killed; nothing lost, torn or stale; up to {max(cache_hits)} cached reads in a server")


with Cluster() as processes:
    main(processes, random.Random(os.environ.get("SEED", "1")), 60 * float(os.environ.get("MINUTES", "1")))
