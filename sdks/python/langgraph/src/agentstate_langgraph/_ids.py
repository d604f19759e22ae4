"""The ids of stored objects; see FORMAT.md of the TypeScript package."""

import hashlib
import re
from base64 import urlsafe_b64encode
from collections.abc import Sequence
from functools import lru_cache
from typing import NamedTuple
from urllib.parse import quote

from ._json import is_well_formed

# Four segments and a digest fit into the 512 bytes of an id.
_SEGMENT_CHARACTERS = 100
ID_BYTES = 512
# Leaves room for a digest, a key, and the rest of the id of a part.
_LEADING_CHARACTERS = 352
_PART_SUFFIX_CHARACTERS = 32
_NEEDS_NO_ESCAPE = re.compile(rf"[\w.~-]{{0,{_SEGMENT_CHARACTERS}}}", re.ASCII)


def digest(content: bytes) -> str:
    """Returns 132 bits of the SHA-256 digest."""
    return urlsafe_b64encode(hashlib.sha256(content).digest())[:22].decode()


@lru_cache(maxsize=256, typed=True)
def segment(name: object) -> str:
    """Returns the part of an id for a name in a thread. Bodies repeat these names, so they must be well-formed."""
    if type(name) is str and _NEEDS_NO_ESCAPE.fullmatch(name):
        return name
    if not is_well_formed(str(name)):
        raise ValueError(f"the name {name!r} has half of a character (a lone surrogate); cut it elsewhere")
    return _escape(name)


def _escape(name: object) -> str:
    """Turns any name into a short part of an id, without separators. A long name becomes ``+`` and its digest."""
    if name is None:
        raise ValueError("an id, key or namespace label is None; pass a string")
    escaped = quote(str(name), safe="", errors="surrogatepass")
    return f"+{digest(escaped.encode())}" if len(escaped) > _SEGMENT_CHARACTERS else escaped


def namespace_prefix(labels: Sequence[str]) -> str:
    return "/".join(["item", *map(_escape, labels), ""])


def leading_labels(labels: Sequence[str]) -> Sequence[str]:
    """Returns the labels that begin the ids of all items at or below a namespace."""
    count = len(labels)
    while len(namespace_prefix(labels[:count])) > _LEADING_CHARACTERS:
        count -= 1
    return labels[:count]


def item_prefix(labels: Sequence[str], key: str, room: int = 1) -> str:
    """Returns the prefix of an item's objects. If it leaves no room for the rest of an id, a digest shortens it."""
    namespace, name = namespace_prefix(labels), f":{_escape(key)}:"
    if len(namespace) + len(name) + room <= ID_BYTES:
        return namespace + name
    return f"{namespace_prefix(leading_labels(labels))}+{digest(namespace.encode())}+/{name}"


def part_prefix(labels: Sequence[str], key: str) -> str:
    return f"{item_prefix(labels, key, _PART_SUFFIX_CHARACTERS)}p"


def thread_prefix(thread_id: str) -> str:
    return f"thread/{segment(thread_id)}/"


def record_id(thread_id: str) -> str:
    """The server's record of a thread. It sorts after the other objects, so that a deletion removes it last."""
    return f"{thread_prefix(thread_id)}~"


@lru_cache(maxsize=256, typed=True)
def summary_id(thread_id: str) -> str:
    """Sorts after the checkpoints of the root graph, so a query for the newest one also returns the summary."""
    return f"{thread_prefix(thread_id)}c//~"


def renewal_id(thread_id: str) -> str:
    return f"{thread_prefix(thread_id)}r"


def stream_prefix(thread_id: str) -> str:
    return f"{thread_prefix(thread_id)}x/"


@lru_cache(maxsize=256, typed=True)
def _prefix(thread_id: str, kind: str, *names: str) -> str:
    return "/".join([f"{thread_prefix(thread_id)}{kind}", *map(segment, names), ""])


class Scope(NamedTuple):
    """The checkpoints of one graph or subgraph in a thread."""

    thread_id: str
    checkpoint_ns: str

    def checkpoints(self, checkpoint_id: str | None = None) -> str:
        """Returns the prefix of all checkpoints, or the id of one, which is also the prefix of its writes."""
        prefix = _prefix(self.thread_id, "c", self.checkpoint_ns)
        # "!" sorts before all characters of a segment.
        return f"{prefix}{segment(checkpoint_id)}!" if checkpoint_id else prefix

    def values(self, channel: str | None = None) -> str:
        """Returns the prefix of all values, or of those of one channel."""
        if channel is None:
            return _prefix(self.thread_id, "v", self.checkpoint_ns)
        return _prefix(self.thread_id, "v", self.checkpoint_ns, channel)
