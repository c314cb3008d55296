"""Tests the fixtures as kazoo users would use them."""

import threading

import pytest
from kazoo.client import KazooClient, KazooState
from kazoo.exceptions import ConnectionLoss
from quorate.testing import Member, Stage, quorate_ensemble, quorate_server, server

__all__ = ["quorate_ensemble", "quorate_server"]


def test_a_session_ends_with_its_nodes(quorate_server: Member) -> None:
    client, other = KazooClient(quorate_server.address), KazooClient(quorate_server.address)
    lost = threading.Event()
    client.add_listener(lambda state: lost.set() if state == KazooState.LOST else None)
    client.start()
    other.start()
    client.create("/mine", b"", ephemeral=True)
    other.create("/stays", b"data")
    quorate_server.expire(client)
    assert lost.wait(20)
    assert other.exists("/mine") is None
    quorate_server.stop()
    quorate_server.start()
    assert other.get("/stays")[0] == b"data"
    client.stop()
    other.stop()


def test_a_write_is_done_and_its_client_does_not_know(quorate_server: Member) -> None:
    client = KazooClient(quorate_server.address)
    client.start()
    quorate_server.lose_next_answer()
    with pytest.raises(ConnectionLoss):
        client.create("/a", b"")
    assert client.retry(client.exists, "/a")
    quorate_server.delay(0.01)
    quorate_server.skip(3600)
    assert client.exists("/a")
    client.stop()


def test_two_of_three_go_on(quorate_ensemble: Stage) -> None:
    client = KazooClient(quorate_ensemble.address)
    client.start(30)
    client.create("/a", b"")
    quorate_ensemble.members[0].stop()
    assert client.retry(client.exists, "/a")
    client.stop()


def test_what_is_wrong_is_said(quorate_server: Member) -> None:
    with pytest.raises(RuntimeError, match="tickTime"), server(tickTime="soon"):
        pass
    with pytest.raises(RuntimeError, match="negative"):
        quorate_server.delay(-1)
