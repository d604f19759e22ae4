"""Recognizes the usual response of a node. Parsing all its headers would take a third of the CPU time of a get."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from ._answers import Answer


def plain_response(data: bytes) -> Answer | None:
    """Returns a complete response with status 200 and a length, if it keeps its connection open; otherwise ``None``."""
    end = data.find(b"\r\n\r\n") + 2
    head, content = data[:end], data[end + 2 :]
    if not head.startswith(b"HTTP/1.1 200 OK\r\n") or not head.isascii():
        return None
    text = head.decode()
    lower = text.lower()
    has_length = f"\r\ncontent-length: {len(content)}\r\n" in lower and lower.count("content-length") == 1
    if not has_length or "-encoding:" in lower or "close" in lower:
        return None
    return Answer(200, _Headers(text, lower), content)


class _Headers(Mapping[str, str]):
    """Searches the head of a response for each name that is requested."""

    __slots__ = ("_lower", "_text")

    def __init__(self, text: str, lower: str) -> None:
        self._text = text
        self._lower = lower

    def __contains__(self, name: object) -> bool:
        return f"\r\n{name}:" in self._lower

    def get(self, name: str, default: Any = None) -> Any:
        """Joins the values of a repeated header with commas."""
        label, value, end = f"\r\n{name}:", None, 0
        while (start := self._lower.find(label, end)) >= 0:
            end = self._lower.find("\r\n", start + 2)
            found = self._text[start + len(label) : end].strip()
            value = found if value is None else f"{value}, {found}"
        return default if value is None else value

    def __getitem__(self, name: str) -> str:
        value: str | None = self.get(name)
        if value is None:
            raise KeyError(name)
        return value

    def __iter__(self) -> Iterator[str]:
        return iter(dict.fromkeys(line.partition(":")[0] for line in self._lower.split("\r\n")[1:] if ":" in line))

    def __len__(self) -> int:
        return sum(1 for _ in self)
