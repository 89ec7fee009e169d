"""Brings the values that readers return into one form per kind, so that they can be compared. Times are nanoseconds."""

import base64
import json
import re
import struct
from datetime import date
from decimal import Decimal
from fractions import Fraction
from typing import Any
from uuid import UUID

import pyarrow

SECOND = 10**9
DAY = 86_400 * SECOND
CLOCK = r"(\d\d):(\d\d):([\d.]+)(?:Z|([+-]\d\d)(?::(\d\d))?)?"
# Debezium's and DuckDB's numbers for infinity are beyond these.
LAST_DAY, LAST_COUNT = 2_146_000_000, 9_223_372_036_825_000_000


class Nanos(int):
    """A time whose reader knew its unit."""


def parse_json(text: str | bytes) -> Any:
    return json.loads(text, parse_float=Decimal)


def from_arrow(scalar: Any) -> Any:
    """Python's own times end with the year 9999, so times become numbers."""
    kind, types = scalar.type, pyarrow.types
    if not scalar.is_valid:
        return None
    if types.is_list(kind) or types.is_large_list(kind):
        return [from_arrow(item) for item in scalar.values]
    if types.is_date(kind):
        return infinity(scalar.value, LAST_DAY) or Nanos(scalar.value * DAY)
    if types.is_temporal(kind):
        return infinity(scalar.value, LAST_COUNT) or Nanos(scalar.value * {"ms": 10**6, "us": 1000, "ns": 1}[kind.unit])
    return scalar.as_py()


def infinity(count: int, last: int) -> str | None:
    return None if abs(count) < last else "-infinity" if count < 0 else "infinity"


def read(kind: str, found: Any, unit: int) -> Any:
    """A bare number counts `unit`, and bytes have the encoding of their logical type."""
    if found is None:
        return None
    if kind.endswith("[]"):
        items = parse_json(found) if isinstance(found, str) else found
        return [read(kind if isinstance(item, list) else kind[:-2], item, unit) for item in items]
    if kind in ("date", "time", "timestamp"):
        return moment(kind, found, unit)
    if kind == "interval":
        return interval(found, unit)
    return READERS[kind](found)


def unpack(found: Any) -> Any:
    """A struct may arrive as JSON text."""
    return parse_json(found) if isinstance(found, str) and found.startswith('{"') else found


def to_bytes(found: Any) -> bytes:
    if isinstance(found, str):
        return bytes.fromhex(found[2:]) if found.startswith("\\x") else base64.b64decode(found, validate=True)
    return bytes(found)


def number(found: Any) -> Any:
    found = unpack(found)
    if isinstance(found, dict):
        return int.from_bytes(to_bytes(found["value"]), "big", signed=True) / Fraction(10) ** found["scale"]
    exact = Decimal(re.sub("[$,]", "", str(found)))
    return Fraction(exact) if exact.is_finite() else str(exact)


def big_decimal(found: Any) -> Any:
    if re.fullmatch(r"[\d.-]+", str(found)):
        return number(found)
    packed = to_bytes(found)  # short enough for lengths of one byte
    return number({"value": packed[1:-1], "scale": packed[-1] // 2})


def bits(found: Any) -> str:
    if isinstance(found, str) and re.fullmatch("[01]+", found):
        return found
    return f"{int.from_bytes(to_bytes(found), 'little'):b}"


def hstore(found: str) -> Any:
    return json.loads(found if found.startswith("{") else "{" + found.replace("=>", ":").replace("NULL", "null") + "}")


def uuid(found: Any) -> UUID:
    return UUID(str(found)) if len(str(found)) == 36 and not isinstance(found, bytes) else UUID(bytes=to_bytes(found))


def shape(found: Any) -> set[float]:
    """The coordinates. Debezium adds corners to a box and closes a polygon, so their order and number don't count."""
    found = unpack(found)
    if isinstance(found, str):
        return {float(part) for part in re.findall(r"-?[\d.]+", found)}
    if "center" in found:
        return shape(found["center"]) | {float(found["radius"])}
    if "wkb" not in found:
        return {float(factor) for factor in found.values()}
    wkb = to_bytes(found["wkb"])
    return {coordinate for (coordinate,) in struct.iter_unpack("<d", wkb[1 + 4 * wkb[1] :])}


def clock(text: str) -> int:
    match = re.fullmatch(CLOCK, text)
    assert match, text
    hours, minutes, seconds, zone_hours, zone_minutes = match.groups("0")
    offset = int(zone_hours) * 60 + int(zone_minutes) * (-1 if zone_hours.startswith("-") else 1)
    return int(((int(hours) * 60 + int(minutes) - offset) * 60 + Fraction(seconds)) * SECOND)


def moment(kind: str, found: Any, unit: int) -> int | str:
    if isinstance(found, Nanos) or found in ("infinity", "-infinity"):
        return found
    if re.fullmatch(r"-?\d+", str(found)):
        last, unit = (LAST_DAY, DAY) if kind == "date" else (LAST_COUNT, unit)
        return (unit > 1 and infinity(int(found), last)) or int(found) * unit
    if kind == "time":
        return DAY if found.startswith("24") else clock(found) % DAY
    match = re.fullmatch(r"([+-]?\d+)-(\d\d)-(\d\d)(?:[T ](\d\S+))?( BC)?", found)
    assert match, found
    # The calendar repeats after 400 years.
    cycles, year = divmod((1 - int(match[1]) if match[5] else int(match[1])) - 2000, 400)
    days = (date(2000 + year, int(match[2]), int(match[3])) - date(1970, 1, 1)).days + cycles * 146_097
    return days * DAY + clock(match[4] or "00:00:00")


def interval(found: Any, unit: int) -> tuple[int, int]:
    """Months and nanoseconds. A day has 24 hours, as when PostgreSQL compares intervals."""
    found = unpack(found)
    if isinstance(found, dict):
        return 0, int(found.get("seconds", 0)) * SECOND + found.get("nanos", 0)
    if re.fullmatch(r"-?\d+", str(found)):
        return 0, int(found) * unit
    part = r"(?:(-?[\d.]+){})?".format
    if match := re.fullmatch("P" + "".join(map(part, "YMD")) + "T?" + "".join(map(part, "HMS")), str(found)):
        years, months, days, hours, minutes, seconds = map(Fraction, match.groups("0"))
        return int(years * 12 + months), int((((days * 24 + hours) * 60 + minutes) * 60 + seconds) * SECOND)
    whole_months, whole_days, millis = struct.unpack("<3I", to_bytes(found))
    return whole_months, whole_days * DAY + millis * 10**6


def span(found: Any) -> int:
    """A `TIME` of MySQL, which may be negative or longer than a day."""
    if match := re.fullmatch(r"(-?)(\d+):(\d\d):([\d.]+)", str(found)):
        found = match.expand(r"PT\1\2H\1\3M\1\4S")
    return found if isinstance(found, Nanos) else interval(found, 1000)[1]


READERS: dict[str, Any] = {
    "boolean": lambda found: {"true": True, "1": True, "false": False, "0": False}[str(found).lower()],
    "number": number,
    "big-decimal": big_decimal,
    "real": lambda found: struct.pack("f", float(found)) if float(found) == float(found) else "NaN",
    "text": str,
    "bytes": to_bytes,
    "bits": lambda found: bits(found).zfill(10),
    "varbit": bits,
    "json": lambda found: parse_json(found) if isinstance(found, str) else found,
    "hstore": hstore,
    "uuid": uuid,
    "shape": shape,
    "span": span,
}
