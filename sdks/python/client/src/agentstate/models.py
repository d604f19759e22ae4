"""Objects, queries and events. Field names are those of the HTTP API; times are RFC 3339 strings."""

from __future__ import annotations

import builtins
from collections.abc import Mapping, Sequence
from datetime import datetime, timezone
from typing import Any, Literal, TypeVar, Union

from pydantic import BaseModel, ConfigDict, TypeAdapter
from typing_extensions import TypedDict

Model = TypeVar("Model")


class WireModel(BaseModel):
    """Base of all models in responses. It keeps fields that this version does not support."""

    model_config = ConfigDict(frozen=True, extra="allow")


class _Change(WireModel):
    by: str | None = None
    """The author: the ``sub`` or ``jti`` of the token or, on a server without keys, the client's ``actor``."""
    trace: str | None = None
    """The W3C ``traceparent`` header of the request."""


class StoredObject(_Change):
    """One version of an object."""

    id: str
    """Unique within its namespace."""
    ns: str
    """Its namespace."""
    type: str = "object"
    """The application's type of the object."""
    body: Any = None
    """Any JSON value."""
    tags: dict[str, str] = {}
    """Key-value pairs for queries and watches."""
    ttl_seconds: int | None = None
    """Seconds until the object expires; ``None`` if it never does."""
    expires_at: str | None = None
    """The time at which the object expires; ``None`` if it never does."""
    parents: list[str] = []
    """The ``commit`` digests of the versions that this one was derived from."""
    commit: str = ""
    """A digest of the content and the parents."""
    commit_seq: int
    """The commit position of this version: strictly increasing within a namespace, never reused."""
    created_seq: int = 0
    """The commit position at which the object was created."""
    merge_order: int = 0
    """Orders the versions of a merge, which share their ``commit_seq``, by their commits in the fork."""
    created_at: str | None = None
    """The time at which the object was created; `None` if an earlier server release wrote the version."""
    not_before: str | None = None
    """The time before which no worker can claim the object; ``None`` if there is none."""
    attempts: int = 0
    """The number of times that the object was claimed."""
    ts: str = ""
    """The commit time of this version."""

    def body_as(self, model: builtins.type[Model]) -> Model:
        """Returns the body as a pydantic model or another type that pydantic can validate."""
        return TypeAdapter(model).validate_python(self.body)


class DeletedVersion(_Change):
    """A deletion in an object's history."""

    deleted: Literal[True]
    """Distinguishes a deletion from a stored version."""
    id: str
    """The id of the deleted object."""
    commit_seq: int
    """The commit position of the deletion."""
    ts: str = ""
    """The commit time."""
    reason: str | None = None
    """Why the object was deleted: ``delete`` (by a client) or ``expired``."""


Version = Union[DeletedVersion, StoredObject]
"""One entry of an object's history: a stored version or a deletion."""


class Deleted(WireModel):
    """The result of a deletion."""

    commit_seq: int
    """The commit position of the deletion."""


class Deletion(WireModel):
    """The result of deleting several objects."""

    deleted: int
    """The number of deleted objects."""
    commit_seq: int
    """The commit position of the deletion."""
    more: bool
    """Whether further objects match; repeat the call to delete them."""


class NamespaceTotals(WireModel):
    """A namespace with its number of objects, and their size as JSON."""

    ns: str
    """The name of the namespace."""
    objects: int
    """The number of objects."""
    bytes: int
    """The size of all objects as JSON, in bytes."""
    history_bytes: int = 0
    """The size of the history in bytes."""
    history_from_seq: int = 0
    """The commit position from which the history is retained."""
    history_retention_seconds: int = 0
    """The age at which history is removed."""
    history_retention_bytes: int = 0
    """The size above which the oldest history is removed."""
    unreachable: bool = False
    """Whether the group of the namespace is unavailable. The sizes may then be outdated."""


class BatchResult(WireModel):
    """The result of a batch."""

    commit_seq: int
    """The commit position of all operations."""
    results: list[Any]
    """The results, in the order of the operations."""


class StreamInfo(WireModel):
    """The state of a stream."""

    content_type: str
    """The content type from its creation."""
    offset: str
    """The offset of its end."""
    closed: bool
    """Whether it is closed, so that nothing will follow."""
    ttl_seconds: int | None = None
    """Seconds without a read or write after which it is deleted; ``None`` if there is no such limit."""
    expires_at: str | None = None
    """The time at which it is deleted; ``None`` if there is none."""


class LeaseRecord(WireModel):
    """The state of a lease on the server."""

    key: str
    """The key of the lease."""
    owner: str
    """The name of the holder."""
    token: int
    """The fencing token. It increases with each new holder."""
    expires_at: str
    """The time at which the lease expires unless it is renewed."""


class ClaimRecord(WireModel):
    """A claimed object and its lease, as the server returns them."""

    object: StoredObject
    lease: LeaseRecord


class _ObjectEvent(_Change):
    ns: str
    """The watched namespace."""
    id: str
    """The id of the changed object."""
    commit_seq: int
    """The commit position of the change."""
    ts: str
    """The commit time."""


class _PositionEvent(WireModel):
    ns: str
    """The watched namespace."""

    @property
    def id(self) -> None:
        """Always ``None``: the event concerns no object."""
        return None

    @property
    def body(self) -> None:
        """Always ``None``: the event concerns no object."""
        return None


class PutEvent(_ObjectEvent):
    """An object was stored."""

    type: Literal["PUT"]
    """The type of the event."""
    object: StoredObject
    """The stored version."""

    @property
    def body(self) -> Any:
        """The body of the object."""
        return self.object.body


class LeaveEvent(_ObjectEvent):
    """An object changed and no longer matches the filter of the watch.

    Only watches with a type, tags or ``where`` yield it.
    """

    type: Literal["LEAVE"]
    """The type of the event."""
    object: StoredObject | None = None
    """The last version that matched. If the watch has not delivered it recently, the client reads it. It is ``None`` if
    that is impossible: the token lacks ``GET``, or the history no longer has the version."""

    @property
    def body(self) -> Any:
        """The body of the object."""
        return None if self.object is None else self.object.body


class DeleteEvent(_ObjectEvent):
    """An object was deleted or has expired."""

    type: Literal["DELETE"]
    """The type of the event."""
    reason: str = "delete"
    """``delete`` (by a client) or ``expired``."""

    @property
    def body(self) -> None:
        """Always ``None``. Defined so that ``event.body`` works without a check of the type."""
        return None


class BookmarkEvent(_PositionEvent):
    """All matching events up to this commit position have been delivered. Requires the option ``bookmarks``."""

    type: Literal["BOOKMARK"]
    """The type of the event."""
    commit_seq: int
    """The commit position that the watch has reached."""


class ResyncEvent(_PositionEvent):
    """The stream was interrupted. Requires the option ``resync="continue"``.

    After ``overflow``, it resumes from ``position``, and no event is lost. After ``compacted``, the missed changes are
    gone from the history; the current state follows as ``PUT`` events, then new changes. A program that keeps a copy
    must rebuild it.
    """

    type: Literal["RESYNC"] = "RESYNC"
    """The type of the event."""
    reason: Literal["overflow", "compacted"]
    """``overflow``: the program reads too slowly. ``compacted``: the next changes are gone from the history."""
    position: int
    """The last delivered commit position; 0 if there was none."""
    first_available: int | None = None
    """With ``compacted``: the oldest commit position still in the history."""


ChangeEvent = Union[PutEvent, LeaveEvent, DeleteEvent]
"""A change in the namespace.

A program that stores the object of each ``PUT`` and removes those of ``LEAVE`` and ``DELETE`` has the result of a query
with the filter of the watch.
"""
WatchEvent = Union[PutEvent, LeaveEvent, DeleteEvent, BookmarkEvent, ResyncEvent]
"""Any event of a watch."""


def removal_of(ns: str, id: str, position: int, is_filtered: bool, last: StoredObject | None = None) -> ChangeEvent:
    """The event for an object that a new initial state lacks.

    It was deleted or, if the filter compares more than ids, possibly changed.
    """
    ts = datetime.now(timezone.utc).isoformat().replace("+00:00", "Z")
    if is_filtered:
        return LeaveEvent(type="LEAVE", ns=ns, id=id, commit_seq=position, ts=ts, object=last)
    return DeleteEvent(type="DELETE", ns=ns, id=id, commit_seq=position, ts=ts)


class PutObject(TypedDict, total=False):
    """An object to store. It replaces any object with the same id; the id is generated if omitted."""

    id: str
    """1 to 512 bytes of UTF-8."""
    type: str
    """The application's type of the object. Default ``object``."""
    body: Any
    """Any JSON value; default ``None``."""
    tags: Mapping[str, str]
    """Key-value pairs for queries and watches, at most 64. Default none."""
    ttl_seconds: int
    """Seconds until the object expires. Default: never."""
    parents: Sequence[str]
    """The ``commit`` digests of the versions that this one is derived from."""
    not_before: str
    """The time before which no worker can claim the object, RFC 3339. Default: none."""
    attempts: int
    """Sets the number of claims, for instance 0 to start over. By default, the object keeps its number."""


class IdRange(TypedDict, total=False):
    """Bounds of object ids, which are ordered by the bytes of their UTF-8."""

    gt: str
    """The id is greater."""
    gte: str
    """The id is greater or equal."""
    lt: str
    """The id is less."""
    lte: str
    """The id is less or equal."""


class Filter(TypedDict, total=False):
    """Conditions on objects. An object must match all of them."""

    tags: Mapping[str, str]
    """Tags that the object must have, with these values."""
    type: str
    """The type that the object must have."""
    prefix: str
    """The prefix of the object ids."""
    id: IdRange
    """A range of object ids."""
    where: Mapping[str, Any]
    """Maps JSON paths in the body, such as ``$.status``, to values or to operators with operands: ``{"gt": 1}``."""


class Query(Filter, total=False):
    """A query: a filter, and the form of its result."""

    fields: Sequence[str]
    """Top-level fields of ``body`` to return. Default: all."""
    order: Literal["id", "-id", "commit_seq", "-commit_seq"]
    """The sort order. Default ``id``."""
    allow_scan: bool
    """Allows a ``where`` that no index covers to read many objects. Default false."""


Patch = Union[Mapping[str, Any], Sequence[Mapping[str, Any]]]
"""A merge patch (RFC 7396) as a mapping, or a JSON patch (RFC 6902) as a list of steps."""
