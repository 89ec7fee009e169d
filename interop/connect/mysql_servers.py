"""MariaDB and MySQL, with a binlog of whole rows and with GTIDs."""

import fcntl
import os
import shutil
import subprocess
import tempfile
from pathlib import Path
from typing import Any

import pymysql
from harness import CACHE, DIR, Server, free_port
from pymysql.constants import CLIENT

MYSQL_VERSION = "9.6.0"


class BinlogServer(Server):
    """A server with the empty database `DATABASE`. `settings` are options without their dashes.

    `USER` has every right. The source runs as `CAPTURE_USER`, who has only those that docs/connectors/mysql-source.md asks for.
    """

    USER, PASSWORD, DATABASE = "tester", "open-sesame", "shop"
    CAPTURE_USER = "capture"
    RIGHTS: str
    NAME: str
    CLASS: str
    SETTINGS: tuple[str, ...]

    def __init__(self, *settings: str) -> None:
        port = free_port()
        self.data, script = DIR / f"{self.NAME}-{port}", DIR / f"{self.NAME}-{port}.sql"
        script.write_text(f"""SET sql_log_bin = 0;
CREATE USER IF NOT EXISTS {self.USER}@'%' IDENTIFIED BY '{self.PASSWORD}';
GRANT ALL ON *.* TO {self.USER}@'%' WITH GRANT OPTION;
CREATE USER IF NOT EXISTS {self.CAPTURE_USER}@'%' IDENTIFIED BY '{self.PASSWORD}';
GRANT {self.RIGHTS} ON *.* TO {self.CAPTURE_USER}@'%';
CREATE DATABASE IF NOT EXISTS {self.DATABASE} CHARACTER SET utf8mb4;
""")
        # A starting server deletes the temporary tables that it finds, so each has its own folder.
        options = ["--no-defaults", f"--datadir={self.data}", f"--tmpdir={tempfile.mkdtemp(dir=DIR)}", *(["--user=root"] if os.geteuid() == 0 else [])]
        options += [f"--{setting}" for setting in settings if setting.startswith("lower")]  # fixed when the folder is created
        program = self.initialize(options)
        network = [f"port={port}", "bind-address=127.0.0.1", f"socket={self.data}/socket", "skip-name-resolve"]
        binlog = [f"server-id={port}", "log-bin=binlog", "sync-binlog=1"]
        rest = [f"init-file={script}", "default-time-zone=+00:00", *self.SETTINGS, *settings]
        super().__init__(self.NAME, [program, *options, *(f"--{setting}" for setting in network + binlog + rest)], port)

    def initialize(self, options: list[str]) -> str:
        """Creates the data folder, and returns the server's program."""
        raise NotImplementedError

    def is_ready(self) -> bool:
        try:
            return bool(self.sql("SELECT 1", database=None))
        except pymysql.OperationalError:
            return False

    def connect(self, database: str | None = DATABASE, **options: Any) -> pymysql.Connection:
        options = {"user": self.USER, "password": self.PASSWORD, "autocommit": True, "client_flag": CLIENT.MULTI_STATEMENTS, **options}
        return pymysql.connect(host="127.0.0.1", port=self.port, database=database, **options)

    def sql(self, text: str, database: str | None = DATABASE) -> list[tuple]:
        """Runs statements in one session. Returns the rows of the last one."""
        with self.connect(database) as connection, connection.cursor() as cursor:
            cursor.execute(text)
            while cursor.nextset():
                pass
            return list(cursor.fetchall())

    def url(self, database: str = DATABASE) -> str:
        return f"{self.NAME}://{self.USER}:{self.PASSWORD}@127.0.0.1:{self.port}/{database}"

    def follow(self, primary: "BinlogServer") -> None:
        """Becomes a replica that gets the later transactions of `primary`."""
        login = f"X_HOST = '127.0.0.1', X_PORT = {primary.port}, X_USER = '{primary.USER}', X_PASSWORD = '{primary.PASSWORD}'"
        if isinstance(self, MariaDb):
            [[start]] = primary.sql("SELECT @@gtid_binlog_pos")
            follow = f"SET GLOBAL gtid_slave_pos = '{start}'; CHANGE MASTER TO {login.replace('X_', 'MASTER_')}, MASTER_USE_GTID = slave_pos"
        else:
            [[start]] = primary.sql("SELECT @@gtid_executed")
            follow = f"SET GLOBAL gtid_purged = '{start}'; CHANGE REPLICATION SOURCE TO {login.replace('X_', 'SOURCE_')}, SOURCE_AUTO_POSITION = 1, SOURCE_SSL = 1"
        self.sql(f"{follow}; START REPLICA")

    def source(self, prefix: str, options: dict[str, Any] | None = None) -> dict[str, Any]:
        """The configuration of a connector that captures `DATABASE`."""
        return {
            "connector.class": self.CLASS,
            # Debezium's behavior, so that both can be compared, and a test can repair by hand.
            "drift.repair.enabled": False,
            "enable.time.adjuster": True,
            "database.hostname": "127.0.0.1",
            "database.port": self.port,
            "database.user": self.CAPTURE_USER,
            "database.password": self.PASSWORD,
            "database.server.id": free_port(),
            "database.include.list": self.DATABASE,
            "topic.prefix": prefix,
            **(options or {}),
        }


class MariaDb(BinlogServer):
    NAME, CLASS = "mariadb", "io.debezium.connector.mariadb.MariaDbConnector"
    RIGHTS = "SELECT, REPLICATION SLAVE, REPLICATION CLIENT"
    SETTINGS = ("binlog-format=ROW", "innodb-log-file-size=32M")

    def initialize(self, options: list[str]) -> str:
        assert shutil.which("mariadb-install-db"), "MariaDB isn't installed: apt-get install mariadb-server"
        subprocess.run(["mariadb-install-db", *options, "--skip-test-db", "--skip-name-resolve", "--innodb-log-file-size=32M"], check=True, capture_output=True)
        return shutil.which("mariadbd") or "/usr/sbin/mariadbd"


class MySql(BinlogServer):
    """Debian has no MySQL, so it comes from conda-forge, unless `MYSQLD` names the program."""

    NAME, CLASS = "mysql", "io.debezium.connector.mysql.MySqlConnector"
    RIGHTS = f"{MariaDb.RIGHTS}, LOCK TABLES"
    SETTINGS = ("gtid-mode=ON", "enforce-gtid-consistency=ON", "loose-mysqlx=OFF", "performance-schema=OFF", "secure-file-priv=NULL")

    def initialize(self, options: list[str]) -> str:
        program = os.environ.get("MYSQLD") or str(_install_mysql() / "bin/mysqld")
        subprocess.run([program, *options, "--initialize-insecure"], check=True, capture_output=True)
        return program


def _install_mysql() -> Path:
    folder = CACHE / f"mysql-{MYSQL_VERSION}"
    CACHE.mkdir(parents=True, exist_ok=True)
    with (CACHE / "mysql.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (folder / "complete").exists():
            subprocess.run(["micromamba", "create", "-qy", "-p", folder, "-c", "conda-forge", f"mysql-server={MYSQL_VERSION}"], check=True)
            (folder / "complete").touch()
    return folder
