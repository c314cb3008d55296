"""A minimal client of ZooKeeper's protocol, for servers on this machine.

Unlike a client library, it can pipeline without limit, leave responses unread, and abandon a session.
"""

import itertools
import socket
import struct
import zlib
from collections.abc import Iterable, Iterator, Sequence

# An operation code and its encoded arguments.
Request = tuple[int, bytes]
# Permissions, scheme and ID.
Acl = Sequence[tuple[int, str, str]]

ALL = 31
OPEN: Acl = [(ALL, "world", "anyone")]
EPHEMERAL = 1
MULTI, MULTI_READ, AUTH, SET_WATCHES = 14, 22, 100, 101
PING: Request = (11, b"")
CLOSE: Request = (-11, b"")
RESERVED_XIDS = {PING[0]: -2, AUTH: -4, SET_WATCHES: -8}
OUTCOMES = {
    0: "OK",
    -4: "ConnectionLoss",
    -5: "MarshallingError",
    -8: "BadArguments",
    -101: "NoNode",
    -102: "NoAuth",
    -110: "NodeExists",
    -111: "NotEmpty",
    -112: "SessionExpired",
    -114: "InvalidACL",
    -115: "AuthFailed",
    -125: "QuotaExceeded",
    -127: "Throttled",
}


def integer(value: int) -> bytes:
    return value.to_bytes(4, "big", signed=True)


def buffer(value: bytes) -> bytes:
    return integer(len(value)) + value


def string(value: str) -> bytes:
    return buffer(value.encode())


def encoded_acl(acl: Acl) -> bytes:
    return integer(len(acl)) + b"".join(integer(perms) + string(scheme) + string(name) for perms, scheme, name in acl)


ENCODED_OPEN = encoded_acl(OPEN)


def create(path: str, data: bytes = b"", flags: int = 0, acl: Acl = OPEN) -> Request:
    return 1, string(path) + buffer(data) + (ENCODED_OPEN if acl is OPEN else encoded_acl(acl)) + integer(flags)


def delete(path: str) -> Request:
    return 2, string(path) + integer(-1)


def watch_exists(path: str) -> Request:
    return 3, string(path) + b"\1"


def get_data(path: str) -> Request:
    return 4, string(path) + b"\0"


def watch_children(path: str) -> Request:
    return 8, string(path) + b"\1"


def set_watches(data: Sequence[str], children: Sequence[str]) -> Request:
    """What a client sends after a reconnect, if it has seen every change."""
    lists = (integer(len(paths)) + b"".join(map(string, paths)) for paths in (data, [], children))
    return SET_WATCHES, struct.pack(">q", 2**62) + b"".join(lists)


def get_children(path: str) -> Request:
    return 8, string(path) + b"\0"


def set_data(path: str, data: bytes) -> Request:
    return 5, string(path) + buffer(data) + integer(-1)


def count_descendants(path: str) -> Request:
    return 104, string(path)


def watch_recursively(path: str) -> Request:
    return 106, string(path) + integer(1)


def add_digest(user: str) -> Request:
    return AUTH, integer(0) + string("digest") + string(f"{user}:password")


def multi(requests: Iterable[Request], code: int = MULTI) -> Request:
    parts = (struct.pack(">i?i", operation, False, -1) + body for operation, body in requests)
    return code, b"".join(parts) + struct.pack(">i?i", -1, True, -1)


def outcome(request: Request, response: bytes) -> str:
    """The name of a response's error code. A failed multi has that code in its results, not in its header."""
    (code,) = struct.unpack_from(">i", response, 12)
    if code == 0 and request[0] in {MULTI, MULTI_READ} and response[16:20] == integer(-1):
        # Each result of a failed multi has 13 bytes. The operations before the failed one report 0.
        codes = (struct.unpack_from(">i", response, at + 9)[0] for at in range(16, len(response) - 13, 13))
        code = next(filter(None, codes), 0)
    return OUTCOMES.get(code, f"error {code}")


class Session:
    """A connection with a new session. Methods raise OSError if the server disconnects or does not respond."""

    def __init__(self, port: int, timeout: float = 30.0, host: str = "127.0.0.1") -> None:
        self.socket = socket.create_connection((host, port), 30)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        # A reset leaves no port in TIME_WAIT, so a loop of connections does not run out of ports.
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        self._received = bytearray()
        self._xids = itertools.count(1)
        self.socket.sendall(buffer(struct.pack(">iqiq", 0, 0, int(timeout * 1000), 0) + buffer(bytes(16)) + b"\0"))

    def established(self) -> "Session":
        """Waits for the handshake. It is a separate step, so that many sessions can be opened at once."""
        if self.response()[4:8] == integer(0):
            raise ConnectionRefusedError("the server refused the session")
        return self

    def send(self, requests: Iterable[Request]) -> None:
        pending = bytearray()
        for operation, body in requests:
            xid = RESERVED_XIDS.get(operation) or next(self._xids)
            pending += struct.pack(">iii", len(body) + 8, xid, operation) + body
            if len(pending) > 1 << 18:
                self.socket.sendall(pending)
                pending.clear()
        self.socket.sendall(pending)

    def receive(self) -> None:
        """Reads from the socket once."""
        part = self.socket.recv(1 << 16)
        if not part:
            raise ConnectionResetError("the server closed the connection")
        self._received += part

    def buffered_response(self) -> bytes | None:
        end = 4 + int.from_bytes(self._received[:4], "big")
        if len(self._received) < end:
            return None
        frame = bytes(self._received[4:end])
        del self._received[:end]
        return frame

    def response(self) -> bytes:
        while (frame := self.buffered_response()) is None:
            self.receive()
        return frame

    def pipeline(self, requests: Iterable[Request], depth: int) -> Iterator[str]:
        """Sends `depth` requests at a time, and yields their outcomes."""
        remaining = iter(requests)
        while batch := list(itertools.islice(remaining, depth)):
            self.send(batch)
            yield from (outcome(request, self.response()) for request in batch)

    def call(self, request: Request) -> str:
        self.send([request])
        return outcome(request, self.response())

    def children(self, path: str) -> list[str]:
        """The paths of a znode's children, or none if the request fails."""
        self.send([get_children(path)])
        response, at, paths = self.response(), 20, []
        while at < len(response):
            end = at + 4 + int.from_bytes(response[at : at + 4], "big")
            paths.append(f"{path}/{response[at + 4 : end].decode()}")
            at = end
        return paths


def snapshot(parents: Sequence[str], leaves: Sequence[str], acl: Acl) -> bytes:
    """A snapshot file without sessions. The parents are open to all, and the leaves have this ACL."""
    system = ["", "/zookeeper", "/zookeeper/config", "/zookeeper/quota"]
    znodes = [(path, -1) for path in [*system, *parents]] + [(path, 1) for path in leaves]
    body = b"ZKSN" + struct.pack(">iqiiq", 2, -1, 0, 1, 1) + encoded_acl(acl)
    body += b"".join(string(path) + buffer(b"") + struct.pack(">q", key) + bytes(60) for path, key in znodes)
    body += string("/")
    return body + struct.pack(">q", zlib.adler32(body)) + string("/")
