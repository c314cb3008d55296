"""Type stubs for the parts of mysqlclient that tests/interop/transactions uses. Its connections resemble PyMySQL's."""

from pymysql import Connection

class Error(Exception): ...

def connect(*, unix_socket: str, user: str, database: str, autocommit: bool = False) -> Connection: ...
