"""The tables and changes that `check_debezium.py` captures: edge values of every type, defaults, and every kind of change."""

# Each type has a column in `edges`, and a NOT NULL column in `required`.
VALUES = {
    "bool": ["t", "f"],
    "int2": ["-32768", "32767"],
    "int4": ["-2147483648", "2147483647"],
    "int8": ["-9223372036854775808", "9007199254740993"],
    "oid": ["4294967295"],
    "float4": ["1.1", "-3.4e38", "NaN", "Infinity"],
    "float8": ["0.1", "1.7976931348623157e308", "NaN", "-Infinity"],
    "numeric": ["12.50", "-0.00000000001", "123456789012345678901234567890123456789012345.6", "0", "NaN", "1200.0"],
    "numeric(10,2)": ["12.50", "-1.28", "1.28", "0", "NaN", "1200.0"],
    "numeric(30)": ["999999999999999999999999999999"],
    "money": ["12.50", "-3.07", "1234567.89"],
    "text": ["plain", "", "tab\t line\n back\\ quote\" \\N ü 😀"],
    "varchar(5)": ["abc"],
    "char(5)": ["ab"],
    '"char"': ["x"],
    "name": ["n"],
    "citext": ["MiXed"],
    "bytea": ["\\x00fffe5c", ""],
    "bit(1)": ["1", "0"],
    "bit(10)": ["1000000011", "0000000001", "0000000000"],
    "varbit(20)": ["101", "100000000"],
    "varbit": ["110"],
    "date": ["2024-02-29", "1969-12-31", "0001-01-01", "0044-03-15 BC", "infinity", "-infinity"],
    "time": ["12:34:56.789012", "00:00", "24:00"],
    "time(3)": ["23:59:59.999"],
    "timetz": ["12:34:56.789+02", "00:10:00+05:30", "23:00:00-08"],
    "timestamp": ["2024-02-29 12:34:56.789012", "1969-12-31 23:59:59.999999", "20000-01-01", "0044-03-15 12:00 BC", "infinity", "-infinity"],
    "timestamp(3)": ["2024-02-29 12:34:56.789", "1900-01-01", "infinity", "-infinity"],
    "timestamp(0)": ["2024-02-29 12:34:56"],
    "timestamptz": ["2024-02-29 12:34:56.78+02", "1969-12-31 23:59:59+00", "20000-01-01 00:00+00", "0044-03-15 12:00+00 BC", "infinity", "-infinity"],
    "timestamptz(2)": ["2024-02-29 12:34:56.7+02"],
    "timestamptz(0)": ["2024-02-29 12:34:56+02"],
    "interval": ["1 year 2 months 3 days 04:05:06.78", "-1 day -00:00:01.5", "0", "100 hours"],
    "uuid": ["3f2c1b9e-7d44-4c0a-9a51-0e6f8d2b7c13"],
    "json": ['{"a":  [1, null]}', "null"],
    "jsonb": ['{"b": 9007199254740993, "a": 1}'],
    "xml": ["<a>b</a>"],
    "inet": ["10.0.0.1", "::1/64"],
    "cidr": ["10.0.0.0/8"],
    "macaddr": ["02:00:00:aa:bb:cc"],
    "macaddr8": ["02:00:00:aa:bb:cc:dd:ee"],
    "int4range": ["[1,5]", "empty"],
    "int8range": ["[1,)"],
    "numrange": ["(1.5,2.5]"],
    "daterange": ["[2024-01-01,2024-02-01)"],
    "tsrange": ["[2024-01-01,infinity)"],
    "tstzrange": ["[2024-01-01 00:00+02,)"],
    "tsvector": ["quick:1 fox:2"],
    "ltree": ["a.b.c"],
    "hstore": ['a=>"x \\" y", b=>NULL', ""],
    "point": ["(1.5,-2)"],
    "box": ["(3,4),(1,2)"],
    "lseg": ["[(1,2),(3,4)]"],
    "path": ["[(1,2),(3,4),(5,0)]", "((1,2),(3,4),(5,0))"],
    "polygon": ["((1,2),(3,4),(5,0))"],
    "circle": ["<(1,2),3>"],
    "line": ["{1,2,3}"],
    "mood": ["sad", "so so"],
    "price": ["1.500"],
    "positive": ["7"],
    "pair": ["(1,x)"],
    "pg_lsn": ["1/A"],
    "bool[]": ["{t,NULL,f}"],
    "int2[]": ["{1}"],
    "int4[]": ["{1,NULL,-3}", "{}", "[0:1]={4,5}"],
    "int8[]": ["{9007199254740993}"],
    "float8[]": ["{1.5,-2}"],
    "numeric[]": ["{1.5,-2.25}"],
    "numeric(6,2)[]": ["{1.5,NULL}"],
    "text[]": ['{a,"b,c","","NULL",NULL,"q\\"\\\\{}"}'],
    "varchar(3)[]": ["{a}"],
    "bytea[]": ['{"\\\\x00ff"}'],
    "date[]": ["{2024-02-29}"],
    "time[]": ["{12:34:56.789}"],
    "timestamp[]": ['{"2024-02-29 12:34:56.789012"}'],
    "timestamptz[]": ['{"2024-02-29 12:34:56.78+02"}'],
    "uuid[]": ["{3f2c1b9e-7d44-4c0a-9a51-0e6f8d2b7c13}"],
    "jsonb[]": ['{"{\\"a\\": 1}"}'],
    "inet[]": ["{10.0.0.1}"],
    "mood[]": ['{sad,"so so"}'],
}

DEFAULTS = {
    "bool": "true", "int2": "-5", "int4": "1 + 2", "int8": "9007199254740993", "float8": "1.5", "numeric": "1.5", "numeric(10,2)": "1.5",
    "text": "'it''s'", "varchar(5)": "NULL", "char(5)": "lower('AB')", "bytea": "'ab'", "bit(1)": "B'1'", "bit(3)": "B'101'", "date": "'2024-02-29'",
    "time": "'12:00'", "timestamp": "now()", "timestamp(3)": "'2024-02-29 12:00'", "timestamptz": "CURRENT_TIMESTAMP", "interval": "'1 hour'",
    "uuid": "gen_random_uuid()", "jsonb": "'[]'", "mood": "'glad'", "int4[]": "'{1}'", "positive": "3", "inet": "'10.0.0.1'", "money": "1",
}  # fmt: skip

LONG = "(SELECT string_agg(md5(n::text), '') FROM generate_series(1, 300) n)"


def _column(kind):
    return '"' + kind.replace('"', "") + '" ' + kind


def _row(table, key, index):
    cells = (f"$${values[index]}$$" if index < len(values) else "NULL" for values in VALUES.values())
    return f"INSERT INTO {table} VALUES ({key}, {', '.join(cells)})"


def _rows(first):
    return [*(_row("edges", first + index, index) for index in range(7)), _row("required", first, 0), "INSERT INTO defaults DEFAULT VALUES"]


SETUP = [
    "CREATE EXTENSION citext; CREATE EXTENSION hstore; CREATE EXTENSION ltree",
    "CREATE TYPE mood AS ENUM ('sad', 'so so', 'glad'); CREATE TYPE pair AS (a int, b text)",
    "CREATE DOMAIN price AS numeric(8,3); CREATE DOMAIN positive AS int CHECK (VALUE > 0)",
    f"CREATE TABLE edges (id int PRIMARY KEY, {', '.join(map(_column, VALUES))})",
    f"CREATE TABLE required (id int PRIMARY KEY, {', '.join(f'{_column(kind)} NOT NULL' for kind in VALUES)})",
    f"CREATE TABLE defaults (id serial PRIMARY KEY, n int NOT NULL DEFAULT 4, {', '.join(f'{_column(kind)} DEFAULT {value}' for kind, value in DEFAULTS.items())})",
    "CREATE TABLE toast (id int PRIMARY KEY, n int, t text NOT NULL, b bytea, j jsonb, a text[], i int[], h hstore)",
    f"""INSERT INTO toast SELECT 1, 1, t, t::bytea, to_jsonb(t), ARRAY[t], ARRAY(SELECT hashint4(generate_series(1, 3000))), hstore('k', t)
        FROM {LONG} long(t)""",
    "CREATE TABLE whole (id int PRIMARY KEY, n int, t text); ALTER TABLE whole REPLICA IDENTITY FULL",
    f"INSERT INTO whole VALUES (1, 1, {LONG})",
    "CREATE TABLE keyless (n int, t text); ALTER TABLE keyless REPLICA IDENTITY FULL; INSERT INTO keyless VALUES (1, 'a')",
    "CREATE TABLE indexed (n int, code text NOT NULL UNIQUE); ALTER TABLE indexed REPLICA IDENTITY USING INDEX indexed_code_key",
    """CREATE TABLE "Odd Name" (a int, "B b" text, secret text, PRIMARY KEY ("B b", a)); INSERT INTO "Odd Name" VALUES (1, 'x', 's')""",
    "CREATE TABLE grows (id int PRIMARY KEY)",
    *_rows(0),
]

CHANGES = [
    *_rows(10),
    "UPDATE edges SET int2 = 0 WHERE id = 0; DELETE FROM edges WHERE id = 1",
    "DELETE FROM required WHERE id = 0",
    "UPDATE defaults SET text = NULL WHERE id = 1; DELETE FROM defaults WHERE id = 1",
    "UPDATE toast SET n = 2; UPDATE toast SET id = 9",
    "UPDATE whole SET n = 2; UPDATE whole SET id = 9; DELETE FROM whole",
    "UPDATE keyless SET n = 2; DELETE FROM keyless",
    "INSERT INTO indexed VALUES (1, 'a'); UPDATE indexed SET n = 2; UPDATE indexed SET code = 'b'; DELETE FROM indexed",
    'UPDATE "Odd Name" SET a = 2',
    'TRUNCATE "Odd Name", whole',
    "INSERT INTO grows VALUES (1); ALTER TABLE grows ADD more text NOT NULL DEFAULT 'x'; INSERT INTO grows VALUES (2, 'y')",
]

TOPICS = ["edges", "required", "defaults", "toast", "whole", "keyless", "indexed", "Odd_Name", "grows"]

# Options of the connectors, by topic prefix.
MODES = {
    "plain": {},
    "texts": {
        "decimal.handling.mode": "string",
        "time.precision.mode": "connect",
        "binary.handling.mode": "hex",
        "interval.handling.mode": "string",
        "hstore.handling.mode": "map",
        "skipped.operations": "none",
        "heartbeat.interval.ms": 1000,
        "column.exclude.list": r".*\.secret",
        "schema.name.adjustment.mode": "avro",
    },
    "doubles": {
        "decimal.handling.mode": "double",
        "time.precision.mode": "adaptive_time_microseconds",
        "binary.handling.mode": "base64",
        "include.unknown.datatypes": "true",
        "tombstones.on.delete": "false",
        "message.key.columns": "public.keyless:t",
        "unavailable.value.placeholder": "same",
    },
}
