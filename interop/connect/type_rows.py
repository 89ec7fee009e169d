"""The rows of the matrix in `check_types.py`: each type, with its extreme and special values."""

from dataclasses import dataclass, field
from typing import Any

NANOS, MICROS, MILLIS = 1, 1000, 1_000_000
UUID = "3f2c1b9e-7d44-4c0a-9a51-0e6f8d2b7c13"
TEXTS = ["", "tab\t line\n back\\ quote\" \\N ü 😀", "01067", "null"]


@dataclass
class Row:
    name: str
    kind: str  # how `type_values.py` reads it; a list has [] at its end
    values: list[str]  # as text
    column: str = ""  # the type of an existing column in PostgreSQL
    declared: Any = None  # the type in the schema of the producer
    sent: list[Any] = field(default_factory=list)  # the values as the producer takes them
    unit: int = MICROS  # what a time counts as a number, in nanoseconds
    target: str = ""  # the type of the existing column, if it differs from the captured one


def pg(name: str, kind: str, *values: str, unit: int = MICROS) -> Row:
    return Row(name, kind, list(values), name, unit=unit)


def typed(name: str, kind: str, column: str, declared: Any, values: dict[str, Any], unit: int = MICROS) -> Row:
    return Row(name, kind, list(values), column, declared, list(values.values()), unit)


def as_json(name: str, kind: str, column: str, declared: Any, *values: str) -> Row:
    """The producer sends numbers as they are written here, and the other values as strings."""
    is_bare = kind in ("number", "boolean") and "string" not in name
    return typed(name, kind, column, declared, {value: value if is_bare else f'"{value}"' for value in values})


DEFINITIONS = """
    CREATE EXTENSION citext; CREATE EXTENSION hstore; CREATE EXTENSION ltree; CREATE TYPE mood AS ENUM ('sad', 'so so'); CREATE TYPE pair AS (a int, b text);
    CREATE DOMAIN code AS varchar(5); CREATE DOMAIN label AS code; CREATE DOMAIN tenths AS numeric(10,1);
"""
POSTGRES = [
    pg("boolean", "boolean", "true", "false"),
    pg("smallint", "number", "-32768", "32767"),
    pg("integer", "number", "-2147483648", "2147483647"),
    pg("bigint", "number", "-9223372036854775808", "9223372036854775807", "9007199254740993"),
    pg("oid", "number", "4294967295"),
    pg("real", "real", "0.1", "-3.4028235e38", "1e-45", "NaN", "Infinity"),
    pg("double precision", "number", "0.30000000000000004", "1.7976931348623157e308", "5e-324", "NaN", "-Infinity"),
    pg("numeric(10,2)", "number", "12.50", "-99999999.99", "0"),
    pg("numeric(38,10)", "number", "9" * 28 + "." + "9" * 10, "-0.0000000001"),
    pg("numeric(3,-2)", "number", "99900", "-100", "0"),
    pg("numeric(2,5)", "number", "0.00099", "-0.00001"),
    pg("numeric(60,5)", "number", "9" * 55 + ".00001"),
    pg("numeric", "number", "12.5", "-1e-60", "1" + "0" * 50 + ".1"),
    Row("numeric: NaN, infinity", "number", ["NaN", "Infinity"], "numeric"),
    pg("money", "number", "12.50", "-92233720368547758.08"),
    pg("tenths", "number", "12.5"),
    pg("text", "text", *TEXTS),
    pg("varchar(5)", "text", "abcde"),
    pg("char(5)", "text", "abcde"),
    pg('"char"', "text", "x"),
    pg("name", "text", "n" * 63),
    pg("citext", "text", "MiXed"),
    pg("mood", "text", "so so"),
    pg("bytea", "bytes", "\\x00fffe5c", "\\x"),
    pg("bit(1)", "boolean", "1", "0"),
    pg("bit(10)", "bits", "1000000011", "0000000001", "0000000000"),
    pg("varbit", "varbit", "110", "100000000"),
    Row("varbit: leading zeros", "varbit", ["0010"], "varbit"),
    pg("date", "date", "2024-02-29", "1969-12-31", "4713-01-01 BC", "5874897-12-31", "infinity", "-infinity"),
    pg("time", "time", "00:00:00", "23:59:59.999999", "24:00:00"),
    pg("time(3)", "time", "23:59:59.999", unit=MILLIS),
    pg("timetz", "time", "12:34:56.789+02", "23:00:00-08"),
    pg("timestamp", "timestamp", "1969-12-31 23:59:59.999999", "4713-01-01 00:00:00 BC", "294246-12-31 00:00:00", "infinity", "-infinity"),
    Row("timestamp: after 294246", "timestamp", ["294276-12-31 00:00:00"], "timestamp"),
    pg("timestamp(3)", "timestamp", "2024-02-29 12:34:56.789", "1900-01-01 00:00:00", "infinity", unit=MILLIS),
    pg("timestamptz", "timestamp", "2024-02-29 12:34:56.789012+02", "0044-03-15 12:00:00+00 BC", "20000-01-01 00:00:00+00", "infinity"),
    pg("interval", "interval", "PT1H", "PT90S", "P-1DT-1.5S", "PT0.000001S", "PT2000000000H"),
    Row("interval: months", "interval", ["P1Y2M3D"], "interval"),
    pg("uuid", "uuid", UUID),
    pg("json", "json", '{"a": [1, null, 18446744073709551615]}', '"x"'),
    pg("jsonb", "json", '{"b": 0.1234567890123456789012}'),
    Row("hstore into text", "hstore", ['"a"=>"x y", "b"=>NULL'], "hstore", target="text"),
    pg("xml", "text", "<a>b</a>"),
    pg("inet", "text", "::1/64"),
    pg("cidr", "text", "10.0.0.0/8"),
    pg("macaddr", "text", "02:00:00:aa:bb:cc"),
    pg("macaddr8", "text", "02:00:00:aa:bb:cc:dd:ee"),
    pg("int4range", "text", "[1,6)", "empty"),
    pg("int8range", "text", "[1,)"),
    pg("numrange", "text", "(1.5,2.5]"),
    pg("daterange", "text", "[2024-01-01,2024-02-01)"),
    pg("tsrange", "text", '["2024-01-01 00:00:00",infinity)'),
    pg("tstzrange", "text", '["2024-01-01 00:00:00+00",)'),
    pg("tsvector", "text", "'fox':2 'quick':1"),
    pg("ltree", "text", "a.b.c"),
    pg("point", "shape", "(1.5,-2)"),
    pg("line", "shape", "{1,2,3}"),
    pg("lseg", "shape", "[(1,2),(3,4)]"),
    pg("box", "shape", "(3,4),(1,2)"),
    pg("path", "shape", "[(1,2),(3,4),(5,0)]"),
    pg("polygon", "shape", "((1,2),(3,4),(5,0))"),
    pg("circle", "shape", "<(1,2),3>"),
    pg("int4multirange", "text", "{[1,3)}"),
    pg("tsquery", "text", "'a' & 'b'"),
    pg("jsonpath", "text", '$."a"'),
    pg("pg_lsn", "text", "1/A"),
    pg("pair", "text", "(1,x)"),
    pg("bigint[]", "number[]", "{9007199254740993,-1}", "{}"),
    Row("integer[]: null item", "number[]", ["{1,NULL}"], "integer[]"),
    Row("integer[][]", "number[]", ["{{1,2},{3,4}}"], "integer[]"),
    pg("numeric[]", "number[]", "{1.5,-1e-30}"),
    pg("text[]", "text[]", '{a,"b,c","","NULL","q\\"\\\\{}"}'),
    pg("bytea[]", "bytes[]", '{"\\\\x00ff"}'),
    pg("date[]", "date[]", "{2024-02-29}"),
    pg("timestamp[]", "timestamp[]", '{"2024-02-29 12:34:56.789012"}'),
    pg("timestamptz[]", "timestamp[]", '{"2024-02-29 12:34:56.78+02"}'),
    pg("interval[]", "interval[]", "{PT1H}"),
    pg("uuid[]", "uuid[]", f"{{{UUID}}}"),
]


def my(name: str, kind: str, column: str, *values: str, unit: int = MICROS) -> Row:
    """The producer is an `INSERT`. A remark may follow the type after a colon."""
    return typed(name, kind, column, name.split(":")[0], {value: f"_utf8mb4 x'{value.encode().hex()}'" for value in values}, unit)


BINLOG = [
    my("boolean", "boolean", "boolean", "1", "0"),
    my("tinyint", "number", "smallint", "-128", "127"),
    my("smallint unsigned", "number", "integer", "65535"),
    my("mediumint", "number", "integer", "-8388608", "8388607"),
    my("int unsigned", "number", "bigint", "4294967295"),
    my("bigint", "number", "bigint", "-9223372036854775808", "9223372036854775807"),
    my("bigint unsigned", "number", "numeric", "9223372036854775807"),
    my("bigint unsigned: from 2^63", "number", "numeric", "18446744073709551615"),
    my("float", "real", "real", "0.1", "-3.402823e38", "1e-45"),
    my("double", "number", "double precision", "0.30000000000000004", "1.7976931348623157e308", "5e-324"),
    my("decimal(10,2)", "number", "numeric(10,2)", "12.50", "-99999999.99", "0"),
    my("decimal(65,30)", "number", "numeric(65,30)", "-" + "9" * 35 + "." + "9" * 30),
    typed("bit(1)", "boolean", "boolean", "bit(1)", {"1": "1", "0": "0"}),
    typed("bit(10)", "bits", "bit(10)", "bit(10)", {bits: f"b'{bits}'" for bits in ["1000000011", "0000000000"]}),
    my("text", "text", "text", *TEXTS),
    my("char(5) charset latin1", "text", "text", "ü€"),
    my("enum('a','b,c')", "text", "text", "b,c"),
    my("set('a','b')", "text", "text", "", "a,b"),
    typed("binary(3)", "bytes", "bytea", "binary(3)", {"\\xff0000": "x'ff'"}),
    typed("blob", "bytes", "bytea", "blob", {"\\x00fffe5c": "x'00fffe5c'", "\\x": "''"}),
    my("json", "json", "jsonb", '{"a": [18446744073709551615, 0.1, null, "ü"]}'),
    typed("point", "shape", "text", "point", {"1.5 -2": "POINT(1.5, -2)"}),
    typed("geometry", "shape", "text", "geometry", {"1 2 3 4": "LINESTRING(POINT(1, 2), POINT(3, 4))"}),
    my("year", "number", "integer", "1901", "2155", "0000"),
    my("time(6)", "time", "time", "00:00:00", "23:59:59.999999"),
    my("time: outside a day", "span", "interval", "-838:59:59", "25:00:00"),
    my("datetime", "timestamp", "timestamp", "1000-01-01 00:00:00", "9999-12-31 23:59:59", unit=MILLIS),
    my("datetime(6)", "timestamp", "timestamp", "1969-12-31 23:59:59.999999", "9999-12-31 23:59:59.999999"),
    my("timestamp(6)", "timestamp", "timestamptz", "1970-01-01 00:00:01", "2038-01-19 03:14:07.999999"),
    my("date", "date", "date", "1000-01-01", "2024-02-29", "9999-12-31"),
    my("date: before the year 100", "date", "date", "0001-01-01"),
    my("date: zero", "text", "date", "0000-00-00"),
]
MYSQL = [*BINLOG, typed("vector", "real[]", "real[]", "vector(2)", {"{0.1,-2}": "TO_VECTOR('[0.1,-2]')"})]
MARIADB = [*BINLOG, my("uuid", "uuid", "uuid", UUID), my("inet4", "text", "text", "192.0.2.0"), my("inet6", "text", "text", "2001:db8::")]


def logical(name: str, physical: str, kind: str, column: str, values: dict[str, Any], unit: int = MICROS) -> Row:
    return typed(name, kind, column, {"type": physical, "logicalType": name.split()[0]}, values, unit)


def fixed(name: str, size: int, **more: Any) -> dict[str, Any]:
    return {"type": "fixed", "name": f"fixed_{name}", "size": size, "logicalType": name, **more}


IN_MILLIS = {"2024-11-13 14:38:32.229": 1731508712229, "1969-12-31 23:59:59.999": -1}
IN_MICROS = {"2024-11-13 14:38:32.229224": 1731508712229224, "1969-12-31 23:59:59.999999": -1, "9999-12-31 23:59:59.999999": 253402300799999999}
IN_NANOS = {"2024-11-13 14:38:32.229224": 1731508712229224000}
FINEST = {"2262-04-11 23:47:16.854775807": 2**63 - 1}
AVRO = [
    typed("int", "number", "integer", "int", {"-2147483648": -(2**31)}),
    typed("long", "number", "bigint", "long", {"9223372036854775807": 2**63 - 1}),
    typed("float", "real", "real", "float", {"0.1": 0.1, "NaN": float("nan")}),
    typed("double", "number", "double precision", "double", {"5e-324": 5e-324, "-Infinity": float("-inf")}),
    typed("string", "text", "text", "string", {text: text for text in TEXTS}),
    typed("string with NUL", "text", "text", "string", {"a\0b": "a\0b"}),
    typed("bytes", "bytes", "bytea", "bytes", {"\\x00ff": b"\0\xff"}),
    typed("enum", "text", "text", {"type": "enum", "name": "State", "symbols": ["ON", "OFF"]}, {"OFF": "OFF"}),
    typed("decimal", "number", "numeric(38,2)", {"type": "bytes", "logicalType": "decimal", "precision": 38, "scale": 2}, {"-1.28": b"\x80", "9" * 36 + ".99": (10**38 - 1).to_bytes(16, "big")}),
    typed("decimal as fixed", "number", "numeric(5,2)", fixed("decimal", 3, precision=5, scale=2), {"-0.01": b"\xff\xff\xff"}),
    logical("big-decimal", "bytes", "big-decimal", "numeric", {"12.50": b"\x04\x04\xe2\x04"}),
    logical("uuid", "string", "uuid", "uuid", {UUID: UUID}),
    typed("uuid as fixed", "uuid", "uuid", fixed("uuid", 16), {UUID: bytes.fromhex(UUID.replace("-", ""))}),
    logical("date", "int", "date", "date", {"1969-12-31": -1, "9999-12-31": 2932896}),
    logical("time-millis", "int", "time", "time", {"23:59:59.999": 86399999}, MILLIS),
    logical("time-micros", "long", "time", "time", {"23:59:59.999999": 86399999999, "00:00:01": 1000000}),
    logical("timestamp-millis", "long", "timestamp", "timestamptz", IN_MILLIS, MILLIS),
    logical("timestamp-micros", "long", "timestamp", "timestamptz", IN_MICROS),
    logical("timestamp-micros into bigint", "long", "timestamp", "bigint", IN_MICROS),
    logical("timestamp-micros into timestamp(3)", "long", "timestamp", "timestamp(3)", IN_MICROS),
    logical("timestamp-nanos", "long", "timestamp", "timestamptz", IN_NANOS, NANOS),
    logical("timestamp-nanos with nanoseconds", "long", "timestamp", "timestamptz", FINEST, NANOS),
    logical("local-timestamp-millis", "long", "timestamp", "timestamp", IN_MILLIS, MILLIS),
    logical("local-timestamp-micros", "long", "timestamp", "timestamp", IN_MICROS),
    logical("local-timestamp-nanos", "long", "timestamp", "timestamp", IN_NANOS, NANOS),
    typed("duration", "interval", "interval", fixed("duration", 12), {"P14M3DT0.5S": b"\x0e\0\0\0\x03\0\0\0\xf4\x01\0\0"}),
]


def proto(name: str, kind: str, column: str, *values: str, unit: int = MILLIS) -> Row:
    """The producer reads the values by Protobuf's JSON mapping."""
    return typed(name, kind, column, name.split()[0], {value: value for value in values}, unit)


UNSIGNED = ["1", "9223372036854775808", "18446744073709551615"]
PROTOBUF = [
    *(proto(name, "number", "integer", "-2147483648", "2147483647") for name in ["int32", "sint32", "sfixed32"]),
    *(proto(name, "number", "bigint", "-9223372036854775808", "9223372036854775807") for name in ["int64", "sint64", "sfixed64"]),
    *(proto(name, "number", "bigint", "4294967295") for name in ["uint32", "fixed32"]),
    *(proto(name, "number", "numeric", *UNSIGNED) for name in ["uint64", "fixed64", "google.protobuf.UInt64Value"]),
    proto("uint64 into bigint", "number", "bigint", *UNSIGNED),
    proto("float", "real", "real", "0.1", "NaN"),
    proto("double", "number", "double precision", "5e-324", "-Infinity"),
    proto("string", "text", "text", *TEXTS),
    typed("bytes", "bytes", "bytea", "bytes", {"\\x00ff": "AP8="}),
    proto("google.protobuf.Timestamp", "timestamp", "timestamptz", "0001-01-01T00:00:00Z", "1969-12-31T23:59:59.999Z", "9999-12-31T23:59:59.999Z"),
    proto("google.protobuf.Timestamp with microseconds", "timestamp", "timestamptz", "2024-11-13T14:38:32.229224Z"),
    typed("google.protobuf.Duration", "interval", "interval", "google.protobuf.Duration", {"PT90S": "90s", "PT-1.5S": "-1.5s"}),
    typed("google.type.Date", "date", "date", "google.type.Date", {"0001-01-01": {"year": 1, "month": 1, "day": 1}}),
    typed("google.type.TimeOfDay", "time", "time", "google.type.TimeOfDay", {"23:00:00.5": {"hours": 23, "nanos": 500000000}, "00:00:00.000001": {"nanos": 1000}}, MILLIS),
    typed("confluent.type.Decimal", "number", "numeric", "confluent.type.Decimal", {"-128": {"value": "gA=="}, "12.50": {"value": "BOI=", "scale": 2}}),
]


def formatted(name: str, kind: str, column: str, *values: str) -> Row:
    return as_json(name, kind, column, {"type": "string", "format": name.split()[0]}, *values)


ZONES = ["2026-01-01T12:00:00+02:00", "2026-01-01T12:00:00.000001Z"]
JSON_SCHEMA = [
    as_json("boolean", "boolean", "boolean", {"type": "boolean"}, "false"),
    as_json("integer", "number", "numeric", {"type": "integer"}, "-9223372036854775808", "1.0", "18446744073709551615"),
    as_json("number", "number", "numeric", {"type": "number"}, "0.1", "5e-324", "9007199254740993", "12345678901234567890.12", "1e999"),
    formatted("date-time", "timestamp", "timestamptz", *ZONES),
    formatted("date-time into timestamp", "timestamp", "timestamp", *ZONES),
    formatted("date-time with nanoseconds", "timestamp", "timestamptz", "2026-01-01T12:00:00.123456789Z"),
    formatted("date", "date", "date", "0001-01-01", "9999-12-31"),
    formatted("time", "time", "time", "12:00:00Z", "12:00:00+02:00"),
    formatted("duration", "interval", "interval", "P1Y2M3DT4H"),
    formatted("uuid", "uuid", "uuid", UUID),
]


def plain(name: str, kind: str, column: str, *values: str) -> Row:
    return as_json(name, kind, column, None, *values)


JSON = [
    plain("integer of 64 bits", "number", "bigint", "-9223372036854775808", "9223372036854775807"),
    plain("integer beyond 64 bits", "number", "numeric", "18446744073709551614", "18446744073709551615", "-" + "9" * 38),
    plain("integer beyond 38 digits", "number", "numeric", "1" + "0" * 50 + "1"),
    plain("small, then large integer", "number", "bigint", "1", "18446744073709551615"),
    plain("double", "number", "double precision", "0.30000000000000004", "1.7976931348623157e308", "5e-324"),
    plain("long decimal", "number", "numeric", "12345678901234567890.123456789", "0.1234567890123456789012"),
    plain("short, then long decimal", "number", "double precision", "1.5", "0.1234567890123456789012", "9007199254740993"),
    plain("beyond a double's range", "number", "numeric", "1e999", "1e-999"),
    plain("number into real", "number", "real", "0.5", "16777217", "1e39"),
    plain("number into numeric(10,1)", "number", "numeric(10,1)", "12.5", "12.55"),
    plain("number into a domain over numeric(10,1)", "number", "tenths", "12.5", "12.55"),
    plain("string into a domain over varchar(5)", "text", "label", "abcde", "abcdefghij"),
    typed("number, then digits in a string", "text", "bigint", None, {"10115": "10115", "01067": '"01067"'}),
    plain("time without an offset", "timestamp", "timestamptz", "2026-01-01 12:00:00"),
    plain("time into date", "timestamp", "date", "2026-01-01T00:00:00Z", "2026-01-01T12:00:00Z"),
    typed("microseconds into timestamptz", "timestamp", "timestamptz", None, {"2024-11-13 14:38:32.229224": "1731508712229224"}),
    typed("microseconds into interval", "interval", "interval", None, {"PT1H": "3600000000"}),
]
