"""Resource usage of processes: CPU, memory, and the network traffic of their hosts."""

import dataclasses
import os
import pathlib
import time
from collections.abc import Sequence


@dataclasses.dataclass(frozen=True)
class Usage:
    """The usage of one process, in total or over an interval."""

    cpu_seconds: float
    # Sent and received by the process's host, including all headers.
    network_bytes: int
    packets: int


def usage(pid: int) -> Usage:
    process = pathlib.Path("/proc", str(pid))
    # The kernel counts these in nanoseconds, whereas `stat` has only ticks.
    spent = sum(int(file.read_text().split()[0]) for file in process.glob("task/*/schedstat"))
    (line,) = (line for line in (process / "net/dev").read_text().splitlines() if line.strip().startswith("eth0:"))
    counters = [int(number) for number in line.partition(":")[2].split()]
    return Usage(spent / 1e9, counters[0] + counters[8], counters[1] + counters[9])


def process_cpu_seconds(pid: int) -> float:
    """The CPU time of a process. It is coarser than that of `usage`, but includes the threads that have exited."""
    fields = pathlib.Path("/proc", str(pid), "stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def resident(pid: int) -> int:
    """The private memory of a process, in bytes."""
    rollup = pathlib.Path("/proc", str(pid), "smaps_rollup").read_text().splitlines()
    return sum(int(line.split()[1]) * 1024 for line in rollup if line.startswith("Private_"))


def mean_usage(pids: Sequence[int], seconds: float) -> Usage:
    """Each process's mean usage per second over this interval, excluding threads that exit during it."""
    before = [usage(pid) for pid in pids]
    begun = time.monotonic()
    time.sleep(seconds)
    after = [usage(pid) for pid in pids]
    share = (time.monotonic() - begun) * len(pids)
    cpu, network, packets = (
        sum(getattr(usage, field.name) for usage in after) - sum(getattr(usage, field.name) for usage in before)
        for field in dataclasses.fields(Usage)
    )
    return Usage(cpu / share, round(network / share), round(packets / share))
