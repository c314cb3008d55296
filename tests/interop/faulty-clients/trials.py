"""Checks that no faulty client stops, exhausts or starves servers that have 400 MB each.

Each kind of client gets new servers. While it runs, an ordinary client on every member keeps its sessions, the
leader or the ring stays, and no server exits. Then all members are killed, and restart with the same data. One
member rejoins with an empty disk. Finally, the data can be deleted, and creates succeed.
"""

import argparse
import contextlib
import json
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "support"))
import wire
from ensemble import ENGINES, MEMORY_CAP, Ensemble, Member, configured, quorate_command
from harness import Tally, wait_until
from kinds import KINDS, LARGE, MEGABYTE, ROOT, TREE_BYTES, selected
from ordinary import OPERATIONS, CheckError, Ordinary

# The ordinary client's requests per second and session.
RATE = 20
# The time limit of a faulty client, in seconds.
CLIENT_MAX = 180


class Trial:
    """One kind of faulty client against one ensemble."""

    def __init__(self, kind: str, ensemble: Ensemble) -> None:
        self.kind, self.ensemble = kind, ensemble
        self.phase = "start"
        self.notes: list[str] = []
        self.peak_memory = 0

    def run(self) -> None:
        self.ensemble.start()
        if abs((limit := int(self.ensemble.members[0].status()["zk_max_tree_bytes"])) / TREE_BYTES - 1) > 0.05:
            raise CheckError(f"the tree's limit is {limit} bytes: adjust TREE_BYTES in kinds.py")
        phases = {
            "faulty client": self.withstand,
            "lagging follower": self.lag,
            "restart": self.restart,
            "state transfer": self.replace_disk,
            "deletion": self.delete_data,
        }
        for phase, action in phases.items():
            self.phase = phase
            action()
            self.peak_memory = max(self.peak_memory, *(member.peak_memory() for member in self.ensemble.members))
            if self.peak_memory > MEMORY_CAP:
                raise CheckError(f"a member had {self.peak_memory / 1e6:.0f} MB resident")

    def withstand(self) -> None:
        if self.kind == "restore" and len(self.ensemble.members) == 1:
            # By design, a restore replaces the sessions of a standalone server.
            self.run_faulty_client(None)
            self.ensemble.start()
            return
        ordinary = Ordinary(self.ensemble.ports)
        self.wait_for_agreement()
        before = self.ensemble.leadership()
        with ordinary.running(RATE):
            self.run_faulty_client(ordinary)
            self.wait_for_sessions_to_end()
        slowest = (f"{operation} {ordinary.percentile(operation, 100):.0f} ms" for operation in OPERATIONS)
        self.notes.append(f"the ordinary client's slowest {', '.join(slowest)}")
        if (after := self.ensemble.leadership()) != before:
            raise CheckError(f"the leadership changed from {before} to {after}")

    def run_faulty_client(self, ordinary: Ordinary | None) -> None:
        with self.ensemble.faulty_client(self.kind, 0) as client:

            def has_ended() -> bool:
                if ordinary:
                    ordinary.verify()
                return client.poll() is not None

            if not wait_until(has_ended, CLIENT_MAX) or client.returncode != 0:
                raise CheckError("the faulty client did not finish")
            outcomes: dict[str, int] = json.loads(client.communicate()[0].splitlines()[-1])
        self.notes.append("the faulty client: " + ", ".join(f"{name} {count}" for name, count in outcomes.items()))
        if "timed out" in outcomes:
            raise CheckError("a server neither responded to the faulty client nor disconnected it")
        if self.kind == "restore" and "HTTP 200" not in outcomes:
            raise CheckError("the restore failed")
        if KINDS[self.kind].must_succeed and set(outcomes) - {"OK", "sessions"}:
            raise CheckError("a client that reads its responses was refused or disconnected")
        if KINDS[self.kind].fills_tree:
            if "QuotaExceeded" not in outcomes:
                raise CheckError("no write was refused with QuotaExceeded")
            self.ensemble.wait("a memory alarm is raised", self.has_alarm)

    def wait_for_sessions_to_end(self) -> None:
        """The expiry of many sessions is part of the load, so the ordinary client must outlast it."""
        if self.kind == "abandoned-sessions":
            leader = self.ensemble.leader_first()[0]
            ordinary = len(OPERATIONS) * len(self.ensemble.members)
            self.ensemble.wait("the sessions expire", lambda: int(leader.status()["zk_global_sessions"]) <= ordinary)

    def lag(self) -> None:
        """Pauses a follower until the others no longer have the transactions that it lacks."""
        if not KINDS[self.kind].needs_transfer or len(self.ensemble.members) == 1:
            return
        leader, *_, follower = self.ensemble.leader_first()
        remaining = 150

        def write() -> bool:
            nonlocal remaining
            # Totem may drop the connection when it excludes the follower.
            with contextlib.suppress(OSError):
                session = wire.Session(leader.port).established()
                while remaining and session.call(wire.set_data(LARGE, MEGABYTE)) == "OK":
                    remaining -= 1
            return not remaining

        with follower.paused():
            self.ensemble.wait("the writes succeed", write)
        self.ensemble.wait("the follower catches up", lambda: has_caught_up(follower, leader))
        self.wait_for_agreement()
        if leader.has_restarted_itself():
            raise CheckError("the leader restarted itself, although its tree had stopped growing")
        self.churn(follower)

    def churn(self, compact: Member) -> None:
        """Replaces znodes by larger ones. With Totem, the member with the compact heap admits these writes."""
        with contextlib.suppress(OSError):
            session = wire.Session(compact.port).established()
            paths = [path for group in session.children(ROOT) for path in session.children(group)]
            deletes = (wire.delete(path) for n, path in enumerate(paths) if n % 4 and path != LARGE)
            creates = (wire.create(f"{ROOT}/large/{n}", MEGABYTE[:300_000]) for n in range(400))
            list(session.pipeline(deletes, 200))
            list(session.pipeline(creates, 10))
        members = self.ensemble.members
        self.ensemble.wait("all members catch up", lambda: all(has_caught_up(it, compact) for it in members))
        self.wait_for_agreement()

    def restart(self) -> None:
        before = self.wait_for_agreement()
        self.ensemble.kill()
        self.ensemble.start()
        if (after := self.wait_for_agreement()) != before:
            raise CheckError(f"{before} persistent znodes became {after}")

    def replace_disk(self) -> None:
        if len(self.ensemble.members) > 1:
            follower = self.ensemble.leader_first()[-1]
            follower.kill()
            follower.erase()
            self.ensemble.start()
            self.wait_for_agreement()

    def delete_data(self) -> None:
        session = wire.Session(self.ensemble.ports[0]).established()

        def delete_groups() -> bool:
            # A multi fails if one of its ephemeral znodes has just expired. The next attempt lists them again.
            for group in session.children(ROOT):
                paths = [*session.children(group), group]
                size = max(1, 900_000 // (len(paths[0]) + 20))
                for first in range(0, len(paths), size):
                    session.call(wire.multi(map(wire.delete, paths[first : first + size])))
            return session.call(wire.delete(ROOT)) in {"OK", "NoNode"}

        self.ensemble.wait("the data is deleted", delete_groups)
        self.ensemble.wait("a create succeeds", lambda: session.call(wire.create("/new", bytes(200_000))) == "OK")
        self.ensemble.wait("the memory alarm clears", lambda: not self.has_alarm())
        self.wait_for_agreement()

    def has_alarm(self) -> bool:
        return any(member.status().get("zk_alarm_memory", "0") != "0" for member in self.ensemble.members)

    def wait_for_agreement(self) -> int:
        """Waits until all members report the same zxid and tree size. Returns the number of persistent znodes."""

        # Opening and closing a session are writes, so this also shows that every member can write.
        # Totem may drop the connection while it forms the ring with a member that has just started.
        def all_write() -> bool:
            with contextlib.suppress(ConnectionError):
                return all(wire.Session(port).established().call(wire.CLOSE) == "OK" for port in self.ensemble.ports)
            return False

        self.ensemble.wait("every member can write", all_write)
        fields = ("zk_znode_count", "zk_ephemerals_count", "zk_approximate_data_size", "Zxid")
        states: set[tuple[str, ...]] = set()

        def agree() -> bool:
            states.clear()
            for status in (member.status() for member in self.ensemble.members):
                states.add(tuple(status[field] for field in fields))
            return len(states) == 1

        self.ensemble.wait("the members agree", agree)
        znodes, ephemerals, *_ = states.pop()
        return int(znodes) - int(ephemerals)


def has_caught_up(follower: Member, leader: Member) -> bool:
    try:
        return follower.status()["Zxid"] == leader.status()["Zxid"]
    except (CheckError, OSError):
        return False


def check(kind: str, ensemble: Ensemble, tally: Tally) -> None:
    trial, start = Trial(kind, ensemble), time.monotonic()
    try:
        trial.run()
    except (CheckError, OSError) as error:
        tally.fail(f"{kind}, in the phase '{trial.phase}': {error}")
        for member in ensemble.members:
            try:
                member.verify_alive()
            except CheckError as exited:
                trial.notes.append(str(exited))
            trial.notes += member.last_warnings()
    else:
        tally.passed += 1
        print(f"ok   {kind}: {time.monotonic() - start:.1f} s, at most {trial.peak_memory / 1e6:.0f} MB resident")
    print("".join(f"       {note}\n" for note in trial.notes), end="", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser("check", description=__doc__, epilog=f"Kinds: {', '.join(KINDS)}.")
    parser.add_argument("quorate", help="the binary; a release build is needed for most kinds")
    parser.add_argument("--engine", choices=[*ENGINES, "standalone"], default="zab")
    parser.add_argument("--only", type=selected, default=list(KINDS), metavar="KIND,...")
    arguments = parser.parse_args()
    size, settings = (1, []) if arguments.engine == "standalone" else (3, [f"engine={arguments.engine}"])
    # A fixed number of workers makes the memory of their stacks the same on every machine.
    command, tally = quorate_command(arguments.quorate, "--workers", "2"), Tally()
    for kind in arguments.only:
        with configured(command, size, settings) as ensemble:
            check(kind, ensemble, tally)
    print(tally)
    sys.exit(1 if tally.failed else 0)


if __name__ == "__main__":
    main()
