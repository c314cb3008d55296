"""The part of the bank's service that speaks DTM's protocol. Branch 01 works in PostgreSQL, and any other in MariaDB.

Its barrier has the rules of DTM's SDKs: a call inserts a row for its operation, and an undo also the row of what it
undoes.
"""

from __future__ import annotations

import contextlib
import json
from collections.abc import Callable
from email.message import Message

import psycopg
import psycopg.errors
import pymysql
from transactions.dtm_caller import DtmCaller

Connection = psycopg.Connection | pymysql.Connection
TABLE = """CREATE TABLE IF NOT EXISTS dtm_barrier (
  gid VARCHAR(60), branch VARCHAR(8), op VARCHAR(12), reason VARCHAR(12), PRIMARY KEY (gid, branch, op))"""
AMOUNT_MAX = 15


def move(connection: Connection, name: str, account: int, amount: int, is_undo: bool = False) -> None:
    cursor = connection.cursor()
    cursor.execute(f"UPDATE accounts SET balance = balance + {-amount if is_undo else amount} WHERE id = {account}")
    cursor.execute(
        f"DELETE FROM transfers WHERE name = '{name}'" if is_undo else f"INSERT INTO transfers VALUES ('{name}')"
    )


def is_new(connection: Connection, gid: str, branch: str, op: str, reason: str) -> bool:
    row, cursor = f"INTO dtm_barrier VALUES ('{gid}', '{branch}', '{op}', '{reason}')", connection.cursor()
    is_mysql = isinstance(connection, pymysql.Connection)
    cursor.execute(f"INSERT IGNORE {row}" if is_mysql else f"INSERT {row} ON CONFLICT DO NOTHING")
    return cursor.rowcount == 1


def respond(call: Message, body: str, connect: Callable[[str], Connection]) -> int:
    gid, branch, op = call["gid"], call["branch_id"], call["op"]
    is_take = op == "msg" or (branch == "01" and call["trans_type"] != "msg")
    with contextlib.closing(connect("take" if is_take else "give")) as connection:
        if call["trans_type"] == "xa":
            return respond_in_xa(call, body, connection)
        if op == "msg":
            is_new(connection, gid, branch, op, "rollback")
            connection.commit()
            cursor = connection.cursor()
            cursor.execute(f"SELECT 1 FROM dtm_barrier WHERE gid = '{gid}' AND op = 'msg' AND reason = 'msg'")
            return 200 if cursor.fetchone() else 409
        account, amount = json.loads(body)
        undone = {"compensate": "action", "cancel": "try"}.get(op)
        never_ran = undone is not None and is_new(connection, gid, branch, undone, op)
        # A try of TCC only checks the amount, so a confirm that is lost would lose money.
        if is_new(connection, gid, branch, op, op) and not never_ran and op not in ("try", "cancel"):
            move(connection, gid, account, amount, op == "compensate")
        if op in ("action", "try") and amount > AMOUNT_MAX and call["trans_type"] != "msg":
            return 409
        connection.commit()
        return 200


def respond_in_xa(call: Message, body: str, connection: Connection) -> int:
    gid, branch, op = call["gid"], call["branch_id"], call["op"]
    name, cursor = f"'{gid}-{branch}'", connection.cursor()
    is_mysql = isinstance(connection, pymysql.Connection)
    if isinstance(connection, pymysql.Connection):
        connection.autocommit(True)
    else:
        connection.autocommit = True
    if op == "action":
        account, amount = json.loads(body)
        cursor.execute(f"XA START {name}" if is_mysql else "BEGIN")
        # Prepared branches keep their locks, so transfers could wait for each other until their timeouts.
        cursor.execute("SET innodb_lock_wait_timeout = 2" if is_mysql else "SET LOCAL lock_timeout = '2s'")
        if not is_new(connection, gid, branch, op, op) or amount > AMOUNT_MAX:
            return 409
        move(connection, gid, account, amount)
        caller = DtmCaller(call["servers"].split(), call["phase2_url"], gid, "xa")
        if caller.request("registerBranch", branch_id=branch, url=caller.service) != 200:
            return 409
        for statement in [f"XA END {name}", f"XA PREPARE {name}"] if is_mysql else [f"PREPARE TRANSACTION {name}"]:
            cursor.execute(statement)
        return 200
    if is_mysql:
        cursor.execute("XA RECOVER")
        if any(name in repr(row) for row in cursor.fetchall()):
            cursor.execute(f"XA {op} {name}")
    else:
        # A standby lists no prepared transactions, but it refuses this statement with another error.
        with contextlib.suppress(psycopg.errors.UndefinedObject):
            cursor.execute(f"{op} PREPARED {name}")
    # This waits for a branch that is not prepared yet, and keeps out one that has not begun.
    if op == "rollback":
        cursor.execute("SET innodb_lock_wait_timeout = 2" if is_mysql else "BEGIN; SET LOCAL lock_timeout = '2s'")
        is_new(connection, gid, branch, "action", op)
        cursor.execute("COMMIT")
    return 200
