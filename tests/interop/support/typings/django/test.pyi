"""Type stubs for `django.test`."""

import unittest
from contextlib import AbstractContextManager

from django.http import HttpResponse

class Client:
    def __init__(self, enforce_csrf_checks: bool = False) -> None: ...
    def post(self, path: str, data: object = None) -> HttpResponse: ...

class AsyncClient:
    async def post(self, path: str) -> HttpResponse: ...

class TransactionTestCase(unittest.TestCase): ...

class TestCase(TransactionTestCase):
    def captureOnCommitCallbacks(self) -> AbstractContextManager[list[object]]: ...

def override_settings(**settings: object) -> AbstractContextManager[None]: ...
