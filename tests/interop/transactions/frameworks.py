"""Runs a function inside a request of Django or FastAPI, or inside a test. Its exception reaches the caller."""

from __future__ import annotations

import contextlib
import unittest
from collections.abc import Awaitable, Callable, Iterator, Sequence

import fastapi
import httpx
from django.http import HttpResponse
from django.test import Client, override_settings
from django.urls import path
from quorate import testing, tx
from quorate.django import atomic_request

MIDDLEWARE = "quorate.django.AtomicRequestsMiddleware"


def site(view: object, coordinator: object, middleware: Sequence[str]) -> contextlib.AbstractContextManager[None]:
    """The settings of a site with one view."""
    urls = type("Urls", (), {"urlpatterns": [path("", view)]})
    return override_settings(ROOT_URLCONF=urls, MIDDLEWARE=middleware, QUORATE_COORDINATOR=coordinator)


def in_django(form: str, coordinator: tx.Coordinator, work: Callable[[tx.Transaction], None]) -> None:
    """`form` names the middleware, the decorator or both."""
    blocks = []

    class Recorder:
        @contextlib.contextmanager
        def transaction(self, key: str | None, **times: float) -> Iterator[tx.Transaction]:
            with coordinator.transaction(key=key, **times) as block:
                blocks.append(block)
                yield block

    def view(_: object) -> HttpResponse:
        work(*blocks)
        return HttpResponse()

    with site(atomic_request(view) if "decorator" in form else view, Recorder(), [MIDDLEWARE] * ("middleware" in form)):
        assert Client().post("/").status_code == 200


async def in_fastapi(work: Callable[[], Awaitable[None]]) -> None:
    app = fastapi.FastAPI()
    app.post("/", response_model=None)(work)
    async with httpx.AsyncClient(transport=httpx.ASGITransport(app)) as client:
        assert (await client.post("http://test/")).status_code == 200


def in_test_mode(work: Callable[[], None]) -> None:
    def test() -> None:
        with testing.without_server():
            work()

    unittest.FunctionTestCase(test).debug()
