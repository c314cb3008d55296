"""Requests to the servers of `quorate tx serve`, over connections that each thread keeps open."""

from __future__ import annotations

import concurrent.futures
import contextlib
import dataclasses
import http.client
import json
import os
import re
import ssl
import threading
import traceback
import urllib.parse
from collections.abc import Callable


@dataclasses.dataclass(frozen=True)
class Answer:
    """The HTTP status, or 0 if the server did not respond, and the fields of the body."""

    status: int
    fields: dict[str, object]
    #: Whether a query for the state has returned this outcome, instead of the commit request.
    is_polled: bool = False

    def text(self, name: str) -> str:
        return str(self.fields.get(name, ""))

    def statements(self, name: str) -> list[str]:
        value = self.fields.get(name)
        return [str(one) for one in value] if isinstance(value, list) else []

    def parts(self, name: str) -> list[Answer]:
        value = self.fields.get(name)
        return [Answer(self.status, one) for one in value] if isinstance(value, list) else []

    @property
    def is_transient(self) -> bool:
        """Whether the same request may succeed later, or at another server."""
        return self.status in (0, 421, 429, 500, 502, 503, 504) and "step" not in self.fields


class _Connections(threading.local):
    def __init__(self) -> None:
        self.by_server: dict[tuple[int, str], http.client.HTTPConnection] = {}


class _Response(http.client.HTTPResponse):
    """Skips the parser of the `email` package for a plain success, where it costs much CPU time.

    With plain `http.client`, a request takes the client about 1.7 times as much.
    """

    def begin(self) -> None:
        head = _PLAIN_HEAD.match(self.fp.peek())
        if not head or not head["length"]:
            super().begin()
            return
        self.fp.read(head.end())
        self.status, self.length = int(head["status"]), int(head["length"])
        self.chunked = self.will_close = False
        # Tracing libraries read these.
        self.reason, self.headers = head["reason"].decode(), http.client.HTTPMessage()
        self.msg = self.headers


class Api:
    """Sends requests. All of them are idempotent, so they can be retried."""

    def __init__(self, token: str | None, context: ssl.SSLContext | None) -> None:
        self._headers = {"Content-Type": "application/json"}
        if token is not None:
            self._headers["Authorization"] = f"Bearer {token.strip()}"
        self._context = context
        self._connections = _Connections()
        self._threads: dict[int, concurrent.futures.Executor] = {}

    def threads(self) -> concurrent.futures.Executor:
        """The threads for asyncio programs. In the loop's small default pool, slow steps would delay commits."""
        pid = os.getpid()
        if pid not in self._threads:
            self._threads[pid] = concurrent.futures.ThreadPoolExecutor(_THREADS_MAX, "quorate")
        return self._threads[pid]

    def ask(
        self, server: str, path: str, body: str | None, timeout: float, undo: Callable[[Answer], None] | None = None
    ) -> Answer:
        """Sends a POST with the body, or a GET if there is none.

        If a signal handler interrupts the wait, `undo` gets the response before the handler's exception is raised.
        """
        url = urllib.parse.urlsplit(server)
        # A forked process must not share its parent's sockets.
        key = (os.getpid(), server)
        while True:
            idle = self._connections.by_server.pop(key, None)
            connection = idle or self._connection(url, timeout)
            try:
                if connection.sock is None:
                    connection.response_class = _Response
                    connection.connect()
                connection.sock.settimeout(timeout)
                target = f"{url.path.rstrip('/')}/v1/{path}"
                connection.request("GET" if body is None else "POST", target, body and body.encode(), self._headers)
                response = connection.getresponse()
                data = response.read()
            except BaseException as error:
                with contextlib.closing(connection):
                    if not isinstance(error, _FAILURES) or _is_from_signal_handler(error):
                        if undo:
                            undo(_late_answer(connection))
                        raise
                # The server closes connections that have been idle for a long time.
                if idle is None or not isinstance(error, (ConnectionError, ssl.SSLEOFError)):
                    return Answer(0, {"error": f"{server}: {error}"})
            else:
                self._connections.by_server[key] = connection
                return Answer(response.status, _fields(data))

    def close(self) -> None:
        """Closes the connections of this thread."""
        while self._connections.by_server:
            self._connections.by_server.popitem()[1].close()

    def _connection(self, url: urllib.parse.SplitResult, timeout: float) -> http.client.HTTPConnection:
        timeout = min(timeout, _CONNECT_MAX)
        if url.scheme == "https":
            return http.client.HTTPSConnection(url.netloc, timeout=timeout, context=self._context)
        return http.client.HTTPConnection(url.netloc, timeout=timeout)


def _late_answer(connection: http.client.HTTPConnection) -> Answer:
    """The response to an interrupted request, if it arrives soon."""
    if connection.sock is not None:
        with contextlib.suppress(*_FAILURES):
            connection.sock.settimeout(_LATE_ANSWER_MAX)
            response = connection.getresponse()
            return Answer(response.status, _fields(response.read()))
    return Answer(0, {})


def _is_from_signal_handler(error: Exception) -> bool:
    """Time limits often raise `TimeoutError`, as sockets do. A handler adds a frame from outside the library."""
    *_, (frame, _) = traceback.walk_tb(error.__traceback__)
    module = str(frame.f_globals.get("__name__"))
    return isinstance(error, TimeoutError) and not module.startswith(("socket", "ssl", "http.", __name__, *_GREEN))


def _fields(data: bytes) -> dict[str, object]:
    try:
        fields = json.loads(data)
    except ValueError:
        fields = None
    return fields if isinstance(fields, dict) else {"error": data[:500].decode(errors="replace").strip()}


_PLAIN_HEAD = re.compile(
    rb"HTTP/1\.1 (?P<status>20[01]) (?P<reason>\w*)\r\n"
    rb"(?:content-length: (?P<length>\d+)\r\n|(?!content-length:|connection:|transfer-encoding:)[^\r\n]+\r\n)*\r\n",
    re.IGNORECASE,
)
_FAILURES = (OSError, http.client.HTTPException)
_CONNECT_MAX = 3.0
_LATE_ANSWER_MAX = 2.0
_THREADS_MAX = 256
# These libraries replace the socket module.
_GREEN = ("gevent", "eventlet")
