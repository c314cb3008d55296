"""Acquisitions per second of a contended lock, with Quorate's client, Curator and kazoo."""

import os
import subprocess
import sys
import time
from functools import partial
from pathlib import Path

from rounds import Plan, Results, spread, table, values
from systems import RELEASE, Sample, started

HERE = Path(__file__).resolve().parent
CACHE = Path(os.environ.get("QUORATE_CACHE", Path.home() / ".cache/quorate"))
JARS = "curator-client curator-framework curator-recipes zookeeper zookeeper-jute guava slf4j-api slf4j-nop"
CLASSPATH = ":".join(f"/usr/share/java/{jar}.jar" for jar in JARS.split())
PROGRAMS = {
    "Quorate": [str(RELEASE / "measure_lock")],
    "Curator": ["java", "-Xss256k", "-cp", CLASSPATH, str(HERE / "Turns.java")],
    "kazoo": [str(CACHE / "kazoo-suite/venv-2.11.0/bin/python"), str(HERE / "turns.py")],
}
# Curator and kazoo need several threads per client, and minutes to fill a longer queue.
THREADED_MAX = 100


def contend(clients: int, seconds: float, library: str) -> Sample:
    # The data is in memory, so that the disk does not hide the differences.
    with started("Quorate", 1, parent="/dev/shm") as (server,):
        command = [*PROGRAMS[library], f"127.0.0.1:{server.port}", str(clients)]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
            counts, requests = process.stdout, process.stdin
            assert counts is not None
            assert requests is not None
            ready = counts.readline()
            if ready != "ready\n":
                sys.exit(f"report: {command} printed {ready!r}")

            def look() -> tuple[int, float]:
                print(file=requests, flush=True)
                return int(counts.readline()), time.monotonic()

            began = look()
            time.sleep(seconds)
            acquired, took = (after - before for before, after in zip(began, look(), strict=True))
            process.kill()
    return {"rate": acquired / took}


def measure(plan: Plan) -> Results:
    results = {}
    for clients in (1, 100, 1_000, 10_000):
        libraries = list(PROGRAMS) if clients <= THREADED_MAX else ["Quorate"]
        row = f"{clients:,}"
        results[row] = plan.alternate(row, libraries, partial(contend, clients, plan.seconds))
    return results


def render(results: Results) -> str:
    rows = (
        [clients, *(spread(values(measured[it], "rate")) if it in measured else "" for it in PROGRAMS)]
        for clients, measured in results.items()
    )
    return table(["clients", *PROGRAMS], rows)
