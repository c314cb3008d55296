"""Transfers money through the HTTP API of `quorate tx serve`: statements.py API POSTGRES MARIADB_SOCKET

Both databases have a table `accounts`. The `transactions` tests of the crate e2e run the scripts in this directory.
"""

from __future__ import annotations

import json
import sys
import time
import urllib.error
import urllib.request
from typing import Protocol

import psycopg
import pymysql
from harness import Tally

SECONDS_MAX = 20


class Api:
    """The API of one server."""

    def __init__(self, address: str) -> None:
        self.address = address

    def say(self, path: str, body: dict[str, object]) -> tuple[int, dict[str, object]]:
        """Returns the status and the body of the response."""
        request = urllib.request.Request(
            f"http://{self.address}/v1/transactions{path}", json.dumps(body).encode(), method="POST"
        )
        try:
            with urllib.request.urlopen(request, timeout=60) as answer:
                return answer.status, json.load(answer)
        except urllib.error.HTTPError as error:
            return error.code, json.load(error)

    def begin(self) -> str:
        """Returns the path of a new transaction."""
        status, told = self.say("", {"timeout": 10})
        assert status == 201, told
        return f"/{told['id']}"

    def statements(self, transaction: str, database: str) -> dict[str, list[str]]:
        """The statements to run in a database."""
        status, told = self.say(f"{transaction}/branches", {"database": database})
        assert status == 200, told
        return {name: list(lines) for name, lines in told.items() if isinstance(lines, list)}

    def commit(self, transaction: str) -> str:
        """Returns the transaction's resulting state."""
        status, told = self.say(f"{transaction}/commit", {})
        assert status == 200, told
        return str(told["state"])


class Store(Protocol):
    """A connection to a database."""

    name: str

    def run(self, statements: list[str]) -> None: ...
    def balance(self) -> int: ...
    def close(self) -> None: ...


class Bank:
    """PostgreSQL."""

    name = "bank"

    def __init__(self, parameters: str) -> None:
        self.connection = psycopg.connect(parameters, autocommit=True)

    def run(self, statements: list[str]) -> None:
        for statement in statements:
            self.connection.execute(statement)

    def balance(self) -> int:
        row = self.connection.execute("SELECT balance FROM accounts WHERE id = 1").fetchone()
        return int(str(row[0])) if row else 0

    def close(self) -> None:
        self.connection.close()


class Shop:
    """MariaDB."""

    name = "shop"

    def __init__(self, socket: str) -> None:
        self.connection = pymysql.connect(unix_socket=socket, user="root", database="shop", autocommit=True)

    def run(self, statements: list[str]) -> None:
        with self.connection.cursor() as cursor:
            for statement in statements:
                cursor.execute(statement)

    def balance(self) -> int:
        with self.connection.cursor() as cursor:
            cursor.execute("SELECT balance FROM accounts WHERE id = 1")
            row = cursor.fetchone()
        return int(str(row[0])) if row else 0

    def close(self) -> None:
        self.connection.close()


def work(api: Api, transaction: str, store: Store, amount: int, prepares: bool = True) -> None:
    """Changes the balance in one database, and prepares the branch."""
    sql = api.statements(transaction, store.name)
    store.run([*sql["begin"], f"UPDATE accounts SET balance = balance + {amount} WHERE id = 1"])
    if prepares:
        store.run(sql["prepare"])


class House:
    """The API and the addresses of the databases."""

    def __init__(self, api: str, parameters: str, socket: str) -> None:
        self.api = Api(api)
        self.parameters = parameters
        self.socket = socket

    def stores(self) -> tuple[Store, Store]:
        return Bank(self.parameters), Shop(self.socket)

    def balances(self) -> tuple[int, int]:
        bank, shop = self.stores()
        found = bank.balance(), shop.balance()
        bank.close()
        shop.close()
        return found


def commits(house: House, tally: Tally) -> None:
    """The transfer commits, whether the client stays connected or not."""
    api, (bank, shop) = house.api, house.stores()
    transfer = api.begin()
    for store, amount in ((bank, -10), (shop, 10)):
        work(api, transfer, store, amount)
    state = api.commit(transfer)
    tally.same("a commit is decided while the connections are open", True, state in ("committed", "committing"))
    end = time.monotonic() + SECONDS_MAX
    while api.commit(transfer) != "committed" and time.monotonic() < end:
        time.sleep(0.05)
    tally.same("money has moved", (90, 110), house.balances())
    again = [api.commit(transfer) for _ in range(10)]
    tally.same("the same call has the same response", {"committed"}, set(again))

    transfer = api.begin()
    for store, amount in ((bank, -10), (shop, 10)):
        work(api, transfer, store, amount)
        store.close()
    state = api.commit(transfer)
    end = time.monotonic() + SECONDS_MAX
    while house.balances() != (80, 120) and time.monotonic() < end:
        time.sleep(0.05)
    tally.same(f"the server commits for a client that disconnects ({state})", (80, 120), house.balances())


def rolls_back(house: House, tally: Tally) -> None:
    """Aborted transactions change no balance."""
    api, (bank, shop) = house.api, house.stores()
    transfer = api.begin()
    work(api, transfer, bank, -10)
    work(api, transfer, shop, 10, prepares=False)
    status, told = api.say(f"{transfer}/commit", {})
    tally.same("an unprepared branch is not committed", (200, "aborted"), (status, told.get("state")))
    shop.close()
    shop = Shop(house.socket)
    tally.same("nothing has moved", (80, 120), house.balances())

    transfer = api.begin()
    work(api, transfer, shop, 10)
    _, told = api.say(f"{transfer}/abort", {})
    tally.same("an abort rolls back", ("aborted", (80, 120)), (told.get("state"), house.balances()))
    status, told = api.say(f"{transfer}/branches", {"database": "shop"})
    tally.same(f"a late branch is refused: {told}", 409, status)
    bank.close()
    shop.close()


def main() -> int:
    if len(sys.argv) != 4:
        print((__doc__ or "").splitlines()[0], file=sys.stderr)
        return 2
    house, tally = House(*sys.argv[1:]), Tally()
    commits(house, tally)
    rolls_back(house, tally)
    with urllib.request.urlopen(f"http://{house.api.address}/metrics", timeout=60) as answer:
        metrics = answer.read().decode()
    tally.same("the metrics list each database", True, 'quorate_tx_prepared{database="shop"} 0\n' in metrics)
    print(f"transactions: {tally}")
    return 1 if tally.failed else 0


if __name__ == "__main__":
    sys.exit(main())
