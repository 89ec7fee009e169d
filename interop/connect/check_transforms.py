"""Runs crates/dataflow/convert/cases.txt through Apache's and Debezium's Java classes. `cargo tests` runs the same file through ours.

Every line of output must be the same. In a case whose comment starts with "Differs", every line must differ.
"""

import json
import subprocess
from pathlib import Path

from apache import DEBEZIUM
from harness import JAVA, KAFKA_CLASS_PATH, ROOT, check, jars


def read_cases():
    """Yields the comment, the command and the expected lines of each case, with names expanded."""
    names = []
    for block in (ROOT / "crates/dataflow/convert/cases.txt").read_text(encoding="utf-8").split("\n\n"):
        for name, text in reversed(names):
            block = block.replace(name, text)
        lines = block.splitlines()
        start, cut = sum(line.startswith("#") for line in lines), lines.index("----")
        if lines[start] == "define":
            names += [line.split(" ", 1) for line in lines[start + 1 : cut]]
        else:
            yield " ".join(lines[:start]), "\n".join(lines[start:cut]), lines[cut + 1 :]


def essence(line):
    """Leaves out the wording of errors, and the order of fields in a value without a schema."""
    if line.startswith(("error:", "invalid:")):
        return line.partition(":")[0]
    return [
        json.loads(part.removeprefix("value "), parse_float=lambda text: (text,))
        if part.startswith("value {") and not part.startswith('value {"schema"')
        else part
        for part in line.split(" | ")
    ]


cases = list(read_cases())
debezium = jars(*(DEBEZIUM.replace("postgres", database) for database in ["postgres", "mysql", "mariadb"]))
settings = ["-Dfile.encoding=UTF-8", "-Duser.timezone=UTC", "-Duser.language=en", "-Dlog4j2.level=OFF"]
outputs = subprocess.check_output(
    [*JAVA, *settings, "-cp", f"{KAFKA_CLASS_PATH}:{debezium}/*", Path(__file__).with_name("RunCases.java")],
    input="\n\n".join(command for _, command, _ in cases),
    encoding="utf-8",
)
same = different = surprises = 0
for (comment, command, expected), output in zip(cases, outputs.strip().split("\n\n"), strict=True):
    for ours, java in zip(expected, output.splitlines()):
        agrees = essence(ours) == essence(java)
        same, different = same + agrees, different + (not agrees)
        if agrees == comment.startswith("# Differs"):
            surprises += 1
            print(f"{command.splitlines()[0]} {comment}\n  ours: {ours}\n  Java: {java}")
check(f"Java gives the same {same} results, and {different} others differ as documented", surprises, 0)
