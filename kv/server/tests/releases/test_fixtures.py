"""Data that earlier releases wrote opens whole, and takes writes.

Each archive in `testdata/format-N` holds the folders that a release of that data format left behind, mostly after
`kill -9`. Archives are never rewritten. A new format gets a new folder, with archives of what it changes.
"""

import hashlib
import subprocess
import time
import unittest
from datetime import date, datetime
from decimal import Decimal

import pymysql
import redis
from servers import BIN, PEER, SQL, TESTDATA, Servers, address, port, redis_client, wait_until

SMALL_SEGMENTS = "--segment-size=1MiB"
YEAR_2099 = 4070908800


class Fixtures(unittest.TestCase):
    def each_format(self, name, check):
        archives = sorted(TESTDATA.glob(f"format-*/{name}.tar.xz"))
        self.assertTrue(archives, name)
        for archive in archives:
            with self.subTest(archive.parent.name), Servers() as servers:
                subprocess.run(["tar", "-xJf", archive], cwd=servers.folder, check=True)
                check(servers)

    def check_raw_keys(self, servers, member=1):
        found = []
        for family in "default", "lock", "write":
            scan = servers.tinykv("raw", "scan", f"--cf={family}", "--encoding=hex", "--limit=1000", member=member)
            for key, value in (row.split("\t") for row in scan.splitlines()):
                value = bytes.fromhex(value)
                found.append(f"{family}\t{key}\t{len(value)}\t{hashlib.sha256(value).hexdigest()[:16]}")
        self.assertCountEqual(found, (TESTDATA / "raw-keys.txt").read_text().splitlines())
        client = redis_client(member)
        self.assertEqual(client.ttl("count"), -1)
        self.assertAlmostEqual(time.time() + client.ttl("lasting"), YEAR_2099, delta=60)

    def check_a_write(self):
        self.assertEqual(redis_client().incr("count"), 43)

    def check_transactions_and_tables(self, servers):
        pairs = servers.tinykv("txn", "scan", "--prefix=app:", "--encoding=text").splitlines()
        self.assertEqual(pairs, ["app:alice\t90", "app:bob\t10", "app:long\t" + "v" * 5000])
        servers.sql_server()

        def rows(query, user="root", password=""):
            place = {"host": "127.0.0.1", "port": port(0, SQL), "database": "shop", "autocommit": True}
            with pymysql.connect(user=user, password=password, **place) as link, link.cursor() as cursor:
                cursor.execute(query)
                return list(cursor.fetchall())

        at = datetime.fromisoformat("2026-01-02 03:04:05.678")
        fig = (1, "Fig", Decimal("0.10"), at, '{"a": [1, null]}', "b", b"\0\xff", -1.5, 7)
        cherry = (2, "Črešnja", Decimal("12.50"), None, None, None, None, None, 7)
        self.assertEqual(rows("SELECT * FROM item"), [fig, cherry])
        self.assertEqual(rows("SELECT id FROM item WHERE name = 'črešnja'"), [(2,)])
        self.assertEqual(rows("SELECT * FROM cheap"), [("Fig",)])
        self.assertEqual(rows("SELECT * FROM note"), [(date(2026, 12, 26), "no key")])
        self.assertEqual(rows("SELECT COUNT(*) FROM item", "app", "fixture"), [(2,)])
        rows("INSERT INTO item (name) VALUES ('Lime')")
        rows("CREATE TABLE crate (id INT PRIMARY KEY)")
        self.assertEqual(rows("SELECT * FROM crate"), [])
        self.assertEqual(rows("CHECK TABLE item")[-1], ("shop.item", "check", "status", "OK"))

    def test_the_current_format_has_fixtures(self):
        version = subprocess.check_output([BIN / "tinykv-server", "--version"], text=True)
        current = int(version.split("data format ")[1].rstrip(")\n"))
        formats = {folder.name for folder in TESTDATA.glob("format-*")}
        self.assertEqual(formats, {f"format-{number}" for number in range(1, current + 1)})

    def test_a_standalone_store(self):
        for engine in "bitcask", "lsm":

            def check(servers, engine=engine):
                servers.store(1, f"--engine={engine}", SMALL_SEGMENTS)
                servers.ready()
                self.check_raw_keys(servers)
                self.check_a_write()

            self.each_format(f"alone-{engine}", check)

    def test_a_cluster_without_a_scheduler(self):
        def check(servers):
            servers.fixed_cluster(3, "--split-keys=key:100", SMALL_SEGMENTS)
            for member in 1, 2, 3:
                self.check_raw_keys(servers, member)
            servers.tinykv("admin", "check-consistency")
            self.check_a_write()

        self.each_format("fixed", check)

    def test_a_cluster_with_a_scheduler(self):
        def check(servers):
            servers.scheduled_cluster(3, SMALL_SEGMENTS)
            self.check_raw_keys(servers)
            self.check_transactions_and_tables(servers)
            self.assertIn("777000", servers.tinykv("admin", "config"))
            self.check_a_write()

        self.each_format("cluster", check)

    def test_a_full_and_an_incremental_backup(self):
        def check(servers):
            servers.scheduled_cluster(1)
            servers.tinykv("verify", "--path=data/backups", "--all")
            servers.tinykv("restore", "--path=data/backups")
            self.check_raw_keys(servers)
            self.check_transactions_and_tables(servers)

        self.each_format("backup", check)

    def test_a_leaderless_cluster(self):
        def check(servers):
            for member in 1, 2, 3:
                join = [f"--join={address(1, PEER)}"] if member > 1 else []
                own = [f"--store-id={member}", f"--peer-addr={address(member, PEER)}"]
                servers.store(member, "--mode=leaderless", *own, *join)
                servers.ready()
            wait_until("a quorum", lambda: servers.attempt("ring", "get", "cart", member=2).returncode == 0)
            client = redis_client(2)
            strings = [client.get(key) for key in (b"plain", b"\0\xff", b"gone", b"count")]
            self.assertEqual(strings, [b"value", b"\xfe", None, b"42"])
            self.assertEqual((client.smembers("set"), client.hgetall("hash")), ({b"a", b"c"}, {b"f": b"v"}))
            siblings = servers.tinykv("ring", "get", "cart").splitlines()
            self.assertCountEqual([it for it in siblings if not it.startswith("context ")], ["eggs", "milk"])
            self.assertTrue(client.set("new", 1))

        self.each_format("leaderless", check)

    def check_collections(self, client):
        self.assertEqual(list(client.hgetall("hash").items()), [(b"b", b"1"), (b"\0\xff", b"2")])
        self.assertEqual((client.smembers("set"), client.lrange("list", 0, -1)), ({b"a", b"b"}, [b"1", b"2", b"3"]))
        self.assertEqual((client.zrank("zset", "m250"), client.zrange("zset", 299, 299)), (250, [b"m299"]))
        self.assertEqual(client.xreadgroup("g", "ann", {"stream": "0"}), [[b"stream", [(b"1-0", {b"f": b"v"})]]])
        self.assertAlmostEqual(time.time() + client.ttl("set"), YEAR_2099, delta=60)
        self.assertEqual(client.eval("redis.call('select', 5) return redis.call('rpoplpush', 'a', 'z')", 0), b"five")
        self.assertEqual((client.zadd("zset", {"first": -1}), client.zrank("zset", "m250")), (1, 251))

    def test_collections_and_databases(self):
        def check(servers):
            servers.fixed_cluster(3, "--split-keys=m", SMALL_SEGMENTS)
            self.check_collections(redis_client(2))
            servers.tinykv("admin", "check-consistency")
            servers.store(4)
            servers.ready()
            servers.tinykv("restore", "--path=data/backups", member=4)
            self.check_collections(redis_client(4))

        self.each_format("collections", check)

    def test_hint_files_with_the_prefixes_of_values(self):
        def check(servers):
            store = servers.folder / "data/store1"
            self.assertEqual({hint.read_bytes()[8] for hint in store.rglob("*.hint")}, {2})
            servers.store(1, SMALL_SEGMENTS)
            servers.ready()
            self.assertNotIn("hint file is of no use", (servers.folder / "0.log").read_text())
            client = redis_client()
            self.assertEqual([client.get(f"key:{n}") for n in range(300)], [b"%d" % n * 5 * n for n in range(300)])
            # These need only the prefixes of the old values.
            self.assertTrue(client.set("lasting", "new", keepttl=True))
            self.assertAlmostEqual(time.time() + client.ttl("lasting"), YEAR_2099, delta=60)
            self.assertEqual(client.zadd("zset", {"a": 1.5, "b": 0}, ch=True), 1)
            self.assertEqual(client.zrange("zset", 0, -1), [b"b", b"a"])

        self.each_format("hints", check)

    def test_a_file_of_users(self):
        def check(servers):
            servers.store(1, "--aclfile=data/users.acl")
            servers.ready()
            self.assertRaises(redis.AuthenticationError, redis_client().get, "prices:1")
            shop = redis_client(username="shop", password="fixture-shop")
            self.assertEqual(shop.get("prices:1"), b"5")
            self.assertTrue(shop.set("shop:1", 1) and shop.set("log:1", 1))
            self.assertRaises(redis.exceptions.NoPermissionError, shop.set, "prices:1", 1)
            self.assertRaises(redis.exceptions.NoPermissionError, shop.flushall)

        self.each_format("users", check)
