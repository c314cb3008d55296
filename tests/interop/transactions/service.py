"""A service on loopback that takes part in transactions."""

from __future__ import annotations

import contextlib
import http.server
import threading
import urllib.parse
from collections.abc import Callable, Iterator
from email.message import Message


@contextlib.contextmanager
def service(port: int, answer: Callable[[Message, str], int]) -> Iterator[str]:
    """Responds to each call with the status that `answer` returns for its headers and body. Yields the URL.

    The parameters of the query, which DTM's protocol uses, are added to the headers.
    """

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            for name, value in urllib.parse.parse_qsl(urllib.parse.urlsplit(self.path).query):
                self.headers[name] = value
            status = answer(self.headers, self.rfile.read(int(self.headers["Content-Length"] or 0)).decode())
            self.send_response(status)
            self.end_headers()

        def do_GET(self) -> None:
            self.do_POST()

        def log_message(self, format: str, *args: object) -> None:  # noqa: A002
            pass

    with http.server.ThreadingHTTPServer(("127.0.0.1", port), Handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.02], daemon=True).start()
        try:
            yield f"http://127.0.0.1:{port}/"
        finally:
            server.shutdown()
