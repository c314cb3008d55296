"""Runs commands in the container of a server that uses half of it, as `kubectl exec` does. The server must survive.

It needs root.
"""

import argparse
import os
import subprocess
import sys
import tempfile
from pathlib import Path

sys.path.extend(
    str(Path(__file__).resolve().parents[1] / name) for name in ("support", "faulty-clients", "../../benches/report")
)
from capacity import check_lock, fill
from container import MIB, contained
from harness import Tally

STREAMED = (
    "backup --local {config} plain",
    "backup --local {config} small.gz",
    "backup --local {config} --keep 1 .",
    "backup --local {config} -",
    "backup --local {config} --path /tenant-000001 part",
    "backup --admin http://127.0.0.1:{admin_port} admin.snappy",
)
REFUSED = (
    "backup --from-data {config} replayed",
    "backup --server 127.0.0.1:{port} read",
    "restore plain --server 127.0.0.1:{port} --path /tenant-000001",
    "restore plain --data-dir restored",
    "inspect verify {data}",
    "backup --local {config} {tmpfs}",
)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("quorate", type=os.path.abspath, help="the binary")
    arguments, tally = parser.parse_args(), Tally()
    with (
        contained(arguments.quorate, "zab", 512 * MIB, 1) as (servers, [group]),
        tempfile.TemporaryDirectory() as directory,
        tempfile.TemporaryDirectory(dir="/dev/shm") as tmpfs,
    ):
        servers.start()
        [server] = servers.members
        tally.same("znodes", 90_000, fill(server.port, 3000, 90_000))
        places = {"config": server.directory / "zoo.cfg", "data": server.directory / "data", "tmpfs": tmpfs}
        for line in (*STREAMED, *REFUSED):
            words = line.format(port=server.port, admin_port=server.admin_port, **places).split()
            command = [*group.enter(), arguments.quorate, *words]
            done = subprocess.run(
                command,
                cwd=directory,
                env={**os.environ, "TMPDIR": tmpfs},
                stdout=subprocess.DEVNULL,
                stderr=subprocess.PIPE,
                text=True,
                check=False,
            )
            print(f"{line}: exit code {done.returncode} {done.stderr.strip()}", flush=True)
            outcome = (done.returncode, "not enough memory" in done.stderr)
            tally.same(line, (0, False) if line in STREAMED else (1, True), outcome)
            tally.same("files in the tmpfs", [], list(Path(tmpfs).iterdir()))
            servers.verify_alive()
            check_lock(server.port)
        tally.same("the server has restarted itself", False, server.has_restarted_itself())
    print(tally)
    sys.exit(1 if tally.failed else 0)


if __name__ == "__main__":
    main()
