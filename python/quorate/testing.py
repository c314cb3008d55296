"""For tests: ZooKeeper-compatible servers with fault injection, transactions, and pytest fixtures for both."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import unittest
from importlib import metadata, util
from pathlib import Path
from typing import TYPE_CHECKING

from quorate import _test_servers

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping

    from kazoo.client import KazooClient


class Member:
    """A server, and the network between it and its clients."""

    def __init__(self, stage: Stage, number: int, address: str) -> None:
        self._stage, self._number = stage, number
        self.address = address
        """The address for clients. It stays the same after a restart."""

    def _do(self, command: str) -> None:
        self._stage.ask(f"{self._number} {command}")

    def expire(self, client: KazooClient) -> None:
        """Expires a session, as if its timeout had passed. Its ephemeral nodes are deleted when this returns."""
        number, password = client.client_id or (0, b"")
        self._do(f"expire {number & (1 << 64) - 1:x} {password.hex()}")

    def cut(self) -> None:
        """Closes all connections. Clients may reconnect immediately."""
        self._do("cut")

    def refuse(self, refuses: bool = True) -> None:
        """Refuses new connections, or accepts them again."""
        self._do(f"refuse {'yes' if refuses else 'no'}")

    def hold_answers(self, holds: bool = True) -> None:
        """Holds back everything that the server sends, or releases it. The server still receives all requests."""
        self._do(f"hold {'yes' if holds else 'no'}")

    def lose_next_answer(self) -> None:
        """Drops the next response and closes its connection. The request succeeds, but the client cannot know that."""
        self._do("lose")

    def delay(self, seconds: float) -> None:
        """Delays everything that the server sends by this many seconds."""
        self._do(f"delay {seconds}")

    def skip(self, seconds: float) -> None:
        """Moves the server's time forward. Connected clients keep their sessions."""
        self._do(f"skip {seconds}")

    def stop(self) -> None:
        """Stops the server. Acknowledged writes are kept."""
        self._do("stop")

    def start(self) -> None:
        """Restarts the server with its data."""
        self._do("start")


def _binary() -> str:
    return os.environ.get("QUORATE_BIN") or _installed_binary()


def _installed_binary() -> str:
    """The binary of this package's wheel, which need not be on the PATH. Without one, the name to look up there."""
    site = Path(__file__).parent.parent
    for package in metadata.distributions(name="quorate-py", path=[str(site)]):
        for file in package.files or []:
            if file.name == "quorate" and (site / file).is_file():
                return str(site / file)
    moved = site / "bin/quorate"  # `pip install --target` does not record this path
    return str(moved) if moved.is_file() else "quorate"


class Stage:
    """The process in which the servers run, for the duration of a `with` block."""

    def __init__(self, *words: str) -> None:
        self._command = [_binary(), "test-server", *words]
        self.members: list[Member] = []

    @property
    def address(self) -> str:
        """The connect string for clients, which lists all members."""
        return ",".join(member.address for member in self.members)

    def ask(self, command: str) -> None:
        """Sends a command to the process, and waits until it has completed."""
        print(command, file=self._input, flush=True)
        answer = self._output.readline().strip()
        if answer != "ok":
            raise RuntimeError(answer or "the server has exited")

    def pause(self) -> None:
        """Pauses all members: connections stay open, but no member responds."""
        self._process.send_signal(signal.SIGSTOP)

    def go_on(self) -> None:
        """Ends a pause."""
        self._process.send_signal(signal.SIGCONT)

    def __enter__(self) -> Stage:
        pipe = subprocess.PIPE
        self._process = subprocess.Popen(self._command, stdin=pipe, stdout=pipe, stderr=pipe, text=True)
        assert self._process.stdin
        assert self._process.stdout
        assert self._process.stderr
        self._input, self._output = self._process.stdin, self._process.stdout
        addresses = self._output.readline().split()
        if not addresses:
            raise RuntimeError(self._process.stderr.read().strip())
        self.members = [Member(self, number, address) for number, address in enumerate(addresses)]
        return self

    def __exit__(self, *_: object) -> None:
        self.go_on()
        self._process.communicate()


def server(**settings: str) -> Stage:
    """A standalone server with these `zoo.cfg` settings."""
    return Stage(*(word for key, value in settings.items() for word in ("--set", f"{key}={value}")))


def ensemble() -> Stage:
    """A three-member ensemble. It serves clients only while a quorum of two members is running."""
    return Stage("--ensemble")


def without_server() -> contextlib.AbstractContextManager[object]:
    """In this `with` block, every coordinator uses local transactions, or savepoints inside a test's transaction.

    That is not atomic after a crash, so it is refused unless unittest or pytest is running the caller.

    Steps, sagas, messages and `prepare()` are refused. Timeouts, and the names and requirements of databases, are not
    checked. In a Django `TestCase`, `on_commit` hooks go to `captureOnCommitCallbacks()` as usual.

    A SQLAlchemy session that is bound to the test's transaction needs `join_transaction_mode="create_savepoint"`. Such
    a session may read before it is enlisted, which MariaDB and MySQL refuse in production.
    """
    return _test_servers.InMemory()


class WithoutServer(unittest.TestCase):
    """A base class that runs the tests and their set-up in `without_server`. Each test has its own keys."""

    @classmethod
    def setUpClass(cls) -> None:
        stack = contextlib.ExitStack()
        cls.addClassCleanup(stack.close)
        stack.enter_context(without_server())
        super().setUpClass()

    def run(self, result: unittest.TestResult | None = None) -> unittest.TestResult | None:
        with without_server():
            return super().run(result)


@contextlib.contextmanager
def tx_server(databases: Mapping[str, str] | None = None, *, allow: Iterable[str] = ()) -> Iterator[str]:
    """Runs a transaction server, which every coordinator uses in this `with` block. Yields its URL.

    `databases` has the URLs by name, and defaults to Django's. `allow` has the URL prefixes of services.

    Pass `databases` if mysqlclient uses an option file. With pytest, define the fixture `quorate_databases` instead.
    A block cannot run inside a test's transaction, so Django needs a `TransactionTestCase`.
    """
    with server() as stage:
        command = [_binary(), "tx", "serve", "--server", stage.address, *(f"--allow={url}" for url in allow)]
        with _test_servers.serve(command, _test_servers.django_databases() if databases is None else databases) as url:
            yield url


# Django's own test runner does not need pytest.
if util.find_spec("pytest"):
    import pytest

    @pytest.fixture
    def quorate_server() -> Iterator[Member]:
        """A running server, for one test."""
        with server() as stage:
            yield stage.members[0]

    @pytest.fixture
    def quorate_ensemble() -> Iterator[Stage]:
        """Three running members, for one test."""
        with ensemble() as stage:
            yield stage

    @pytest.fixture
    def quorate_without_server() -> Iterator[None]:
        """Runs one test in `without_server`."""
        with without_server():
            yield

    @pytest.fixture
    def quorate_databases(request: pytest.FixtureRequest) -> Mapping[str, str]:
        """The URLs of the databases, by name. Override it unless pytest-django creates the databases."""
        if not os.environ.get("DJANGO_SETTINGS_MODULE"):
            raise LookupError("define the fixture quorate_databases, which returns the URLs of the databases by name")
        request.getfixturevalue("transactional_db")
        return _test_servers.django_databases()

    @pytest.fixture
    def quorate_tx_server(quorate_databases: Mapping[str, str]) -> Iterator[str]:
        """Runs one test in `tx_server`."""
        with tx_server(quorate_databases) as url:
            yield url
