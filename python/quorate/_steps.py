"""The steps through which services take part in transactions, and their JSON form."""

from __future__ import annotations

import dataclasses
import decimal
import json
from collections.abc import Mapping


@dataclasses.dataclass(frozen=True)
class Secret:
    """A header value that the servers read from their `--secrets` file."""

    name: str


@dataclasses.dataclass(frozen=True)
class Call:
    """A POST request. The body is any JSON value or `Decimal`. `bytes` are sent unchanged, as encoded JSON."""

    url: str
    body: object = None
    headers: Mapping[str, str | Secret] | None = None


@dataclasses.dataclass(frozen=True)
class Step:
    """A service that takes part in a transaction. Without `confirm` it is a saga step. Times are in seconds."""

    name: str
    attempt: Call
    confirm: Call | None = None
    cancel: Call | None = None
    headers: Mapping[str, str | Secret] | None = None
    timeout: float | None = None
    try_retries: int | None = None
    finish_retries: int | None = None
    retry_interval: float | None = None


def _set_fields(value: Call | Step) -> dict[str, object]:
    return {"try" if name == "attempt" else name: field for name, field in vars(value).items() if field is not None}


def to_json(value: object) -> str:
    """Like `json.dumps`, but a `Decimal` keeps its digits."""
    if isinstance(value, bytes):
        json.loads(value)  # validate, or the bytes could inject fields into the request
        return value.decode()
    if isinstance(value, decimal.Decimal) and value.is_finite():
        return str(value)
    if isinstance(value, (Call, Step, Secret)):
        return to_json({"secret": value.name} if isinstance(value, Secret) else _set_fields(value))
    if isinstance(value, Mapping):
        return "{" + ",".join(f"{json.dumps(str(name))}:{to_json(one)}" for name, one in value.items()) + "}"
    if isinstance(value, (list, tuple)):
        return "[" + ",".join(map(to_json, value)) + "]"
    return json.dumps(value, allow_nan=False)
