"""Refuses the floats that JSON can't represent."""

from __future__ import annotations

import json
from typing import Any, NoReturn

from pydantic import TypeAdapter
from pydantic_core import to_json

from ..errors import ConfigurationError

_ANY: TypeAdapter[Any] = TypeAdapter(Any)


def finite_json(value: object) -> bytes:
    """Returns the JSON of a value, unless it contains NaN or an infinity."""
    content = to_json(value)
    is_suspect = b"null" in content or b"NaN" in content or b"Infinity" in content
    return refuse_non_finite(value, content) if is_suspect else content


def refuse_non_finite(value: object, content: bytes) -> bytes:
    """Returns `content`, the JSON of `value`, unless `value` contains NaN or an infinity."""
    _refuse_constants(content)
    if b"null" in content:
        # A pydantic model writes these floats as null. As plain data, they keep their names.
        try:
            plain = to_json(_ANY.dump_python(value, warnings=False), serialize_unknown=True, bytes_mode="base64")
        except ValueError:
            # The value needs a serializer of the caller, which has already produced `content`.
            return content
        _refuse_constants(plain)
    return content


def _refuse_constants(content: bytes) -> None:
    if b"NaN" in content or b"Infinity" in content:
        json.loads(content, parse_constant=_refuse, parse_int=str)


def _refuse(name: str) -> NoReturn:
    raise ConfigurationError(f"{name} is not a JSON number; use None or a string")
