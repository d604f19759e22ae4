"""Erasures and their receipts."""

from __future__ import annotations

from .models import WireModel, _Change


class ErasedNode(WireModel):
    """A node's confirmation that its files are free of the erased data."""

    node: str
    """The name of the node."""
    region: str
    """Its region."""
    erased_at: str
    """The time of the confirmation."""


class DiskShortage(WireModel):
    """A node whose disk has no room for a copy of data."""

    work: str
    """The work that needs the copy, such as ``erasure`` or ``move``."""
    node_id: str
    """The node."""
    missing_bytes: int
    """The additional free space with which the work continues."""


class ErasureReceipt(WireModel):
    """The record of a completed erasure."""

    completed_at: str
    """The time of the completion."""
    nodes: list[ErasedNode]
    """Every node of the cluster."""
    not_covered: list[str]
    """Kinds of places that may still have the data, such as ``backups``."""
    backups_expire_at: str | None = None
    """The time by which the backups lose the data. Absent without backups, or if they never expire."""
    forks: list[str] = []
    """Up to 1,000 namespaces that were forked from this one. Each needs its own erasure."""


class Erasure(_Change):
    """The progress of an erasure."""

    id: str
    """Identifies the erasure within its namespace."""
    ns: str
    """Its namespace."""
    state: str
    """``removing``, ``queued``, ``rewriting`` or ``done``. After ``removing``, no request returns the data."""
    started_at: str
    """The time of the request."""
    objects: int
    """The number of objects that were erased with all their versions."""
    versions: int
    """The number of all erased versions."""
    streams: int = 0
    """The number of streams that were erased with the objects that own them."""
    found_nothing: bool = False
    """Only for a removal: whether the name had no data and no settings, for example because it is misspelt."""
    waiting_for: list[str] = []
    """While ``rewriting``: the nodes that have not confirmed yet."""
    waiting_for_disk: list[DiskShortage] = []
    """The disks for which the erasure, or a move that it waits for, lacks space."""
    receipt_due_at: str | None = None
    """Until the erasure is done: the estimated time of its receipt."""
    receipt: ErasureReceipt | None = None
    """Present once the erasure is done."""
