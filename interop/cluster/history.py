"""Judges what a client saw against what the cluster holds in the end.

A load prints one line per event: the time in milliseconds, and one of these.

    acked PARTITION OFFSET N      The idempotent producer wrote the number N to CLIENT-plain, in partition N % 3.
    sent COUNT                    It has stopped. A line on standard input stops it, and the end of the input ends the load.
    committing T COUNT            Transaction T has copied COUNT records to CLIENT-copy as N@T, with their offsets.
    committed T, aborted T        Its outcome. Every fourth transaction is aborted.
    assigned MEMBER               A member of the group CLIENT-readers got its partitions.
    read MEMBER TOPIC PARTITION OFFSET VALUE
    marked OFFSET, fetched OFFSET The group CLIENT-marks committed an offset, or read it back.
    error WHO TEXT                An error that an application must expect while nodes die.
    failed TEXT                   Any other error.

A plain load has only the producer and one reader.
"""
import copy
import itertools
from collections import Counter, defaultdict
from collections.abc import Iterator

PARTITIONS = 3
FULL_LOADS = ("java", "librdkafka")
Events = list[tuple]
Logs = dict[tuple[str, int], list[tuple[int, str]]]
Problem = tuple[str, str]


def topics(client: str) -> list[str]:
    return [f"{client}-plain", f"{client}-copy"] if client in FULL_LOADS else [f"{client}-plain"]


def of_kind(events: Events, kind: str) -> list[list[str]]:
    return [words for _, found, *words in events if found == kind]


def judge(client: str, events: Events, logs: Logs) -> list[Problem]:
    """Returns the problems as (rule, text). `logs` has the committed (offset, value) pairs of each (topic, partition)."""
    problems = [("failed", " ".join(words)) for words in of_kind(events, "failed")]
    for rule in (numbers, transactions, readers, marks) if client in FULL_LOADS else (numbers, readers):
        problems += rule(client, events, logs)
    return problems


def once_in_order(where: str, found: list[int], expected: list[int]) -> Iterator[Problem]:
    counts = Counter(found)
    if lost := [number for number in expected if number not in counts]:
        yield "lost", f"{where} lacks {len(lost)} numbers: {lost[:5]}"
    if doubled := [number for number, count in counts.items() if count > 1]:
        yield "doubled", f"{where} has {len(doubled)} numbers more than once: {doubled[:5]}"
    if swapped := [pair for pair in itertools.pairwise(found) if pair[0] > pair[1]]:
        yield "order", f"{where} has {swapped[0][0]} before {swapped[0][1]}"


def numbers(client: str, events: Events, logs: Logs) -> Iterator[Problem]:
    """Both topics have every acknowledged number once and in order. The first has it at the acknowledged offset."""
    acked = [tuple(map(int, words)) for words in of_kind(events, "acked")]
    if of_kind(events, "sent") != [[str(len(acked))]]:
        yield "stuck", f"the producer has {len(acked)} acknowledgements, and sent {of_kind(events, 'sent') or 'more'}"
    for partition in range(PARTITIONS):
        own = [(offset, number) for found, offset, number in acked if found == partition]
        for topic in topics(client):
            found = [int(value.partition("@")[0]) for _, value in logs[topic, partition]]
            yield from once_in_order(f"{topic}-{partition}", found, [number for _, number in own])
        stored = dict(logs[f"{client}-plain", partition])
        # librdkafka reports no offset if the response to a retry has none.
        if moved := [(offset, number) for offset, number in own if offset >= 0 and stored.get(offset) != str(number)]:
            yield "moved", f"{client}-plain-{partition} lacks {len(moved)} acknowledged (offset, number): {moved[:5]}"


def transactions(client: str, events: Events, logs: Logs) -> Iterator[Problem]:
    """A transaction is visible as a whole or not at all. It must be if it was committed, and can't be unless a commit was tried."""
    values = [value for partition in range(PARTITIONS) for _, value in logs[f"{client}-copy", partition]]
    visible = Counter(value.partition("@")[2] for value in values)
    tried = {number: int(count) for number, count in of_kind(events, "committing")}
    committed = {number for number, in of_kind(events, "committed")}
    for number in visible.keys() - tried.keys():
        yield "aborted", f"transaction {number} was never committed, but {visible[number]} of its records are visible"
    for number, count in tried.items():
        if visible[number] != count and (visible[number] or number in committed):
            yield "atomic", f"transaction {number} has {count} records, but {visible[number]} are visible"


def readers(client: str, events: Events, logs: Logs) -> Iterator[Problem]:
    """The group has read exactly the committed records. Between two assignments, a member neither skips nor repeats one."""
    places = {key: {record: at for at, record in enumerate(log)} for key, log in logs.items() if key[0].startswith(client)}
    last: dict[str, dict[tuple[str, int], int]] = defaultdict(dict)
    seen = defaultdict(set)
    for _, kind, *words in events:
        if kind == "assigned":
            last[words[0]].clear()
        elif kind == "read":
            member, topic, partition, offset, value = words
            key = topic, int(partition)
            at = places[key].get((int(offset), value))
            if at is None:
                yield "phantom", f"{member} read {value} at {topic}-{partition}:{offset}, which isn't a committed record"
                continue
            if last[member].get(key, at - 1) != at - 1:
                yield "jump", f"{member} went from offset {logs[key][last[member][key]][0]} to {offset} in {topic}-{partition}"
            last[member][key] = at
            seen[key].add(at)
    for key, records in places.items():
        if len(seen[key]) < len(records):
            yield "unread", f"the group never read {len(records) - len(seen[key])} records of {key[0]}-{key[1]}"


def marks(client: str, events: Events, logs: Logs) -> Iterator[Problem]:
    """A committed offset never goes back."""
    marked = 0
    for _, kind, *words in events:
        if kind == "marked":
            marked = int(words[0])
        elif kind == "fetched" and int(words[0]) < marked:
            yield "offset", f"offset {marked} was committed, and then {words[0]} was fetched"


def planted(client: str, events: Events, logs: Logs) -> Iterator[tuple[str, Events, Logs]]:
    """Yields copies of a sound history with one fault each, and the rule that must find it."""
    plain, copied = (f"{client}-plain", 0), (f"{client}-copy", 0)
    aborted, = of_kind(events, "aborted")[0] if client in FULL_LOADS else [""]
    in_logs = [
        ("lost", plain, lambda log: log.pop()),
        ("lost", copied, lambda log: log.pop(5)),
        ("doubled", plain, lambda log: log.append((log[-1][0] + 1, log[-1][1]))),
        ("doubled", copied, lambda log: log.append((log[-1][0] + 1, log[-1][1]))),
        ("order", plain, lambda log: log.insert(3, log.pop(4))),
        ("moved", plain, lambda log: log.append((log[-1][0] + 1, log.pop()[1]))),
        ("aborted", copied, lambda log: log.append((log[-1][0], f"{log.pop()[1].partition('@')[0]}@{aborted}"))),
        ("atomic", copied, lambda log: log.pop()),
    ]
    for rule, key, change in in_logs:
        if key not in logs:
            continue
        changed = copy.copy(logs)
        changed[key] = list(logs[key])
        change(changed[key])
        yield rule, events, changed
    reads = [(0, "read", "c", plain[0], "0", str(offset), value) for offset, value in logs[plain][:3]]
    yield "jump", [*events, reads[0], reads[2]], logs
    yield "phantom", [*events, (0, "read", "c", topics(client)[-1], "0", "0", f"0@{aborted}")], logs
    yield "unread", [event for event in events if event[1] != "read" or event[3:] != reads[1][3:]], logs
    if client in FULL_LOADS:
        yield "offset", [*events, (0, "fetched", "0")], logs
    yield "stuck", [event for event in events if event[1] != "sent"], logs


def longest_gap(events: Events, kind: str, began: int, ended: int) -> int:
    """The longest time in milliseconds between two acknowledgements that overlaps a period. Each partition counts by itself."""
    times = defaultdict(list)
    for time, found, *words in events:
        if found == kind:
            times[words[0] if kind == "acked" else None].append(time)
    pairs = [pair for series in times.values() for pair in itertools.pairwise(series)]
    return max((after - before for before, after in pairs if after >= began and before <= ended), default=0)
