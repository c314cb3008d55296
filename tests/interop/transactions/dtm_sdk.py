"""Runs DTM's Python SDK unchanged: dtm_sdk.py API POSTGRES MARIADB_SOCKET SERVICE_PORT TOKEN"""

from __future__ import annotations

import contextlib
import io
import json
import sys
import time
import urllib.request
from collections.abc import Callable, Iterator
from email.message import Message
from typing import TYPE_CHECKING

from dtmcli import barrier, msg, saga, tcc, utils
from transactions.scenarios import admins, databases, expect, insert, tally
from transactions.service import service

if TYPE_CHECKING:
    from pymysql import Cursor

API, PORT, TOKEN = sys.argv[1], *sys.argv[4:]
DTM, SERVICE = f"http://{API}/token/{TOKEN}/api/dtmsvr", f"http://127.0.0.1:{PORT}/"
# The SDK expects the user to create its table.
BARRIER_TABLE = """CREATE TABLE dtm_barrier.barrier (
  trans_type VARCHAR(45), gid VARCHAR(128), branch_id VARCHAR(128), op VARCHAR(45), barrier_id VARCHAR(45),
  reason VARCHAR(45), PRIMARY KEY (gid, branch_id, op, barrier_id))"""
seen: set[tuple[str, ...]] = set()


def add(amount: int) -> Callable[[Cursor], object]:
    def work(cursor: Cursor) -> None:
        cursor.execute(insert(amount))
        if amount > 50:
            raise utils.DTMFailureError

    return work


def respond(call: Message, body: str) -> int:
    """The first response to each call of a server is lost, so the barrier sees every call twice."""
    key = (call["trans_type"], call["gid"], call["branch_id"], call["op"])
    amount = json.loads(body or "0")
    guard = barrier.BranchBarrier(*key)
    try:
        with barrier.AutoCursor(databases.shop().cursor()) as cursor:
            if call["op"] == "msg":
                guard.query_prepared(cursor)
            elif call["nested"]:
                tcc.tcc_from_req(DTM, call["gid"], call["branch_id"]).call_branch(amount, SERVICE, SERVICE, SERVICE)
            else:
                guard.call(cursor, add(amount * {"action": 1, "try": 1, "confirm": 0}.get(call["op"], -1)))
    except utils.DTMFailureError:
        return 409
    is_first = key not in seen
    seen.add(key)
    return 500 if is_first and call["op"] != "try" else 200


@contextlib.contextmanager
def transfer(what: str, change: int, status: str, error: type[Exception] | None = None) -> Iterator[str]:
    """Yields a gid, and checks the status in which it ends."""
    gid, found = utils.gen_gid(DTM), None
    with expect(what, [0, change], error):
        try:
            with contextlib.redirect_stdout(io.StringIO()), contextlib.redirect_stderr(io.StringIO()):
                yield gid
        finally:
            until = time.monotonic() + 30
            while found not in ("succeed", "failed") and time.monotonic() < until:
                time.sleep(0.05)
                with urllib.request.urlopen(f"{DTM}/query?gid={gid}") as response:
                    found = json.load(response)["transaction"]["status"]
    tally.same(what, status, found)


def sagas() -> None:
    with transfer("a saga", 7, "succeed") as gid:
        saga.Saga(f"http://user:{TOKEN}@{API}/api/dtmsvr", gid).add(3, SERVICE, SERVICE).add(
            4, SERVICE, SERVICE
        ).submit()
    with transfer("a saga that is refused", 0, "failed", utils.DTMFailureError) as gid:
        refused = saga.Saga(DTM, gid).add(3, SERVICE, SERVICE).add(99, SERVICE, SERVICE)
        refused.trans_base.wait_result = True
        refused.submit()
    for url in (f"http://{API}/api/dtmsvr", f"http://{API}/token/wrong/api/dtmsvr"):
        with expect("a request without the token", [0, 0], Exception):
            saga.Saga(url, "gid").add(3, SERVICE, SERVICE).submit()


def reservations() -> None:
    def branches(last: int) -> Callable[[tcc.Tcc], object]:
        def work(transaction: tcc.Tcc) -> None:
            transaction.call_branch(3, f"{SERVICE}?nested=yes", "", "")
            transaction.call_branch(last, SERVICE, SERVICE, SERVICE)

        return work

    with transfer("TCC with a nested branch", 7, "succeed") as gid:
        tally.same("its gid", gid, tcc.tcc_global_transaction(DTM, gid, branches(4)))
    with transfer("TCC with a try that is refused", 0, "failed") as gid:
        tally.same("no gid", "", tcc.tcc_global_transaction(DTM, gid, branches(99)))


def messages() -> None:
    with transfer("a message", 7, "succeed") as gid:
        msg.Msg(DTM, gid).add(3, SERVICE).do_and_submit_db(SERVICE, databases.shop().cursor(), add(4))
    with transfer("a message whose sender refuses", 0, "failed", utils.DTMFailureError) as gid:
        msg.Msg(DTM, gid).add(3, SERVICE).do_and_submit_db(SERVICE, databases.shop().cursor(), add(99))
    for commits in (True, False):
        with transfer("a message whose sender dies", 7 * commits, "succeed" if commits else "failed") as gid:
            message = msg.Msg(DTM, gid).add(3, SERVICE)
            message.trans_base.timeout_to_fail = 2
            message.prepare(SERVICE)
            if commits:
                barrier.BranchBarrier("msg", gid, "00", "msg").call(databases.shop().cursor(), add(4))


def main() -> int:
    admins[1].run("CREATE DATABASE dtm_barrier")
    admins[1].run(BARRIER_TABLE)
    with service(int(PORT), respond):
        sagas()
        reservations()
        messages()
    print(f"dtm_sdk: {tally}")
    return 1 if tally.failed else 0


if __name__ == "__main__":
    sys.exit(main())
