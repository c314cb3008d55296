"""What happens to generated programs from outside: deadlocks, lost connections and interrupted commits."""

from __future__ import annotations

import contextlib
import dataclasses
import http.server
import threading
import time
import urllib.request
from collections.abc import Callable, Iterator

from transactions.connections import Client, Databases


class Admin:
    """Another user of one database."""

    def __init__(self, databases: Databases, name: str) -> None:
        self._is_postgres = name == "bank"
        self._connection, self._rival = databases.admin(name), databases.admin(name)
        if self._is_postgres:
            self._rival.cursor().execute("SET deadlock_timeout = '1min'")
        self.run("DROP TABLE IF EXISTS entries")
        self.run("CREATE TABLE entries (id INT PRIMARY KEY, amount INT NOT NULL)")

    def run(self, statement: str) -> int:
        """Returns the first value of the result, or 0."""
        with contextlib.closing(self._connection.cursor()) as cursor:
            cursor.execute(statement)
            row = cursor.fetchone() if cursor.description else None
        return int(str(row[0] or 0)) if row else 0

    def balance(self) -> int:
        return self.run("SELECT sum(amount) FROM entries")

    async def disconnect(self, client: Client) -> None:
        await client.sql(
            "SELECT pg_terminate_backend(pg_backend_pid())" if self._is_postgres else "KILL CONNECTION_ID()"
        )

    async def deadlock(self, client: Client) -> None:
        """Makes the client the victim of a deadlock."""
        await client.sql(_LOCK.format(1))
        rival = self._rival.cursor()
        rival.execute("BEGIN")
        # InnoDB rolls back the transaction that has written less.
        rival.execute("INSERT INTO entries VALUES " + ", ".join(f"(-{n}, 0)" for n in range(1, 200)))
        rival.execute(_LOCK.format(2))
        thread = threading.Thread(target=lambda: (rival.execute(_LOCK.format(1)), rival.execute("ROLLBACK")))
        thread.start()
        # PostgreSQL looks for a deadlock only once, so the rival must wait first.
        while (
            self._is_postgres and thread.is_alive() and not self.run("SELECT count(*) FROM pg_locks WHERE NOT granted")
        ):
            time.sleep(0.002)
        try:
            await client.sql(_LOCK.format(2))
        finally:
            thread.join()


@dataclasses.dataclass(frozen=True)
class Interruption:
    interrupt: Callable[[], object]
    forwards_commit: bool
    #: Whether the repeated commit gets no response either.
    stays_down: bool


class Proxy:
    """Forwards requests to a server, and interrupts the program while it waits for the response to a commit."""

    def __init__(self) -> None:
        #: By the id of the transaction. The client may repeat the request, which must not interrupt it again.
        self.interruptions: dict[str, Interruption] = {}
        self.unanswered: set[str] = set()
        #: Runs when the server has begun a transaction, before the client gets the response.
        self.after_begin: Callable[[], object] = lambda: None

    @contextlib.contextmanager
    def serving(self, server: str) -> Iterator[str]:
        """Yields the proxy's URL."""
        proxy = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                body, (*_, name, verb) = self.rfile.read(int(self.headers["Content-Length"])), self.path.split("/")
                if verb == "commit" and (plan := proxy.interruptions.pop(name, None)):
                    if plan.forwards_commit:
                        urllib.request.urlopen(server + self.path, body).close()
                    if plan.stays_down:
                        proxy.unanswered.add(name)
                    plan.interrupt()
                    return
                if name in proxy.unanswered:
                    return
                with urllib.request.urlopen(server + self.path, body) as response:
                    if response.status == 201:
                        proxy.after_begin()
                    self.send_response(response.status)
                    self.end_headers()
                    self.wfile.write(response.read())

            def log_message(self, format: str, *args: object) -> None:  # noqa: A002
                pass

        with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as listener:
            threading.Thread(target=listener.serve_forever, args=[0.02], daemon=True).start()
            try:
                yield f"http://127.0.0.1:{listener.server_port}"
            finally:
                listener.shutdown()


_LOCK = "SELECT * FROM accounts WHERE id = {} FOR UPDATE"
