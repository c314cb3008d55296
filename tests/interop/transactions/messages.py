"""Tests transactional messages with every driver and ORM: messages.py API POSTGRES MARIADB_SOCKET SERVICE_PORT"""

from __future__ import annotations

import asyncio
import contextlib
import logging.handlers
import os
import pathlib
import re
import sys
import time
import uuid
from collections.abc import AsyncIterator, Callable
from email.message import Message

from quorate import aio, barrier
from quorate._sync import result, run
from quorate.tx import (
    AbortedError,
    AlreadyCommittedError,
    Call,
    PartlyCommittedError,
    Step,
    Transaction,
    TransactionError,
)
from transactions import connections
from transactions.connections import Client
from transactions.scenarios import URL, admins, coordinator, databases, expect, insert, tally
from transactions.service import service

SERVICE = f"http://127.0.0.1:{sys.argv[4]}/"
STEPS = [Step("ship", Call(SERVICE))]
shipped: list[str] = []


class FailureError(Exception):
    """What the test's blocks raise."""


def fail_if(fails: bool) -> None:
    if fails:
        raise FailureError


def respond(headers: Message, body: str) -> int:
    if headers["Quorate-Action"] == "check":
        with contextlib.closing(databases.admin("shop" if "shop" in body else "bank")) as connection:
            return barrier.check_back(connection, headers)
    shipped.append(headers["Quorate-Transaction"])
    return 200


def check(what: str, message: str, is_sent: bool) -> None:
    state = coordinator.saga_state(message, wait=20)
    tally.same(what, ("committed" if is_sent else "aborted", int(is_sent)), (state, shipped.count(message)))


@contextlib.asynccontextmanager
async def block(client: Client) -> AsyncIterator[Transaction | aio.Transaction]:
    if client.is_async:
        async with aio.Coordinator(URL).transaction() as async_tx:
            yield async_tx
    else:
        with coordinator.transaction() as tx:
            yield tx


@contextlib.asynccontextmanager
async def local_block(client: Client, key: str) -> AsyncIterator[str]:
    """No check-back comes in time, so the client must report the outcome."""
    target = await client.target()
    if client.is_async:
        async with aio.Coordinator(URL).message(target, STEPS, check=SERVICE, key=key, check_after=3600) as message:
            yield message.id
    else:
        with coordinator.message(target, STEPS, check=SERVICE, key=key, check_after=3600) as message:
            yield message.id


async def both_forms(database: str, kind: str, connect: Callable[[], Client]) -> None:
    client, key = connect(), str(uuid.uuid4())
    one = [int(database == name) for name in ("bank", "shop")]
    for fails in (True, False):
        change, error = ([0, 0], FailureError) if fails else (one, None)
        messages = []
        with expect(f"{kind}: a block", change, error):
            async with block(client) as tx:
                await result(tx.enlist(database, await client.target()))
                await client.add(1)
                messages.append(await result(tx.submit(STEPS)))
                fail_if(fails)
        with expect(f"{kind}: a local block", change, error):
            async with local_block(client, key) as message:
                await client.add(1)
                messages.append(message)
                fail_if(fails)
        for message in messages:
            check(f"{kind}: the message of a block that {'fails' if fails else 'commits'}", message, not fails)
    with expect(f"{kind}: a key commits once", [0, 0], AlreadyCommittedError):
        async with local_block(client, key):
            await client.add(1)
    if "SQLAlchemy" in kind or "Django" in kind:
        await savepoints(database, kind, client)
    await client.dispose()


async def savepoints(database: str, kind: str, client: Client) -> None:
    if kind == "SQLAlchemy's connection":
        return
    messages = []
    async with block(client) as tx:
        await result(tx.enlist(database, await client.target()))
        async with client.savepoint():
            messages.append(await result(tx.submit(STEPS)))
            with contextlib.suppress(FailureError):
                async with client.savepoint():
                    async with client.savepoint():
                        messages.append(await result(tx.submit(STEPS)))
                    fail_if(True)
    check(f"{kind}: a savepoint that is released", messages[0], True)
    check(f"{kind}: a savepoint that is rolled back", messages[1], False)


def crashes(database: str) -> None:
    """A sender dies before or after its commit, and the check-back decides."""
    for commits in (False, True):
        reader, writer = os.pipe()
        if not (child := os.fork()):
            connection = databases.admin(database)
            with coordinator.message(connection, STEPS, check=Call(SERVICE, database), check_after=1) as message:
                connection.cursor().execute(insert(1, os.getpid() + 1_000_000))
                os.write(writer, message.id.encode())
                # The check-back must wait for the open transaction.
                time.sleep(1.5)
                if commits:
                    vars(vars(coordinator)["_client"])["report_message"] = lambda *_: os._exit(0)
                else:
                    os._exit(0)
        os.waitpid(child, 0)
        check(f"{database}: a crash, after the commit: {commits}", os.read(reader, 100).decode(), commits)


def mistakes() -> None:
    bank, shop = databases.bank(), databases.shop()
    with expect("a block whose message has failed", [0, 0], AbortedError), coordinator.transaction() as tx:
        tx.enlist("bank", bank).execute(insert(1))
        with contextlib.suppress(TransactionError):
            tx.submit([Step("ship", Call("http://127.0.0.1:9/"))])
    messages = []
    with (
        expect("a COMMIT in MySQL", [0, 1], PartlyCommittedError),
        coordinator.message(shop, STEPS, check=SERVICE) as message,
    ):
        messages.append(message.id)
        shop.cursor().execute(insert(1))
        shop.cursor().execute("COMMIT")
        fail_if(True)
    check("the message follows what has committed", messages[0], True)
    bank.execute("CREATE TEMPORARY TABLE late (id INT UNIQUE DEFERRABLE INITIALLY DEFERRED)")
    bank.commit()
    with expect("a commit that fails", [0, 0], Exception), coordinator.message(bank, STEPS, check=SERVICE) as message:
        messages.append(message.id)
        bank.execute("INSERT INTO late VALUES (1), (1)")
    check("the message of a commit that fails", messages[1], False)
    log = logging.handlers.BufferingHandler(10)
    logging.getLogger("quorate").addHandler(log)
    with coordinator.transaction():
        coordinator.submit(STEPS)
    coordinator.submit(STEPS)
    tally.same("submit() in a block warns", [True], ["tx.submit()" in one.getMessage() for one in log.buffer])


def manual() -> None:
    text = (pathlib.Path(__file__).parents[3] / "docs/transactions/messages.md").read_text()
    text = re.sub(r"https://\w+\.example\.com/", SERVICE, text)
    admins[0].run("CREATE TABLE orders (id INT PRIMARY KEY)")
    names: dict[str, object] = {"coordinator": coordinator, "bank": databases.bank()}
    in_block, local, handler = re.findall(r"```python\n(.*?)```", text, re.DOTALL)
    exec(in_block, names)
    check("the manual's block", str(names["message"]), True)
    exec(local + handler + "sent = message.id; coordinator.saga_state(message)", names)
    check("the manual's local block", str(names["sent"]), True)
    handle = names["check"]
    assert callable(handle)
    headers = {"Quorate-Transaction": names["sent"], "Quorate-Action": "check"}
    tally.same("the manual's check-back", 200, handle(headers))


def main() -> int:
    for database in ("bank", "shop"):
        barrier.create_table(databases.admin(database))
    with service(int(sys.argv[4]), respond):
        for database, kinds in connections.clients(databases).items():
            crashes(database)
            for kind, connect in kinds.items():
                forms = both_forms(database, kind, connect)
                asyncio.run(forms) if kind.startswith("async") else run(forms)
        mistakes()
        manual()
    print(f"messages: {tally}")
    return 1 if tally.failed else 0


if __name__ == "__main__":
    sys.exit(main())
