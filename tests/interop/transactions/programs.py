"""Runs generated programs with every driver and ORM: programs.py API POSTGRES MARIADB_SOCKET FIRST COUNT DRIVER

Each seed yields a block (`blocks.py`) and a service with a barrier (`calls.py`), and every tenth seed a request that
is cancelled at each await (`cancellations.py`). The blocking ORMs use DRIVER, `psycopg` (with PyMySQL) or `psycopg2`
(with mysqlclient), because Django has only one of each pair in a process.
"""

from __future__ import annotations

import logging
import random
import sys
import warnings

from quorate import barrier
from transactions.blocks import Program, Setting
from transactions.calls import Service
from transactions.cancellations import CancelledRequest
from transactions.connections import Databases, clients
from transactions.faults import Admin, Proxy


def main() -> int:
    server, databases = f"http://{sys.argv[1]}", Databases(*sys.argv[2:4])
    first, count = map(int, sys.argv[4:6])
    # The drivers report the programs' mistakes.
    warnings.simplefilter("ignore")
    logging.disable()
    admins, proxy, failed = {name: Admin(databases, name) for name in ("bank", "shop")}, Proxy(), 0
    for name in admins:
        barrier.create_table(databases.admin(name))
    with proxy.serving(server) as url:
        setting = Setting(server, proxy, url, admins, clients(databases, sys.argv[6]))
        for seed in range(first, first + count):
            programs: list[Program | Service | CancelledRequest]
            programs = [Program(setting, random.Random(seed)), Service(setting, random.Random(~seed))]
            if seed % 10 == 0:
                programs.append(CancelledRequest(setting, databases, random.Random(seed)))
            for program in programs:
                described = str(program)
                try:
                    program.check()
                except AssertionError as error:
                    print(f"seed {seed}: {error}\n  {described}", flush=True)
                    failed += 1
    print(f"programs: {count} seeds, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
