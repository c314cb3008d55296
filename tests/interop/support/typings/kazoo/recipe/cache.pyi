from collections.abc import Callable

from kazoo.client import KazooClient
from kazoo.protocol.states import ZnodeStat

class TreeCache:
    def __init__(self, client: KazooClient, path: str) -> None: ...
    def start(self) -> None: ...
    def close(self) -> None: ...
    def listen(self, listener: Callable[[TreeEvent], object]) -> Callable[[TreeEvent], object]: ...

class TreeEvent(tuple[int, NodeData | None]):
    NODE_ADDED: int
    NODE_UPDATED: int
    NODE_REMOVED: int
    CONNECTION_SUSPENDED: int
    CONNECTION_RECONNECTED: int
    CONNECTION_LOST: int
    INITIALIZED: int
    @property
    def event_type(self) -> int: ...
    @property
    def event_data(self) -> NodeData | None: ...

class NodeData(tuple[str, bytes, ZnodeStat]):
    @property
    def path(self) -> str: ...
    @property
    def data(self) -> bytes: ...
    @property
    def stat(self) -> ZnodeStat: ...
