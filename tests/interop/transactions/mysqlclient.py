"""mysqlclient, alone and under Django: mysqlclient.py API POSTGRES MARIADB_SOCKET SERVICE_PORT"""

from __future__ import annotations

import contextlib
import sys
import unittest
import uuid
import warnings

import django.db
import django.test
from quorate import barrier, testing
from quorate.django import atomic
from quorate.tx import Call, Step
from transactions.connections import configure_django
from transactions.scenarios import coordinator, databases, expect, insert, tally
from transactions.service import service


def call(transaction: str, action: str) -> dict[str, str]:
    return {"Quorate-Transaction": transaction, "Quorate-Step": "s", "Quorate-Action": action}


def open_transactions() -> None:
    """The barrier's `BEGIN` would commit the earlier write."""
    for autocommit in False, True:
        shop = databases.shop2(autocommit)
        shop.cursor().execute("BEGIN" if autocommit else "DO 0")
        shop.cursor().execute(insert(1))
        with expect("a write before the barrier", [0, 0], ValueError):
            barrier.handle(shop, call(uuid.uuid4().hex, "try"), lambda: 200)
        with expect("a write before the block", [0, 0], ValueError), coordinator.transaction() as tx:
            tx.enlist("shop", shop)
        with expect("the refusals keep the transaction", [0, 1]):
            shop.commit()


def read_only_session() -> None:
    shop = databases.shop2()
    shop.cursor().execute("SET SESSION TRANSACTION READ ONLY")
    with expect("a read-only session stays so", [0, 0], Exception), coordinator.transaction() as tx:
        tx.enlist("shop", shop).cursor().execute(insert(1))


def barrier_blocks() -> None:
    """The barrier records a call if and only if its block has written."""
    shop = databases.shop2()
    for what, statement, change in ("a write", insert(1), 1), ("no write", "DELETE FROM entries WHERE id = 0", 0):
        name, are_new = uuid.uuid4().hex, []
        with expect(f"a repeated try with {what}", [0, change]):
            for _ in range(2):
                with barrier.barrier(shop, call(name, "try")) as is_new:
                    are_new.append(is_new)
                    if is_new:
                        shop.cursor().execute(statement)
        tally.same(f"the calls with {what}", [True, change == 0], are_new)


def reconnection() -> None:
    shop = databases.shop2(autocommit=True)
    with expect("ping() in a block", [0, 0], Exception), coordinator.transaction() as tx:
        with contextlib.suppress(Exception):
            tx.enlist("shop", shop).cursor().execute("KILL CONNECTION_ID()")
        for _ in range(2):
            with contextlib.suppress(Exception):
                shop.ping(True)
        shop.cursor().execute(insert(1))


def write_both() -> None:
    for alias in "bank", "shop":
        django.db.connections[alias].cursor().execute(insert(1))


def with_django(url: str) -> None:
    shop = django.db.connections["shop"]
    with expect("Django's connection", [0, 1]), coordinator.transaction() as tx:
        tx.enlist("shop", shop).cursor().execute(insert(1))
    tally.same("Django's driver", "MySQLdb.connections", type(shop.connection).__module__)
    with expect("an exception", [0, 0], django.db.DatabaseError), atomic():
        write_both()
        shop.cursor().execute("SELECT nonsense")
    with expect("a message", [0, 1]), coordinator.message(shop, [Step("ship", Call(url))], check=url) as message:
        shop.cursor().execute(insert(1))
    tally.same("its state", "committed", coordinator.saga_state(message, wait=20))


def with_a_test_server() -> None:
    with expect("the test server finds Django's databases", [1, 1]), testing.tx_server(), atomic():
        write_both()


def main() -> int:
    warnings.simplefilter("ignore")
    configure_django(databases, "psycopg2")
    barrier.create_table(databases.shop2())
    open_transactions()
    read_only_session()
    barrier_blocks()
    reconnection()
    settings = django.test.override_settings(QUORATE_COORDINATOR=coordinator)
    with settings, service(int(sys.argv[4]), lambda *_: 200) as url:
        with_django(url)
        unittest.FunctionTestCase(with_a_test_server).debug()
    print(f"mysqlclient: {tally}")
    return 1 if tally.failed else 0


if __name__ == "__main__":
    sys.exit(main())
