#!/usr/bin/env python3
"""Writes builtin.tsv from the catalog of a new PostgreSQL 15. Usage: export.py postgresql://HOST:PORT/postgres

Each relation has a line with its name, id and kind, a line with its columns, and its rows. An empty line follows.
A column has its name and the id of its type. A + marks one that only later versions have.
In a row, an empty or missing cell repeats the one above. \\N is NULL, and \\E the empty text.
The data is PostgreSQL's, under the PostgreSQL Licence.
"""

import json
import subprocess
import sys
from pathlib import Path

# Where a node differs from PostgreSQL's default. `settings.rs` has the values of a connection.
SETTINGS = {
    "autovacuum": "off",
    "client_encoding": "UTF8",
    "hot_standby": "off",
    "jit": "off",
    "lc_messages": "C",
    "listen_addresses": "",
    "log_timezone": "UTC",
    "max_replication_slots": "0",
    "max_wal_senders": "0",
    "port": "0",
    "server_encoding": "UTF8",
    "server_version": "15.0",
    "server_version_num": "150000",
    "ssl_cert_file": "",
    "ssl_key_file": "",
    "ssl_library": "",
    "superuser_reserved_connections": "0",
    "TimeZone": "UTC",
    "track_activities": "off",
    "track_counts": "off",
    "wal_level": "minimal",
}
DEFAULT = f"coalesce('{json.dumps(SETTINGS)}'::json ->> name, CASE WHEN boot_val !~ '/' THEN boot_val END, '')"
# These have the same rows in every database: where they come from, and the columns that get other values.
WITH_ROWS: dict[str, tuple[str, dict[str, str]]] = {
    "pg_am": ("pg_am", {}),
    "pg_cast": ("pg_cast", {}),
    "pg_get_keywords": ("pg_get_keywords()", {}),
    "pg_language": ("pg_language", {}),
    "pg_opclass": ("pg_opclass", {}),
    "pg_proc": ("pg_proc WHERE pronamespace = 11", dict.fromkeys(["proargdefaults", "prosqlbody", "proacl"], "NULL")),
    "pg_range": ("pg_range", {}),
    "pg_settings": (
        f"(SELECT *, {DEFAULT} AS ours FROM pg_settings) s",
        dict.fromkeys(["category", "short_desc", "extra_desc", "sourcefile", "sourceline"], "NULL")
        | dict.fromkeys(["setting", "boot_val", "reset_val"], "ours")
        | {"source": "'default'", "shown": "CASE WHEN unit IS NOT NULL AND setting = ours THEN current_setting(name) ELSE ours END"},
    ),
    "pg_tablespace": ("pg_tablespace", {}),
    "pg_timezone_names": ("pg_timezone_names WHERE name ~ '^[A-Z]' AND name <> 'Factory'", dict.fromkeys(["abbrev", "utc_offset", "is_dst"], "NULL")),
    # A node has no composite types.
    "pg_type": ("pg_type WHERE oid < 10000 AND typrelid = 0 AND typelem NOT IN (SELECT reltype FROM pg_class WHERE reltype > 0)", {}),
}
# Tools ask for these columns of PostgreSQL 16 to 18. `shown` is ours: a setting with its unit.
NEWER = {
    "pg_auth_members": "oid oid, inherit_option bool, set_option bool",
    "pg_collation": "colllocale text, collicurules text",
    "pg_database": "dathasloginevt bool, datlocale text, daticurules text",
    "pg_replication_slots": "inactive_since timestamptz, conflicting bool, invalidation_reason text, failover bool, synced bool",
    "pg_settings": "shown text",
    "pg_stat_gssapi": "credentials_delegated bool",
    "pg_stat_user_tables": "last_seq_scan timestamptz, last_idx_scan timestamptz, n_tup_newpage_upd int8, "
    + ", ".join(f"total_{work}_time float8" for work in ("vacuum", "autovacuum", "analyze", "autoanalyze")),
    "pg_subscription": "subpasswordrequired bool, subrunasowner bool, subfailover bool, suborigin text",
}


def ask(query: str) -> list[list[str]]:
    command = ["psql", sys.argv[1], "--no-psqlrc", "-At", "-F", "\t", "-P", "null=\\N", "-c", query]
    return [line.split("\t") for line in subprocess.check_output(command, text=True).splitlines()]


def section(relation: list[str], header: list[str]) -> str:
    lines = ["\t".join(relation), "\t".join(header)]
    if relation[0] in WITH_ROWS:
        source, changed = WITH_ROWS[relation[0]]
        names = [column.split()[0].lstrip("+") for column in header]
        above = [""] * len(names)
        for found in ask(f"SELECT {', '.join(changed.get(name, name) for name in names)} FROM {source} ORDER BY 1"):
            assert len(found) == len(names), f"a value of {relation[0]} has a tab or a line break: {json.dumps(found)}"
            row = [cell or "\\E" for cell in found]
            lines.append("\t".join("" if cell == last else cell for cell, last in zip(row, above)).rstrip("\t"))
            above = row
    return "".join(line + "\n" for line in lines)


def main() -> None:
    assert ask("SHOW server_version")[0][0].startswith("15."), "a node reports itself as PostgreSQL 15"
    types = dict(ask("SELECT typname, oid FROM pg_type"))
    sections = [section(["pg_get_keywords", "0", "function"], ["word 25", "catcode 18", "barelabel 16", "catdesc 25", "baredesc 25"])]
    for name, oid, kind, *header in ask(
        """SELECT relname, c.oid, relkind,
            string_agg(attname || ' ' || CASE WHEN typtype = 'd' THEN typbasetype WHEN t.oid < 10000 THEN t.oid ELSE 25 END, E'\\t' ORDER BY attnum)
        FROM pg_class c JOIN pg_attribute ON attrelid = c.oid AND attnum > 0 JOIN pg_type t ON t.oid = atttypid
        WHERE relnamespace::regnamespace::text IN ('pg_catalog', 'information_schema') AND relkind IN ('r', 'v') GROUP BY 1, 2, 3 ORDER BY 1"""
    ):
        newer = [it.split() for it in NEWER.get(name, "").split(", ") if it]
        sections.append(section([name, oid, kind], header + [f"+{column} {types[it]}" for column, it in newer]))
    Path(__file__).with_name("builtin.tsv").write_text("\n".join(sections), encoding="utf-8")


if __name__ == "__main__":
    main()
