"""A tour of the ZooKeeper client API and its recipes by the Python client (PyPI's kazoo).

  tour.py HOST:PORT [3.8|3.9]

Prints every failed check and then "N passed, M failed". Exits 0 only if no check failed. All znodes are created under
/tour-kazoo-<pid>, which is the chroot of the clients.
"""

import contextlib
import logging
import os
import queue
import sys
import threading
import traceback
from collections.abc import Iterator, Sequence
from pathlib import Path

from kazoo import exceptions as errors
from kazoo.client import KazooClient, KazooState
from kazoo.protocol.states import WatchedEvent, ZnodeStat
from kazoo.recipe.cache import TreeCache, TreeEvent
from kazoo.security import ACL, OPEN_ACL_UNSAFE, make_acl, make_digest_acl

sys.path.append(str(Path(__file__).resolve().parents[2] / "support"))
from harness import Tally
from kazoo_tls import use_tls_in_all_clients

WAIT = 15
tally = Tally()


def same(want: object, got: object, what: str) -> None:
    lines = (frame.lineno for frame in reversed(traceback.extract_stack()) if frame.name.startswith("tour_"))
    tally.same(f"kazoo tour.py:{next(lines)} {what}", want, got)


@contextlib.contextmanager
def fails(error: type[errors.ZookeeperError]) -> Iterator[None]:
    try:
        yield
        same(error.__name__, "success", "error")
    except errors.ZookeeperError as got:
        same(error.__name__, type(got).__name__, "error")


def stat_of(client: KazooClient, path: str) -> ZnodeStat:
    stat = client.exists(path)
    assert stat, f"no {path}"
    return stat


def session_of(client: KazooClient) -> tuple[int, bytes]:
    """The session's id and password."""
    assert client.client_id, "the client has no session"
    return client.client_id


def has_children(client: KazooClient, path: str, count: int) -> threading.Event:
    """An event that is set once the node has this many children."""
    reached = threading.Event()

    def look(names: list[str]) -> None:
        if len(names) >= count:
            reached.set()

    client.ChildrenWatch(path, look)
    return reached


def event_of(events: queue.Queue[TreeEvent]) -> tuple[int, str | None]:
    """The type and the path of the cache's next event."""
    event = events.get(timeout=WAIT)
    return event.event_type, event.event_data.path if event.event_data else None


class Tour:
    """Clients with their own chroot. Each tour_* method checks one part of the API."""

    def __init__(self, hosts: str, release: str) -> None:
        self.hosts, self.release = hosts, release
        self.root = f"/tour-kazoo-{os.getpid()}"
        self.clients: list[KazooClient] = []

    def join(
        self,
        client_id: tuple[int, bytes] | None = None,
        auth_data: Sequence[tuple[str, str]] | None = None,
        default_acl: Sequence[ACL] | None = None,
    ) -> KazooClient:
        client = KazooClient(
            self.hosts + self.root, timeout=10, client_id=client_id, auth_data=auth_data, default_acl=default_acl
        )
        client.start(timeout=WAIT)
        self.clients.append(client)
        return client

    def run(self) -> None:
        outside = KazooClient(hosts=self.hosts, timeout=10)
        outside.start(timeout=WAIT)
        outside.create(self.root)
        zk, other = self.join(), self.join()
        for name in [name for name in vars(Tour) if name.startswith("tour_")]:
            try:
                getattr(self, name)(zk, other)
            except Exception:
                tally.fail(f"{name} ended early")
                traceback.print_exc(file=sys.stdout)
        for client in self.clients:
            client.stop()
            client.close()
        outside.delete(self.root, recursive=True)
        outside.stop()
        outside.close()

    def tour_nodes(self, zk: KazooClient, other: KazooClient) -> None:
        same("/n", zk.create("/n", b"one"), "create")
        with fails(errors.NodeExistsError):
            zk.create("/n")
        with fails(errors.NoNodeError):
            zk.create("/none/k")
        same("/a/b/c", zk.create("/a/b/c", makepath=True), "create with its parents")
        path, stat = zk.create("/n/k", b"12345", include_data=True)
        same(("/n/k", 5, 0), (path, stat.data_length, stat.version), "create with a stat")
        same("/n/s0000000001", zk.create("/n/s", sequence=True), "sequence")
        path = zk.create("/n/e", ephemeral=True, sequence=True)
        same("/n/e0000000002", path, "ephemeral sequence")
        same(session_of(zk)[0], stat_of(zk, path).owner_session_id, "owner of an ephemeral")
        with fails(errors.NoChildrenForEphemeralsError):
            zk.create(path + "/k")
        data, stat = zk.get("/n")
        same(
            (b"one", 0, 3, 3, None),
            (data, stat.version, stat.cversion, stat.children_count, stat.owner_session_id),
            "get",
        )
        same(1, zk.set("/n", b"two", version=0).version, "version after a set")
        with fails(errors.BadVersionError):
            zk.set("/n", b"no", version=0)
        names, stat = zk.get_children("/n", include_data=True)
        same(["e0000000002", "k", "s0000000001"], sorted(names), "children")
        with fails(errors.NotEmptyError):
            zk.delete("/n")
        with fails(errors.BadVersionError):
            zk.delete("/n/k", version=3)
        zk.delete("/n/k", version=0)
        same(None, zk.exists("/n/k"), "deleted")
        same("/n", zk.sync("/n"), "sync")
        zk.delete("/a", recursive=True)
        same(None, zk.exists("/a"), "recursive delete")

    def tour_pipelining(self, zk: KazooClient, other: KazooClient) -> None:
        zk.create("/pipe")
        replies = [(zk.set_async("/pipe", b"%d" % i, version=i), zk.get_async("/pipe")) for i in range(300)]
        seen = [(wrote.get(timeout=WAIT).version, read.get(timeout=WAIT)[0]) for wrote, read in replies]
        same([(i + 1, b"%d" % i) for i in range(300)], seen, "each read sees the write before it")

    def tour_watches(self, zk: KazooClient, other: KazooClient) -> None:
        heard: queue.Queue[WatchedEvent] = queue.Queue()
        same(None, zk.exists("/w", watch=heard.put), "exists of a missing node")
        other.create("/w")
        same(("CREATED", "/w"), heard.get(timeout=WAIT)[0::2], "created")
        zk.get("/w", watch=heard.put)
        zk.get_children("/w", watch=heard.put)
        other.create("/w/k")
        same(("CHILD", "/w"), heard.get(timeout=WAIT)[0::2], "children changed")
        other.set("/w", b"x")
        other.set("/w", b"y")
        same(("CHANGED", "/w"), heard.get(timeout=WAIT)[0::2], "data changed")
        zk.sync("/")
        same(True, heard.empty(), "watches fire once")

        datas: queue.Queue[bytes | None] = queue.Queue()
        lists: queue.Queue[list[str]] = queue.Queue()
        zk.DataWatch("/w", lambda data, _: datas.put(data))
        zk.ChildrenWatch("/w", lambda names: lists.put(sorted(names)))
        same((b"y", ["k"]), (datas.get(timeout=WAIT), lists.get(timeout=WAIT)), "first calls")
        for value in (b"1", b"2"):
            other.set("/w", value)
            same(value, datas.get(timeout=WAIT), "DataWatch")
        other.create("/w/l")
        same(["k", "l"], lists.get(timeout=WAIT), "ChildrenWatch")
        other.delete("/w", recursive=True)
        same(None, datas.get(timeout=WAIT), "DataWatch of a deleted node")

    def tour_acl(self, zk: KazooClient, other: KazooClient) -> None:
        owner = self.join()
        with fails(errors.InvalidACLError):
            owner.create("/acl", acl=[make_acl("auth", "", all=True)])
        owner.add_auth("digest", "owner:secret")
        owner.create("/acl", b"s", acl=[make_digest_acl("owner", "secret", all=True)])
        acls, _ = owner.get_acls("/acl")
        same(("digest", "owner:Vj++wdU3sMAbt+g9TyKj1BT+usI="), tuple(acls[0].id), "digest")
        for attempt in (
            lambda: other.get("/acl"),
            lambda: other.get_children("/acl"),
            lambda: other.set("/acl", b""),
            lambda: other.create("/acl/k"),
            lambda: other.set_acls("/acl", OPEN_ACL_UNSAFE),
        ):
            with fails(errors.NoAuthError):
                attempt()
        if self.release == "3.8":
            same(1, stat_of(other, "/acl").data_length, "stat by another user")
        else:
            with fails(errors.NoAuthError):
                other.exists("/acl")
        with fails(errors.BadVersionError):
            owner.set_acls("/acl", OPEN_ACL_UNSAFE, version=4)
        same(1, owner.set_acls("/acl", OPEN_ACL_UNSAFE, version=0).acl_version, "aversion")
        same(b"s", other.get("/acl")[0], "open to all")
        private = [make_digest_acl("owner", "secret", all=True)]
        known = self.join(auth_data=[("digest", "owner:secret")], default_acl=private)
        known.create("/private")
        with fails(errors.NoAuthError):
            other.get("/private")
        known.delete("/private")

    def tour_transactions(self, zk: KazooClient, other: KazooClient) -> None:
        good = zk.transaction()
        good.create("/t", b"a")
        good.create("/t/k", ephemeral=True)
        good.check("/t", 0)
        good.set_data("/t", b"b", version=0)
        good.delete("/t/k")
        parent, child, checked, stat, deleted = good.commit()
        assert isinstance(stat, ZnodeStat), f"a set gives {stat}"
        same(("/t", "/t/k", True, 1, True), (parent, child, checked, stat.version, deleted), "results")
        bad = zk.transaction()
        bad.set_data("/t", b"lost")
        bad.check("/t", 9)
        bad.delete("/t")
        same(
            [errors.RolledBackError, errors.BadVersionError, errors.RuntimeInconsistency],
            [type(result) for result in bad.commit()],
            "results of a failed transaction",
        )
        same(b"b", zk.get("/t")[0], "the transaction had no effect")

    def tour_lock_and_election(self, zk: KazooClient, other: KazooClient) -> None:
        mine, hers = zk.Lock("/lock", "me"), other.Lock("/lock", "her")
        same(True, mine.acquire(timeout=WAIT), "lock")
        same(False, hers.acquire(blocking=False), "taken")
        got: queue.Queue[bool] = queue.Queue()
        waiter = threading.Thread(target=lambda: got.put(hers.acquire(timeout=WAIT)))
        waiter.start()
        same(True, has_children(zk, "/lock", 2).wait(WAIT), "a contender is queued")
        same(["me", "her"], mine.contenders(), "contenders")
        mine.release()
        same(True, got.get(timeout=WAIT), "the lock is handed over")
        waiter.join()
        hers.release()

        order: list[str] = []
        done = [threading.Event(), threading.Event()]
        hold = threading.Event()

        def lead(name: str, wait: threading.Event, finished: threading.Event) -> None:
            order.append(name)
            wait.wait(WAIT)
            finished.set()

        first, second = zk.Election("/election", "1"), other.Election("/election", "2")
        one = threading.Thread(target=first.run, args=(lead, "1", hold, done[0]))
        one.start()
        zk.ensure_path("/election")
        same(True, has_children(zk, "/election", 1).wait(WAIT), "one candidate")
        two = threading.Thread(target=second.run, args=(lead, "2", hold, done[1]))
        two.start()
        hold.set()
        same([True, True], [event.wait(WAIT) for event in done], "both led")
        one.join()
        two.join()
        same(["1", "2"], order, "in their order")

        semaphore = zk.Semaphore("/semaphore", max_leases=1)
        with semaphore:
            same(False, other.Semaphore("/semaphore", max_leases=1).acquire(blocking=False), "no lease left")

    def tour_queues(self, zk: KazooClient, other: KazooClient) -> None:
        line = zk.Queue("/queue")
        for item, priority in ((b"2", 100), (b"3", 100), (b"1", 50)):
            line.put(item, priority)
        theirs = other.Queue("/queue")
        same([b"1", b"2", b"3", None], [theirs.get() for _ in range(4)], "by priority, then order")
        locked, taker = zk.LockingQueue("/locking"), other.LockingQueue("/locking")
        locked.put_all([b"a", b"b"])
        same(b"a", taker.get(timeout=WAIT), "taken")
        same(b"b", locked.get(timeout=WAIT), "the next for the other")
        same((True, True), (taker.consume(), locked.consume()), "consumed")
        same(0, len(locked), "empty")

    def tour_barrier_counter_party(self, zk: KazooClient, other: KazooClient) -> None:
        barrier = zk.Barrier("/barrier")
        barrier.create()
        same(False, other.Barrier("/barrier").wait(timeout=0), "barred")
        passed: queue.Queue[bool] = queue.Queue()
        waiter = threading.Thread(target=lambda: passed.put(other.Barrier("/barrier").wait(timeout=WAIT)))
        waiter.start()
        barrier.remove()
        same(True, passed.get(timeout=WAIT), "open")
        waiter.join()
        entered: queue.Queue[bool] = queue.Queue()

        def through(client: KazooClient) -> None:
            double = client.DoubleBarrier("/double", 2)
            double.enter()
            entered.put(True)
            double.leave()
            entered.put(False)

        pair = [threading.Thread(target=through, args=(client,)) for client in (zk, other)]
        for thread in pair:
            thread.start()
        for thread in pair:
            thread.join(WAIT)
        told = [entered.get(timeout=WAIT) for _ in range(4)]
        same([True, True, False, False], told, "neither leaves before both have entered")

        def count(client: KazooClient) -> None:
            counter = client.Counter("/counter")
            for _ in range(20):
                counter += 1

        pair = [threading.Thread(target=count, args=(client,)) for client in (zk, other)]
        for thread in pair:
            thread.start()
        for thread in pair:
            thread.join(WAIT)
        same(40, zk.Counter("/counter").value, "counted by two")
        here, there = zk.Party("/party", "me"), other.Party("/party", "her")
        here.join()
        there.join()
        same(["her", "me"], sorted(here), "a party")
        there.leave()
        same(["me"], list(here), "the remaining party member")

    def tour_cache_and_partitioner(self, zk: KazooClient, other: KazooClient) -> None:
        zk.ensure_path("/cache/a")
        cache = TreeCache(zk, "/cache")
        events: queue.Queue[TreeEvent] = queue.Queue()
        cache.listen(events.put)
        cache.start()
        seen: set[tuple[int, str | None]] = set()
        while (TreeEvent.INITIALIZED, None) not in seen:
            seen.add(event_of(events))
        same(True, {(TreeEvent.NODE_ADDED, "/cache"), (TreeEvent.NODE_ADDED, "/cache/a")} <= seen, "cached")
        other.set("/cache/a", b"x")
        same((TreeEvent.NODE_UPDATED, "/cache/a"), event_of(events), "cache saw a set")
        other.delete("/cache/a")
        same((TreeEvent.NODE_REMOVED, "/cache/a"), event_of(events), "cache saw a delete")
        cache.close()
        partitioner = zk.SetPartitioner("/parts", set=("1", "2", "3"), time_boundary=0.1)
        partitioner.wait_for_acquire(WAIT)
        same(["1", "2", "3"], sorted(partitioner), "all partitions for the only member")
        partitioner.finish()

    def tour_sessions(self, zk: KazooClient, other: KazooClient) -> None:
        first = self.join()
        session = session_of(first)
        first.create("/mine", ephemeral=True)
        states: queue.Queue[str] = queue.Queue()
        first.add_listener(states.put)
        heir = self.join(client_id=session)
        same(session[0], session_of(heir)[0], "a session taken over")
        gone = threading.Event()
        zk.exists("/mine", watch=lambda _: gone.set())
        heir.stop()
        same(True, gone.wait(WAIT), "its ephemeral is deleted with it")
        seen: list[str] = []
        while KazooState.LOST not in seen:
            seen.append(states.get(timeout=WAIT))
        same(KazooState.LOST, seen[-1], "the first owner learns of it")

    def tour_words(self, zk: KazooClient, other: KazooClient) -> None:
        same("imok", zk.command(b"ruok"), "ruok")
        same(True, zk.command(b"srvr").startswith("Zookeeper version: "), "srvr")
        same(True, len(zk.server_version()) == 3, "a version of three numbers")


def main(arguments: list[str]) -> int:
    if len(arguments) not in (1, 2):
        sys.exit("usage: tour.py HOST:PORT [3.8|3.9]")
    logging.disable()  # the client warns when the tour takes over its session
    if "TOUR_TLS" in os.environ:
        use_tls_in_all_clients()
    Tour(arguments[0], arguments[1] if len(arguments) == 2 else "3.9").run()
    print(tally)
    return 1 if tally.failed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
