"""Notices when the writes of a transaction in MariaDB or MySQL have had no effect, which no counter there shows."""

from __future__ import annotations

import re
from collections.abc import Callable


class Writes:
    def __init__(self) -> None:
        self._has_tried = False
        #: How many statements may have changed rows, and how many had at each savepoint.
        self._count = 0
        self._savepoints: dict[str, int] = {}

    @property
    def are_all_void(self) -> bool:
        """Whether there were writes, and each has failed, has changed no row, or was rolled back."""
        return self._has_tried and not self._count

    def run(self, sql: str | bytes, execute: Callable[[], int]) -> int:
        """Follows one statement. `execute` returns the number of rows that it has affected."""
        text = (sql if isinstance(sql, str) else bytes(sql).decode(errors="replace")).strip().rstrip(";").lower()
        is_write = bool(_WRITE.match(text))
        self._has_tried |= is_write
        rows = execute()
        if savepoint := _SAVEPOINT.fullmatch(text):
            if savepoint["back"]:
                self._count = self._savepoints.get(savepoint["name"], self._count)
            else:
                self._savepoints[savepoint["name"]] = self._count
        elif _SECOND_STATEMENT.search(text) or (rows if is_write else not _READ.match(text)):
            self._count += 1
        return rows


_WRITE = re.compile(r"(insert|update|delete|replace)\b")
_READ = re.compile(r"(select|show|release)\b")
_SAVEPOINT = re.compile(r"(savepoint|(?P<back>rollback)(\s+work)?\s+to(\s+savepoint)?)\s+`?(?P<name>\w+)`?")
_SECOND_STATEMENT = re.compile(r";\s*(insert|update|delete|replace|call)\b")
