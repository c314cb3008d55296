"""The workloads of `quorate bench suite`: on one server, over TLS, and on three servers."""

import contextlib
import subprocess
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from pathlib import Path

from harness import free_ports
from rounds import Plan, Results, middle, ratios, spread, table
from systems import ENGINES, QUORATE, ZOOKEEPER, Sample, addresses, bench, started

TLS_WORKLOADS = ("get-50x1", "set-50x1", "get-16x32", "set-16x32")
ENSEMBLE_WORKLOADS = ("get-50x1", "set-16x32", "set-50x1", "set-1x1")
# Seconds of load per JVM, in which it compiles its hot code.
WARM_UP = 20.0


def run_workload(workload: str, seconds: float, target: str, *flags: str) -> Sample:
    timing = ["--rounds", "1", "--warm-up", "0.5", "--seconds", str(seconds)]
    return bench("suite", "--a", target, "--only", workload, *timing, *flags)


def compare(plan: Plan, workloads: Sequence[str], targets: Mapping[str, str], *flags: str) -> Results:
    def run(workload: str, seconds: float, system: str) -> Sample:
        return run_workload(workload, seconds, targets[system], *flags)

    jvms = len(targets[ZOOKEEPER].split(","))
    for workload in ("mixed-50x1", "set-16x32"):
        run(workload, jvms * WARM_UP / 2, ZOOKEEPER)
    results = {}
    for workload in workloads:
        run(workload, jvms * 2.0, ZOOKEEPER)
        results[workload] = plan.alternate(workload, list(targets), partial(run, workload, plan.seconds))
    return results


def one_server(plan: Plan) -> Results:
    listed = subprocess.check_output([QUORATE, "bench", "list"], text=True)
    # Idle sessions have no throughput to compare.
    workloads = [line.split()[0] for line in listed.splitlines() if not line.startswith("idle")]
    with started("Quorate", 1) as own, started(ZOOKEEPER, 1) as other:
        return compare(plan, workloads, {"Quorate": addresses(own), ZOOKEEPER: addresses(other)})


@contextlib.contextmanager
def with_tls(*systems: str) -> Iterator[tuple[dict[str, str], dict[str, str], list[str]]]:
    """Starts one server of each system. Yields their plaintext ports, their TLS ports, and the flags for those."""
    with contextlib.ExitStack() as stack:
        work = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        stores = certificates(work)
        (work / "client").write_text("\n".join(f"zookeeper.{line}" for line in ("client.secure=true", *stores)))
        plain, secure = {}, {}
        for system in systems:
            (port,) = free_ports(1)
            netty = "serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory"
            lines = [f"secureClientPort={port}", "secureClientPortAddress=127.0.0.1", netty, *stores]
            (server,) = stack.enter_context(started(system, 1, lines))
            plain[system], secure[system] = addresses([server]), f"127.0.0.1:{port}:{server.pid}"
        yield plain, secure, ["--client-configuration", str(work / "client")]


def over_tls(plan: Plan) -> Results:
    with with_tls("Quorate", ZOOKEEPER) as (_, secure, flags):
        return compare(plan, TLS_WORKLOADS, secure, *flags)


def cost_of_tls(plan: Plan) -> Results:
    """Alternates between the two ports of one Quorate server, so that the machine's drift cancels out."""
    with with_tls("Quorate") as (plain, secure, flags):
        ports = {"TLS": [secure["Quorate"], *flags], "plaintext": [plain["Quorate"]]}

        def run(workload: str, port: str) -> Sample:
            return run_workload(workload, plan.seconds, *ports[port])

        return {name: plan.alternate(name, list(ports), partial(run, name)) for name in TLS_WORKLOADS}


def render_cost_of_tls(results: Results) -> str:
    def cells(ports: Mapping[str, list[Sample]]) -> list[str]:
        return [spread(ratios(ports["TLS"], ports["plaintext"], it)) for it in ("rate", "cpu")]

    head = ["workload", "operations per second, TLS / plaintext", "CPU, TLS / plaintext"]
    return table(head, ([name, *cells(ports)] for name, ports in results.items()))


def certificates(work: Path) -> list[str]:
    """Creates a CA, and one certificate for servers and clients. Returns their settings."""
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1"
    leaf = "-addext subjectAltName=IP:127.0.0.1,DNS:localhost -addext basicConstraints=CA:FALSE"
    for command in (
        f"{request} -subj /CN=ca -keyout ca.key -out ca.pem",
        f"{request} -subj /CN=localhost -keyout key -out certificate -CA ca.pem -CAkey ca.key {leaf}",
    ):
        subprocess.run(command.split(), cwd=work, check=True, capture_output=True)
    (work / "own.pem").write_text((work / "key").read_text() + (work / "certificate").read_text())
    return [f"ssl.keyStore.location={work / 'own.pem'}", f"ssl.trustStore.location={work / 'ca.pem'}"]


def three_servers(plan: Plan) -> Results:
    with contextlib.ExitStack() as stack:
        targets = {system: addresses(stack.enter_context(started(system, 3))) for system in (*ENGINES, ZOOKEEPER)}
        return compare(plan, ENSEMBLE_WORKLOADS, targets)


def comparisons(results: Results) -> dict[str, tuple[list[Sample], list[Sample]]]:
    """Quorate's samples with ZooKeeper's, by the name of the table's row."""
    return {
        workload if system == "Quorate" else f"{workload}, {system}": (samples, systems[ZOOKEEPER])
        for workload, systems in results.items()
        for system, samples in systems.items()
        if system != ZOOKEEPER
    }


def render(results: Results) -> str:
    def cells(own: list[Sample], other: list[Sample]) -> list[str]:
        rate, cpu, p50, p99 = (both_medians(own, other, name) for name in ("rate", "cpu", "p50", "p99"))
        rates, cpus, tails = (spread(ratios(own, other, it)) for it in ("rate", "cpu", "p99"))
        return [rate, rates, cpu, cpus, p50, p99, tails]

    head = ["workload", "operations per second", "ratio", "CPU, µs", "ratio", "p50, ms", "p99, ms", "ratio"]
    return table(head, ([name, *cells(*pair)] for name, pair in comparisons(results).items()))


def render_summary(results: Results, names: Sequence[str]) -> str:
    """The named rows of `render`, with fewer columns."""
    pairs = comparisons(results)
    rows = []
    for name in names:
        own, other = pairs[name]
        rate = both_medians(own, other, "rate")
        p99 = both_medians(own, other, "p99")
        rows.append([name, rate, spread(ratios(own, other, "rate")), p99])
    return table(["workload", "operations per second", "ratio", "p99, ms"], rows)


def both_medians(own: Sequence[Sample], other: Sequence[Sample], quantity: str) -> str:
    return f"{middle(own, quantity)} / {middle(other, quantity)}"
