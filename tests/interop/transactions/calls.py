"""Generates the calls of one step and a service with a barrier, and checks the service by its balance.

A try that returns 200 has taken the money once, a cancel that returns 200 leaves nothing taken, and any other response
has changed nothing. A call without mistakes gets the expected status.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import random
import uuid

import psycopg
from quorate import aio, barrier
from quorate._sync import run
from transactions.blocks import Setting
from transactions.connections import Client

BEHAVIOURS = ["work"] * 5 + ["work in two threads", "refuse", "write and refuse", "ignore an error", "retry a deadlock"]
BEHAVIOURS += ["commit", "COMMIT", "roll back and refuse", "roll back and retry"]


class Service:
    def __init__(self, setting: Setting, rng: random.Random) -> None:
        self._database = rng.choice(["bank", "shop"])
        self._kind = rng.choice(list(setting.clients[self._database]))
        self._connect, self._admin = setting.clients[self._database][self._kind], setting.admins[self._database]
        self._is_async = self._kind.startswith("async")
        self._uses_block = not self._is_async and rng.random() < 0.5
        self._uses_pipeline = self._kind.split()[0] == "psycopg" and rng.random() < 0.4
        self._calls = [(rng.choice(["try", "try", "cancel"]), rng.choice(BEHAVIOURS)) for _ in range(rng.randint(2, 6))]
        self._reads_first = rng.random() < 0.5
        self._transaction = uuid.uuid4().hex

    def __str__(self) -> str:
        form = f"block {self._uses_block}, pipeline {self._uses_pipeline}, reads first {self._reads_first}"
        return f"{self._kind} in {self._database}, {form}: {self._calls}"

    def check(self) -> None:
        start, is_cancelled, balance = self._admin.balance(), False, 0
        for action, behaviour in self._calls:
            with concurrent.futures.ThreadPoolExecutor(2) as threads:
                count = 2 if behaviour == "work in two threads" else 1
                statuses = list(threads.map(self._respond, [action] * count, [behaviour] * count))
            if behaviour.startswith("work"):
                wanted = 409 if action == "try" and is_cancelled else 200
                assert statuses == [wanted] * count, f"{action}: {statuses} instead of {wanted}"
            if 200 in statuses:
                is_cancelled |= action == "cancel"
                balance = 0 if is_cancelled else -10
            found = self._admin.balance() - start
            assert found == balance, f"{found} instead of {balance} after {action}, {behaviour}: {statuses}"

    def _respond(self, action: str, behaviour: str) -> int | str:
        """The status, or the exception for which a web framework responds with 500."""
        served = self._serve(action, behaviour)
        try:
            return asyncio.run(served) if self._is_async else run(served)
        except barrier.LateTryError:
            return 409
        except Exception as error:
            return repr(error)

    async def _serve(self, action: str, behaviour: str) -> int:
        headers = {"Quorate-Transaction": self._transaction, "Quorate-Step": "pay", "Quorate-Action": action}
        client, amount = self._connect(), -10 if action == "try" else 10
        try:
            if self._reads_first and client.joins:
                await client.sql("SELECT * FROM accounts")
            target = await client.target()
            if self._is_async:
                return await aio.handle(target, headers, lambda: self._work(client, amount, behaviour))
            with contextlib.ExitStack() as stack:
                if self._uses_pipeline and isinstance(target, psycopg.Connection):
                    stack.enter_context(target.pipeline())
                if not self._uses_block:
                    return barrier.handle(target, headers, lambda: run(self._work(client, amount, behaviour)))
                with barrier.barrier(target, headers) as is_new:
                    return await self._work(client, amount, behaviour) if is_new else 200
        finally:
            await client.dispose()

    async def _work(self, client: Client, amount: int, behaviour: str) -> int:
        await client.sql("SELECT * FROM accounts WHERE id = 3 FOR UPDATE")
        if behaviour == "refuse":
            return 409
        if behaviour == "retry a deadlock" and not self._uses_pipeline:
            with contextlib.suppress(Exception):
                await self._admin.deadlock(client)
        if behaviour == "roll back and retry":
            await client.call("rollback")
        await client.add(amount)
        if behaviour == "write and refuse" and self._uses_block:
            raise ValueError("a block that has written must refuse with an exception")
        if behaviour in ("commit", "roll back and refuse"):
            await client.call("commit" if behaviour == "commit" else "rollback")
        # Only XA could make MariaDB refuse the statement.
        if behaviour == "COMMIT" and self._database == "bank":
            await client.sql("COMMIT")
        if behaviour == "ignore an error":
            with contextlib.suppress(Exception):
                await client.sql("SELECT nonsense")
        return 409 if behaviour.endswith("refuse") else 200
