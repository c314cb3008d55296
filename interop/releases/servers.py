"""The servers for the programs of interop/transactions, as crates/testing/e2e/tests/transactions.rs starts them."""

from __future__ import annotations

import contextlib
import dataclasses
import os
import pathlib
import shutil
import socket
import subprocess
import sys
import tempfile
import urllib.parse
from collections.abc import Iterator, Sequence

from harness import free_ports, running, serving, wait_until

CACHE = pathlib.Path(os.environ.get("QUORATE_CACHE", pathlib.Path.home() / ".cache/quorate"))
AS_POSTGRES = ("setpriv", "--reuid=postgres", "--regid=postgres", "--init-groups")
ACCOUNTS = (
    "CREATE TABLE accounts (id INT PRIMARY KEY, balance INT NOT NULL);"
    "INSERT INTO accounts VALUES (1, 100), (2, 100), (3, 100)"
)


@dataclasses.dataclass(frozen=True)
class Addresses:
    #: The first arguments of every program: API POSTGRES MARIADB_SOCKET.
    arguments: list[str]
    #: The port on which a program may run a service.
    service: int
    pgbouncer: int


@contextlib.contextmanager
def started(quorate: pathlib.Path, token: str | None) -> Iterator[Addresses]:
    """Runs new databases, PgBouncer, an ensemble and a transaction server, which requires `token`."""
    postgres, pgbouncer, ensemble, api, service = free_ports(5)
    with contextlib.ExitStack() as stack:
        work = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="quorate-releases-")))
        shutil.chown(work, "postgres")
        start_postgres(stack, work, postgres)
        start_pgbouncer(stack, work, pgbouncer, postgres)
        shop = start_mariadb(stack, work)

        (work / "zoo.cfg").write_text(f"dataDir={work}/data\nclientPortAddress=127.0.0.1\nclientPort={ensemble}\n")
        stack.enter_context(serving(ensemble, work / "ensemble.log", quorate, "serve", work / "zoo.cfg"))

        bank_url = f"postgres://postgres@{urllib.parse.quote(str(work), safe='')}:{postgres}/postgres"
        (work / "databases").write_text(f"bank {bank_url}\nshop mysql://root@localhost/shop?socket={shop}\n")
        command = [str(quorate), "tx", "serve", f"--server=127.0.0.1:{ensemble}", f"--http=127.0.0.1:{api}"]
        command += [f"--databases={work}/databases", f"--allow=http://127.0.0.1:{service}"]
        if token is not None:
            (work / "token").write_text(token)
            (work / "auth").write_text("digest tx:secret")
            command += [f"--token-file={work}/token", f"--auth-file={work}/auth"]
        start_listener(stack, work / "tx.log", command, api)

        bank = f"host={work} port={postgres} user=postgres dbname=postgres"
        yield Addresses([f"127.0.0.1:{api}", bank, str(shop)], service, pgbouncer)


def start_postgres(stack: contextlib.ExitStack, work: pathlib.Path, port: int) -> None:
    programs = max(pathlib.Path("/usr/lib/postgresql").iterdir(), key=lambda path: int(path.name)) / "bin"
    data = work / "postgres"
    initdb = [*AS_POSTGRES, str(programs / "initdb"), "--auth=trust", "--no-sync", str(data)]
    subprocess.run(initdb, cwd=work, stdout=subprocess.DEVNULL, check=True)
    options = ["-F", "-h", "127.0.0.1", "-p", str(port), "-k", str(work), "--max-prepared-transactions=200"]
    log = work / "postgres.log"
    stack.enter_context(running(log, *AS_POSTGRES, programs / "postgres", "-D", data, *options))
    run_when_ready(log, ["psql", "-X", "-h", str(work), "-p", str(port), "-U", "postgres", "-c", ACCOUNTS])


def start_pgbouncer(stack: contextlib.ExitStack, work: pathlib.Path, port: int, postgres: int) -> None:
    # The user postgres may be unable to read the cache.
    program = shutil.copy(CACHE / "pgbouncer/usr/sbin/pgbouncer", work)
    (work / "pgbouncer.ini").write_text(
        f"[databases]\npostgres = host=127.0.0.1 port={postgres} user=postgres\n"
        f"[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\nunix_socket_dir =\nauth_type = any\n"
        "pool_mode = transaction\nserver_round_robin = 1\n"
    )
    start_listener(stack, work / "pgbouncer.log", [*AS_POSTGRES, str(program), f"{work}/pgbouncer.ini"], port)


def start_mariadb(stack: contextlib.ExitStack, work: pathlib.Path) -> pathlib.Path:
    """Returns the server's socket."""
    path, log = work / "mariadb.sock", work / "mariadb.log"
    options = ["--no-defaults", "--user=root", f"--datadir={work}/mariadb", f"--tmpdir={work}"]
    options += ["--innodb-log-file-size=16M", "--innodb-flush-method=nosync"]
    install = ["mariadb-install-db", *options, "--auth-root-authentication-method=normal", "--skip-test-db"]
    subprocess.run(install, stdout=subprocess.DEVNULL, check=True)
    stack.enter_context(running(log, "/usr/sbin/mariadbd", *options, "--skip-networking", f"--socket={path}"))
    sql = f"CREATE DATABASE shop; USE shop; {ACCOUNTS}"
    run_when_ready(log, ["mariadb", "--no-defaults", "-u", "root", "-S", str(path), "-e", sql])
    return path


def run_when_ready(log: pathlib.Path, client: Sequence[str]) -> None:
    if not wait_until(lambda: subprocess.run(client, capture_output=True, check=False).returncode == 0):
        sys.exit(f"old-programs: {client[0]} has failed; the server's output:\n{log.read_text()}")


def start_listener(stack: contextlib.ExitStack, log: pathlib.Path, command: Sequence[str], port: int) -> None:
    def is_listening() -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    stack.enter_context(running(log, *command))
    if not wait_until(is_listening):
        sys.exit(f"old-programs: nothing listens on port {port}; the server's output:\n{log.read_text()}")
