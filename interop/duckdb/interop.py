"""DuckDB as a second opinion on views: see ../README.md. Usage: interop.py BOOTSTRAP MAINSTEM QUERIES

Every query becomes a view before there is any data. Tables change in random order, also while the node restarts. In the end, each view must have the
rows that DuckDB finds for the same query.
"""

import json
import random
import subprocess
import sys
from collections import Counter
from pathlib import Path

import duckdb
from confluent_kafka import Producer

BOOTSTRAP, MAINSTEM, QUERIES = sys.argv[1:4]
ROUNDS, CHANGES = 8, 200
PATIENCE_SECONDS = 180
TABLES = {
    "a": "(id BIGINT PRIMARY KEY, k BIGINT, x TEXT)",
    "b": "(id BIGINT PRIMARY KEY, k BIGINT, x TEXT)",
    "c": "(id BIGINT, k BIGINT, x TEXT, PRIMARY KEY (id, k))",
    "n": "(id BIGINT PRIMARY KEY, user STRUCT(name TEXT, home STRUCT(city TEXT)), items STRUCT(sku TEXT, qty INT)[], "
    "tags ARRAY<TEXT>, m MAP(TEXT, INT), grid ARRAY<ARRAY<INT>>)",
}


def sql(text, *options):
    command = [MAINSTEM, "sql", "--json", "--quiet", "--bootstrap", BOOTSTRAP, *options, "-e", text]
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, timeout=PATIENCE_SECONDS).stdout.splitlines()


def queries():
    lines = (Path(QUERIES).read_text() + Path(QUERIES).with_name("nested.sql").read_text()).splitlines()
    return {f"v{number}": line for number, line in enumerate(lines) if line and not line.startswith("--")}


def change(dice, database, producer):
    """Changes or deletes a random row in both systems."""
    table, row = dice.choice("aabbc"), {"id": dice.randrange(40), "k": dice.choice([None, 0, 1, 2, 3, 50])}
    if table == "c":
        row["k"] = row["k"] or 0
    key = {name: row[name] for name in ("id", "k")[: 2 if table == "c" else 1]}
    matches = " AND ".join(f"{name} = {value}" for name, value in key.items())
    database.execute(f"DELETE FROM {table} WHERE {matches}")
    row["x"], value = dice.choice([None, "one", "two"]), None
    if dice.random() < 0.7:
        database.execute(f"INSERT INTO {table} VALUES (?, ?, ?)", list(row.values()))
        value = json.dumps(row)
    producer.produce(table, key=json.dumps(key), value=value)


def change_nested(dice, database, producer):
    """The same for the table with nested columns."""

    def maybe(value):
        return value if dice.random() < 0.85 else None

    def word():
        return maybe(dice.choice(["a", "b", "", 'ü\0"']))

    def number():
        return maybe(dice.choice([0, 1, 2, 3, -(2**31), 2**31 - 1]))

    def some(make):
        return maybe([make() for _ in range(dice.randrange(4))])

    row = {
        "id": dice.randrange(40),
        "user": maybe({"name": word(), "home": maybe({"city": word()})}),
        "items": some(lambda: maybe({"sku": word(), "qty": number()})),
        "tags": some(word),
        "m": maybe({key: number() for key in "abc" if dice.random() < 0.5}),
        "grid": some(lambda: some(number)),
    }
    database.execute("DELETE FROM n WHERE id = ?", [row["id"]])
    if value := maybe(json.dumps(row)):
        database.execute(f"INSERT INTO n VALUES ({', '.join(['?::JSON'] * len(row))})", [json.dumps(part) for part in row.values()])
    producer.produce("n", key=str(row["id"]), value=value)


def frozen(value):
    if isinstance(value, dict):
        return tuple((name, frozen(part)) for name, part in value.items())
    return ("array", *map(frozen, value)) if isinstance(value, list) else value


def expected(database, query):
    query = query.split(" -- ")[-1]
    # DuckDB has other names for these joins.
    answer = database.execute(query.replace("LEFT SEMI JOIN", "SEMI JOIN").replace("LEFT ANTI JOIN", "ANTI JOIN"))
    names = [column[0] for column in answer.description]
    return Counter(frozen(dict(zip(names, row))) for row in answer.fetchall())


def found(view):
    try:
        lines = sql(f"SELECT * FROM {view}", "--wait")
    except subprocess.TimeoutExpired:
        sys.exit("\n".join([f"{view} didn't catch up. The jobs are:", *sql("SHOW JOBS")]))
    return Counter(frozen(json.loads(line)) for line in lines)


def main():
    dice = random.Random(seed := random.randrange(10**6))
    print("seed", seed, flush=True)
    database = duckdb.connect()
    database.execute("SET default_null_order = 'nulls_last_on_asc_first_on_desc'")
    for table, columns in TABLES.items():
        database.execute(f"CREATE TABLE {table} {columns}".replace("ARRAY<", "").replace(">", "[]"))
        subprocess.run([MAINSTEM, "topic", "create", table, "--partitions", "3", "--quiet", "--bootstrap", BOOTSTRAP], check=True)
    views = queries()
    statements = [f"CREATE TABLE {table} {columns}" for table, columns in TABLES.items()]
    statements += [f"CREATE MATERIALIZED VIEW {view} AS {query}\n" for view, query in views.items()]
    sql(";\n".join(statements))
    producer = Producer({"bootstrap.servers": BOOTSTRAP, "enable.idempotence": True})
    for number in range(1, ROUNDS + 1):
        for _ in range(CHANGES):
            change(dice, database, producer)
        for _ in range(CHANGES // 4):
            change_nested(dice, database, producer)
        if number == 2:
            print("RESTART", flush=True)
            sys.stdin.readline()
        assert producer.flush(60) == 0
        for view, query in views.items():
            wanted, rows = expected(database, query), found(view)
            if wanted != rows:
                missing, extra = list((wanted - rows).elements()), list((rows - wanted).elements())
                sys.exit(f"{query}\n  missing: {missing[:3]}\n  superfluous: {extra[:3]}")
        print("CHECK", f"round {number}: {len(views)} views agree with DuckDB", flush=True)


main()
