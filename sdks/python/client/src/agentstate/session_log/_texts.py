"""Turns names, items and messages into strings that the server accepts."""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Mapping, Sequence
from typing import Literal, NamedTuple

SessionStatus = Literal["idle", "waiting", "failed"]
"""``waiting``: the last run needs an approval or other input. ``failed``: it has ended with an error."""

_PREVIEW_CHARACTERS = 200
_SEARCHED_CHARACTERS = 32_768
# The server rejects lone surrogates, and a control character takes six bytes of a request.
_UNREADABLE = re.compile("[\0-\x08\x0b-\x1f\ud800-\udfff]")


class Message(NamedTuple):
    """The readable form of an item, for lists and searches."""

    role: str
    """For example ``user``, ``assistant`` or ``tool``."""
    text: str
    """In a ``SessionSummary``, only the first 200 characters."""


def segment(name: str) -> str:
    """Turns any name into a distinct segment of an id. Short, plain names stay readable."""
    if not isinstance(name, str):
        raise TypeError(f"a session id or project key is {name!r}; pass a string")
    if re.fullmatch(r"[\w.:@-]{1,120}", name, re.ASCII):
        return name
    return "~" + hashlib.sha256(name.encode("utf-16-le", "surrogatepass")).hexdigest()


def json_text(value: object) -> str:
    """Returns compact JSON. Escapes lone surrogates, which the server rejects."""
    return json.dumps(value, ensure_ascii=False, separators=(",", ":")).encode("utf-8", "backslashreplace").decode()


def text_of(content: object) -> str:
    """Returns the text of a message's content: a string, or a list of strings and of blocks with a ``text``."""
    blocks = content if isinstance(content, (list, tuple)) else [content]
    texts = (block.get("text") if isinstance(block, Mapping) else block for block in blocks)
    return "\n".join(text for text in texts if isinstance(text, str))


def readable(text: str, characters: int = _PREVIEW_CHARACTERS) -> str:
    return _UNREADABLE.sub(" ", text[:characters])


def preview_of(messages: Sequence[Message]) -> dict[str, str] | None:
    last = next((message for message in reversed(messages) if message.text), None)
    return None if last is None else {"role": readable(last.role), "text": readable(last.text)}


def words_of(messages: Sequence[Message]) -> str:
    return readable("\n".join(text[:_SEARCHED_CHARACTERS] for _, text in messages if text), _SEARCHED_CHARACTERS)
