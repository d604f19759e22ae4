"""JSON has no bytes. Those that are UTF-8 are stored as text, and a result gets them back. Others are refused."""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Any

from ...._calls import json_of

Path = Sequence[str | int]


def paths_of_bytes(value: Any, path: Path = ()) -> Iterator[Path]:
    """A model restores its own fields."""
    if isinstance(value, (bytes, bytearray)):
        yield path
    elif isinstance(value, (dict, list, tuple)):
        is_list = not isinstance(value, dict)
        for key, member in value.items() if isinstance(value, dict) else enumerate(value):
            if isinstance(member, (bytes, bytearray, dict, list, tuple)):
                yield from paths_of_bytes(member, [*path, key if type(key) is str or is_list else _stored_key(key)])


def _stored_key(key: Any) -> str:
    stored: str = next(iter(json.loads(json_of({key: 0}))))
    return stored


def with_bytes(value: Any, paths: Sequence[Path]) -> Any:
    """Restores the bytes of a stored value, in place. TypeScript stores a buffer as ``{type, data}``."""
    root = {"value": value}
    for path in paths:
        *steps, key = ["value", *path]
        holder: Any = root
        # Clients can write results.
        with suppress(LookupError, TypeError):
            for step in steps:
                holder = holder[step]
            stored = holder[key]
            holder[key] = stored.encode() if isinstance(stored, str) else bytes(stored["data"])
    return root["value"]
