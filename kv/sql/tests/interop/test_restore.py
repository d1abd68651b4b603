"""Tables that are restored from a backup while the cluster is in use."""

import subprocess
import unittest

from cluster import BIN, Cluster


def query(connection, text):
    with connection.cursor() as cursor:
        cursor.execute(text)
        return list(cursor.fetchall())


class Restore(unittest.TestCase):
    def start(self):
        cluster = self.enterContext(Cluster())
        (server,) = cluster.start(stores=1, servers=1)
        return cluster, self.enterContext(server.connect())

    def tinykv(self, cluster, *words):
        address = f"--addr=127.0.0.1:{cluster.stores[0].ports['native']}"
        command = [BIN / "tinykv", address, *words, f"--path={self.old.folder}/backups"]
        return subprocess.run(command, capture_output=True, text=True, check=False)

    def succeeds(self, cluster, *words):
        done = self.tinykv(cluster, *words)
        self.assertEqual(done.returncode, 0, done.stderr)

    def setUp(self):
        self.old, self.sql = self.start()
        for text in [
            "CREATE TABLE item (id INT AUTO_INCREMENT PRIMARY KEY, name VARCHAR(9), KEY (name))",
            "INSERT INTO item (name) VALUES ('old')",
            "CREATE TABLE log (line INT)",
            "INSERT INTO log VALUES (1), (2)",
            "CREATE VIEW names AS SELECT name FROM item",
        ]:
            query(self.sql, text)
        self.succeeds(self.old, "backup")

    def test_a_table_comes_back_whole_and_the_others_stay(self):
        query(self.sql, "UPDATE item SET name = 'new'")
        query(self.sql, "INSERT INTO item (name) VALUES ('later')")
        query(self.sql, "INSERT INTO log VALUES (3)")
        self.assertIn("--database", self.tinykv(self.old, "restore", "--overwrite").stderr)
        self.assertIn("--overwrite", self.tinykv(self.old, "restore", "--database=test", "--table=item").stderr)
        self.succeeds(self.old, "restore", "--database=test", "--table=item", "--overwrite")
        self.assertEqual(query(self.sql, "SELECT * FROM item"), [(1, "old")])
        self.assertEqual(query(self.sql, "SELECT id FROM item WHERE name IN ('new', 'later')"), [])
        query(self.sql, "INSERT INTO item (name) VALUES ('next')")
        self.assertEqual(query(self.sql, "CHECK TABLE item")[0][-1], "OK")
        query(self.sql, "CREATE TABLE fresh (id INT PRIMARY KEY)")
        self.assertEqual(query(self.sql, "SELECT COUNT(*) FROM log UNION ALL SELECT COUNT(*) FROM fresh"), [(3,), (0,)])

    def test_a_whole_backup_replaces_a_catalog_that_was_never_used(self):
        query(self.sql, "DROP TABLE log")
        self.succeeds(self.old, "backup")
        new, _ = self.start()
        self.succeeds(new, "restore", "--overwrite")
        with new.add_server().connect() as sql:
            self.assertEqual(query(sql, "SELECT * FROM item"), [(1, "old")])

    def test_a_database_moves_to_a_cluster_that_has_its_own_tables(self):
        new, sql = self.start()
        query(sql, "CREATE TABLE own (n INT)")
        query(sql, "INSERT INTO own VALUES (7)")
        self.succeeds(new, "restore", "--database=test")
        query(sql, "INSERT INTO log VALUES (3), (4)")
        self.assertEqual(query(sql, "SELECT line FROM log ORDER BY 1"), [(1,), (2,), (3,), (4,)])
        self.assertEqual(query(sql, "SELECT * FROM names, own"), [("old", 7)])


if __name__ == "__main__":
    unittest.main()
