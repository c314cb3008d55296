"""Queries a DNS server, and normalizes its response for comparison."""

import socket
import struct

KINDS = {"A": 1, "NS": 2, "CNAME": 5, "SOA": 6, "PTR": 12, "TXT": 16, "AAAA": 28, "SRV": 33, "ANY": 255}
NAMES = {number: kind for kind, number in KINDS.items()}
SECTIONS = ("answer", "authority", "additional")
# The response timeout, in seconds.
PATIENCE = 10.0


def ask(port: int, name: str, kind: str, address: str = "127.0.0.1") -> dict[str, object]:
    """The response code, flags and records of a response."""
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    query = struct.pack(">6H", 7, 0x100, 1, 0, 0, 0) + labels + b"\0" + struct.pack(">2H", KINDS[kind], 1)
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as asked:
        asked.settimeout(PATIENCE)
        asked.sendto(query, (address, port))
        message = asked.recv(65535)
    _, flags, _, *counts = struct.unpack_from(">6H", message)
    found: dict[str, object] = {
        "code": flags & 15,
        "authoritative": bool(flags & 0x400),
        "truncated": bool(flags & 0x200),
        "recursion": bool(flags & 0x80),
    }
    at = len(query)
    for section, count in zip(SECTIONS, counts, strict=True):
        records: dict[str, list[str]] = {}
        for _ in range(count):
            kind, record, at = _record(message, at)
            records.setdefault(kind, []).append(record)
        found[section] = {kind: sorted(same) for kind, same in records.items()}
    return found


def _record(message: bytes, at: int) -> tuple[str, str, int]:
    """Parses the record at this offset. Returns its type, its text, and its end offset."""
    owner, at = _name(message, at)
    kind, _, ttl, length = struct.unpack_from(">2HIH", message, at)
    at += 10
    data = message[at : at + length]
    match NAMES.get(kind):
        case "A":
            text = socket.inet_ntoa(data)
        case "AAAA":
            text = socket.inet_ntop(socket.AF_INET6, data)
        case "SRV":
            numbers = struct.unpack_from(">3H", data)
            text = " ".join([*map(str, numbers), _name(message, at + 6)[0]])
        case "CNAME" | "NS" | "PTR":
            text = _name(message, at)[0]
        case "SOA":
            first, behind = _name(message, at)
            # The first number is the serial, which counts changes.
            text = " ".join([first, _name(message, behind)[0], *map(str, struct.unpack(">4I", data[-16:]))])
        case _:
            text = repr(data)
    return NAMES.get(kind, str(kind)), f"{owner} {ttl} {text}", at + length


def _name(message: bytes, at: int) -> tuple[str, int]:
    """Parses the name at this offset. Returns the name and its end offset."""
    labels, end = [], 0
    while length := message[at]:
        if length >= 0xC0:
            end = end or at + 2
            at = (length & 0x3F) << 8 | message[at + 1]
            continue
        labels.append(message[at + 1 : at + 1 + length].decode())
        at += 1 + length
    return ".".join(labels) + ".", end or at + 1
