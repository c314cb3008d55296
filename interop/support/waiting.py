"""Callers that wait until an agent tells them of a change: Consul's blocking queries, many at a time."""

import selectors
import socket
import time

# Room for the answer about one instance.
ANSWER_ROOM = 4096


class Waiting:
    """Connections whose answers are still to come."""

    def __init__(self) -> None:
        self.selector = selectors.DefaultSelector()

    def ask(self, connection: socket.socket, service: str, index: str) -> None:
        """Asks an agent for what is later than this index. The answer comes when there is something."""
        path = f"/v1/health/service/{service}?index={index}&wait=10m"
        connection.sendall(f"GET {path} HTTP/1.1\r\nHost: agent\r\n\r\n".encode())
        self.selector.register(connection, selectors.EVENT_READ)

    def answers(self, seconds: float) -> list[float]:
        """When answers have come, until all are there or the time is over. Their connections are closed."""
        times: list[float] = []
        end = time.monotonic() + seconds
        while self.selector.get_map() and (left := end - time.monotonic()) > 0:
            for key, _ in self.selector.select(left):
                times.append(time.monotonic())
                assert isinstance(key.fileobj, socket.socket)
                if not key.fileobj.recv(ANSWER_ROOM).startswith(b"HTTP/1.1 200"):
                    raise OSError("an agent refuses a caller who waits")
                self.selector.unregister(key.fileobj)
                key.fileobj.close()
        return times
