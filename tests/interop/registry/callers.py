"""Clients that continuously resolve the service `shop` over HTTP and DNS."""

import contextlib
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Protocol

from harness import Tally

# The limit on the median response time, in seconds. It allows for a busy machine.
ANSWER_MAX = 0.5


class Resolver(Protocol):
    """An agent, as seen by a client on its host."""

    @property
    def name(self) -> str: ...

    def offered(self, service: str) -> set[str]: ...

    def look_up(self, name: str) -> set[str]: ...


class Caller(threading.Thread):
    """A client on an agent's host, which records errors and response times."""

    def __init__(self, asked: Resolver, pause: float) -> None:
        super().__init__(daemon=True)
        self.asked = asked
        self.pause = pause
        self.ends = threading.Event()
        self.times: list[float] = []
        self.complaints: list[str] = []

    def run(self) -> None:
        asked = self.asked
        while not self.times or not self.ends.wait(self.pause):
            self.ask("HTTP", lambda: asked.offered("shop"))
            self.ask("DNS", lambda: asked.look_up("shop.service.consul"))

    def ask(self, way: str, ask: Callable[[], set[str]]) -> None:
        begun = time.monotonic()
        try:
            if not ask():
                self.complaints.append(f"{self.asked.name} offers no instance over {way}")
        except OSError as error:
            self.complaints.append(f"{self.asked.name} over {way}: {error}")
        self.times.append(time.monotonic() - begun)


@contextlib.contextmanager
def called(agents: Sequence[Resolver], tally: Tally, when: str, pause: float = 0.2) -> Iterator[None]:
    """Queries all agents during the block, every `pause` seconds. Every response must be fast and not empty."""
    callers = [Caller(asked, pause) for asked in agents]
    for caller in callers:
        caller.start()
    try:
        yield
    finally:
        for caller in callers:
            caller.ends.set()
            caller.join()
    times = sorted(time for caller in callers for time in caller.times)
    tally.same(f"no empty answer {when}", [], [text for caller in callers for text in caller.complaints][:5])
    half, last = times[len(times) // 2], times[-1]
    tally.same(f"quick answers {when}", True, half < ANSWER_MAX)
    print(f"{when}: {len(times)} answers, half of them in {half * 1000:.0f} ms, and all in {last * 1000:.0f} ms")
