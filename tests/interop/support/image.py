"""Builds and runs the image without a container engine, for packaging/test-image.

Buildah executes the Dockerfile on a bootstrapped Debian. A container is an overlay of the result, with its own mounts,
processes, host name and network. The caller must be in a private mount namespace.
"""

import contextlib
import dataclasses
import json
import os
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

HOSTS = {name: f"10.80.0.{n}" for n, name in enumerate(["zk-0", "zk1", "zk2", "zk3", "console"], 1)}


def run(*command: str | Path) -> str:
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    if result.returncode:
        sys.exit(f"{command} has failed:\n{result.stdout}{result.stderr}")
    return result.stdout.strip()


@dataclasses.dataclass
class Options:
    """The options of `docker run`."""

    command: Sequence[str] = ()
    entrypoint: Sequence[str] = ()
    environment: Mapping[str, str] = dataclasses.field(default_factory=dict)
    files: Mapping[str, str] = dataclasses.field(default_factory=dict)
    """The text of files that are mounted read-only."""
    volumes: Mapping[str, str] = dataclasses.field(default_factory=dict)
    """The names of volumes by their paths. A new volume belongs to root, like a new directory on the host."""
    user: str = "root"
    host: str = "zk-0"
    domain: str = ""
    """The rest of a fully qualified host name."""
    is_read_only: bool = False


@dataclasses.dataclass
class Container:
    process: subprocess.Popen[bytes]
    enter: list[str]
    """The prefix that gives a command the container's root, user, directory and environment."""
    log: Path

    def first_pid(self) -> str:
        """The host's ID of process 1, or an empty string if it is not running."""
        pid = self.process.pid
        return Path(f"/proc/{pid}/task/{pid}/children").read_text().strip() if self.process.poll() is None else ""

    def execute(self, *command: str) -> str:
        """Like `docker exec`. Returns an empty string on success, and otherwise the exit code and the output."""
        words = ["nsenter", "--target", self.first_pid(), "--mount", "--net", "--pid", "--uts", *self.enter, *command]
        result = subprocess.run(words, input="", capture_output=True, text=True, timeout=60, check=False)
        return f"exit code {result.returncode}: {result.stdout}{result.stderr}" if result.returncode else ""

    def stop(self, how: signal.Signals = signal.SIGTERM) -> int:
        if pid := self.first_pid():
            os.kill(int(pid), how)
        return self.process.wait(30)


class Image:
    def __init__(self, work: Path) -> None:
        self.work = work
        buildah = ["buildah", f"--root={work}/images", f"--runroot={work}/run", "--storage-driver=vfs"]
        base = run(*buildah, "from", "scratch")
        run(*buildah, "add", base, run("packaging/bare-debian", "trixie"), "/")
        # The slim image makes dpkg skip documentation.
        (work / "slim").write_text("path-exclude /usr/share/doc/*\npath-include /usr/share/doc/*/copyright\n")
        run(*buildah, "add", base, work / "slim", "/etc/dpkg/dpkg.cfg.d/docker")
        run(*buildah, "config", "--env", "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", base)
        run(*buildah, "commit", "--rm", base, "docker.io/library/debian:trixie-slim")
        flags = ["--isolation=chroot", "--network=host", "--pull-never", "--file=packaging/Dockerfile"]
        run(*buildah, "build", *flags, "--tag=quorate", "target/package")
        self.root = run(*buildah, "mount", run(*buildah, "from", "--pull-never", "quorate"))
        config = json.loads(run(*buildah, "inspect", "--type=image", "quorate"))["OCIv1"]["config"]
        self.entrypoint: list[str] = config["Entrypoint"]
        self.command: list[str] = config["Cmd"]
        self.environment: list[str] = config["Env"]
        self.directory: str = config["WorkingDir"]

    @contextlib.contextmanager
    def start(self, options: Options) -> Iterator[Container]:
        home = Path(tempfile.mkdtemp(dir=self.work))
        root = self._mount(home, options)
        host_name = options.host + options.domain
        variables = [f"{name}={value}" for name, value in {"HOSTNAME": host_name, **options.environment}.items()]
        enter = ["chroot", f"--userspec={options.user}", str(root), "/usr/bin/env", "-i", "-C", self.directory]
        enter += self.environment + variables
        command = ["nsenter", f"--net=/run/netns/{options.host}", "unshare", "--uts", "--pid", "--kill-child"]
        command += [f"--mount-proc={root}/proc", "sh", "-c", 'hostname "$0" && exec "$@"', host_name, *enter]
        command += options.entrypoint or self.entrypoint
        command += options.command or ([] if options.entrypoint else self.command)
        with (home / "log").open("wb") as log:
            process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        container = Container(process, enter, home / "log")
        try:
            yield container
        finally:
            container.stop(signal.SIGKILL)

    def _mount(self, home: Path, options: Options) -> Path:
        root = home / "root"
        layers = f"lowerdir={self.root},upperdir={home}/upper,workdir={home}/work"
        run("mkdir", root, home / "upper", home / "work")
        run("mount", "-t", "overlay", "-o", layers, "overlay", root)
        run("mount", "-t", "tmpfs", "tmpfs", root / "dev")
        run("cp", "-a", "/dev/null", "/dev/urandom", "/dev/fd", "/dev/stdout", "/dev/stderr", root / "dev")
        for path, name in options.volumes.items():
            run("mkdir", "-p", self.work / name, f"{root}{path}")
            run("mount", "--bind", self.work / name, f"{root}{path}")
        hosts = "127.0.0.1 localhost\n::1 localhost\n" + "".join(f"{ip} {name}\n" for name, ip in HOSTS.items())
        for path, text in {"/etc/hosts": hosts, "/etc/resolv.conf": "", **options.files}.items():
            file = Path(f"{root}{path}")
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(text)
            run("mount", "--bind", "-o", "ro", file, file)
        if options.is_read_only:
            run("mount", "-o", "remount,bind,ro", root)
        return root


def create_network() -> None:
    """Connects one network namespace for each host by a bridge. They end with the caller's mount namespace."""
    run("mount", "--mkdir", "-t", "tmpfs", "tmpfs", "/run/netns")
    commands = ["netns add hub", "-n hub link add br0 up type bridge"]
    for name, address in HOSTS.items():
        commands += [
            f"netns add {name}",
            f"-n hub link add {name} up master br0 type veth peer eth0 netns {name}",
            f"-n {name} address add {address}/24 dev eth0",
            f"-n {name} link set eth0 up",
            f"-n {name} link set lo up",
        ]
    for command in commands:
        run("ip", *command.split())
