"""The settings of namespaces and patterns."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Literal

from typing_extensions import TypedDict

from .erasure import DiskShortage
from .models import WireModel


class Quota(TypedDict, total=False):
    """Limits for the live data of one namespace."""

    objects: int | None
    """The number of objects."""
    bytes: int | None
    """The size of objects and streams."""
    streams: int | None
    """The number of streams."""


class NamespaceSettings(TypedDict, total=False):
    """The settings of a namespace or a pattern.

    An omitted one comes from the longest pattern that has it, or is the default.
    """

    regions: Sequence[str] | None
    """The region pin: only nodes in these regions store, serve or transport the data."""
    replicas: int | None
    """The number of voting replicas, 1 to 9."""
    read_replicas: Mapping[str, int] | None
    """Additional replicas that only serve reads, by region."""
    home_region: str | None
    """The region of the leader. Default: it follows the callers."""
    reads: Literal["quorum", "lease"] | None
    """With ``lease``, the leader serves reads without a round trip, and relies on clocks."""
    runs: Literal["open", "protected"] | None
    """With ``protected``, only their routes change runs."""
    max_running: int | None
    """The most runs that are ``running`` at once, across all workers. Default: no limit."""
    max_qps: int | None
    """The requests per second that each node accepts."""
    max_bytes: int | None
    """The maximum size of a request body."""
    quota: Quota | None
    """Limits for the live data."""
    audit: Literal["none", "writes", "all"] | None
    """The requests that the audit log records."""
    history_retention_seconds: int | None
    """The age up to which the history is kept."""
    history_retention_commits: int | None
    """The number of commits for which the history is kept."""
    history_retention_bytes: int | None
    """The maximum size of the history."""
    indexes: Sequence[str] | None
    """The JSON paths that are indexed for queries."""
    search: Mapping[str, Any] | None
    """The text and vector fields for searches."""


class StoredSettings(WireModel):
    """The own settings of a namespace or a pattern, and the state of its data."""

    ns: str
    """The namespace or the pattern."""
    state: str
    """``active``, ``moving`` or ``erasing``. With ``active``, all existing data obeys the settings."""
    under_replicated: bool = False
    """Whether its regions have fewer nodes than it needs replicas."""
    effective: dict[str, Any] | None = None
    """Below a pattern: the settings that apply, including the inherited ones."""
    regions_after_delete: list[str] | None = None
    """The regions to which ``delete_settings`` would move the data and the history; ``None`` for all."""
    waiting_for_disk: list[DiskShortage] = []
    """The disks on which a move or an index lacks space."""
    regions: list[str] | None = None
    """The region pin: only nodes in these regions store, serve or transport the data."""
    replicas: int | None = None
    """The number of voting replicas, 1 to 9."""
    read_replicas: dict[str, int] | None = None
    """Additional replicas that only serve reads, by region."""
    home_region: str | None = None
    """The region of the leader. Default: it follows the callers."""
    reads: str | None = None
    """With ``lease``, the leader serves reads without a round trip, and relies on clocks."""
    runs: str | None = None
    """With ``protected``, only their routes change runs."""
    max_running: int | None = None
    """The most runs that are ``running`` at once, across all workers."""
    max_qps: int | None = None
    """The requests per second that each node accepts."""
    max_bytes: int | None = None
    """The maximum size of a request body."""
    quota: Quota | None = None
    """Limits for the live data."""
    audit: str | None = None
    """The requests that the audit log records."""
    history_retention_seconds: int | None = None
    """The age up to which the history is kept."""
    history_retention_commits: int | None = None
    """The number of commits for which the history is kept."""
    history_retention_bytes: int | None = None
    """The maximum size of the history."""
    indexes: list[str] | None = None
    """The JSON paths that are indexed for queries."""
    search: dict[str, Any] | None = None
    """The text and vector fields for searches."""
