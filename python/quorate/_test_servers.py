"""The substitutes for transaction servers that `quorate.testing` offers."""

from __future__ import annotations

import contextlib
import json
import socket
import subprocess
import tempfile
import threading
import time
import types
import uuid
from collections.abc import Iterator, Mapping
from pathlib import Path
from urllib.parse import quote

from quorate._api import Answer, Api
from quorate._substitute import NEEDS_SERVER, Substitute


class InMemory(Substitute):
    """Keeps the states and the keys of transactions."""

    is_local = True

    def __init__(self) -> None:
        self._states: dict[str, str] = {}
        self._keys: dict[str, str] = {}
        self._changed = threading.Condition()

    def ask(self, server: str, path: str, body: str | None, timeout: float) -> Answer:
        path, _, wait = path.partition("?wait=")
        kind, name, verb, *_ = *path.split("/"), "", ""
        if kind in ("sagas", "messages") or verb == "steps":
            return Answer(400, {"error": NEEDS_SERVER})
        with self._changed:
            if body and not name:
                return self._begin(json.loads(body)["key"])
            if name not in self._states:
                return Answer(404, {"error": f"no transaction {name}"})
            if verb:
                self._states[name] = "committed" if verb == "commit" else "aborted"
                self._changed.notify_all()
            self._changed.wait_for(lambda: self._states[name] != "open", float(wait or 0))
            return Answer(200, {"state": self._states[name]})

    def _begin(self, key: str | None) -> Answer:
        name = f"test-{uuid.uuid4().hex}"
        if key is not None:
            if (earlier := self._keys.get(key)) and self._states[earlier] != "aborted":
                return Answer(200, {"id": earlier, "state": self._states[earlier], "repeated": True})
            self._keys[key] = name
        self._states[name] = "open"
        return Answer(201, {"id": name})


class Redirect(Substitute):
    """Sends all requests to one server, without the coordinator's token and certificates."""

    def __init__(self, url: str) -> None:
        self._url = url

    def ask(self, server: str, path: str, body: str | None, timeout: float) -> Answer:
        with contextlib.closing(Api(None, None)) as api:
            return api.ask(self._url, path, body, timeout)


@contextlib.contextmanager
def serve(command: list[str], databases: Mapping[str, str]) -> Iterator[str]:
    """Runs `quorate tx serve` as the substitute, and yields its URL."""
    with socket.create_server(("127.0.0.1", 0)) as probe:
        address = f"127.0.0.1:{probe.getsockname()[1]}"
    url, until = f"http://{address}", time.monotonic() + _START_SECONDS_MAX
    with Redirect(url) as server, tempfile.TemporaryDirectory() as directory:
        file, log = Path(directory, "databases"), Path(directory, "log")
        file.touch(0o600)
        file.write_text("".join(f"{name} {location}\n" for name, location in databases.items()))
        with log.open("w") as output:
            process = subprocess.Popen([*command, "--http", address, "--databases", file], stdout=output, stderr=output)
        try:
            while server.ask(url, "in-doubt", None, _START_SECONDS_MAX).is_transient:
                if process.poll() is not None or time.monotonic() > until:
                    raise RuntimeError(f"the transaction server has not started: {log.read_text()}")
                time.sleep(0.02)
            yield url
        finally:
            process.terminate()
            process.wait()


def django_databases() -> dict[str, str]:
    """The URLs of the databases in the setting `QUORATE_DATABASES`. During a test, these are the `test_` databases."""
    from django.conf import settings  # noqa: PLC0415
    from django.db import connections  # noqa: PLC0415

    urls = {}
    for alias, name in settings.QUORATE_DATABASES.items():
        wrapper = connections[alias]
        # This fails for an alias that the test has not declared, which may still refer to the real database.
        wrapper.cursor().close()
        if wrapper.vendor == "postgresql":
            urls[name] = _url("postgres", getattr(wrapper.connection, "info"), "dbname")  # noqa: B009
        else:
            source = wrapper.connection
            if not hasattr(source, "unix_socket"):
                source = _mysqlclient_parameters(wrapper.get_connection_params())
            path = getattr(source, "unix_socket", None)
            urls[name] = _url("mysql", source, "db") + (f"?socket={quote(path)}" if path else "")
    return urls


def _mysqlclient_parameters(parameters: Mapping[str, object]) -> object:
    """A connection of mysqlclient does not show its password and socket, so these come from Django's settings."""
    defaults = {"user": "", "password": "", "host": "localhost", "port": 3306, "db": parameters.get("database")}
    return types.SimpleNamespace(**{**defaults, **parameters})


def _url(scheme: str, source: object, database_attribute: str) -> str:
    """Asks the open connection, because the settings lack what comes from the environment or from option files."""
    values = (getattr(source, name) or "" for name in ("user", "password", "host", "port", database_attribute))
    user, password, host, port, name = (quote(one if isinstance(one, bytes) else str(one), safe="") for one in values)
    host = f"[{host.replace('%3A', ':')}]" if "%3A" in host else host
    return f"{scheme}://{user}{password and ':'}{password}@{host}:{port}/{name}"


_START_SECONDS_MAX = 60.0
