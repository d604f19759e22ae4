"""Timelines, differences, forks, merges and rewinds of namespaces."""

from __future__ import annotations

from datetime import datetime
from typing import Literal

from pydantic import Field

from .models import StoredObject, WireModel
from .options import BatchOptions, CallOptions, PageOptions


class TimedPosition(WireModel):
    """A commit position and its time."""

    commit_seq: int
    """The commit position."""
    ts: str | None
    """The time; ``None`` if the history doesn't contain it."""


class ForkOrigin(WireModel):
    """The origin of a fork."""

    ns: str
    """The namespace that was forked."""
    at_seq: int
    """The commit position of the origin that was copied."""
    commit_seq: int
    """The first commit position of the fork."""


class Timeline(WireModel):
    """The readable history of a namespace. Every position from ``oldest`` to ``newest`` can be read."""

    oldest: TimedPosition
    """The first change at which the namespace can be read."""
    newest: TimedPosition
    """The last change; position 0 if there was none."""
    at: TimedPosition
    """The requested moment, or the present."""
    forked_from: ForkOrigin | None = None
    """Set if the namespace is a fork."""


class DiffOptions(PageOptions, total=False):
    """Options of ``diff``. Set ``from_``, ``with_`` or both. A moment is a commit position or a time."""

    from_: int | datetime | str
    """The moment of the objects in ``before``; 0 for an empty namespace. Default: the present."""
    to: int | datetime | str
    """The moment of the objects in ``after``. Default: the present."""
    with_: str
    """The namespace of the objects in ``after``. Default: the same namespace."""
    prefix: str
    """Compares only objects whose ids start with this text."""


class Difference(WireModel):
    """An object that differs between two moments or namespaces."""

    id: str
    """The id of the object."""
    change: Literal["added", "changed", "removed"]
    """The change from ``before`` to ``after``."""
    before: StoredObject | None
    """``None`` if the object was added."""
    after: StoredObject | None
    """``None`` if the object was removed."""


class ForkOptions(CallOptions, total=False):
    """Options of ``fork``. Without ``at_seq`` and ``at``, it copies the present."""

    at_seq: int
    """Copies the state at this commit position."""
    at: datetime | str
    """Copies the state at this time."""
    idempotency_key: str
    """Identifies the fork, so that a repeated call returns its result. Default: a random key for each call."""


class Fork(WireModel):
    """A completed fork."""

    ns: str
    """The new namespace."""
    from_: str = Field(alias="from")
    """The origin."""
    at_seq: int
    """The commit position of the origin that was copied."""
    commit_seq: int
    """The first commit position of the fork."""
    objects: int
    """The number of copied objects."""
    streams: int
    """The number of copied streams."""


class MergeOptions(BatchOptions, total=False):
    """Options of ``merge``."""

    on_conflict: Literal["fail", "ours", "theirs"]
    """For objects that both sides changed: ``fail`` (the default), keep ``ours``, or take the fork's (``theirs``)."""


class Merge(WireModel):
    """A completed merge."""

    commit_seq: int
    """The commit position of all its changes."""
    added: int
    """The number of created objects."""
    changed: int
    """The number of replaced objects."""
    removed: int
    """The number of deleted objects."""
    conflicts: int
    """The number of conflicts that ``on_conflict`` resolved."""
    streams: int = 0
    """The number of created, changed and deleted streams."""


class RewindOptions(CallOptions, total=False):
    """Options of ``rewind``. Set either ``at_seq`` or ``at``."""

    at_seq: int
    """Returns to the state at this commit position."""
    at: datetime | str
    """Returns to the state at this time."""
    idempotency_key: str
    """Identifies the rewind, so that a repeated call returns its result. Default: a random key for each call."""


class Rewind(WireModel):
    """A completed rewind."""

    at_seq: int
    """The commit position to which the objects have returned."""
    undo_seq: int
    """A rewind to this commit position undoes this one."""
    commit_seq: int
    """The commit position of its last change."""
    added: int
    """The number of objects that exist again."""
    changed: int
    """The number of replaced objects."""
    removed: int
    """The number of deleted objects."""
    expired: int
    """The number of objects that have not returned, because their time to live has ended."""
    stopped_runs: int
    """The number of unfinished runs that it has stopped."""
    streams: list[str]
    """The ids of up to 1,000 streams that have changed since that moment. They stay as they are."""
    more_streams: bool
    """Whether ``streams`` omits some."""
    skipped_threads: list[str]
    """Up to 1,000 LangGraph threads, as ``thread/{id}``, that stay as they are: they would need a deleted stream."""
    more_skipped_threads: bool
    """Whether ``skipped_threads`` omits some."""
