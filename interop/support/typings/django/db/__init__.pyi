"""Type stubs for `django.db`."""

from contextlib import AbstractContextManager

from django.db.backends.base.base import BaseDatabaseWrapper

class _Connections:
    def __getitem__(self, alias: str) -> BaseDatabaseWrapper: ...
    def all(self, initialized_only: bool) -> list[BaseDatabaseWrapper]: ...

connections: _Connections

class transaction:
    @staticmethod
    def atomic(using: str) -> AbstractContextManager[None]: ...

class models:
    class IntegerField: ...

    class Model:
        def __init__(self, **fields: object) -> None: ...
        def save(self, using: str, force_insert: bool) -> None: ...
