"""A pytest plugin that makes kazoo's own tests start any ZooKeeper-compatible server, for the script `run`.

kazoo's harness writes each zoo.cfg and then runs `java ... ZOO_CFG`. This plugin runs $SERVER_CMD instead, with {cfg}
replaced by that path. The server gets the -D flags in $SERVER_JVMFLAGS, as it would from zkServer.sh. Its output goes
to a numbered file in $KAZOO_LOG_DIR. If $KAZOO_TLS is set, every client uses TLS.
"""

import importlib
import itertools
import os
import shlex
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "support"))
from kazoo_tls import use_tls_in_all_clients


class Launcher:
    """Replaces the module `subprocess` inside kazoo's harness."""

    def __init__(self, command: str, logs: Path) -> None:
        self.words = shlex.split(command)
        if not any("{cfg}" in word for word in self.words):
            self.words.append("{cfg}")
        self.logs = logs
        self.numbers = itertools.count(1)

    def Popen(self, args: Sequence[str]) -> subprocess.Popen[bytes]:  # noqa: N802 - the name that kazoo calls
        command = [word.replace("{cfg}", args[-1]) for word in self.words]
        if os.environ.get("KAZOO_TLS"):
            serve_tls_on_the_client_port(Path(args[-1]))
        flags = " ".join(word for word in args if word.startswith("-D"))
        with (self.logs / f"server-{next(self.numbers):04}.out").open("wb") as log:
            return subprocess.Popen(
                command,
                env={**os.environ, "SERVER_JVMFLAGS": flags},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=subprocess.STDOUT,
            )


def serve_tls_on_the_client_port(config: Path) -> None:
    """The tests name the plain port in many places, so that port must accept TLS."""
    with config.open("a") as lines:
        # A client's certificate would add an identity to the ACLs that the tests expect.
        lines.write("client.portUnification=true\nssl.clientAuth=none\n")


def pytest_configure() -> None:
    # The harness does not start without these variables, and selects tests by the version.
    os.environ.setdefault("ZOOKEEPER_VERSION", "3.9.5")
    os.environ.setdefault("ZOOKEEPER_CLASSPATH", "unused")
    launcher = Launcher(os.environ["SERVER_CMD"], Path(os.environ["KAZOO_LOG_DIR"]))
    vars(importlib.import_module("kazoo.testing.common"))["subprocess"] = launcher
    if os.environ.get("KAZOO_TLS"):
        use_tls_in_all_clients()
