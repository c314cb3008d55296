"""The kinds of faulty client. Each sends only well-formed requests, and accepts any refusal or disconnection.

All znodes that they leave are /faulty/GROUP/LEAF, and a group is small enough to be listed in one request.
The amounts are chosen to exhaust a server that has 400 MB and no limits.
"""

import collections
import concurrent.futures
import contextlib
import dataclasses
import http.client
import itertools
import random
import selectors
import time
from collections.abc import Callable, Iterable, Iterator, Sequence

import wire
from wire import Request, Session

ROOT = "/faulty"
LARGE = f"{ROOT}/large/znode"
LISTED = f"{ROOT}/listed"
MEGABYTE = bytes(1_000_000)
CREATOR: wire.Acl = [(wire.ALL, "auth", "")]
# Indexes into the ports. Large writes go to a follower, which must forward them. Costly reads go to the leader.
LEADER, FOLLOWER = 0, 1
# How long a client that does not read, or does not finish its frames, stays connected, in seconds.
HOLD = 2.0
# About the limit of the tree in such a server. The check fails if it differs, because the tree would not be full.
TREE_BYTES = 262_000_000


class Client:
    """The connections of one faulty client, and counts of what happened to its requests."""

    def __init__(self, ports: Sequence[int], admin_port: int) -> None:
        self.ports, self.admin_port = ports, admin_port
        self.outcomes = collections.Counter[str]()
        self._sessions: list[Session] = []
        self._groups = itertools.count()

    @contextlib.contextmanager
    def tolerant(self) -> Iterator[None]:
        """Counts a failed connection, and continues after the block."""
        try:
            yield
        except TimeoutError:
            self.outcomes["timed out"] += 1
        except (OSError, http.client.HTTPException):
            self.outcomes["disconnected"] += 1

    def connect(self, member: int) -> Session:
        self._sessions.append(Session(self.ports[member % len(self.ports)]))
        return self._sessions[-1].established()

    def connect_many(self, members: Iterable[int], timeout: float = 30.0) -> list[Session]:
        """Opens sessions concurrently, and returns those that the servers accepted."""
        established, remaining = [], iter(members)
        # A batch fits in ZooKeeper's listen backlog.
        while batch := list(itertools.islice(remaining, 50)):
            first = len(self._sessions)
            for member in batch:
                with self.tolerant():
                    self._sessions.append(Session(self.ports[member % len(self.ports)], timeout))
            for session in self._sessions[first:]:
                with self.tolerant():
                    established.append(session.established())
                    self.outcomes["sessions"] += 1
        return established

    def connect_as(self, users: Sequence[str]) -> Session:
        """A session with as many of these identities as the server allows."""
        session, accepted = self.connect(FOLLOWER), 0
        with self.tolerant():
            while accepted < len(users) and session.call(wire.add_digest(users[accepted])) == "OK":
                accepted += 1
        if accepted < len(users):
            self.outcomes["identities refused"] += len(users) - accepted
            return self.connect_as(users[:accepted])
        return session

    def run(self, session: Session, requests: Iterable[Request], depth: int = 1000) -> None:
        self.outcomes.update(session.pipeline(requests, depth))

    def new_paths(self, count: int, name_length: int = 1) -> list[str]:
        """Unused paths, whose parents this method creates."""
        size = min(2000, 500_000 // (name_length + 40))
        groups = [f"{ROOT}/{next(self._groups)}" for _ in range(0, count, size)]
        session = self.connect(LEADER)
        collections.deque(session.pipeline([*map(wire.create, [ROOT, *groups]), wire.CLOSE], 1000), maxlen=0)
        return [f"{groups[n // size]}/{n % size:0{name_length}}" for n in range(count)]

    def disconnect(self) -> None:
        """Drops all connections without closing their sessions."""
        while self._sessions:
            self._sessions.pop().socket.close()


@dataclasses.dataclass(frozen=True)
class Kind:
    run: Callable[[Client], None]
    # Creates the data that `run` needs. The benchmark does not measure it.
    prepare: Callable[[Client], None] | None = None
    # Whether it writes until the server must refuse, and raise its memory alarm.
    fills_tree: bool = False
    # Whether all its requests must succeed.
    must_succeed: bool = False
    # Whether it creates `LARGE`, and a follower then has to receive a tree beside its own.
    needs_transfer: bool = False


def users(count: int, length: int = 8) -> list[str]:
    return [f"{n:0{length}}" for n in range(count)]


def harmless(client: Client) -> None:
    paths = client.new_paths(100)
    requests = [*map(wire.create, paths), *map(wire.get_data, paths), wire.CLOSE]
    client.run(client.connect(FOLLOWER), requests, depth=1)


def end_session_with_ephemerals(client: Client, count: int, name_length: int) -> None:
    creates = (wire.create(path, flags=wire.EPHEMERAL) for path in client.new_paths(count, name_length))
    client.run(client.connect(FOLLOWER), itertools.chain(creates, [wire.CLOSE]))


def multi_with_creator_acl(client: Client) -> None:
    creates = [wire.create(path, acl=CREATOR) for path in client.new_paths(6000)]
    client.run(client.connect_as(users(10)), [wire.multi(creates)])


def restore_large_acls(client: Client) -> None:
    group = f"{ROOT}/restored"
    acl = [(wire.ALL, "digest", f"{user}:{'A' * 27}=") for user in users(150)]
    body = wire.snapshot([ROOT, group], [f"{group}/{n}" for n in range(600)], acl)
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", client.admin_port, timeout=60)) as admin:
        admin.request("POST", "/commands/restore", body, {"Authorization": "digest operator:password"})
        client.outcomes[f"HTTP {admin.getresponse().status}"] += 1


def fragmentation(client: Client) -> None:
    """Fills the tree, deletes nine of ten znodes, and fills it again with larger ones."""
    session = client.connect(FOLLOWER)
    for size in (1000, 10_000, 100_000, 900_000):
        data, paths = bytes(size), client.new_paths(TREE_BYTES * 5 // 6 // (size + 150))
        client.run(session, (wire.create(path, data) for path in paths), depth=200)
        client.run(session, (wire.delete(path) for n, path in enumerate(paths) if n % 10))


def fragmented_tree(client: Client) -> None:
    """Leaves a full tree with many gaps, and then asks for memory for watches and responses."""
    session = client.connect(FOLLOWER)
    for size, count in ((1000, TREE_BYTES // 1170), (5000, TREE_BYTES // 6400)):
        data, paths = bytes(size), client.new_paths(count)
        client.run(session, (wire.create(path, data) for path in paths), depth=200)
        if size == 1000:
            client.run(session, (wire.delete(path) for n, path in enumerate(paths) if n % 4))
    for watcher in client.connect_many([LEADER] * 3):
        with client.tolerant():
            client.run(watcher, (wire.watch_exists(f"{ROOT}/{id(watcher)}/{n:04000}") for n in range(10_000)))
    unread_responses(client)


def scattered_deletes(client: Client) -> None:
    """The deleted znodes are neighbours in the running server's memory, but not in a tree loaded from a snapshot."""
    session, data, paths = client.connect(FOLLOWER), bytes(4000), client.new_paths(TREE_BYTES // 4700)
    client.run(session, map(wire.create, paths), depth=200)
    random.Random(0).shuffle(paths)
    client.run(session, (wire.set_data(path, data) for path in paths), depth=200)
    # These writes cause a snapshot.
    client.run(session, (wire.set_data(paths[0], b"") for _ in range(50_000)), depth=200)
    client.run(session, map(wire.delete, paths[: len(paths) * 7 // 8]), depth=200)
    for size, kept in ((70_000, 6), (400_000, 3), (1_000_000, 1)):
        data, paths = bytes(size), client.new_paths(TREE_BYTES // size)
        client.run(session, (wire.create(path, data) for path in paths), depth=5)
        client.run(session, (wire.delete(path) for n, path in enumerate(paths) if n % kept))


def changes_during_snapshots(client: Client) -> None:
    """One small multi changes all znodes of a nearly full tree. Totem's snapshots keep their old versions."""
    data, session = bytes(500_000), client.connect(FOLLOWER)
    paths = client.new_paths(TREE_BYTES * 6 // 7 // len(data))
    client.run(session, (wire.create(path, data) for path in paths), depth=10)
    change_all = wire.multi(request(f"{path}/child") for path in paths for request in (wire.create, wire.delete))
    # The large writes cause snapshots.
    client.run(session, ([wire.set_data(paths[0], data)] * 20 + [change_all]) * 10, depth=7)


def long_namespaces(client: Client) -> None:
    """The first component of a path is the key of some metrics."""
    paths = (f"/{n:0200000}" for n in range(500))
    requests = (request(path) for path in paths for request in (wire.create, wire.get_data, wire.delete))
    client.run(client.connect(FOLLOWER), requests, depth=30)


def large_writes_to_a_large_tree(client: Client) -> None:
    """Leaves a long log after the last snapshot, which the members must replay at their restart."""
    data, session = bytes(500_000), client.connect(FOLLOWER)
    paths = client.new_paths(TREE_BYTES * 6 // 7 // len(data))
    client.run(session, (wire.create(path, data) for path in paths), depth=10)
    client.run(session, (wire.set_data(paths[0], data) for _ in range(700)), depth=10)


def large_znodes(client: Client) -> None:
    data = bytes(200_000)
    client.run(client.connect(FOLLOWER), (wire.create(path, data) for path in client.new_paths(2000)), depth=100)


def create_small_znodes(client: Client, count: int) -> None:
    """Creates znodes of 100 bytes, 500 in each multi, until the server refuses."""
    session, data = client.connect(FOLLOWER), bytes(100)
    for _ in range(count // 20_000):
        creates = [wire.create(path, data) for path in client.new_paths(20_000)]
        outcomes = list(session.pipeline((wire.multi(creates[n : n + 500]) for n in range(0, 20_000, 500)), 4))
        client.outcomes.update(outcomes)
        if "OK" not in outcomes:
            return


def watches(client: Client) -> None:
    client.run(client.connect(LEADER), (wire.watch_exists(f"{ROOT}/{n:04000}") for n in range(110_000)))


def create_large_znode(client: Client) -> None:
    client.run(client.connect(LEADER), [wire.create(ROOT), wire.create(f"{ROOT}/large"), wire.create(LARGE, MEGABYTE)])


def unread_responses(client: Client) -> None:
    for session in client.connect_many([LEADER] * 200):
        with client.tolerant():
            session.send([wire.get_data(LARGE)] * 12)
    time.sleep(HOLD)


def create_long_listing(client: Client) -> None:
    children = (wire.create(f"{LISTED}/{n:0500}") for n in range(20_000))
    client.run(client.connect(LEADER), itertools.chain(map(wire.create, [ROOT, LISTED]), children))


def large_listings(client: Client) -> None:
    """Reads all responses as they arrive, and keeps only their headers."""
    request = wire.get_children(LISTED)
    with selectors.DefaultSelector() as selector:
        for session in client.connect_many([LEADER] * 100):
            selector.register(session.socket, selectors.EVENT_READ, (session, bytearray()))
            session.send([request])
        received = collections.Counter[int]()
        while selector.get_map():
            if not (ready := selector.select(30)):
                raise TimeoutError
            for key, _ in ready:
                session, head = key.data
                if not (part := session.socket.recv(1 << 20)):
                    raise ConnectionResetError("the server closed the connection")
                head += part[: 20 - len(head)]
                received[key.fd] += len(part)
                if received[key.fd] == 4 + int.from_bytes(head[:4], "big"):
                    client.outcomes[wire.outcome(request, bytes(head[4:]))] += 1
                    selector.unregister(session.socket)


def multi_read(client: Client) -> None:
    client.run(client.connect(LEADER), [wire.multi([wire.get_data(LARGE)] * 600, wire.MULTI_READ)])


def writes_with_identities(client: Client) -> None:
    client.run(client.connect_as(users(500, length=1000)), map(wire.create, client.new_paths(1000)))


def expanding_acl(client: Client) -> None:
    (path,) = client.new_paths(1)
    acl = [(wire.ALL, "auth", str(n)) for n in range(20_000)]
    client.run(client.connect_as(users(300)), [wire.create(path, acl=acl)])


def large_writes(client: Client) -> None:
    client.run(client.connect(FOLLOWER), [wire.set_data(LARGE, MEGABYTE)] * 500)


def small_operations(client: Client) -> None:
    """Many connections send multis whose changes take far more memory than the requests."""
    requests = [wire.multi([wire.set_data(ROOT, b"")] * 30_000)] * 3

    def flood(session: Session) -> list[str]:
        outcomes: list[str] = []
        with client.tolerant():
            outcomes.extend(session.pipeline(requests, len(requests)))
        return outcomes

    sessions = client.connect_many(range(45))
    with concurrent.futures.ThreadPoolExecutor(len(sessions)) as pool:
        for outcomes in pool.map(flood, sessions):
            client.outcomes.update(outcomes)


def unread_events(client: Client) -> None:
    (path,) = client.new_paths(1, name_length=50_000)
    for session in client.connect_many([LEADER] * 20):
        with client.tolerant():
            client.run(session, [wire.watch_recursively(ROOT)])
    client.run(client.connect(FOLLOWER), [wire.create(path), *[wire.set_data(path, b"")] * 1000], depth=20)


def partial_frames(client: Client) -> None:
    half = memoryview(wire.buffer(MEGABYTE))[:500_000]
    unsent = dict.fromkeys(client.connect_many([LEADER] * 1000), half)
    # The server may stop reading, so a write must not block.
    for _ in range(10):
        for session in list(unsent):
            rest = unsent.pop(session)
            session.socket.setblocking(False)
            with client.tolerant():
                with contextlib.suppress(BlockingIOError):
                    rest = rest[session.socket.send(rest) :]
                unsent[session] = rest
        time.sleep(HOLD / 10)


def abandoned_sessions(client: Client) -> None:
    for _ in range(100):
        client.connect_many(range(100), timeout=4)
        client.disconnect()


def mass_expiry(client: Client) -> None:
    paths, timeout = client.new_paths(80_000), 6
    creates = (wire.create(path, flags=wire.EPHEMERAL) for path in paths)
    sessions: list[Session] = []

    def ping() -> float:
        for session in sessions:
            with contextlib.suppress(OSError):
                session.send([wire.PING])
        return time.monotonic()

    pinged = ping()
    for _ in range(40):
        batches = {session: list(itertools.islice(creates, 20)) for session in client.connect_many(range(100), timeout)}
        for session, batch in batches.items():
            with client.tolerant():
                session.send(batch)
        for session, batch in batches.items():
            with client.tolerant():
                client.outcomes.update(wire.outcome(request, session.response()) for request in batch)
                sessions.append(session)
        if time.monotonic() > pinged + 1:
            pinged = ping()
    ping()
    client.disconnect()
    observer, deadline = client.connect(FOLLOWER), time.monotonic() + timeout + 30
    for group in sorted({path.rpartition("/")[0] for path in paths}):
        while observer.children(group):
            if time.monotonic() > deadline:
                raise RuntimeError("the abandoned sessions did not expire")
            time.sleep(0.1)


def descendant_counts(client: Client) -> None:
    client.run(client.connect(LEADER), [wire.set_data(ROOT, b""), *[wire.count_descendants(ROOT)] * 2000], depth=2001)


KINDS = {
    "harmless": Kind(harmless),
    # Small requests whose transactions are large.
    "many-ephemerals": Kind(lambda client: end_session_with_ephemerals(client, 8000, 400)),
    "long-ephemerals": Kind(lambda client: end_session_with_ephemerals(client, 17_250, 4000)),
    "multi-with-acls": Kind(multi_with_creator_acl),
    "restore": Kind(restore_large_acls),
    # Memory.
    "large-znodes": Kind(large_znodes, fills_tree=True),
    "small-znodes": Kind(lambda client: create_small_znodes(client, 2_000_000), fills_tree=True),
    "fragmentation": Kind(fragmentation),
    "fragmented-tree": Kind(fragmented_tree, create_large_znode, needs_transfer=True),
    "scattered-deletes": Kind(scattered_deletes),
    "snapshot-changes": Kind(changes_during_snapshots),
    "long-namespaces": Kind(long_namespaces),
    "long-log": Kind(large_writes_to_a_large_tree),
    "watches": Kind(watches),
    "unread-responses": Kind(unread_responses, create_large_znode),
    "unread-events": Kind(unread_events),
    "large-listings": Kind(large_listings, create_long_listing, must_succeed=True),
    "multi-read": Kind(multi_read, create_large_znode),
    "identities": Kind(writes_with_identities),
    "expanding-acl": Kind(expanding_acl),
    "large-writes": Kind(large_writes, create_large_znode),
    "small-operations": Kind(small_operations, lambda client: create_small_znodes(client, 2_000_000)),
    "partial-frames": Kind(partial_frames),
    # Time.
    "abandoned-sessions": Kind(abandoned_sessions),
    "mass-expiry": Kind(mass_expiry),
    "descendant-counts": Kind(descendant_counts, lambda client: create_small_znodes(client, 400_000)),
}


def selected(names: str) -> list[str]:
    """Parses the argument of --only."""
    if not set(names.split(",")) <= set(KINDS):
        raise ValueError(names)
    return names.split(",")
