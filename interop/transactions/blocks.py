"""Generates a block over two databases, and checks it by the balances.

A block that returns has committed everything that was done in it. A block that raises has committed nothing, unless it
says that the outcome is unknown. A block without mistakes returns.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import dataclasses
import random
import signal
import threading
import time
import urllib.request
from collections.abc import AsyncIterator, Callable, Mapping

from quorate import aio, tx
from quorate._sync import result, run
from transactions.connections import Client, Django
from transactions.faults import Admin, Interruption, Proxy

HARMLESS = ["add"] * 6 + ["read", "savepoint", "failing savepoint", "enlist again", "thread"]
MISTAKES = ["error", "COMMIT", "ROLLBACK", "commit", "rollback", "close", "deadlock", "disconnect", "signal"]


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
        self._is_async = self._kinds["bank"].startswith("async")
        while self._is_async and self._kinds["shop"].startswith("Django"):  # Django refuses an event loop
            self._kinds["shop"] = rng.choice(list(setting.clients["shop"]))
        actions = rng.choices(HARMLESS, k=rng.randint(1, 6)) + rng.choices(MISTAKES, k=rng.choice([0, 1, 1, 2]))
        rng.shuffle(actions)
        #: The database, the action, and whether the program catches its exception.
        self._actions = [(rng.choice(["bank", "shop"]), action, rng.random() < 0.75) for action in actions]
        self._enlists_late = rng.random() < 0.1
        self._interrupt = rng.choice([KeyboardInterrupt, TimeoutError]) if rng.random() < 0.1 else None
        self._expected = dict.fromkeys(self._kinds, 0)
        self._amount = 1

    def __str__(self) -> str:
        return f"{self._kinds} {self._actions} interrupt {self._interrupt}, enlists late {self._enlists_late}"

    def check(self) -> None:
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
                    await client.call("close")

    async def _check_block(self, clients: Mapping[str, Client]) -> None:
        admins = self._setting.admins
        before = {name: admin.balance() for name, admin in admins.items()}
        raised = await self._run_block(clients)
        has_committed = raised is None
        if isinstance(raised, tx.OutcomeUnknownError):
            # The abort decides only if the commit has not arrived.
            urllib.request.urlopen(f"{self._setting.server}/v1/transactions/{raised.id}/abort", b"").close()
            has_committed = tx.Coordinator(self._setting.server).state(raised.id).startswith("commit")
        is_harmless = all(action in HARMLESS for _, action, _ in self._actions)
        assert has_committed or self._interrupt or not is_harmless, f"a harmless block has raised {raised!r}"
        wanted = {name: before[name] + (self._expected[name] if has_committed else 0) for name in admins}
        until = time.monotonic() + 10
        while (found := {name: admin.balance() for name, admin in admins.items()}) != wanted:
            assert has_committed and time.monotonic() < until, f"{found} instead of {wanted} after {raised!r}"
            time.sleep(0.02)

    async def _run_block(self, clients: Mapping[str, Client]) -> BaseException | None:
        plan = Interruption(self._interrupter(), self._rng.random() < 0.7, threading.Event())
        try:
            async with self._block(self._setting.proxy_url if self._interrupt else self._setting.server) as block:
                if self._interrupt:
                    self._setting.proxy.interruptions[block.id] = plan
                for name, client in clients.items():
                    await self._enlist(block, name, client)
                for name, action, is_caught in self._actions:
                    with contextlib.suppress(*[Exception] if is_caught and action in MISTAKES else []):
                        await self._act(block, name, clients[name], action)
        except BaseException as error:
            return error
        finally:
            plan.has_left_block.set()
        return None

    def _interrupter(self) -> Callable[[], object]:
        def handler(*_: object) -> None:
            raise (self._interrupt or KeyboardInterrupt)()

        signal.signal(signal.SIGALRM, handler)
        if self._is_async and (task := asyncio.current_task()):
            return lambda: task.get_loop().call_soon_threadsafe(task.cancel)
        return lambda: signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGALRM)

    @contextlib.asynccontextmanager
    async def _block(self, url: str) -> AsyncIterator[tx.Transaction | aio.Transaction]:
        if self._is_async:
            async with aio.Coordinator(url).transaction() as async_block:
                yield async_block
        else:
            with tx.Coordinator(url).transaction() as block:
                yield block

    async def _enlist(self, block: tx.Transaction | aio.Transaction, name: str, client: Client) -> None:
        if self._enlists_late:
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
