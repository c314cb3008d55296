"""Notices when the writes of a transaction in MariaDB or MySQL have had no effect, which no counter there shows."""

from __future__ import annotations

import re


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

    def note_attempt(self, sql: str | bytes) -> None:
        self._has_tried |= bool(_WRITE.match(_normalized(sql)))

    def note_success(self, sql: str | bytes, rows: int) -> None:
        """`rows` is the number of rows that the statement has affected."""
        text = _normalized(sql)
        if savepoint := _SAVEPOINT.fullmatch(text):
            if savepoint["back"]:
                self._count = self._savepoints.get(savepoint["name"], self._count)
            else:
                self._savepoints[savepoint["name"]] = self._count
        elif _SECOND_STATEMENT.search(text) or (rows if _WRITE.match(text) else not _READ.match(text)):
            self._count += 1


def _normalized(sql: str | bytes) -> str:
    text = sql if isinstance(sql, str) else bytes(sql).decode(errors="replace")
    return text.strip().rstrip(";").lower()


_WRITE = re.compile(r"(insert|update|delete|replace)\b")
_READ = re.compile(r"(select|show|release)\b")
_SAVEPOINT = re.compile(r"(savepoint|(?P<back>rollback)(\s+work)?\s+to(\s+savepoint)?)\s+`?(?P<name>\w+)`?")
_SECOND_STATEMENT = re.compile(r";\s*(insert|update|delete|replace|call)\b")
