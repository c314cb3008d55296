"""Tests `zkCli.sh` against a server that has lost its quorum: reads succeed with -r, and fail without it.

  CLI='target/debug/quorate zkCli.sh' readonly.py

Starts one ZooKeeper server of a three-member ensemble, in read-only mode. It must use local sessions, because 3.8.0
rejects all other sessions in that mode.
"""

import os
import shlex
import subprocess
import sys
import tempfile
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "support"))
from harness import Tally, free_ports, serving

CLI = shlex.split(os.environ.get("CLI", "target/debug/quorate zkCli.sh"))
REFERENCE = Path(__file__).parent / "../../zookeeper/reference"
WAIT = 30
CHECKS = (
    ("-r ls /", 0, "[zookeeper]\n", ""),
    ("-r create /a", 1, "", "Not a read-only call: /a\n"),
    ("-r get /none", 1, "", "Node does not exist: /none\n"),
    ("-timeout 1000 ls /", 1, "", "KeeperErrorCode = ConnectionLoss for /\n"),
)


def run(hosts: str, words: str) -> list[object]:
    command = [*CLI, "-server", hosts, *words.split()]
    done = subprocess.run(command, text=True, capture_output=True, timeout=WAIT, check=False)
    return [done.returncode, done.stdout, done.stderr]


def configure(work: Path, port: int, ports: list[int]) -> Path:
    servers = "".join(f"server.{n + 1}=127.0.0.1:{ports[2 * n]}:{ports[2 * n + 1]}\n" for n in range(3))
    (work / "data").mkdir()
    (work / "data/myid").write_text("1\n")
    cfg = work / "zoo.cfg"
    cfg.write_text(
        f"tickTime=500\ninitLimit=5\nsyncLimit=2\ndataDir={work}/data\nclientPort={port}\n"
        f"localSessionsEnabled=true\n{servers}"
    )
    return cfg


def main() -> int:
    tally = Tally()
    port, *ports = free_ports(7)
    read_only = os.environ | {"SERVER_JVMFLAGS": "-Dreadonlymode.enabled=true"}
    with tempfile.TemporaryDirectory() as folder:
        work = Path(folder)
        command = (REFERENCE, "3.8", configure(work, port, ports))
        with serving(port, work / "log", *command, environment=read_only):
            for words, *want in CHECKS:
                tally.same(words, want, run(f"127.0.0.1:{port}", words))
    print(tally)
    return 1 if tally.failed else 0


if __name__ == "__main__":
    sys.exit(main())
