"""The demo of `cdc-to-warehouse` under chaos, from both databases. PyIceberg reads the upserted table that it leaves."""

import os
import sqlite3
import subprocess
from collections import Counter
from decimal import Decimal

from harness import DIR, KILLS, MAINSTEM, SEED, check
from lake import catalog

for database, options in {"PostgreSQL": [], "MariaDB": ["--mariadb"]}.items():
    folder = DIR / database
    folder.mkdir()
    command = [MAINSTEM, "demo", "--template=cdc-to-warehouse", "--chaos", "--keep", f"--duration={9 + 2 * KILLS}s", f"--seed={SEED}", *options]
    done = subprocess.run(command, env={**os.environ, "TMPDIR": str(folder)}, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    assert done.returncode == 0, done.stdout
    check(f"{database}: the demo reconciles after kills", [f"{victim} is killed" in done.stdout for victim in (database, "node")], [True, True])

    [data] = folder.glob("mainstem-demo-*")
    lake = catalog(data / "lake")
    current, history = (lake.load_table(f"store.{name}").scan().to_arrow().to_pylist() for name in ("current_purchases", "purchases"))
    latest = {row["purchase_id"]: row for row in sorted(history, key=lambda row: row["_offset"])}
    expected = [{name: row[name] for name in ("purchase_id", "country", "amount", "status")} for _, row in sorted(latest.items()) if not row["_deleted"]]
    check(f"{database}: the upserted table has the last version of each row", sorted(current, key=lambda row: row["purchase_id"]), expected)

    revenue: Counter[str] = Counter()
    for row in current:
        revenue[row["country"]] += row["amount"] * (row["status"] == "PAID")
    report = sqlite3.connect(data / "reports.db").execute("SELECT country, printf('%.2f', revenue) FROM revenue_report")
    check(f"{database}: it adds up to the report", dict(revenue), {country: Decimal(amount) for country, amount in report})
