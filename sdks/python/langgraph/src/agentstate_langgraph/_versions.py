"""Channel versions. AgentState counts with integers; LangGraph's savers use strings, ``{number}.{suffix}``."""

import random
from collections.abc import Callable
from typing import Any

from langgraph.checkpoint.base import Checkpoint

Version = str | int | float


class _Count(int):
    """A version that started at 1 in this run. It also compares with strings.

    LangGraph requests a channel's first version without naming the thread, whose other versions may be strings.
    """

    def __lt__(self, other: Any) -> bool:
        return as_text(self) < other if isinstance(other, str) else int.__lt__(self, other)

    def __gt__(self, other: Any) -> bool:
        return as_text(self) > other if isinstance(other, str) else int.__gt__(self, other)


def next_version(current: Version | None) -> Version:
    """Returns a later version of the same kind."""
    if isinstance(current, str):
        return f"{as_text(number_of(current) + 1)}.{random.random():016}"
    return _Count((current or 0) + 1) if current is None or isinstance(current, _Count) else current + 1


def number_of(version: Version) -> int:
    return int(version.partition(".")[0] if isinstance(version, str) else version)


def as_text(version: Version) -> str:
    return version if isinstance(version, str) else f"{int(version):032}"


def with_versions(checkpoint: Checkpoint, convert: Callable[[str, Version], Version]) -> Checkpoint:
    """Returns a checkpoint in which each version of a channel is converted."""
    seen = checkpoint.get("versions_seen", {})
    return {
        **checkpoint,
        "channel_versions": {name: convert(name, one) for name, one in checkpoint["channel_versions"].items()},
        "versions_seen": {node: {name: convert(name, one) for name, one in seen[node].items()} for node in seen},
    }


def storable(checkpoint: Checkpoint, *, is_msgpack: bool) -> Checkpoint:
    """Gives the versions that ``next_version`` has started the kind of the others."""
    versions = checkpoint["channel_versions"].values()
    # MessagePack stores a subclass of int as a plain integer.
    if is_msgpack and {int, _Count}.issuperset(map(type, versions)):
        return checkpoint
    seen = [one for node in checkpoint.get("versions_seen", {}).values() for one in node.values()]
    if not any(isinstance(one, _Count) for one in [*versions, *seen]):
        return checkpoint
    kind = as_text if any(isinstance(one, str) for one in versions) else int
    return with_versions(checkpoint, lambda _, one: kind(one) if isinstance(one, _Count) else one)
