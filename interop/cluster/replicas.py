"""Reads the segments of a partition's replicas, and compares them batch for batch."""
import struct
from collections.abc import Iterator
from pathlib import Path


def batches(folder: Path) -> list[bytes]:
    """The batches of one replica, as bytes. A torn batch at the end of a segment counts as one."""
    found = []
    for segment in sorted(folder.glob("*.log")):
        data, at = segment.read_bytes(), 0
        while any(data[at:at + 12]):  # zeros fill the last page of a busy log
            size = 12 + int.from_bytes(data[at + 8:at + 12], "big")
            found.append(data[at:at + size])
            at += size
    return found


def describe(batch: bytes) -> str:
    if len(batch) < 61:
        return f"{len(batch)} bytes"
    offset, _, epoch, _, crc = struct.unpack_from(">qiibI", batch)
    return f"offset {offset}, leader epoch {epoch}, {len(batch)} bytes, CRC {crc:08x}"


def difference(replicas: list[list[bytes]]) -> str | None:
    """Describes the first batch in which the replicas differ. None if they are equal."""
    for at in range(max(map(len, replicas))):
        row = [replica[at] if at < len(replica) else b"" for replica in replicas]
        if len(set(row)) > 1:
            return f"batch {at}: " + "; ".join(f"node {node} has {describe(batch)}" for node, batch in enumerate(row, 1))
    return None


def planted(replica: list[bytes]) -> Iterator[list[bytes]]:
    """Yields copies of a replica with one fault each: a short tail, a hole, and another leader epoch."""
    yield replica[:-1]
    yield replica[:1] + replica[2:]
    yield [replica[0][:15] + bytes([replica[0][15] ^ 1]) + replica[0][16:], *replica[1:]]
