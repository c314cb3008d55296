"""The service of the bank's sagas: accounts.py PORT POSTGRES MARIADB_SOCKET

The step `take` works in PostgreSQL, and the step `give` in MariaDB. `give` refuses large amounts.
"""

from __future__ import annotations

import contextlib
import json
import sys
import threading
from email.message import Message

import psycopg
import pymysql
from quorate import barrier
from transactions.service import service

AMOUNT_MAX = 15


def connect(step: str) -> psycopg.Connection | pymysql.Connection:
    if step == "take":
        return psycopg.connect(sys.argv[2])
    return pymysql.connect(unix_socket=sys.argv[3], user="root", database="bank")


def respond(headers: Message, body: str) -> int:
    name, account, amount = json.loads(body)
    is_try = headers["Quorate-Action"] == "try"

    def work() -> int:
        cursor = connection.cursor()
        cursor.execute(f"UPDATE accounts SET balance = balance + {amount if is_try else -amount} WHERE id = {account}")
        cursor.execute(
            f"INSERT INTO transfers VALUES ('{name}')" if is_try else f"DELETE FROM transfers WHERE name = '{name}'"
        )
        return 409 if amount > AMOUNT_MAX else 200

    try:
        with contextlib.closing(connect(headers["Quorate-Step"])) as connection:
            return barrier.handle(connection, headers, work)
    except (psycopg.Error, pymysql.Error):
        return 500


def main() -> None:
    for step in ("take", "give"):
        with contextlib.closing(connect(step)) as connection:
            barrier.create_table(connection)
    with service(int(sys.argv[1]), respond):
        threading.Event().wait()


if __name__ == "__main__":
    main()
