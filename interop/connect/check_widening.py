"""A later file has wider values than the first. They pass a view, and reach the tables that sinks have made in PostgreSQL, MariaDB and MySQL."""

from harness import Cluster, Postgres, Worker, check, wait
from mysql_servers import MariaDb, MySql

cluster = Cluster()
worker = Worker(cluster)
servers = {"postgres": Postgres(), "mariadb": MariaDb(), "mysql": MySql()}


def load(rows: str) -> None:
    cluster.run("produce", "prices", "--format", "csv", input=f"k,price,day\n{rows}\n")


def copies() -> list[list[tuple]]:
    found = (server.sql("SELECT k, total, EXTRACT(HOUR FROM latest) FROM copy ORDER BY k") for server in servers.values())
    return [[(k, float(total), int(hour)) for k, total, hour in rows] for rows in found]


def has_table(server: Postgres | MariaDb | MySql) -> bool:
    return bool(server.sql("SELECT 1 FROM information_schema.tables WHERE table_name = 'copy'"))


load("a,10,2026-01-31\nb,5,2026-02-01")
cluster.run("sql", "-e", "CREATE MATERIALIZED VIEW totals AS SELECT k, sum(price) AS total, max(day) AS latest FROM prices GROUP BY k")
for name, server in servers.items():
    options = f"connector = '{name}', url = '{server.url()}', table = 'copy'"
    cluster.run("sql", "-e", f"CREATE SINK to_{name} FROM totals WITH ({options})")
wait("the tables", lambda: all(has_table(server) and len(server.sql("SELECT k FROM copy")) == 2 for server in servers.values()))
load("a,2.50,2026-02-02T08:00:00Z\nc,1,2026-02-03")
wait("the last row", lambda: all(len(server.sql("SELECT k FROM copy")) == 3 for server in servers.values()))
for name, rows in zip(servers, copies(), strict=True):
    check(f"{name} has the cents and the hour", rows, [("a", 12.5, 8), ("b", 5, 0), ("c", 1, 0)])
