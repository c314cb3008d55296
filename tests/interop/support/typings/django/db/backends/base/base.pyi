"""Type stubs for Django's connections."""

from collections.abc import Callable
from contextlib import AbstractContextManager

from pymysql import Cursor

class BaseDatabaseWrapper:
    alias: str
    vendor: str
    settings_dict: dict[str, object]
    atomic_blocks: list[object]
    connection: object
    in_atomic_block: bool
    closed_in_transaction: bool
    run_on_commit: list[tuple[object, Callable[[], object], bool]]
    needs_rollback: bool
    wrap_database_errors: AbstractContextManager[None]
    execute_wrappers: list[object]
    def connect(self) -> None: ...
    def get_connection_params(self) -> dict[str, object]: ...
    def get_autocommit(self) -> bool: ...
    def ensure_connection(self) -> None: ...
    def cursor(self) -> Cursor: ...
    def on_commit(self, hook: Callable[[], object]) -> None: ...
    def close(self) -> None: ...
