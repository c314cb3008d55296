"""Generates a block over two databases, and checks it by the balances.

A block that returns has committed everything that was done in it. A block that raises has committed nothing, unless it
says that the outcome is unknown, or was cancelled or stopped and reports its outcome. A block without mistakes returns.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import dataclasses
import functools
import random
import signal
import sys
import threading
import time
import urllib.request
from collections.abc import Callable, Coroutine, Mapping

import anyio
from quorate import aio, tx
from quorate._sync import result, run
from transactions import frameworks
from transactions.connections import Client, Django
from transactions.faults import Admin, Interruption, Proxy

HARMLESS = ["add"] * 6 + ["read", "savepoint", "failing savepoint", "enlist again", "thread"]
MISTAKES = ["error", "COMMIT", "ROLLBACK", "commit", "rollback", "close", "deadlock", "disconnect", "signal"]
ENDINGS = ["commit", "rollback"]
POSTPONES_CANCELLATIONS = sys.version_info >= (3, 11)
DJANGO_VIEWS = ["middleware", "decorator", "middleware and decorator"]


@dataclasses.dataclass(frozen=True)
class Setting:
    server: str
    proxy: Proxy
    proxy_url: str
    admins: Mapping[str, Admin]
    clients: Mapping[str, Mapping[str, Callable[[], Client]]]


class Program:
    def __init__(self, setting: Setting, rng: random.Random) -> None:
        self._setting, self._rng = setting, rng
        self._kinds = {name: rng.choice(list(kinds)) for name, kinds in setting.clients.items()}
        self._framework = rng.choice(DJANGO_VIEWS) if rng.random() < 0.15 else None
        if self._framework:
            self._kinds = dict.fromkeys(self._kinds, "Django")
        self._is_async = self._kinds["bank"].startswith("async")
        while self._is_async and self._kinds["shop"].startswith("Django"):  # Django refuses an event loop
            self._kinds["shop"] = rng.choice(list(setting.clients["shop"]))
        if self._is_async and rng.random() < 0.3:
            self._framework = "FastAPI"
        actions = rng.choices(HARMLESS, k=rng.randint(1, 6)) + rng.choices(MISTAKES, k=rng.choice([0, 1, 1, 2]))
        rng.shuffle(actions)
        #: The database, the action, and whether the program catches its exception.
        self._actions = [(rng.choice(["bank", "shop"]), action, rng.random() < 0.75) for action in actions]
        self._enlists_late = rng.random() < 0.3
        self._interrupt = rng.choice([KeyboardInterrupt, TimeoutError]) if rng.random() < 0.1 else None
        self._expected = dict.fromkeys(self._kinds, 0)
        self._amount = 1
        self._has_server = bool(self._interrupt) or rng.random() < 0.85
        self._forwards_commit, self._stays_down = rng.random() < 0.7, rng.random() < 0.2
        self._uses_anyio = self._is_async and rng.random() < 0.5
        #: The databases whose commit hook writes to the other database.
        self._hooks = [name for name in self._kinds if rng.random() < 0.5]
        self._hooked = dict.fromkeys(self._kinds, 0)
        self._transaction: tx.Transaction | aio.Transaction | None = None

    def __str__(self) -> str:
        faults = f"interrupt {self._interrupt}, stays down {self._stays_down}, anyio {self._uses_anyio}"
        faults += f", framework {self._framework}, server {self._has_server}"
        return f"{self._kinds} {self._actions} {faults}, enlists late {self._enlists_late}, hooks {self._hooks}"

    def check(self) -> None:
        if self._has_server:
            self._run()
        else:
            frameworks.in_test_mode(self._run)

    def _run(self) -> None:
        if self._is_async:
            asyncio.run(self._check())
        else:
            run(self._check())

    async def _check(self) -> None:
        clients = {name: self._setting.clients[name][kind]() for name, kind in self._kinds.items()}
        try:
            await self._check_block(clients)
            # The connections must be fit for the next block, unless the program has lost them.
            if all(action not in ("close", "disconnect") for _, action, _ in self._actions):
                self._actions, self._interrupt = [(name, "add", False) for name in clients], None
                self._enlists_late, self._expected = False, dict.fromkeys(clients, 0)
                for client in clients.values():
                    await client.call("rollback")
                await self._check_block(clients)
        finally:
            for client in clients.values():
                with contextlib.suppress(Exception):
                    await client.dispose()

    async def _check_block(self, clients: Mapping[str, Client]) -> None:
        admins = self._setting.admins
        before = {name: admin.balance() for name, admin in admins.items()}
        raised = await self._run_block(clients)
        has_committed = self._check_outcome(raised)
        is_harmless = all(action in HARMLESS for _, action, _ in self._actions)
        assert has_committed or self._interrupt or not is_harmless, f"a harmless block has raised {raised!r}"
        wanted = {name: before[name] + (self._expected[name] if has_committed else 0) for name in admins}
        until = time.monotonic() + 10
        while (found := {name: admin.balance() for name, admin in admins.items()}) != wanted:
            assert has_committed and time.monotonic() < until, f"{found} instead of {wanted} after {raised!r}"
            time.sleep(0.02)

    def _check_outcome(self, raised: BaseException | None) -> bool:
        """Returns whether the transaction has committed."""
        block, server = self._transaction, self._setting.server
        assert block, f"no transaction after {raised!r}"
        if self._interrupt and not self._setting.proxy.interruptions.pop(block.id, None):
            expected = asyncio.CancelledError if self._is_async else self._interrupt
            is_unknown = block.id in self._setting.proxy.unanswered
            is_postponed = self._is_async and POSTPONES_CANCELLATIONS
            error = tx.OutcomeUnknownError if is_postponed or issubclass(expected, Exception) else expected
            if is_postponed and block.outcome == "committed":
                # FastAPI may get the cancellation while it responds.
                assert raised is None or self._framework, f"{raised!r} after a commit"
            else:
                assert isinstance(raised, error), f"{raised!r} instead of {error}"
                assert error is expected or isinstance(raised.__cause__, expected), f"{raised!r} lacks its cause"
            assert (block.outcome == "unknown") == is_unknown, f"{block.outcome} after an interruption"
        elif block.outcome == "partly committed":
            # The client cannot tell that nothing has followed these statements. The balances must show it.
            assert any(name == "bank" and action.lower() in ENDINGS for name, action, _ in self._actions), repr(raised)
            assert isinstance(raised, (tx.PartlyCommittedError, KeyboardInterrupt)), repr(raised)
        else:
            assert block.outcome == ("aborted" if raised else "committed"), f"{block.outcome} after {raised!r}"
        if block.outcome == "unknown":
            # The abort decides only if the commit has not arrived.
            urllib.request.urlopen(f"{server}/v1/transactions/{block.id}/abort", b"").close()
        else:
            self._expected = {name: amount + self._hooked[name] for name, amount in self._expected.items()}
        state = tx.Coordinator(server).state(block.id).replace("committing", "committed")
        outcome = "aborted" if block.outcome == "partly committed" else block.outcome
        assert outcome in (state, "unknown"), f"{block.outcome}, but {state} on the server"
        return state == "committed"

    async def _run_block(self, clients: Mapping[str, Client]) -> BaseException | None:
        self._transaction, self._hooked, raised = None, dict.fromkeys(clients, 0), None
        with anyio.CancelScope() if self._uses_anyio else contextlib.nullcontext() as scope:
            plan = Interruption(self._interrupter(scope), self._forwards_commit, self._stays_down)

            async def work(block: tx.Transaction | aio.Transaction) -> None:
                self._transaction = block
                if self._interrupt:
                    self._setting.proxy.interruptions[block.id] = plan
                await self._work(block, clients, scope)

            try:
                await self._in_block(work)
            except BaseException as error:
                raised = error
        # The block has postponed the cancellation, and the next block must not get it.
        if self._is_async and POSTPONES_CANCELLATIONS and (task := asyncio.current_task()) and task.cancelling():
            task.uncancel()
        return raised

    async def _work(
        self, block: tx.Transaction | aio.Transaction, clients: Mapping[str, Client], scope: anyio.CancelScope | None
    ) -> None:
        for name, client in clients.items():
            await self._enlist(block, name, client)
        for name in self._hooks:
            [other] = set(clients) - {name}
            self._amount *= 2
            write = functools.partial(_commit_entry, clients[other], self._amount)
            if not clients[other].is_async and clients[name].after_commit(write):
                self._hooked[other] += self._amount
        for name, action, is_caught in self._actions:
            if action == "signal" and scope:
                scope.cancel()
                await asyncio.Event().wait()
            with contextlib.suppress(*[Exception] if is_caught and action in MISTAKES else []):
                await self._act(block, name, clients[name], action)

    def _interrupter(self, scope: anyio.CancelScope | None) -> Callable[[], object]:
        def handler(*_: object) -> None:
            # The sockets of Python 3.9 turn an OSError without arguments into an IndexError.
            raise (self._interrupt or KeyboardInterrupt)("a signal")

        signal.signal(signal.SIGALRM, handler)
        if self._is_async and (task := asyncio.current_task()):
            return lambda: task.get_loop().call_soon_threadsafe((scope or task).cancel)
        return lambda: signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGALRM)

    async def _in_block(
        self, work: Callable[[tx.Transaction | aio.Transaction], Coroutine[object, None, None]]
    ) -> None:
        url = self._setting.proxy_url if self._interrupt else self._setting.server
        patience = 0.3 if self._interrupt and self._stays_down else 60
        coordinator = tx.Coordinator(url, patience=patience)

        async def endpoint() -> None:
            async with aio.Coordinator(url, patience=patience).transaction() as async_block:
                await work(async_block)

        if self._is_async:
            await (frameworks.in_fastapi(endpoint) if self._framework else endpoint())
        elif self._framework:
            frameworks.in_django(self._framework, coordinator, lambda block: run(work(block)))
        else:
            with coordinator.transaction() as block:
                await work(block)

    async def _enlist(self, block: tx.Transaction | aio.Transaction, name: str, client: Client) -> None:
        if self._framework in DJANGO_VIEWS:
            return
        if self._enlists_late and client.joins:
            await client.sql("SELECT * FROM accounts")
        elif self._enlists_late:
            # The program has an open transaction, and rolls it back when it is refused.
            await client.sql("SELECT * FROM accounts")
            try:
                await result(block.enlist(name, await client.target()))
            except Exception:
                await client.call("rollback")
        await result(block.enlist(name, await client.target()))

    async def _add(self, client: Client) -> int:
        """Each amount is another power of two, so the balances show which writes have committed."""
        self._amount *= 2
        await client.add(self._amount)
        return self._amount

    async def _act(self, block: tx.Transaction | aio.Transaction, name: str, client: Client, action: str) -> None:
        if action == "thread" and not client.is_async and not isinstance(client, Django):
            with concurrent.futures.ThreadPoolExecutor(1) as thread:
                self._expected[name] += thread.submit(lambda: run(self._add(client))).result()
        elif action in ("add", "thread"):
            self._expected[name] += await self._add(client)
        elif action == "savepoint":
            async with client.savepoint():
                amount = await self._add(client)
            self._expected[name] += amount
        elif action == "failing savepoint":
            with contextlib.suppress(Exception):
                async with client.savepoint():
                    await self._add(client)
                    await client.sql("SELECT nonsense")
        elif action == "enlist again":
            await result(block.enlist(name, await client.target()))
        else:
            await self._act_without_writing(self._setting.admins[name], client, action)

    @staticmethod
    async def _act_without_writing(admin: Admin, client: Client, action: str) -> None:
        if action in ("commit", "rollback", "close"):
            await client.call(action)
        elif action == "deadlock":
            await admin.deadlock(client)
        elif action == "disconnect":
            with contextlib.suppress(Exception):
                await admin.disconnect(client)
            await client.recover()
        elif action == "signal":
            signal.raise_signal(signal.SIGALRM)
        else:
            await client.sql({"read": "SELECT * FROM entries LIMIT 3", "error": "SELECT nonsense"}.get(action, action))


def _commit_entry(client: Client, amount: int) -> None:
    run(client.commit_entry(amount))
