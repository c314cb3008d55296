"""The set-up of the scripts that check single scenarios. Their arguments begin with API POSTGRES MARIADB_SOCKET."""

from __future__ import annotations

import contextlib
import sys
import time
from collections.abc import Iterator

import sqlalchemy
from harness import Tally
from quorate.tx import Coordinator
from transactions import connections
from transactions.connections import IDS
from transactions.faults import Admin

URL, databases = f"http://{sys.argv[1]}", connections.Databases(*sys.argv[2:4])
tally, coordinator = Tally(), Coordinator(URL)
admins = [Admin(databases, name) for name in ("bank", "shop")]
BANK = sqlalchemy.create_engine("postgresql+psycopg://", creator=databases.bank)
SHOP = sqlalchemy.create_engine("mysql+pymysql://", creator=databases.shop)


def insert(amount: int, key: int | None = None) -> str:
    return f"INSERT INTO entries VALUES ({key or next(IDS)}, {amount})"


@contextlib.contextmanager
def expect(what: str, change: list[int], error: type[Exception] | None = None) -> Iterator[None]:
    """Checks how the block ends, and how it changes the balances."""
    wanted, raised = [admin.balance() + change[at] for at, admin in enumerate(admins)], None
    try:
        yield
    except Exception as caught:
        raised = caught
    tally.same(f"{what}: {raised!r}", True, isinstance(raised, error or type(None)))
    until = time.monotonic() + 10
    while [admin.balance() for admin in admins] != wanted and time.monotonic() < until:
        time.sleep(0.05)
    tally.same(what, wanted, [admin.balance() for admin in admins])
