"""The ordinary client that runs beside a faulty one.

It has a reading and a writing session on each member, so that a read never waits for a write of its own session.
Each session uses its own ephemeral znode, so every response also shows that this znode still exists. The load is
an open loop: requests are sent on a schedule, and a latency counts from the scheduled time.
"""

import collections
import contextlib
import dataclasses
import itertools
import math
import select
import threading
import time
from collections.abc import Iterator, Sequence

import wire

SESSION_TIMEOUT = 10.0
# ZooKeeper's clients give up a connection after this time without a response.
RESPONSE_TIMEOUT = SESSION_TIMEOUT * 2 / 3
DATA = bytes(100)
OPERATIONS = ("read", "write")


class CheckError(Exception):
    """The servers did not do what they must."""


@dataclasses.dataclass
class Stream:
    """The requests of one session."""

    name: str
    operation: str
    session: wire.Session
    request: wire.Request
    # The scheduled times of the requests in flight.
    in_flight: collections.deque[float] = dataclasses.field(default_factory=collections.deque)

    def fileno(self) -> int:
        return self.session.socket.fileno()


class Ordinary:
    def __init__(self, ports: Sequence[int]) -> None:
        self._streams = []
        # For each operation, the scheduled time and the latency of each request.
        self._samples: dict[str, list[tuple[float, float]]] = {operation: [] for operation in OPERATIONS}
        self._failure: str | None = None
        for (member, port), operation in itertools.product(enumerate(ports, 1), OPERATIONS):
            path, session = f"/ordinary-{operation}-{member}", wire.Session(port, SESSION_TIMEOUT).established()
            if (outcome := session.call(wire.create(path, DATA, wire.EPHEMERAL))) != "OK":
                raise CheckError(f"the ordinary client cannot create its znode: {outcome}")
            request = wire.get_data(path) if operation == "read" else wire.set_data(path, DATA)
            self._streams.append(Stream(f"{operation} at member {member}", operation, session, request))

    def warm_up(self, requests: int) -> None:
        for stream in self._streams:
            collections.deque(stream.session.pipeline([stream.request] * requests, 50), maxlen=0)

    @contextlib.contextmanager
    def running(self, rate: float) -> Iterator[None]:
        """Sends `rate` requests per second on each session during the block, and then closes the sessions."""
        stop = threading.Event()
        thread = threading.Thread(target=self._run, args=(1 / rate / len(self._streams), stop))
        thread.start()
        try:
            yield
        finally:
            stop.set()
            thread.join()
        self.verify()
        for stream in self._streams:
            stream.session.call(wire.CLOSE)

    def verify(self) -> None:
        if self._failure:
            raise CheckError(f"the ordinary client's {self._failure}")

    def percentile(self, operation: str, percent: float, start: float = 0, end: float = math.inf) -> float:
        """A latency in milliseconds, of the requests that were scheduled in this interval."""
        latencies = sorted(latency for due, latency in self._samples[operation] if start <= due < end)
        return latencies[math.ceil(len(latencies) * percent / 100) - 1] * 1000 if latencies else math.nan

    def _run(self, interval: float, stop: threading.Event) -> None:
        due, turns = time.monotonic(), itertools.cycle(self._streams)
        stream, last_round = self._streams[0], len(self._streams)
        try:
            # After `stop`, each session sends one more request, which shows that it outlived the block.
            while last_round or any(stream.in_flight for stream in self._streams):
                if last_round and time.monotonic() >= due:
                    stream = next(turns)
                    stream.in_flight.append(due)
                    stream.session.send([stream.request])
                    due += interval
                    last_round -= stop.is_set()
                wait = max(0, due - time.monotonic()) if last_round else interval
                for stream in select.select(self._streams, [], [], wait)[0]:
                    self._receive(stream)
                for stream in self._streams:
                    self._check_timeout(stream)
        except (OSError, CheckError) as error:
            self._failure = f"{stream.name} failed: {error}"

    def _receive(self, stream: Stream) -> None:
        stream.session.receive()
        while (response := stream.session.buffered_response()) is not None:
            if (outcome := wire.outcome(stream.request, response)) != "OK":
                raise CheckError(outcome)
            due = stream.in_flight.popleft()
            self._samples[stream.operation].append((due, time.monotonic() - due))

    @staticmethod
    def _check_timeout(stream: Stream) -> None:
        if stream.in_flight and time.monotonic() > stream.in_flight[0] + RESPONSE_TIMEOUT:
            raise CheckError(f"no response within {RESPONSE_TIMEOUT:.1f} s")
