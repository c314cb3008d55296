"""Runs Patroni and PostgreSQL on the hosts of a fleet. It needs root, because PostgreSQL runs as another user."""

from __future__ import annotations

import contextlib
import json
import os
import pathlib
import shutil
import signal
import subprocess

from fleet import CACHE, Host

POSTGRES = max(pathlib.Path("/usr/lib/postgresql").glob("*/bin"))
# Patroni's minimum. Its session has half of this as its TTL, which Consul doubles.
TTL = 20
START_MAX = 180.0


def start_patroni(host: Host, token: str | None = None) -> subprocess.Popen[bytes]:
    # The other user must reach its files and Patroni.
    host.fleet.work.chmod(0o755)
    library = shutil.copytree(CACHE / "patroni", host.directory / "library")
    home = host.directory / "patroni"
    home.mkdir()
    shutil.chown(home, "nobody")
    settings = {
        "scope": "db",
        "name": host.name,
        "restapi": {"listen": f"{host.address}:8008", "connect_address": f"{host.address}:8008"},
        # Without checks, only the TTL ends the session.
        "consul": {"host": f"{host.address}:8500", "checks": [], "register_service": True, "token": token},
        "bootstrap": {"dcs": {"ttl": TTL, "loop_wait": 2, "retry_timeout": 5}, "initdb": ["no-sync"]},
        "postgresql": {
            "listen": f"{host.address}:5432",
            "connect_address": f"{host.address}:5432",
            "bin_dir": str(POSTGRES),
            "data_dir": str(home / "data"),
            "pgpass": str(home / "pgpass"),
            "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "replica"}},
            "basebackup": [{"checkpoint": "fast"}, "no-sync"],
            "parameters": {"unix_socket_directories": str(home), "fsync": "off"},
            "pg_hba": [
                "local all all trust",
                "host all all 127.0.0.0/8 trust",
                "host replication all 127.0.0.0/8 trust",
            ],
        },
    }
    (home / "patroni.yml").write_text(json.dumps(settings))
    log = host.fleet.stack.enter_context((host.directory / "patroni.log").open("wb"))
    command = ["/usr/bin/python3", "-m", "patroni", str(home / "patroni.yml")]
    environment = {"PYTHONPATH": str(library), "PATH": os.defpath}
    process = subprocess.Popen(command, cwd=home, env=environment, user="nobody", stdout=log, stderr=log)
    host.fleet.stack.callback(kill_database, host, process)
    return process


def kill_database(host: Host, patroni: subprocess.Popen[bytes]) -> None:
    patroni.kill()
    patroni.wait()
    pid_file = host.directory / "patroni/data/postmaster.pid"
    with contextlib.suppress(OSError):
        pid = int(pid_file.read_text().split()[0])
        pid_file.unlink()
        # PostgreSQL's immediate shutdown, which also ends its other processes.
        os.kill(pid, signal.SIGQUIT)


def sql(host: Host, statement: str) -> str:
    command = [str(POSTGRES / "psql"), "-h", host.address, "-U", "postgres", "-Atc", statement]
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout.strip()
