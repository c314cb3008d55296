"""How long clients wait after a leader fails. The program `measure_failover` injects the faults."""

import re
import subprocess

from rounds import Plan, Results, spread, table, values
from systems import ENGINES, RELEASE, ZOOKEEPER, Sample

KINDS = {**ENGINES, ZOOKEEPER: "java39"}
# The program's name for each fault, its name in the program's output, and its name in the report.
FAULTS = (
    ("kill", "killed", "is killed"),
    ("stop", "terminated", "shuts down"),
    ("cut", "cut off", "is partitioned"),
)


def fail(system: str) -> Sample:
    losses = ",".join(name for name, _, _ in FAULTS)
    command = [str(RELEASE / "measure_failover"), "--kinds", KINDS[system], "--losses", losses, "--rounds", "1"]
    output = subprocess.run(command, capture_output=True, text=True, check=True).stdout
    return {fault: float(ms) for fault, ms in re.findall(r"leader ([a-z ]+), last +([\d.]+) ms", output)}


def measure(plan: Plan) -> Results:
    return {"failover": plan.alternate("failover", list(KINDS), fail)}


def render(results: Results) -> str:
    systems = results["failover"]
    rows = ([label, *(spread(values(it, fault)) for it in systems.values())] for _, fault, label in FAULTS)
    return table(["the leader", *systems], rows)
