"""Compares blocks with two-phase commit by hand: measure.py API POSTGRES MARIADB_SOCKET ROUNDS

Each client is a process that moves money between its own accounts. Each round measures both ways, in alternating order.
"""

from __future__ import annotations

import concurrent.futures
import contextlib
import gc
import statistics
import sys
import time
import uuid
from collections.abc import Callable

import psycopg
import pymysql
from quorate.tx import Coordinator
from transactions.connections import Databases

Transfer = Callable[[psycopg.Connection, pymysql.Connection, int], None]
SECONDS, CLIENTS_MAX = 1.0, 8
UPDATE = "UPDATE measured SET balance = balance + {} WHERE id = {}"
coordinator, databases = Coordinator(f"http://{sys.argv[1]}"), Databases(*sys.argv[2:4])


def by_hand(bank: psycopg.Connection, shop: pymysql.Connection, account: int) -> None:
    """It records no decision, so a crash leaves its branches in doubt."""
    xid, cursor = f"'{uuid.uuid4().hex}'", shop.cursor()
    for statement in "BEGIN", UPDATE.format(-1, account), f"PREPARE TRANSACTION {xid}":
        bank.execute(statement)
    for statement in f"XA START {xid}", UPDATE.format(1, account), f"XA END {xid}", f"XA PREPARE {xid}":
        cursor.execute(statement)
    bank.execute(f"COMMIT PREPARED {xid}")
    cursor.execute(f"XA COMMIT {xid}")


def in_block(bank: psycopg.Connection, shop: pymysql.Connection, account: int) -> None:
    with coordinator.transaction() as tx:
        tx.enlist("bank", bank).execute(UPDATE.format(-1, account))
        tx.enlist("shop", shop).cursor().execute(UPDATE.format(1, account))


def client(transfer: Transfer, account: int, start: float) -> tuple[list[float], float]:
    """Warms up until `start`. Returns the latencies and the CPU time."""
    with databases.bank(True) as bank, contextlib.closing(databases.shop(True)) as shop:
        while time.monotonic() < start:
            transfer(bank, shop, account)
        latencies, cpu, until = [], time.process_time(), time.monotonic() + SECONDS
        while (began := time.monotonic()) < until:
            transfer(bank, shop, account)
            latencies.append(time.monotonic() - began)
        return latencies, time.process_time() - cpu


def measure(transfer: Transfer, clients: int) -> dict[str, float]:
    with concurrent.futures.ProcessPoolExecutor(clients) as processes:
        results = list(processes.map(client, [transfer] * clients, range(clients), [time.monotonic() + 0.7] * clients))
    latencies = sorted(one * 1000 for times, _ in results for one in times)
    return {
        "transfers per second": sum(len(times) / sum(times) for times, _ in results),
        "median latency, ms": statistics.median(latencies),
        "99th percentile, ms": latencies[len(latencies) * 99 // 100],
        "client CPU per transfer, ms": sum(cpu for _, cpu in results) * 1000 / len(latencies),
    }


def main() -> None:
    cursors = [databases.admin(name).cursor() for name in ("bank", "shop")]
    for cursor in cursors:
        cursor.execute("DROP TABLE IF EXISTS measured")
        cursor.execute("CREATE TABLE measured (id INT PRIMARY KEY, balance INT NOT NULL)")
        cursor.execute("INSERT INTO measured VALUES " + ", ".join(f"({one}, 0)" for one in range(CLIENTS_MAX)))
    # Otherwise each new process would traverse and copy all imported modules during its measurement.
    gc.freeze()
    print("| clients | | by hand | Quorate | ratio |\n|---|---|---|---|---|")
    for clients in 1, CLIENTS_MAX:
        ways = [by_hand, in_block]
        rounds = [{way: measure(way, clients) for way in ways[:: (-1) ** at]} for at in range(int(sys.argv[4]))]
        for name in rounds[0][by_hand]:
            medians = [statistics.median(one[way][name] for one in rounds) for way in ways]
            ratios = [one[in_block][name] / one[by_hand][name] for one in rounds]
            cells = " | ".join(f"{median:,.{0 if median > 50 else 2}f}" for median in medians)
            ratio = f"{statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})"
            print(f"| {clients} | {name} | {cells} | {ratio} |")
    for cursor in cursors:
        cursor.execute("SELECT abs(sum(balance)) FROM measured")
    assert cursors[0].fetchone() == cursors[1].fetchone() != (0,), "the balances differ"


if __name__ == "__main__":
    main()
