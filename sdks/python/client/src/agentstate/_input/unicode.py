"""Text with lone surrogates, which UTF-8 can't encode. JSON from a program that cut an emoji in half contains them."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from pydantic_core import to_jsonable_python

from ..errors import ConfigurationError


def well_formed(text: str) -> str:
    """Joins the halves of each character, and replaces a half without its other half with U+FFFD."""
    return text if text.isascii() else text.encode("utf-16-le", "surrogatepass").decode("utf-16-le", "replace")


def ends_inside_character(text: str) -> bool:
    """Whether a text ends with the first half of a character."""
    return "\ud800" <= text[-1:] <= "\udbff"


def beginning_of(text: str, size: int) -> str:
    """Returns the complete characters of a text that fit into a number of bytes of UTF-8."""
    return well_formed(text[:size]).encode()[:size].decode(errors="ignore")


def check_characters(id: object) -> None:
    """Refuses an id with a surrogate: with a replacement character, different ids would name the same object."""
    try:
        str(id).encode()
    except UnicodeEncodeError:
        raise ConfigurationError(f"{id!r} contains half of a character; use another id") from None


def is_surrogate_error(error: ValueError) -> bool:
    """Whether an encoder has failed because of a surrogate. Pydantic keeps only the text of that error."""
    return "surrogates not allowed" in str(error)


def well_formed_json(content: Any, encode: Callable[[Any], bytes]) -> bytes:
    """Encodes a value as JSON, with U+FFFD in place of lone surrogates."""
    try:
        return encode(content)
    except ValueError as error:
        if not is_surrogate_error(error):
            raise
    return encode(_repaired(content))


def _repaired(value: Any) -> Any:
    if isinstance(value, str):
        return well_formed(value)
    if isinstance(value, Mapping):
        return {well_formed(key) if isinstance(key, str) else key: _repaired(one) for key, one in value.items()}
    if isinstance(value, (list, tuple)):
        return [_repaired(one) for one in value]
    if value is None or isinstance(value, (int, float)):
        return value
    return _repaired(to_jsonable_python(value))
