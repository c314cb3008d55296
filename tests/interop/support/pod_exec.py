"""A stand-in for `pods/exec` of the Kubernetes API server: a WebSocket with the subprotocol v4.channel.k8s.io."""

import base64
import contextlib
import hashlib
import http.client
import io
import json
import os
import pathlib
import select
import socket
import ssl
import struct
import subprocess
import threading
import urllib.parse
from collections.abc import Callable, Iterator, Sequence

from chart import run
from lab import Host

# Takes the pod, the container and the command. Returns the command to run, or None to refuse it.
Resolver = Callable[[str, str, Sequence[str]], Sequence[str | pathlib.Path] | None]

TOKEN = "account-token"
# From RFC 6455.
ACCEPT_SUFFIX = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
FINAL, BINARY, PING, PONG = 0x80, 2, 9, 10
STDOUT, STDERR, STATUS = b"\1", b"\2", b"\3"
SHORT_LENGTH_MAX = 125


@contextlib.contextmanager
def serving_exec(host: Host, account: pathlib.Path, namespace: str, resolve: Resolver) -> Iterator[list[str]]:
    """Serves one request. Writes a service account's files to `account`, and yields the variables of a pod."""
    account.mkdir(exist_ok=True)
    key, certificate = account.with_suffix(".key"), account / "ca.crt"
    names = ("-subj", "/CN=api", "-addext", f"subjectAltName=IP:{host.address}")
    run("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", *names, "-keyout", key, "-out", certificate)
    (account / "token").write_text(TOKEN)
    (account / "namespace").write_text(namespace)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    with context.wrap_socket(host.socket(), server_side=True) as listener:
        listener.bind((host.address, 0))
        listener.listen()
        threading.Thread(target=_serve, args=(listener, namespace, resolve), daemon=True).start()
        yield [f"KUBERNETES_SERVICE_HOST={host.address}", f"KUBERNETES_SERVICE_PORT={listener.getsockname()[1]}"]


def _serve(listener: socket.socket, namespace: str, resolve: Resolver) -> None:
    with listener.accept()[0] as stream, stream.makefile("rb") as reader:
        path, _, text = reader.readline().decode().split()[1].partition("?")
        headers, query = http.client.parse_headers(reader), urllib.parse.parse_qs(text)
        pod = path.removeprefix(f"/api/v1/namespaces/{namespace}/pods/").removesuffix("/exec")
        command = resolve(pod, query["container"][0], query["command"])
        if command is None or headers["Authorization"] != f"Bearer {TOKEN}":
            stream.sendall(b"HTTP/1.1 403 Forbidden\r\n\r\n")
            return
        digest = hashlib.sha1((headers["Sec-WebSocket-Key"] + ACCEPT_SUFFIX).encode(), usedforsecurity=False).digest()
        stream.sendall(
            b"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
            b"Sec-WebSocket-Protocol: v4.channel.k8s.io\r\nSec-WebSocket-Accept: %s\r\n\r\n" % base64.b64encode(digest)
        )
        # The client may leave without waiting for the status.
        with contextlib.suppress(OSError, EOFError):
            _run_command(stream, reader, command)


def _run_command(stream: socket.socket, reader: io.BufferedReader, command: Sequence[str | pathlib.Path]) -> None:
    pipe = subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=pipe) as process:
        if not (process.stdin and process.stdout and process.stderr):
            raise ValueError(command)
        channels = {process.stdout.fileno(): STDOUT, process.stderr.fileno(): STDERR}
        while channels:
            for ready in select.select([stream.fileno(), *channels], [], [])[0]:
                if ready == stream.fileno():
                    _receive(stream, reader, process.stdin.fileno())
                elif data := os.read(ready, 32 << 10):
                    _send(stream, BINARY, channels[ready] + data)
                else:
                    del channels[ready]
    status = {"status": "Failure" if process.returncode else "Success", "message": f"exit code {process.returncode}"}
    _send(stream, BINARY, STATUS + json.dumps(status).encode())


def _receive(stream: socket.socket, reader: io.BufferedReader, stdin: int) -> None:
    """Handles one frame. The client sends only short ones, each in a TLS record of its own."""
    header = reader.read(6)
    if not header:
        raise EOFError
    opcode, length, mask = header[0] & ~FINAL, header[1] & 0x7F, header[2:]
    payload = bytes(byte ^ mask[at % 4] for at, byte in enumerate(reader.read(length)))
    if opcode == PING:
        _send(stream, PONG, payload)
    else:
        os.write(stdin, payload[1:])


def _send(stream: socket.socket, opcode: int, payload: bytes) -> None:
    size = len(payload)
    length = bytes([size]) if size <= SHORT_LENGTH_MAX else struct.pack("!BH", SHORT_LENGTH_MAX + 1, size)
    stream.sendall(bytes([FINAL | opcode]) + length + payload)
