"""Tests the package `quorate`, and runs the manual's Python: client.py API POSTGRES MARIADB_SOCKET SERVICE_PORT"""

from __future__ import annotations

import concurrent.futures
import contextlib
import decimal
import json
import pathlib
import re
import sys
import time
import urllib.request
from collections.abc import Callable, Iterator
from email.message import Message

import psycopg
import pymysql
import sqlalchemy
from harness import Tally
from quorate import barrier
from quorate.tx import (
    AbortedError,
    AlreadyCommittedError,
    Call,
    Coordinator,
    Step,
    StepError,
    Transaction,
    TransactionError,
    UnavailableError,
)
from transactions import connections
from transactions.faults import Admin
from transactions.projects import EXAMPLES
from transactions.service import service
from transactions.statements import House

DOCS = pathlib.Path(__file__).parents[3] / "docs/transactions"
API, POSTGRES, SOCKET, PORT = sys.argv[1:]
house, tally, coordinator = House(API, POSTGRES, SOCKET), Tally(), Coordinator(f"http://{API}")


def connect() -> tuple[psycopg.Connection, pymysql.Connection]:
    return psycopg.connect(POSTGRES), pymysql.connect(unix_socket=SOCKET, user="root", database="shop")


def move(tx: Transaction, bank: psycopg.Connection, shop: pymysql.Connection) -> None:
    tx.enlist("bank", bank).execute("UPDATE accounts SET balance = balance - 1 WHERE id = 1")
    tx.enlist("shop", shop).cursor().execute("UPDATE accounts SET balance = balance + 1 WHERE id = 1")


@contextlib.contextmanager
def expect(what: str, change: tuple[int, int], error: type[Exception] | None = None) -> Iterator[None]:
    """Checks how the block ends, and how it changes the balances."""
    before, raised = house.balances(), None
    try:
        yield
    except Exception as caught:
        raised = caught
    tally.same(f"{what}: {raised!r}", True, isinstance(raised, error or type(None)))
    wanted, until = (before[0] + change[0], before[1] + change[1]), time.monotonic() + 10
    while house.balances() != wanted and time.monotonic() < until:
        time.sleep(0.05)
    tally.same(what, wanted, house.balances())


def blocks() -> None:
    """All cases use the same two connections, which must stay usable."""
    bank, shop = connect()
    with expect("an exception", (0, 0), psycopg.Error), coordinator.transaction(key="k") as tx:
        move(tx, bank, shop)
        bank.execute("SELECT 1/0")
    with expect("the key of an abort", (-2, 2)), coordinator.transaction(key="k") as tx:
        move(tx, bank, shop)
        move(tx, bank, shop)
    with expect("the key of a commit", (0, 0), AlreadyCommittedError), coordinator.transaction(key="k") as tx:
        move(tx, bank, shop)
    with expect("an ignored error", (0, 0), AbortedError), coordinator.transaction() as tx:
        move(tx, bank, shop)
        with contextlib.suppress(psycopg.Error):
            bank.execute("SELECT 1/0")
    for commit in (bank.commit, shop.commit):
        with expect("a commit of one branch", (0, 0), Exception), coordinator.transaction() as tx:
            move(tx, bank, shop)
            commit()
    with expect("a wrong name", (0, 0), TransactionError), coordinator.transaction() as tx:
        tx.enlist("bnak", bank)
    bank.execute("SELECT 1")
    with expect("an open transaction", (0, 0), ValueError), coordinator.transaction() as tx:
        move(tx, bank, shop)
    bank.rollback()
    with expect("two branches in each database", (-1, 1)), coordinator.transaction() as tx:
        move(tx, bank, shop)
        other_bank, other_shop = connect()
        tx.enlist("bank", other_bank).execute("UPDATE accounts SET balance = 0 WHERE id = 2")
        tx.enlist("shop", other_shop).cursor().execute("UPDATE accounts SET balance = 0 WHERE id = 2")
    with expect("an isolation level", (-1, 1)), coordinator.transaction() as tx:
        tx.enlist("bank", bank).execute("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE")
        tally.same("the level", ("serializable",), bank.execute("SHOW transaction_isolation").fetchone())
        move(tx, bank, shop)
    tally.same("its state", True, coordinator.state(tx.id).startswith("commit"))
    with expect("no server", (0, 0), UnavailableError):
        Coordinator(f"http://127.0.0.1:{PORT}", patience=0.1).transaction().__enter__()


def hung_clients() -> None:
    """The second transaction needs the rows that the first one has locked."""
    for timeout in (1, 600):
        with contextlib.suppress(Exception), coordinator.transaction(timeout=timeout) as hung:
            move(hung, *connect())
            if timeout > 1:
                house.api.say(f"/{hung.id}/abort", {})
            with expect(f"beside a hung client with {timeout} s", (-1, 1)), coordinator.transaction() as tx:
                move(tx, *connect())


def one_key_at_once() -> None:
    def work(_: int) -> None:
        with contextlib.suppress(AlreadyCommittedError), coordinator.transaction(key="at once") as tx:
            move(tx, *connect())

    with expect("four threads with one key", (-1, 1)), concurrent.futures.ThreadPoolExecutor(4) as threads:
        list(threads.map(work, range(4)))


def steps(url: str, calls: list[str]) -> None:
    price = Call(url, {"price": decimal.Decimal("99999999999999.99")})
    with expect("a refused try", (0, 0), StepError), coordinator.transaction() as tx:
        move(tx, *connect())
        tx.step(Step("pay", price, cancel=Call(url, b"[1.10]"), timeout=5))
        tx.step(Step("ship", Call(url, "refuse")))
    until = time.monotonic() + 10
    while len(calls) < 3 and time.monotonic() < until:
        time.sleep(0.05)
    tally.same("the calls", ['try {"price":99999999999999.99}', 'try "refuse"', "cancel [1.10]"], calls)
    with expect("two equal steps", (0, 0), ValueError), coordinator.transaction() as tx:
        for _ in range(2):
            tx.step(Step("pay", price))


def examples(page: str, url: str) -> list[str]:
    text = (DOCS / page).read_text()
    for theirs, ours in {
        "http://tx1:8700": f"http://{API}",
        "host=db1 user=app dbname=bank": POSTGRES,
        'host="db2", user="app"': f'unix_socket="{SOCKET}", user="root"',
        "https://stock.example.com/": url,
    }.items():
        text = text.replace(theirs, ours)
    return re.findall(r"```python\n(.*?)```", text.replace("http://tx2:8700", f"http://{API}"), re.DOTALL)


def manual(url: str) -> None:
    def ask(path: str, body: object = None) -> object:
        with urllib.request.urlopen(f"http://{API}{path}", None if body is None else json.dumps(body).encode()) as got:
            return json.load(got)

    transfer, *excerpts, withdrawal, orms = examples("python.md", url)
    projects = "".join(file.read_text() for file in EXAMPLES.rglob("*.py"))
    tally.same("the excerpts are from the example projects", [True] * 3, [one in projects for one in excerpts])
    [plain] = examples("databases.md", url)
    step, saga, guarded = examples("services.md", url)
    tally.same("a transfer has at most 10 lines", True, len(transfer.splitlines()) <= 10)
    with expect("the manual's transfer", (-10, 10)):
        exec(transfer + step + saga + "assert state == 'committed'", {})
    with expect("the manual's asyncio", (-10, 0)):
        exec(withdrawal + "import asyncio; asyncio.run(withdraw())", {})
    manuals_orms(orms)
    for store, change in zip(house.stores(), ((10, 0), (0, 10)), strict=True):
        names = {"post": ask, "get": ask, "run": store.run}
        code = plain.replace('"shop"', repr(store.name))
        with expect(f"the manual's failing work in {store.name}", (0, 0), Exception):
            exec(code.replace("WHERE id = 1", "WHERE nonsense"), dict(names))
        with expect(f"the manual's statements in {store.name}", change):
            exec(code, dict(names))
    for connection, change in zip(connect(), ((-2, 0), (0, -2)), strict=True):
        found: dict[str, object] = {"connection": connection}
        exec(guarded, found)
        reserve = found["reserve"]
        assert callable(reserve)
        with expect("the manual's barrier", change):
            barriers(reserve)
    for table in (barrier.POSTGRES_TABLE, barrier.MYSQL_TABLE):
        tally.same("the manual has the table", True, table in (DOCS / "services.md").read_text())


def manuals_orms(example: str) -> None:
    databases = connections.Databases(POSTGRES, SOCKET)
    admins = [Admin(databases, name) for name in ("bank", "shop")]
    connections.configure_django(databases, "psycopg")
    engine = sqlalchemy.create_engine("postgresql+psycopg://", creator=databases.bank)
    names = {"BankEntry": connections.Entry, "ShopEntry": connections.django_model()}
    exec("import django.db, sqlalchemy.orm\n" + example, {"engine": engine, "coordinator": coordinator, **names})
    tally.same("the manual's ORMs", [-10, 10], [admin.balance() for admin in admins])


def barriers(call: Callable[[dict[str, str]], object]) -> None:
    """Only two of these calls do the work."""
    calls = ["a try", "a try", "a cancel", "a cancel", "a try", "b cancel", "b try"]
    names = ("Quorate-Transaction", "Quorate-Step", "Quorate-Action")
    statuses = [call(dict(zip(names, ["1-2", *one.split()], strict=True))) for one in calls]
    tally.same("late tries are refused", [200, 200, 200, 200, 409, 200, 409], statuses)


def main() -> int:
    calls: list[str] = []

    def note(headers: Message, body: str) -> int:
        calls.append(f"{headers['Quorate-Action']} {body}")
        return 409 if "refuse" in body else 200

    blocks()
    hung_clients()
    one_key_at_once()
    with service(int(PORT), note) as url:
        steps(url, calls)
        manual(url)
    print(f"client: {tally}")
    return 1 if tally.failed else 0


if __name__ == "__main__":
    sys.exit(main())
