"""Compares the registry with Apache Avro's Java library on generated pairs of schemas.

Both must accept the same schemas, print the same texts, and give the same verdicts for the same reasons.
"""

import copy
import itertools
import json
import re
import subprocess
from collections import Counter
from pathlib import Path

import requests

from harness import JAVA, RANDOM, Cluster, Worker, check, jars, wait

WRITERS, READERS_EACH = 400, 8
DEFAULTS = {"null": None, "boolean": True, "int": 7, "long": 2**40, "float": 1.5, "double": 1e-7, "bytes": "\xff", "string": "é\n"}
VALUES = [*DEFAULTS.values(), 0, -0.0, 0.001, 12345678.9, 1e21, "A", "2.50", '"\\/\x1f\x7f😀', [], [1], {}, {"z": 1, "a": [None]}]
LOGICAL_TYPES = [
    {"type": "int", "logicalType": "date"},
    {"type": "long", "logicalType": "timestamp-millis"},
    {"type": "long", "logicalType": "timestamp-micros"},
    {"type": "string", "logicalType": "uuid"},
    *({"type": "bytes", "logicalType": "decimal", "precision": precision, "scale": scale} for precision, scale in [(9, 2), (9, 3), (12, 2), (1, 5)]),
]
pick, numbers = RANDOM.choice, itertools.count()


def sometimes(**attributes):
    return {key: value for key, value in attributes.items() if RANDOM.random() < 0.2}


def generate(depth, names, space=""):
    """A random type. `names` collects the full names that later types may refer to."""
    kind = pick(["primitive", "primitive", "logical", "name", "enum", "fixed"] + ["record", "record", "union", "array", "map"] * depth)
    extras = sometimes(doc=pick(["", "a\tb"]), x=pick(VALUES), y=pick(VALUES))
    if kind == "logical":
        return pick(LOGICAL_TYPES) | extras
    if kind == "name" and names:
        return pick(names).removeprefix(pick(["", f"{space}."]))
    if kind in ("primitive", "name"):
        return {"type": pick([*DEFAULTS]), **extras} if extras else pick([*DEFAULTS])
    if kind == "union":
        branches = [generate(depth - 1, names, space) for _ in range(pick([1, 1, 2]))]
        return pick([[], ["null"]]) + [branch for branch in branches if not isinstance(branch, list)]
    if kind in ("array", "map"):
        return {"type": kind, "items" if kind == "array" else "values": generate(depth - 1, names, space), **extras}
    named = {"type": kind, "name": f"N{next(numbers)}", **extras, **sometimes(namespace=pick(["", "a", "a.b"]), aliases=["Z", "a.Y"])}
    space = named.get("namespace", space)
    names.append(f"{space}.{named['name']}".lstrip("."))
    named |= sometimes(name=names[-1])
    if kind == "enum":
        return named | {"symbols": list("ABCD"[: RANDOM.randint(1, 4)])} | sometimes(default="A")
    if kind == "fixed":
        return named | {"size": pick([4, 8])} | pick([{}, {"logicalType": "decimal", "precision": 5, "scale": 1}])
    return named | {"fields": [field(generate(depth - 1, names, space)) for _ in range(RANDOM.randint(0, 4))]}


def field(schema):
    result = {"name": f"f{next(numbers)}", "type": schema} | sometimes(doc="d", order=pick(["ascending", "ignore"]), aliases=["z", "y"], x=pick(VALUES))
    branch = pick(schema) if isinstance(schema, list) and schema else schema
    if isinstance(branch, str) and branch in DEFAULTS and pick([True, False]):
        result["default"] = DEFAULTS[branch]
    return result


def places(parent, key):
    """Yields the container and the key of every type in `parent[key]`."""
    yield parent, key
    schema = parent[key]
    if isinstance(schema, list):
        for index in range(len(schema)):
            yield from places(schema, index)
    elif isinstance(schema, dict):
        children = [(schema, key) for key in ("items", "values") if key in schema] + [(child, "type") for child in schema.get("fields", [])]
        for child in children:
            yield from places(*child)


def rename(named):
    return named | {"name": f"M{next(numbers)}"} | pick([{}, {"aliases": [named["name"]]}])


def change(schema):
    """One step of evolution. The result may be incompatible or invalid."""
    options = [generate(1, []), pick([*DEFAULTS]), ["null", schema]]
    if isinstance(schema, list):
        return pick([schema[1:], schema[::-1], [*schema, generate(0, [])], *schema])
    if isinstance(schema, str):
        return pick(options)
    if "name" in schema:
        options += [rename(schema), schema | {"namespace": pick(["c", "c", "c-d"])}]
    for key, values in {"symbols": [["A"], list("EDCBA"), ["B"], ["A", "A"]], "size": [4, 8], "scale": [0, 2], "precision": [4, 9]}.items():
        options += [schema | {key: value} for value in values if key in schema]
    if schema.get("fields"):
        *rest, last = fields = schema["fields"]
        changed = [rest, fields[::-1], [*fields, field(generate(1, []))], [*rest, rename(last)], [*rest, last | {"default": pick(VALUES)}]]
        options += [schema | {"fields": fields} for fields in changed] * 2
    return pick(options)


def evolve(schema):
    root = [copy.deepcopy(schema)]
    for _ in range(pick([1, 1, 2, 3])):
        parent, key = pick(list(places(root, 0)))
        parent[key] = change(parent[key])
    return root[0]


def leaves_namespace(schema, space="", outside=()):
    """True if a type in a namespace refers to an enclosing record without one. We accept that, and Java 1.12 doesn't."""
    if isinstance(schema, list):
        return any(leaves_namespace(branch, space, outside) for branch in schema)
    if not isinstance(schema, dict):
        return bool(space) and schema in outside
    if "fields" in schema:
        space = schema["name"].rpartition(".")[0] or schema.get("namespace", space)
        return leaves_namespace([child["type"] for child in schema["fields"]], space, outside if space else (*outside, schema["name"]))
    return leaves_namespace([schema.get("items"), schema.get("values")], space, outside)


def text(schema):
    return json.dumps(schema, sort_keys=pick([True, False]), ensure_ascii=pick([True, False]))


def nested(levels):
    opening = "".join(f'{{"type":"record","name":"R{level}","fields":[{{"name":"f","type":' for level in range(levels))
    return opening + '"int"' + "}]}" * levels


def post(path, schema):
    """None if the registry finds the schema invalid."""
    response = session.post(registry + path, json={"schema": schema}, timeout=120)
    assert response.status_code in (200, 422), response.text
    return response.json() if response.ok else None


def register(subject, schema):
    result = post(f"/subjects/{subject}/versions", schema)
    return result and result["schema"]


def compare(what, ours, java, *schemas):
    counts[what] += 1
    if ours != java:
        differences.append("\n  ".join([what, *schemas, f"ours: {ours}", f"Java: {java}"]))


pairs = []
while len(pairs) < WRITERS * READERS_EACH:
    schema = generate(pick([1, 2, 3]), [])
    readers = [evolve(schema) for _ in range(READERS_EACH)]
    if not leaves_namespace([schema, *readers]):
        pairs += itertools.product([text(schema)], map(text, readers))
judge = [*JAVA, "-Dslf4j.internal.verbosity=ERROR", "-cp", f"{jars('org.apache.avro:avro:1.12.2')}/*", Path(__file__).with_name("AvroVerdicts.java")]
verdicts = json.loads(subprocess.check_output(judge, input=json.dumps(pairs).encode()))

registry, session = Worker(Cluster()).registry_url, requests.Session()
session.trust_env = False
wait("the registry", lambda: session.get(f"{registry}/subjects", timeout=120).ok)
counts, differences = Counter(), []
for index, ((writer, reader), (writer_text, reader_text, reasons)) in enumerate(zip(pairs, verdicts, strict=True)):
    subject, position = divmod(index, READERS_EACH)
    if position == 0:
        stored = register(subject, writer)
        compare("texts" if writer_text else "invalid", stored, writer_text, writer)
    if position == 0 or not reader_text:
        compare("texts" if reader_text else "invalid", register(f"reader-{index}", reader), reader_text, reader)
    if stored and reasons is not None:
        result = post(f"/compatibility/subjects/{subject}/versions/1?verbose=true", reader)
        found = re.findall(r"errorType:'(\w+)'", " ".join(result.get("messages", [])))
        if re.fullmatch(" ".join(reasons), " ".join(found)):
            found = reasons
        compare("incompatible" if reasons else "compatible", (result["is_compatible"], found), (not reasons, reasons), writer, reader)

print(*sorted(differences, key=len)[:10], sep="\n", end="")
check(f"Java agrees on {', '.join(f'{count} {what}' for what, count in sorted(counts.items()))}", len(differences), 0)
check("every outcome is frequent", len(counts) == 4 and min(counts.values()) > 100)
check("100,000 levels are refused", register("deep", "[" * 100_000 + "]" * 100_000), None)
check("10,000 nested records are refused", register("deep", nested(10_000)), None)
check("50 nested records are registered", register("deep", nested(50)), nested(50))
