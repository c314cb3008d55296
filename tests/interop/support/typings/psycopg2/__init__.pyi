"""Type stubs for psycopg2. The scripts use only the methods that it shares with psycopg."""

from psycopg import Connection

class Error(Exception): ...

def connect(dsn: str, *, options: str = ...) -> Connection: ...
