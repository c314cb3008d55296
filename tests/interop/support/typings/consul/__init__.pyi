from typing import Literal, NotRequired, TypedDict, overload

class ConsulException(Exception): ...

class _Service(TypedDict):
    ID: str
    Service: str
    Port: int

class _Entry(TypedDict):
    Service: _Service

class Check:
    @staticmethod
    def ttl(ttl: str) -> dict[str, str]: ...

class _AgentService:
    def register(
        self,
        name: str,
        service_id: str | None = None,
        address: str | None = None,
        port: int | None = None,
        tags: list[str] | None = None,
        check: dict[str, str] | None = None,
    ) -> bool: ...
    def deregister(self, service_id: str) -> bool: ...
    def maintenance(self, service_id: str, enable: str, reason: str | None = None) -> bool: ...

class _AgentCheck:
    def ttl_pass(self, check_id: str, notes: str | None = None) -> bool: ...
    def ttl_fail(self, check_id: str, notes: str | None = None) -> bool: ...

class _Agent:
    service: _AgentService
    check: _AgentCheck
    def members(self, wan: bool = False) -> list[dict[str, object]]: ...

class _Health:
    def service(
        self, service: str, index: str | None = None, wait: str | None = None, passing: bool | None = None
    ) -> tuple[str, list[_Entry]]: ...

class _Catalog:
    def services(self, index: str | None = None, wait: str | None = None) -> tuple[str, dict[str, list[str]]]: ...

class _Key(TypedDict):
    Key: str
    Value: bytes | None
    Flags: int
    Session: NotRequired[str]
    LockIndex: int
    ModifyIndex: int

class _KV:
    # Returns None instead of the entry if the key does not exist.
    @overload
    def get(self, key: str, index: str | None = None, wait: str | None = None) -> tuple[str, _Key]: ...
    @overload
    def get(
        self, key: str, index: str | None = None, *, recurse: Literal[True], wait: str | None = None
    ) -> tuple[str, list[_Key]]: ...
    @overload
    def get(self, key: str, *, keys: Literal[True], separator: str | None = None) -> tuple[str, list[str]]: ...
    def put(
        self,
        key: str,
        value: str | bytes | None,
        cas: int | None = None,
        flags: int | None = None,
        acquire: str | None = None,
        release: str | None = None,
    ) -> bool: ...
    def delete(self, key: str, recurse: bool | None = None, cas: int | None = None) -> bool: ...

class _Session(TypedDict):
    ID: str
    Name: str

class _Sessions:
    def create(self, name: str | None = None, *, lock_delay: int = 15, ttl: int | None = None) -> str: ...
    def destroy(self, session_id: str) -> bool: ...
    def renew(self, session_id: str) -> _Session: ...
    def info(self, session_id: str) -> tuple[str, _Session | None]: ...
    def list(self) -> tuple[str, list[_Session]]: ...

class _Result(TypedDict):
    KV: _Key

class _Txn:
    def put(self, payload: list[dict[str, dict[str, str]]]) -> dict[Literal["Results"], list[_Result]]: ...

class Consul:
    agent: _Agent
    health: _Health
    catalog: _Catalog
    kv: _KV
    session: _Sessions
    txn: _Txn
    def __init__(self, host: str = "127.0.0.1", port: int = 8500) -> None: ...
