"""The JSON form of values and filters."""

import dataclasses
import json
import re
from collections.abc import Mapping, Set
from enum import Enum
from typing import Any, NoReturn

from pydantic_core import to_jsonable_python

# The server and the client's parser both limit the nesting, and a request adds some levels.
_BODY_DEPTH = 128
_SURROGATE = re.compile("[\ud800-\udfff]")


def as_json(value: object, what: str) -> Any:
    """Returns a copy with only the types of JSON: tuples become lists, and times or UUIDs become strings."""

    def refuse(number: str) -> NoReturn:
        raise ValueError(f"{what} contains {number}, which is not a JSON number; use None or a string")

    try:
        text = json.dumps(value, default=to_jsonable_python)
    except TypeError:
        # `default` doesn't apply to keys.
        text = json.dumps(to_jsonable_python(value))
    return json.loads(text, parse_constant=refuse)


def plain(value: Any) -> Any:
    """Converts any value to JSON for a reader: objects become their fields, and values without fields their text."""
    if isinstance(value, Enum):
        return plain(value.value)
    if value is None or isinstance(value, (str, int, float)):
        return value
    if isinstance(value, Mapping):
        keys = (plain(key) for key in value)
        names = (key if isinstance(key, str) else json.dumps(key) for key in keys)
        return dict(zip(names, map(plain, value.values()), strict=True))
    if isinstance(value, (list, tuple)):
        return [plain(one) for one in value]
    if isinstance(value, Set):
        return sorted(map(plain, value), key=json.dumps)
    if dataclasses.is_dataclass(value):
        return {field.name: plain(getattr(value, field.name)) for field in dataclasses.fields(value)}
    fields = None if callable(value) else getattr(value, "__dict__", None)
    return plain(fields) if fields else str(value)


def json_text(value: object) -> str:
    """Returns compact JSON. Escapes lone surrogates, which the server rejects."""
    return _SURROGATE.sub(lambda match: f"\\u{ord(match[0]):x}", _compact(value))


def json_bytes(value: object) -> int:
    return len(json_text(value).encode())


def fits_a_body(value: object) -> bool:
    """Whether the server accepts this JSON value as a part of a request, apart from its size."""
    level = [value]
    for _ in range(_BODY_DEPTH):
        containers = [one.values() if isinstance(one, dict) else one for one in level if isinstance(one, (dict, list))]
        level = [member for container in containers for member in container]
        if not level:
            return is_well_formed(_compact(value))
    return False


def is_well_formed(text: str) -> bool:
    return text.isascii() or not _SURROGATE.search(text)


def well_formed(text: str) -> str:
    """Replaces each half of a character, which embedding models reject."""
    return text if text.isascii() else _SURROGATE.sub("\ufffd", text)


def _compact(value: object) -> str:
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"))
