"""dbt builds, rebuilds, changes and tests the project in `dbt/`, whose seed, table, views and materialized views depend on each other."""

import json
import shutil
import time
from contextlib import closing
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import psycopg2
from dbt.cli.main import dbtRunner
from steps import URL, step

MODELS = ["orders", "by_city", "large_cities", "overall", "pages", "by_country"]


def dbt(words: str) -> Any:
    outcome = dbtRunner().invoke([*words.split(), "--quiet"])
    if outcome.exception:
        raise outcome.exception
    results = getattr(outcome.result, "results", [])
    assert outcome.success, "; ".join(it.message for it in results if it.status in ["error", "fail"])
    return sorted([it.node.name, str(it.status), it.failures] for it in results if hasattr(it, "node"))


def sql(text: str) -> Any:
    with closing(psycopg2.connect(URL)) as connection, connection.cursor() as cursor:
        connection.autocommit = True
        cursor.execute(text)
        # A sum of whole numbers is `numeric` in PostgreSQL and `bigint` on a node.
        return cursor.description and [[it.name for it in cursor.description], *sorted([str(value) for value in row] for row in cursor)]


def contents() -> Any:
    """A node fills materialized views in the background, so this waits until the last ones have counted all rows."""
    deadline = time.monotonic() + 30
    for counted, rows in [("SELECT orders AS n FROM overall", "orders"), ("SELECT sum(clicks) AS n FROM pages", "clicks")]:
        while sql(counted) != sql(f"SELECT count(*) AS n FROM {rows}"):
            assert time.monotonic() < deadline, f"`{counted}` doesn't catch up"
            time.sleep(0.2)
    relations = sql("SELECT relname, relkind FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE nspname = 'public' AND relkind IN ('v', 'm')")
    return {"relations": relations} | {name: sql(f"SELECT * FROM {name}") for name in MODELS}


def run(name: str, words: str = "run") -> None:
    step(name, dbt, words)
    step(f"the rows after {name}", contents)


def edit(model: str, old: str, new: str) -> None:
    file = Path(f"models/{model}.sql")
    file.write_text(file.read_text().replace(old, new))


def documented() -> Any:
    dbt("docs generate")
    catalog = json.loads(Path("target/catalog.json").read_text())
    assert not catalog["errors"], catalog["errors"]
    return {name: [it["metadata"]["type"], list(it["columns"])] for name, it in (catalog["nodes"] | catalog["sources"]).items()}


shutil.copytree(Path(__file__).parent / "dbt", ".", dirs_exist_ok=True)
address = urlsplit(URL)
target = {"host": address.hostname, "port": address.port, "user": address.username, "password": address.password, "dbname": address.path[1:]}
Path("profiles.yml").write_text(json.dumps({"shop": {"target": "it", "outputs": {"it": {"type": "postgres", "schema": "public", "threads": 2, **target}}}}))
step("seed", dbt, "seed")
run("the first run")
step("a new row", sql, "INSERT INTO events (id, city, amount) VALUES (100, 'Turin', 0.10)")
step("seed again", dbt, "seed")
run("the second run")
step("test", dbt, "test")
run("a full refresh", "run --full-refresh")
edit("orders", "is not null", "> 30")
run("a changed view")
edit("by_city", "count(*) as orders", "count(*) as orders, max(amount) as largest")
run("a changed materialized view", "run --full-refresh")
step("test again", dbt, "test")
step("docs generate", documented)
