"""Failed blocks whose work remains: lasting_writes.py API POSTGRES SOCKET SERVICE_PORT PGBOUNCER_PORT DRIVER TABLE

TABLE is a MyISAM table. The server knows of it if it is in the database `shop`. DRIVER is as for `programs.py`.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging.handlers
import sys
import uuid
import warnings
from collections.abc import AsyncIterator, Callable, Coroutine

import psycopg2
from quorate import aio, barrier
from quorate._sync import result, run
from quorate.tx import Call, PartlyCommittedError, Step, Transaction
from transactions.connections import Client, Databases, clients
from transactions.scenarios import URL, admins, coordinator, databases, expect, insert, tally

SERVICE = f"http://127.0.0.1:{sys.argv[4]}/"
POOLER = Databases(f"host=127.0.0.1 port={sys.argv[5]} user=postgres dbname=postgres", "")
DRIVER, TABLE = sys.argv[6:8]
LOG = f"INSERT INTO {TABLE} VALUES (1)"
IS_TABLE_KNOWN = TABLE.startswith("shop.")


def fail() -> None:
    raise LookupError


@contextlib.asynccontextmanager
async def block(database: str, client: Client) -> AsyncIterator[Transaction | aio.Transaction]:
    async with contextlib.AsyncExitStack() as stack:
        tx: Transaction | aio.Transaction
        if client.is_async:
            tx = await stack.enter_async_context(aio.Coordinator(URL).transaction())
        else:
            tx = stack.enter_context(coordinator.transaction())
        await result(tx.enlist(database, await client.target()))
        yield tx


async def myisam(kind: str, client: Client) -> None:
    for sql, error in (LOG, PartlyCommittedError), (insert(1), LookupError):
        with expect(f"{kind}: {sql} in a block that fails", [0, 0], error):
            async with block("shop", client):
                await client.sql(sql)
                fail()
        steps = [Step("ship", Call(SERVICE))]
        with (
            expect(f"{kind}: {sql} in a message that fails", [0, 0], error),
            coordinator.message(await client.target(), steps, check=SERVICE),
        ):
            await client.sql(sql)
            fail()
        if IS_TABLE_KNOWN:
            with expect(f"{kind}: {sql} in a prepared branch", [0, 0], error):
                async with block("shop", client) as tx:
                    await client.sql(sql)
                    await result(tx.prepare())
                    fail()
    with expect(f"{kind}: a block that commits", [0, 1]):
        async with block("shop", client):
            await client.sql(LOG)
            await client.add(1)
    with expect(f"{kind}: a deadlock can be retried", [0, 0]), contextlib.suppress(Exception):
        async with block("shop", client) as tx:
            await admins[1].deadlock(client)
    tally.same(f"{kind}: the outcome of a deadlock", "aborted", tx.outcome)
    with contextlib.suppress(Exception):
        async with block("shop", client) as tx:
            await admins[1].disconnect(client)
    tally.same(f"{kind}: a lost connection", "partly committed" if IS_TABLE_KNOWN else "aborted", tx.outcome)


async def escapes(kind: str, client: Client) -> None:
    """Whatever follows the program's `ROLLBACK`, the block either prevents the write or reports it."""
    for statements in (
        ["ROLLBACK; {}"],
        ["ROLLBACK; {}", "SELECT nonsense"],
        ["ROLLBACK; {}; COMMIT; BEGIN"],
        ["ROLLBACK; BEGIN", "{}", "COMMIT"],
    ):
        for raises in False, True:
            before, raised, tx = admins[0].balance(), None, None
            try:
                async with block("bank", client) as tx:
                    for sql in statements:
                        with contextlib.suppress(Exception):
                            await client.sql(sql.format(insert(1)))
                    if raises:
                        fail()
            except Exception as error:
                raised = error
            if admins[0].balance() != before:
                found = (type(raised), tx and tx.outcome)
                tally.same(f"{kind}: {statements}", (PartlyCommittedError, "partly committed"), found)
            await client.call("rollback")
    for sql in insert(1), "SELECT nonsense":
        with expect(f"{kind}: an ordinary failure", [0, 0], LookupError):
            async with block("bank", client):
                with contextlib.suppress(Exception):
                    await client.sql(sql)
                fail()


async def a_timeout() -> None:
    with expect("a timeout does not hide the writes", [0, 0], PartlyCommittedError):
        async with asyncio.timeout(None) as timeout, aio.Coordinator(URL).transaction() as tx:
            (await tx.enlist("shop", databases.shop())).cursor().execute(LOG)
            timeout.reschedule(0)
            await asyncio.Event().wait()


def a_refused_try() -> None:
    def refuse() -> int:
        shop.cursor().execute(LOG)
        return 409

    logging.getLogger("quorate").addHandler(log := logging.handlers.BufferingHandler(10))
    shop, headers = databases.shop(), {"Quorate-Transaction": uuid.uuid4().hex, "Quorate-Step": "s"}
    tally.same("the refusal stands", 409, barrier.handle(shop, headers | {"Quorate-Action": "try"}, refuse))
    tally.same("the barrier logs the writes", [True], ["MyISAM" in one.getMessage() for one in log.buffer])


async def with_client(
    scenario: Callable[[str, Client], Coroutine[object, None, None]], kind: str, connect: Callable[[], Client]
) -> None:
    await scenario(kind, client := connect())
    with contextlib.suppress(Exception):
        await client.dispose()


def main() -> int:
    warnings.simplefilter("ignore")
    logging.getLogger("sqlalchemy").setLevel(logging.CRITICAL)  # it logs each lost connection
    barrier.create_table(databases.shop())
    kinds = clients(databases, DRIVER)
    kinds["bank"]["psycopg2 behind PgBouncer"] = lambda: Client(psycopg2.connect(POOLER.postgres))
    for database, scenario in ("shop", myisam), ("bank", escapes):
        for kind, connect in kinds[database].items():
            work = with_client(scenario, kind, connect)
            asyncio.run(work) if kind.startswith("async") else run(work)
    asyncio.run(a_timeout())
    a_refused_try()
    print(f"lasting writes: {tally}")
    return 1 if tally.failed else 0


if __name__ == "__main__":
    sys.exit(main())
