"""The content of streams: how values are sent and read. It depends on the content type."""

from __future__ import annotations

import json
from typing import Any, Literal

from pydantic_core import to_json, to_jsonable_python

from .._input.numbers import refuse_non_finite
from .._input.unicode import is_surrogate_error
from ..errors import ConfigurationError, ProtocolError

Kind = Literal["json", "text", "bytes"]


def content_kind(content_type: str) -> Kind:
    """Returns how the content of a stream is written and read."""
    media_type = content_type.split(";", 1)[0].strip().lower()
    if media_type == "application/json":
        return "json"
    return "text" if media_type.startswith("text/") else "bytes"


def json_bytes(data: Any) -> bytes:
    """Encodes a message of a JSON stream. An escape keeps half of a character, which the next message may complete."""
    try:
        content = to_json(data)
    except ValueError as error:
        if not is_surrogate_error(error):
            raise
        content = json.dumps(data, default=to_jsonable_python, separators=(",", ":")).encode()
    return refuse_non_finite(data, content)


def encoded(data: Any, kind: Kind) -> bytes | str:
    """Converts a value to the bytes that a stream of this kind stores. Text stays text: its end may be cut."""
    if kind == "json":
        return json_bytes(data)
    if isinstance(data, str):
        return data
    if isinstance(data, (bytes, bytearray, memoryview)):
        return bytes(data)
    raise ConfigurationError(
        "the stream takes strings and bytes; create it with the content type application/json for other values"
    )


def values_of(content: bytes) -> list[Any]:
    """Parses the content of a JSON stream, an array."""
    try:
        values = json.loads(content)
    except ValueError:
        values = None
    if isinstance(values, list):
        return values
    raise ProtocolError("the content of the stream is not a JSON array; check that the endpoint is an AgentState node")


def complete_length(content: bytes) -> int:
    """Returns the length of the complete characters at the beginning of UTF-8 text: at most 3 bytes less than all."""
    for back in range(1, min(3, len(content)) + 1):
        byte = content[-back]
        if byte < 0x80:
            break
        if byte >= 0xC0:
            needed = 4 if byte >= 0xF0 else 3 if byte >= 0xE0 else 2
            return len(content) - back if needed > back else len(content)
    return len(content)
