"""Real clients against real processes: `make test-sql-interop`."""

import datetime
import decimal
import json
import pathlib
import subprocess
import unittest
import urllib.request

import mysql.connector
import pymysql
import sqlalchemy as sa
from sqlalchemy import orm

from cluster import BIN, Cluster, query

HERE = pathlib.Path(__file__).parent
JDBC_DRIVER = pathlib.Path("/usr/share/java/mariadb-java-client.jar")

VALUES = {
    "TINYINT": -128,
    "MEDIUMINT": -5,
    "BIGINT UNSIGNED": 2**64 - 1,
    "DECIMAL(40,5)": decimal.Decimal("-12345678901234567890123456789.01230"),
    "FLOAT": 1.5,
    "DOUBLE": 1e-300,
    "VARCHAR(20)": "it's \\ \0 \U0001f600",
    "TEXT": "x" * 300,
    "BLOB": bytes(range(256)),
    "DATE": datetime.date(2024, 2, 29),
    "DATETIME(6)": datetime.datetime(1969, 7, 20, 20, 17, 40, 5),
    "TIME": datetime.timedelta(hours=30, seconds=1),
    "ENUM('a', 'b')": "b",
    "INT": None,
}


def run(*command, text=None):
    done = subprocess.run(command, input=text, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


class Clients(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster())
        cls.server, cls.other = cls.cluster.start(stores=3, servers=2)
        cls.port = str(cls.server.ports["mysql"])
        cls.root = cls.enterClassContext(cls.other.connect())

    def round_trip(self, connection, cursor, table):
        columns = ", ".join(f"c{at} {kind}" for at, kind in enumerate(VALUES))
        cursor.execute(f"CREATE TABLE {table} (id SERIAL, {columns})")
        cursor.execute(f"INSERT INTO {table} VALUES (NULL{', %s' * len(VALUES)})", tuple(VALUES.values()))
        self.assertEqual((cursor.rowcount, cursor.lastrowid), (1, 1))
        cursor.execute(f"SELECT * FROM {table} WHERE id = %s LIMIT %s", (1, 5))
        self.assertEqual(list(cursor.fetchall()), [(1, *VALUES.values())])
        self.assertEqual(query(self.root, f"SELECT id FROM {table}"), [])
        connection.commit()
        self.assertEqual(query(self.root, f"SELECT * FROM {table}"), [(1, *VALUES.values())])

    def test_pymysql(self):
        with self.server.connect(autocommit=False) as connection:
            self.round_trip(connection, connection.cursor(), "py")
            self.assertRaises(pymysql.IntegrityError, query, connection, "INSERT INTO py (id) VALUES (1)")

    def test_mysql_connector(self):
        for pure in {True, not mysql.connector.HAVE_CEXT}:
            with self.subTest(pure=pure), mysql.connector.connect(**self.server.login(), use_pure=pure) as connection:
                for prepared in [False, True]:
                    self.round_trip(connection, connection.cursor(prepared=prepared), f"c_{pure}_{prepared}")
                connection.reset_session()

    def test_passwords(self):
        query(self.root, "CREATE USER app IDENTIFIED BY 'secret'")
        query(self.root, "GRANT SELECT ON test.* TO app")
        for pure in {True, not mysql.connector.HAVE_CEXT}:
            for plugin in ["mysql_native_password", "caching_sha2_password"]:
                with self.subTest(pure=pure, plugin=plugin):
                    login = {**self.server.login(), "user": "app", "auth_plugin": plugin, "use_pure": pure}
                    mysql.connector.connect(**login, password="secret").close()
                    with self.assertRaisesRegex(mysql.connector.Error, "1045"):
                        mysql.connector.connect(**login, password="wrong")

    def test_tls_and_a_password_from_the_client_to_the_store(self):
        cluster = self.enterContext(Cluster())
        certs, password = cluster.folder / "certs", cluster.folder / "password"
        password.write_text("secret")
        run(BIN / "tinykv", "cert", "init", f"--dir={certs}")

        def tls(role):
            run(BIN / "tinykv", "cert", "issue", role, role, f"--dir={certs}")
            return [f"--tls-cert={certs}/{role}.pem", f"--tls-key={certs}/{role}.key", f"--tls-ca={certs}/ca.pem"]

        login = f"--requirepass-file={password}"
        cluster.start(1, 0, store_flags=[login, *tls("store")], scheduler_flags=[login, *tls("scheduler")])
        server = cluster.add_server(f"--cluster-password-file={password}", *tls("sql"))
        self.assertRaisesRegex(pymysql.OperationalError, "requires TLS", server.connect)
        with server.connect(ssl_disabled=False, ssl_ca=f"{certs}/ca.pem", ssl_verify_cert=True) as connection:
            query(connection, "CREATE TABLE t (a LONGTEXT)")
            query(connection, "INSERT INTO t VALUES (%s)", "x" * 200_000)
            self.assertEqual(query(connection, "SELECT a FROM t"), [("x" * 200_000,)])

    def test_sqlalchemy(self):
        class Note(orm.declarative_base()):
            __tablename__ = "note"
            id = sa.Column(sa.Integer, primary_key=True)
            title = sa.Column(sa.String(20), index=True, nullable=False)
            done = sa.Column(sa.Boolean, default=False)
            tags = sa.Column(sa.JSON)
            created = sa.Column(sa.DateTime, server_default=sa.func.now())

        engine = sa.create_engine(f"mysql+pymysql://root@127.0.0.1:{self.port}/test")
        self.addCleanup(engine.dispose)
        Note.metadata.create_all(engine)
        with orm.Session(engine) as session:
            session.add_all([Note(title="one", tags={"a": "x"}), Note(title="two")])
            with session.begin_nested():
                session.get(Note, 1, with_for_update=True).done = True
            session.commit()
            note = session.query(Note).filter(Note.done, Note.tags["a"].as_string() == "x").one()
            self.assertEqual((note.title, note.tags, type(note.created)), ("one", {"a": "x"}, datetime.datetime))
        reflected = sa.Table("note", sa.MetaData(), autoload_with=engine)
        self.assertEqual(reflected.columns.keys(), Note.__table__.columns.keys())
        self.assertEqual([index.name for index in reflected.indexes], ["ix_note_title"])
        Note.metadata.drop_all(engine)

    def test_node(self):
        run("node", HERE / "mysql2.cjs", json.dumps(self.server.login()))

    def test_java(self):
        url = f"jdbc:mariadb://127.0.0.1:{self.port}/test?user=root&useServerPrepStmts=true"
        run("java", "-ea", "-cp", JDBC_DRIVER, HERE / "Jdbc.java", url)

    def test_mysql_loads_what_mysqldump_has_written(self):
        login = ["-u", "root", "-h", "127.0.0.1", "-P", self.port]
        run("mysql", *login, text="""
            CREATE DATABASE one; CREATE DATABASE two; USE one;
            CREATE TABLE t (id SERIAL, name VARCHAR(9) DEFAULT 'x'); INSERT INTO t (name) VALUES ('a''b'), (NULL);""")
        run("mysql", *login, "two", text=run("mysqldump", *login, "--single-transaction", "--no-tablespaces", "one"))
        self.assertEqual(run("mysql", *login, text="SELECT * FROM two.t"), "id\tname\n1\ta'b\n2\tNULL\n")

    def test_sysbench(self):
        flags = ["--mysql-host=127.0.0.1", f"--mysql-port={self.port}", "--mysql-user=root", "--mysql-db=test"]
        flags += ["--table-size=200", "--threads=4", "--events=20", "--time=0", "--rand-type=uniform"]
        run("sysbench", "oltp_read_write", *flags, "prepare")
        for workload in ["point_select", "read_only", "read_write", "update_index", "insert"]:
            run("sysbench", f"oltp_{workload}", *flags, "run")
        self.assertEqual(query(self.root, "SELECT COUNT(*) FROM sbtest1"), [(220,)])
        self.assertEqual(query(self.root, "CHECK TABLE sbtest1")[0][3], "OK")

    def test_locks_of_a_killed_server_expire(self):
        doomed = self.cluster.add_server()
        query(self.root, "CREATE TABLE held (id INT PRIMARY KEY)")
        with doomed.connect(autocommit=False) as connection:
            query(connection, "INSERT INTO held VALUES (1), (2)")
            with self.other.connect(init_command="SET innodb_lock_wait_timeout = 2") as impatient:
                self.assertRaisesRegex(pymysql.OperationalError, "1205", query, impatient, "REPLACE held VALUES (2)")
            doomed.kill()
            query(self.root, "INSERT INTO held VALUES (2)")
        self.assertEqual(query(self.root, "SELECT * FROM held"), [(2,)])

    def test_limit_metrics_slow_log_and_stop(self):
        server = self.cluster.add_server("--max-connections=1", "--slow-time=0s")
        with server.connect() as connection:
            self.assertRaisesRegex(pymysql.OperationalError, "1040", server.connect)
            query(connection, "SELECT 'logged'")
            query(connection, "CREATE USER quiet IDENTIFIED BY 'hidden'")
            opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
            for page, text in {"metrics": "connections 1", "status": '"connections":1', "ready": "ready"}.items():
                with opener.open(f"http://127.0.0.1:{server.ports['status']}/{page}") as response:
                    self.assertIn(text, response.read().decode())
            server.child.terminate()
            self.assertEqual(server.child.wait(), 0)
        self.assertIn("logged", server.log.read_text())
        self.assertNotIn("hidden", server.log.read_text())


if __name__ == "__main__":
    unittest.main()
