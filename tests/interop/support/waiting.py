"""Runs many of Consul's blocking queries against an agent at the same time."""

import selectors
import socket
import time

# Large enough for a response with one instance.
ANSWER_ROOM = 4096


class Waiting:
    """Connections with a pending response."""

    def __init__(self) -> None:
        self.selector = selectors.DefaultSelector()
        self.answered: list[socket.socket] = []

    def ask(self, connection: socket.socket, service: str, index: str) -> None:
        """Sends a blocking query with this index. The agent responds after the next change."""
        path = f"/v1/health/service/{service}?index={index}&wait=10m"
        connection.sendall(f"GET {path} HTTP/1.1\r\nHost: agent\r\n\r\n".encode())
        self.selector.register(connection, selectors.EVENT_READ)

    def answers(self, seconds: float) -> list[float]:
        """Returns the arrival times of the responses received before the timeout.

        The connections stay open as long as this object exists, as those of real clients do.
        """
        times: list[float] = []
        end = time.monotonic() + seconds
        while self.selector.get_map() and (left := end - time.monotonic()) > 0:
            for key, _ in self.selector.select(left):
                times.append(time.monotonic())
                assert isinstance(key.fileobj, socket.socket)
                if not key.fileobj.recv(ANSWER_ROOM).startswith(b"HTTP/1.1 200"):
                    raise OSError("an agent rejected a blocking query")
                self.selector.unregister(key.fileobj)
                self.answered.append(key.fileobj)
        return times
