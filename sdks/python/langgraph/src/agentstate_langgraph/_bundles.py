"""Bundles are objects with copies of the parts of a thread's newest checkpoint.

Their ids follow that of the summary, so one query loads the thread.
"""

from collections.abc import Mapping, Sequence

from ._ids import summary_id
from ._thread_objects import Operation

BUNDLE = "langgraph.bundle"
# New parts go to the small bundle. The large one is written only when the small one is full.
_SMALL_BYTES = 16 * 1024
_LARGE_BYTES = 128 * 1024

Bundles = tuple[frozenset[str], frozenset[str]]
"""The ids of the parts in the small and in the large bundle."""
NO_BUNDLES: Bundles = (frozenset(), frozenset())


def bundle_ids(thread_id: str) -> list[str]:
    return [f"{summary_id(thread_id)}{number}" for number in "01"]


def fit_into_bundles(parts: Mapping[str, str]) -> bool:
    return _size(parts) <= _LARGE_BYTES


def rebundled(thread_id: str, stored: Bundles, parts: Mapping[str, str]) -> tuple[Bundles, Sequence[Operation]]:
    """Returns bundles that have the ``data`` of all these parts, and the puts that store them."""
    recent = {id: data for id, data in parts.items() if id not in stored[1]}
    if recent.keys() <= stored[0]:
        return stored, ()
    small, large = bundle_ids(thread_id)
    if _size(recent) <= _SMALL_BYTES:
        return (frozenset(recent), stored[1]), [_put(small, recent)]
    return (frozenset(), frozenset(parts)), [_put(small, {}), _put(large, parts)]


def _put(id: str, parts: Mapping[str, str]) -> Operation:
    return {"op": "put", "id": id, "type": BUNDLE, "body": {"ids": list(parts), "data": list(parts.values())}}


def _size(parts: Mapping[str, str]) -> int:
    return sum(len(id) + len(data) for id, data in parts.items())
