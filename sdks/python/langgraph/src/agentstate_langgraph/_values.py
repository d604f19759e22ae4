"""Splits a serialized channel value, so that a version shares its beginning with the previous one.

The stored format names three pieces, and a value is their concatenation:

- ``head``: the first bytes, which are in the description of the value.
- ``parts``: immutable objects, which versions share.
- ``tail``: the remaining bytes, which are in the checkpoint.
"""

from binascii import a2b_base64, b2a_base64
from collections.abc import Iterator
from typing import NamedTuple, TypedDict

from ._ids import digest, segment

# MessagePack puts the length of a list first, so the first bytes change with every version.
_HEAD_BYTES = 8
# Sharing fewer bytes saves less than the reference to them costs.
_MIN_SHARED_BYTES = 256
# This many parts of one level are merged, so a value has a logarithmic number of parts.
_PARTS_PER_LEVEL = 8
# The end of a value stays in its checkpoint up to this size, so most steps store no part.
_TAIL_BYTES = 4_096

Serialized = tuple[str, bytes]
Part = tuple[str, int, int, int]
"""The key of a stored object, the number of its bytes that are used, its size, and how often it was merged."""


class Layout(TypedDict):
    """The description of a channel's value in a checkpoint."""

    channel: str
    version: str
    type: str
    head: str
    parts: list[Part]
    tail: int
    """Its length in bytes."""


class Value(NamedTuple):
    layout: Layout
    content: bytes

    @property
    def tail(self) -> bytes:
        return self.content[len(self.content) - self.layout["tail"] :]

    @property
    def is_settled(self) -> bool:
        """Whether its tail is short enough to be repeated in every checkpoint while the value doesn't change."""
        return self.layout["tail"] <= _MIN_SHARED_BYTES


def split(
    channel: str, version: str, serialized: Serialized, previous: Value | None, *, settle: bool = False
) -> tuple[Value, tuple[str, bytes] | None]:
    """Returns a new version, and the key and content of the part that must be stored for it, if any."""
    content = serialized[1]
    parts = _shared_parts(previous, content) if previous and previous.layout["parts"] else []
    tail = max(0, len(content) - _HEAD_BYTES - sum(part[1] for part in parts))
    head = b2a_base64(content[:_HEAD_BYTES], newline=False).decode()
    layout = Layout(channel=channel, version=version, type=serialized[0], head=head, parts=parts, tail=tail)
    if tail <= _TAIL_BYTES and not settle:
        return Value(layout, content), None
    level = 0
    while len(parts) >= _PARTS_PER_LEVEL - 1 and parts[1 - _PARTS_PER_LEVEL][3] == level:
        del parts[1 - _PARTS_PER_LEVEL :]
        level += 1
    added = content[_HEAD_BYTES + sum(part[1] for part in parts) :]
    # Two branches of a thread can have different values with the same version.
    key = f"{segment(version)}/{digest(added)}"
    parts.append((key, len(added), len(added), level))
    return Value({**layout, "tail": 0}, content), (key, added)


def join(layout: Layout, contents: Iterator[bytes], tail: bytes) -> Value:
    """Rebuilds a value from the next contents, one for each of its parts."""
    used = [next(contents)[: part[1]] for part in layout["parts"]]
    return Value({**layout, "tail": len(tail)}, b"".join([a2b_base64(layout["head"]), *used, tail]))


def _shared_parts(previous: Value, content: bytes) -> list[Part]:
    remaining = _common_length(previous.content, content)
    if remaining < _MIN_SHARED_BYTES:
        return []
    parts = []
    for key, before, size, level in previous.layout["parts"]:
        used = min(before, remaining)
        # A read fetches whole parts. This rule limits it to twice the size of the value.
        if used * 2 <= size:
            break
        parts.append((key, used, size, level))
        remaining -= used
    return parts


def _common_length(a: bytes, b: bytes) -> int:
    """Counts the equal bytes after the head. Bisects, because native comparisons are much faster than a loop."""
    view = memoryview(b)
    low, high = _HEAD_BYTES, min(len(a), len(b))
    # Most versions only append.
    if low < high and a.startswith(view[low:high], low):
        low = high
    while low < high:
        middle = (low + high + 1) // 2
        if a.startswith(view[low:middle], low):
            low = middle
        else:
            high = middle - 1
    return low - _HEAD_BYTES
