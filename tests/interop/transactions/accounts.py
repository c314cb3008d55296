"""The service of the bank's sagas and messages: accounts.py PORT POSTGRES MARIADB_SOCKET

The step `take` and the check-back work in PostgreSQL. The steps `give` and `deliver` work in MariaDB, and `give`
refuses large amounts.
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
from transactions import dtm_accounts
from transactions.service import service


def connect(step: str) -> dtm_accounts.Connection:
    if step in ("take", "message"):
        return psycopg.connect(sys.argv[2])
    return pymysql.connect(unix_socket=sys.argv[3], user="root", database="bank")


def respond(headers: Message, body: str) -> int:
    step, action = headers["Quorate-Step"], headers["Quorate-Action"]

    def work() -> int:
        name, account, amount = json.loads(body)
        dtm_accounts.move(connection, name, account, amount, action == "cancel")
        return 409 if step == "give" and amount > dtm_accounts.AMOUNT_MAX else 200

    try:
        if headers["gid"]:
            return dtm_accounts.respond(headers, body, connect)
        with contextlib.closing(connect(step)) as connection:
            if action == "check":
                return barrier.check_back(connection, headers)
            return barrier.handle(connection, headers, work)
    except (psycopg.Error, pymysql.Error):
        return 500


def main() -> None:
    for step in ("take", "give"):
        with contextlib.closing(connect(step)) as connection:
            barrier.create_table(connection)
            connection.cursor().execute(dtm_accounts.TABLE)
            connection.commit()
    with service(int(sys.argv[1]), respond):
        threading.Event().wait()


if __name__ == "__main__":
    main()
