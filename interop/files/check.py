"""Other programs write the files that `produce` reads, and read those that `sql` writes. Usage: check.py MAINSTEM [CHECK...]"""

import base64
import datetime as dt
import gzip
import io
import itertools
import json
import math
import os
import random
import re
import struct
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request
import uuid
from decimal import Decimal
from pathlib import Path

import duckdb
import fastavro
import pyarrow as pa
import pyarrow.parquet as pq

MAINSTEM = Path(sys.argv[1]).resolve()
TOPICS = (f"t{number}" for number in itertools.count())
DICE = random.Random(1)
NODE = {}

TEXTS = ["", " a ", 'q"q', "a,b;c\td", "line\r\nend", "größe 😀", "\x1b\\", "=1+1", "007", "NULL"]
DOUBLES = [0.1, -0.0, 5e-324, 1.7976931348623157e308, math.inf, -math.inf, math.nan]
DOUBLES += [struct.unpack("d", DICE.randbytes(8))[0] for _ in range(50)]
TIMES = [dt.datetime.fromisoformat(it) for it in ("0001-01-01", "1969-12-31 23:59:59.999999", "2026-01-31 12:00", "9999-12-31 23:59:59.999999")]


def logical(base, name, **more):
    return {"type": base, "logicalType": name, **more}


# Each column has its Arrow type, its Avro type if there is one, and its values.
ITEM = {"type": "record", "name": "item", "fields": [{"name": "at", "type": ["null", logical("long", "local-timestamp-micros")]}]}
COLUMNS = {
    "truth": (pa.bool_(), "boolean", [True, False]),
    "tiny": (pa.int8(), "int", [-128, 127]),
    "big": (pa.int64(), "long", [-(2**63), 2**63 - 1, 2**53 + 1]),
    "u32": (pa.uint32(), None, [2**32 - 1]),
    "u64": (pa.uint64(), None, [2**64 - 1]),
    "half": (pa.float16(), None, [1.5, 65504.0]),
    "single": (pa.float32(), "float", [0.25, math.nan]),
    "real": (pa.float64(), "double", DOUBLES),
    "cents": (pa.decimal128(5, 2), logical("bytes", "decimal", precision=5, scale=2), [Decimal("-0.01"), Decimal("999.99")]),
    "exact": (pa.decimal128(38, 9), logical("bytes", "decimal", precision=38, scale=9), [Decimal("-" + "9" * 29 + ".000000001")]),
    "huge": (pa.decimal256(76, 1), None, [Decimal("9" * 75 + ".9")]),
    "words": (pa.string(), "string", TEXTS),
    'odd "name"': (pa.large_string(), None, ["\0"]),
    "category": (pa.dictionary(pa.int8(), pa.string()), {"type": "enum", "name": "e", "symbols": ["a", "b"]}, ["a", "b"]),
    "blob": (pa.binary(), "bytes", [b"", b"\xff\0"]),
    "twelve": (pa.binary(12), {"type": "fixed", "name": "f", "size": 12}, [bytes(range(12))]),
    "day": (pa.date32(), logical("int", "date"), [it.date() for it in TIMES]),
    "clock": (pa.time64("us"), logical("long", "time-micros"), [it.time() for it in TIMES]),
    "second": (pa.time32("s"), logical("int", "time-millis"), [dt.time(23, 59, 59)]),
    "moment": (pa.timestamp("us"), logical("long", "local-timestamp-micros"), TIMES),
    "instant": (pa.timestamp("us", "UTC"), logical("long", "timestamp-micros"), [it.replace(tzinfo=dt.UTC) for it in TIMES]),
    "zoned": (pa.timestamp("s", "Asia/Tokyo"), None, [TIMES[2].replace(tzinfo=dt.UTC)]),
    "nothing": (pa.null(), None, []),
    "items": (pa.list_(pa.struct({"at": pa.timestamp("us")})), {"type": "array", "items": ["null", ITEM]}, [[], [None, {"at": None}, {"at": TIMES[3]}]]),
    "grid": (pa.large_list(pa.list_(pa.int32())), None, [[[1, None], [], None]]),
    "tags": (pa.map_(pa.string(), pa.int64()), {"type": "map", "values": ["null", "long"]}, [{}, {'"': 1, "b": None}]),
    "by_number": (pa.map_(pa.int32(), pa.string()), None, [{1: "a", -2: None}]),
}
ROWS = [{name: DICE.choice([*values, None]) for name, (_, _, values) in COLUMNS.items()} for _ in range(700)]
TABLE = pa.Table.from_pylist(ROWS, pa.schema({name: column[0] for name, column in COLUMNS.items()}))


def mainstem(*words, given=b""):
    done = subprocess.run([MAINSTEM, *words], input=given, capture_output=True, timeout=600, check=False)
    assert done.returncode == 0, (words, done.stderr.decode())
    return done.stdout


def loaded(*words, given=b""):
    topic = next(TOPICS)
    mainstem("produce", topic, *words, given=given)
    return [json.loads(line, parse_float=Decimal) for line in mainstem("consume", topic, "--until-end").splitlines()]


def same(found, wanted, place):
    """Compares JSON with the value that another program has read."""
    match wanted:
        case dict():
            assert list(found) == [str(key) for key in wanted], (place, found, wanted)
            for key, value in wanted.items():
                same(found[str(key)], value, f"{place}.{key}")
            return
        case list():
            for at, pair in enumerate(zip(found, wanted, strict=True)):
                same(*pair, f"{place}[{at}]")
            return
        case float():
            found, wanted = repr(float(found)), repr(wanted)
        case bytes():
            found = base64.b64decode(found)
        case uuid.UUID():
            wanted = str(wanted)
        case dt.date() | dt.time():
            found = type(wanted).fromisoformat(found)
    assert found == wanted and type(found) is type(wanted), (place, found, wanted)


def parquet_in():
    for options in [
        *({"compression": codec} for codec in ("none", "snappy", "gzip", "brotli", "lz4", "zstd")),
        {"use_deprecated_int96_timestamps": True},
        {"use_deprecated_int96_timestamps": True, "use_dictionary": False},
        {"use_compliant_nested_type": False, "store_schema": False, "store_decimal_as_integer": True},
        {"data_page_version": "2.0", "row_group_size": 33, "use_dictionary": False, "column_encoding": {"big": "DELTA_BINARY_PACKED"}},
    ]:
        pq.write_table(TABLE, "a", **options)
        wanted = pq.read_table("a", coerce_int96_timestamp_unit="us").to_pylist(maps_as_pydicts="strict")
        same(loaded("a"), wanted, str(options))
    same(loaded(given=gzip.compress(Path("a").read_bytes())), wanted, "packed")
    pq.write_table(TABLE.slice(0, 0), "a")
    assert loaded("a") == []
    # Python's types don't have these values.
    for is_int96 in (False, True):
        fine = pa.table({"at": pa.array([-1], pa.timestamp("ns")), "took": pa.array([-1500], pa.duration("ms"))})
        pq.write_table(fine, "a", use_deprecated_int96_timestamps=is_int96)
        same(loaded("a"), [{"at": "1969-12-31T23:59:59.999999999", "took": "-PT1.5S"}], "fine")
    key = uuid.UUID(int=DICE.getrandbits(128))
    duckdb.sql(f"""SELECT '{key}'::UUID u, INTERVAL '14 months 3 days 1.5 seconds' i, '{{"a":\n[1]}}'::JSON j""").write_parquet("a")
    same(loaded("a"), [{"u": key, "i": "P14M3DT1.5S", "j": {"a": [1]}}], "DuckDB")


def avro_file(codec, rows):
    fields = [{"name": name, "type": ["null", kind]} for name, (_, kind, _) in COLUMNS.items() if kind]
    file = io.BytesIO()
    fastavro.writer(file, {"type": "record", "name": "row", "fields": fields}, rows, codec, sync_marker=bytes(range(16)))
    return file.getvalue()


def avro_in():
    for codec in ("null", "deflate", "snappy", "zstandard", "bzip2", "xz"):
        content = avro_file(codec, ROWS)
        Path("a").write_bytes(content)
        same(loaded("a"), list(fastavro.reader(io.BytesIO(content))), codec)
    assert loaded(given=avro_file("null", [])) == []


def text_in():
    rows = [{"id": at, "words": words} for at, words in enumerate([*TEXTS[1:], None])]
    duckdb.register("texts", pa.Table.from_pylist(rows))
    forms = {"csv": "FORMAT csv", "tsv": "FORMAT csv, DELIMITER '\t'", "jsonl": "FORMAT json", "json": "FORMAT json, ARRAY true"}
    for (name, form), packing in itertools.product(forms.items(), ("", ".gz", ".zst")):
        file = f"a.{name}{packing}"
        duckdb.sql(f"COPY texts TO '{file}' ({form})")
        Path("nameless").write_bytes(Path(file).read_bytes())
        same(loaded(file, "nameless"), rows * 2, file)


def encodings():
    """Python's codecs write the files. Without its label, each is refused whole."""
    samples = {"windows-1252": "größe €", "iso-8859-2": "żółć", "koi8-r": "да", "shift_jis": "ポ表", "gbk": "汉字", "utf-16le": "😀", "utf-16be": "😀"}
    for label, words in samples.items():
        for name, text in (("a.csv", f"id,words\n1,{words}\n"), ("a.jsonl", f'{{"id":1,"words":"{words}"}}\n')):
            Path(name).write_bytes(text.encode(label))
            same(loaded(name, "--encoding", label), [{"id": 1, "words": words}], label)
            done = subprocess.run([MAINSTEM, "produce", next(TOPICS), name], capture_output=True, timeout=60, check=False)
            assert done.returncode == 1 and all(it in done.stderr for it in (b"line ", b"--encoding", b"no record was sent")), (label, done)


def damage():
    """A damaged file is refused whole. A change that leaves it valid must keep the number of rows."""
    pq.write_table(TABLE.slice(0, 20), "a")
    for name, whole in (("a.parquet", Path("a").read_bytes()), ("a.avro", avro_file("snappy", ROWS[:20]))):
        for turn in range(60):
            content, at, topic = bytearray(whole), DICE.randrange(len(whole)), next(TOPICS)
            content[at] ^= DICE.randrange(1, 256)
            Path(name).write_bytes(content if turn % 6 else whole[:at])
            done = subprocess.run([MAINSTEM, "produce", topic, name], capture_output=True, timeout=60, check=False)
            wanted = {0: b"20 records sent", 1: b"no record was sent"}.get(done.returncode)
            assert wanted and wanted in done.stderr and b"panicked" not in done.stderr, (name, at, done)


def download(query, accept):
    headers = {"content-type": "application/json", "accept": accept}
    with urllib.request.urlopen(urllib.request.Request(NODE["http"] + "/sql", json.dumps({"sql": query}).encode(), headers)) as response:
        return response.read()


def results_out():
    types = {"truth": "BOOLEAN", "big": "BIGINT", "real": "DOUBLE", "exact": "DECIMAL(38,9)", "words": "TEXT", "day": "DATE", "moment": "TIMESTAMP"}
    nested = {"grid": "ARRAY<ARRAY<INT>>", "items": "ARRAY<ROW<at TIMESTAMP>>", "tags": "MAP<TEXT, BIGINT>"}
    pq.write_table(TABLE.select([*types, *nested]), "in.parquet")
    mainstem("produce", "r", "in.parquet")
    columns = ", ".join(f'"{name}" {kind}' for name, kind in (types | nested).items())
    mainstem("sql", "-e", f"CREATE SOURCE r ({columns})")
    casts = "grid::INT[][] AS grid, items::STRUCT(\"at\" TIMESTAMP)[] AS items, tags::MAP(TEXT, BIGINT) AS tags"
    types |= dict.fromkeys(nested, "JSON")
    for options, accept, reader in [
        (["parquet"], "application/vnd.apache.parquet", "read_parquet('out')"),
        (["csv", "--raw"], "text/csv; raw=true", f"read_csv('out', columns = {types}, header = true, allow_quoted_nulls = false)"),
        (["json"], "application/jsonl", f"read_json('out', columns = {types | {'exact': 'JSON'}})"),
    ]:
        # DuckDB reads a number of JSON as a double.
        kept = "* EXCLUDE (exact)" if options == ["json"] else "*"
        for content in (mainstem("sql", "-e", "SELECT * FROM r", "--format", *options), download("SELECT * FROM r", accept)):
            Path("out").write_bytes(content)
            # Otherwise DuckDB moves the casts into its CSV reader, which doesn't take them for JSON.
            duckdb.sql(f"CREATE OR REPLACE TABLE found_rows AS FROM {reader}")
            found = duckdb.sql(f"SELECT {kept} REPLACE ({casts}) FROM found_rows")
            missing = duckdb.sql(f"SELECT {kept} FROM 'in.parquet'").except_(found).fetchall()
            assert len(found) == len(ROWS) and not missing, (accept, missing[:1])
    odd = "SELECT INTERVAL '1 month' AS i, moment - moment AS d, NULL AS n, to_timestamp_seconds(1) AS s FROM r"
    for limit in (0, 1):
        table = pq.read_table(io.BytesIO(mainstem("sql", "-e", f"{odd} LIMIT {limit}", "--format", "parquet")))
        assert table.shape == (limit, 4) and pa.types.is_timestamp(table["s"].type), table


def peak_mib(*words):
    """`ru_maxrss` would include this process, which the child is forked from."""
    peak = 0
    with subprocess.Popen([MAINSTEM, "--quiet", *words], stdout=subprocess.DEVNULL) as child:
        while child.poll() is None:
            found = re.search(r"RssAnon:\s*(\d+)", Path(f"/proc/{child.pid}/status").read_text())
            peak = max(peak, int(found[1]) >> 10 if found else 0)
            time.sleep(0.02)
    assert child.returncode == 0
    return peak


def memory():
    """Each file holds 400 MB of text. Parquet has it in one row group."""
    table = pa.table({"words": [DICE.randbytes(2_000).hex() for _ in range(100_000)]})
    pq.write_table(table, "big.parquet")
    duckdb.sql("COPY (FROM 'big.parquet') TO 'big.csv.zst'; COPY (FROM 'big.parquet') TO 'big.json' (ARRAY true)")
    with open("big.avro", "wb") as file:
        fastavro.writer(file, "string", table["words"].to_pylist())
    for name in ("big.parquet", "big.avro", "big.csv.zst", "big.json"):
        peak = peak_mib("produce", "big", name)
        print(f"  {name}: {peak} MiB", flush=True)
        assert 0 < peak < 250
        mainstem("topic", "delete", "big", "--yes")


def main():
    os.environ.update(TZ="UTC", MAINSTEM_REGISTRY="off", MAINSTEM_CONNECT="off")
    time.tzset()
    command = [MAINSTEM, "server", "--data-dir", "data", "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0", "--psql", "off"]
    checks = {check.__name__: check for check in (parquet_in, avro_in, text_in, encodings, damage, results_out, memory)}
    with tempfile.TemporaryDirectory() as folder, subprocess.Popen(command, cwd=folder, stderr=subprocess.PIPE, text=True) as node:
        try:
            os.chdir(folder)
            banner = "".join(itertools.takewhile(lambda line: "ready in" not in line, node.stderr))
            threading.Thread(target=node.stderr.read, daemon=True).start()
            os.environ["MAINSTEM_BOOTSTRAP"] = re.search(r"(?i)kafka +(127\S+)", banner)[1]
            NODE["http"] = re.search(r"(http://\S+)/metrics", banner)[1]
            for name in sys.argv[2:] or checks:
                checks[name]()
                print(f"ok {name}", flush=True)
        finally:
            node.kill()


main()
