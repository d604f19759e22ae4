"""Stores and finds checkpoints, their values and their writes as bytes; see FORMAT.md of the TypeScript package."""

import threading
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from typing import Any, NamedTuple

from agentstate import IntegrityError, NotFoundError, StoredObject
from agentstate.adapters import PerProcess
from pydantic_core import to_json

from ._bundles import BUNDLE, NO_BUNDLES, Bundles, bundle_ids, fit_into_bundles, rebundled
from ._changes import Change, Changes, Plan
from ._connection import T
from ._deletion import DELETION
from ._group_commit import Entry, Task
from ._ids import Scope, digest
from ._ranks import first_rank_of, rank_of
from ._summaries import CHECKPOINT, FORMAT, THREAD, active_at, check_format
from ._thread_objects import Operation, Streams, pack
from ._values import Serialized, Value, join, split

WRITES = "langgraph.writes"
# Memory for the values of recent checkpoints, and the estimated overhead of each value and checkpoint.
_CACHE_BYTES = 64 * 1024 * 1024
_CACHE_ENTRY_BYTES = 2_048
# Most reads need the summary, two bundles, and one checkpoint with few writes. Later pages are larger.
_FIRST_PAGE_OBJECTS = 6
_PAGE_OBJECTS = 200
# Smaller writes are packed by the thread that sends them. Compressing and hashing release the GIL, so the put of the
# same step would otherwise overtake its writes, and each would need a request of its own.
_DEFERRED_BYTES = 64 * 1024
# An operation without its body.
_OPERATION_BYTES = 1_024

Writes = Sequence[tuple[str, int, Serialized]]
"""The channel, index and value of each write of a task."""


class Found(NamedTuple):
    """A checkpoint's object, and the objects of its writes."""

    id: str
    commit_seq: int
    body: dict[str, Any]
    writes: list[StoredObject]
    bundles: dict[str, dict[str, str]]
    """The ``data`` of the parts in each bundle that the same scan has returned."""
    active_at: str


class Draft(NamedTuple):
    """A new checkpoint."""

    scope: Scope
    checkpoint_id: str
    parent: str | None
    tags: dict[str, str]
    state: Serialized
    versions: Mapping[str, str]
    changed: Mapping[str, Serialized | None]
    serialize: Callable[[str], Serialized | None]
    """Returns the value of an unchanged channel, in case the parent doesn't have it."""
    summary_fields: Mapping[str, Any]
    searchable: Callable[["Base | None"], Mapping[str, Any]]
    """Returns the fields for searches, given the parent."""


class Base(NamedTuple):
    """A stored checkpoint whose values a child can share."""

    id: str
    commit_seq: int
    values: dict[str, Value]
    parts: dict[str, str]
    """The ``data`` of its parts, and possibly of earlier ones; empty if they don't fit into bundles."""
    bundles: Bundles
    said: Sequence[int] | None

    @property
    def size(self) -> int:
        values = sum(len(value.content) + _CACHE_ENTRY_BYTES for value in self.values.values())
        return values + sum(map(len, self.parts.values())) + _CACHE_ENTRY_BYTES


class RecentCheckpoints:
    """The last used checkpoint of each scope. It saves a read before each write; reads never use it."""

    def __init__(self) -> None:
        self._entries: dict[Scope, tuple[Base, int]] = {}
        self._bytes = 0
        # A forked child must not inherit a lock that another thread holds.
        self._lock = PerProcess(threading.Lock)

    def get(self, scope: Scope) -> Base | None:
        entry = self._entries.get(scope)
        return entry[0] if entry else None

    def set(self, scope: Scope, base: Base) -> None:
        size = base.size
        with self._lock.get():
            replaced = self._entries.pop(scope, None)
            self._bytes += size - (replaced[1] if replaced else 0)
            while self._entries and self._bytes > _CACHE_BYTES:
                self._bytes -= self._entries.pop(next(iter(self._entries)))[1]
            self._entries[scope] = base, size


def scope_of(fields: Mapping[str, Any]) -> Scope:
    """Returns the scope of a stored checkpoint or of a config."""
    if fields.get("thread_id") is None:
        raise ValueError("the config has no thread_id; pass {'configurable': {'thread_id': '…'}}")
    return Scope(str(fields["thread_id"]), fields.get("checkpoint_ns") or "")


def part_ids(scope: Scope, body: Mapping[str, Any]) -> list[str]:
    """Returns the ids of the objects with the values of a checkpoint."""
    ids = []
    for layout in body["values"]:
        prefix = scope.values(layout["channel"])
        ids += [prefix + part[0] for part in layout["parts"]]
    return ids


def _bundled(scope: Scope, body: Mapping[str, Any], known: Mapping[str, str | None]) -> dict[str, str]:
    """Returns the ``data`` of a checkpoint's parts, if bundles can hold all of them."""
    ids = [] if scope.checkpoint_ns else part_ids(scope, body)
    parts = {id: data for id in ids if (data := known.get(id))}
    return parts if len(parts) == len(ids) and fit_into_bundles(parts) else {}


def _described(task: Mapping[str, str], writes: Writes) -> dict[str, Any]:
    return {**task, "writes": [(channel, index, value[0], len(value[1])) for channel, index, value in writes]}


def writes_put(
    scope: Scope, checkpoint_id: str, task: Mapping[str, str], writes: Writes, streams: Streams
) -> Operation:
    """Returns the put of a task's writes. Adds large content to ``streams``."""
    content, body = b"".join([value[1] for _, _, value in writes]), _described(task, writes)
    id = scope.checkpoints(checkpoint_id) + digest(to_json(body) + content)
    return {"op": "put", "id": id, "type": WRITES, "body": {**body, **pack(content, streams)}}


class Checkpoints:
    def __init__(self, changes: Changes, recent: RecentCheckpoints) -> None:
        self.changes = changes
        self.objects = changes.objects
        self.recent = recent
        self._connection = changes.objects.connection

    async def put(self, draft: Draft) -> None:
        stored: Base

        async def build(cached: Base | None = None) -> Change:
            nonlocal stored
            change, stored = self._change_of(await self._base_of(draft, cached), draft)
            return change

        commit_seq = await self.changes.store(await build(self.recent.get(draft.scope)), build)
        self.recent.set(draft.scope, stored._replace(commit_seq=commit_seq))

    async def _base_of(self, draft: Draft, cached: Base | None) -> Base | None:
        if not draft.parent or draft.parent == draft.checkpoint_id:
            return None
        if cached and cached.id == draft.scope.checkpoints(draft.parent):
            return cached
        # The parent is usually the latest checkpoint, which comes with the summary and the bundles.
        found = await self.find(draft.scope)
        if found and found.body["checkpoint_id"] != draft.parent:
            found = await self.find(draft.scope, draft.parent)
        return await self.unless_deleted(found, self.load(found)) if found else None

    def _change_of(self, base: Base | None, draft: Draft) -> tuple[Change, Base]:
        """Returns the change that stores a checkpoint, and the checkpoint without its commit position."""
        scope = draft.scope
        streams: Streams = {}
        values, new_parts = self._values_of(base, draft, streams)
        body = {
            "format": FORMAT,
            "thread_id": scope.thread_id,
            "checkpoint_ns": scope.checkpoint_ns,
            "checkpoint_id": draft.checkpoint_id,
            **({"parent": draft.parent} if draft.parent else {}),
            "type": draft.state[0],
            "values": [value.layout for value in values.values()],
            **pack(b"".join([value.tail for value in values.values()] + [draft.state[1]]), streams),
            **draft.searchable(base),
        }
        parts, bundles = (base.parts, base.bundles) if base else ({}, NO_BUNDLES)
        puts: Sequence[Operation] = ()
        # Most steps store no part, and the bundles have all those of their parent.
        if new_parts or not parts.keys() <= bundles[0] | bundles[1]:
            parts = _bundled(scope, body, {**parts, **{one["id"]: one["body"].get("data") for one in new_parts}})
            bundles, puts = rebundled(scope.thread_id, bundles, parts)
        id = scope.checkpoints(draft.checkpoint_id)
        operations = [{"op": "put", "id": id, "type": CHECKPOINT, "tags": draft.tags, "body": body}, *puts]
        if base:
            operations.append({"op": "check", "id": base.id, "if_match": base.commit_seq})
        size = sum(len(value.content) for value in values.values())
        fields = {**draft.summary_fields, "checkpoint_id": draft.checkpoint_id, "size": size}
        change = Change(scope, operations, new_parts, streams, {} if scope.checkpoint_ns else fields)
        return change, Base(id, 0, values, parts, bundles, body.get("said"))

    def _values_of(self, base: Base | None, draft: Draft, streams: Streams) -> tuple[dict[str, Value], list[Operation]]:
        """Returns the values of a new checkpoint, and the puts of their new parts."""
        values: dict[str, Value] = {}
        puts: list[Operation] = []
        for channel, version in draft.versions.items():
            previous, part = base.values.get(channel) if base else None, None
            if channel not in draft.changed and previous and version and previous.layout["version"] == version:
                values[channel] = previous
                if not previous.is_settled:
                    same = (previous.layout["type"], previous.content)
                    values[channel], part = split(channel, version, same, previous, settle=True)
            elif serialized := draft.changed.get(channel) or draft.serialize(channel):
                values[channel], part = split(channel, version, serialized, previous)
            if part:
                id = draft.scope.values(channel) + part[0]
                puts.append({"op": "put", "id": id, "type": "langgraph.value", "body": pack(part[1], streams)})
        return values, puts

    async def put_writes(
        self, scope: Scope, checkpoint_id: str, task: Mapping[str, str], writes: Writes, fields: Mapping[str, Any]
    ) -> None:
        """Stores the writes of one call as one object, with fields for the summary. Its checkpoint need not exist."""
        channels, content_bytes = [channel for channel, _, _ in writes], sum(len(value[1]) for _, _, value in writes)
        fields = {} if scope.checkpoint_ns else fields
        # No checkpoint follows an error or an interrupt.
        expects_put = "__error__" not in channels and "__interrupt__" not in channels
        writer = Task(f"{scope.checkpoints(checkpoint_id)} {task['task_id']}", expects_put)

        def operations(streams: Streams) -> list[Operation]:
            return [writes_put(scope, checkpoint_id, task, writes, streams)]

        async def build() -> Change:
            streams: Streams = {}
            return Change(scope, operations(streams), (), streams, fields, writer)

        if content_bytes > _DEFERRED_BYTES:
            await self.changes.store(await build(), build)
        else:
            size = len(to_json(_described(task, writes))) + 2 * content_bytes + _OPERATION_BYTES
            await self.changes.send(Plan(scope, Entry.deferred(lambda: operations({}), size, fields, writer)), build)

    async def find(self, scope: Scope, checkpoint_id: str | None = None) -> Found | None:
        """Returns a checkpoint; without an id, the latest one."""
        return await anext(self.scan(scope, checkpoint_id), None)

    async def scan(self, scope: Scope, only: str | None = None, below: str | None = None) -> AsyncIterator[Found]:
        """Yields checkpoints of a scope, newest first. In this order, writes come directly before their checkpoint."""
        summaries, is_live = self.changes.summaries, False
        writes: list[StoredObject] = []
        bundles: dict[str, dict[str, str]] = {}
        limit = _FIRST_PAGE_OBJECTS
        while True:
            query = {"prefix": scope.checkpoints(only), "order": "-id", **({"id": {"lt": below}} if below else {})}
            page = await self._connection.query(query, limit)
            for one in page:
                if one.type == DELETION:
                    return
                if one.type == THREAD:
                    summaries.saw(scope.thread_id, one)
                    is_live = True
                elif one.type == BUNDLE:
                    bundles[one.id] = dict(zip(one.body["ids"], one.body["data"], strict=True))
                elif one.type != CHECKPOINT:
                    writes.append(one)
                else:
                    check_format(one)
                    summaries.saw_checkpoint(scope.thread_id, one)
                    # The objects of an expired thread outlive its summary.
                    if one.expires_at and not (is_live := is_live or await summaries.is_live(scope.thread_id)):
                        return
                    own = [each for each in writes if each.id.startswith(one.id)]
                    yield Found(one.id, one.commit_seq, one.body, own, bundles, active_at(one))
                    writes = []
            if len(page) < limit:
                return
            below, limit = page[-1].id, min(limit * 4, _PAGE_OBJECTS)

    async def addresses(self, **filter: object) -> list[tuple[str, Scope]]:
        """Returns the id and scope of each matching checkpoint, newest first."""
        query = {"type": CHECKPOINT, "fields": ["thread_id", "checkpoint_ns", "checkpoint_id"], **filter}
        found = await self._connection.query(query)
        return sorted(((one.body["checkpoint_id"], scope_of(one.body)) for one in found), reverse=True)

    async def ancestors(self, child: Found) -> AsyncIterator[Found]:
        """Yields the parent, its parent, and so on. One scan follows them until it meets another branch."""
        scope, wanted = scope_of(child.body), child.body.get("parent")
        seen = set()
        while wanted and wanted not in seen:
            seen.add(wanted)
            async for found in self.scan(scope, below=scope.checkpoints(wanted) + "~"):
                if found.body["checkpoint_id"] != wanted:
                    break
                seen.add(wanted)
                yield found
                wanted = found.body.get("parent")

    async def open(self, found: Found) -> tuple[Serialized, list[bytes]]:
        """Returns the checkpoint with its metadata, and the tail of each value."""
        content, start, tails = await self.objects.unpack(found.body), 0, []
        for layout in found.body["values"]:
            tails.append(content[start : (start := start + layout.get("tail", 0))])
        return (found.body["type"], content[start:]), tails

    async def load(self, found: Found, tails: Sequence[bytes] | None = None) -> Base:
        """Reads the values of a checkpoint."""
        scope = scope_of(found.body)
        if tails is None:
            _, tails = await self.open(found)
        ids = part_ids(scope, found.body)
        bodies = {id: {"data": data} for bundle in found.bundles.values() for id, data in bundle.items()}
        for part in await self._connection.get([id for id in ids if id not in bodies]):
            if part is None:
                raise IntegrityError(f"a value of checkpoint {found.id} is missing; restore or delete the thread")
            bodies[part.id] = part.body
        contents = iter([await self.objects.unpack(bodies[id]) for id in ids])
        layouts = zip(found.body["values"], tails, strict=True)
        values = {layout["channel"]: join(layout, contents, tail) for layout, tail in layouts}
        parts = _bundled(scope, found.body, {id: body.get("data") for id, body in bodies.items()})
        small, large = (frozenset(found.bundles.get(id, ())) for id in bundle_ids(scope.thread_id))
        base = Base(found.id, found.commit_seq, values, parts, (small, large), found.body.get("said"))
        self.recent.set(scope, base)
        return base

    async def writes_of(self, found: Found) -> list[tuple[str, str, Serialized]]:
        """Returns the task, channel and value of each write, in the order in which LangGraph applies them.

        Of a task's writes with the same index, the first counts; for errors, interrupts and the like, the last.
        """
        ranked = []
        for one in found.writes:
            content, start = await self.objects.unpack(one.body), 0
            for channel, index, type, size in one.body["writes"]:
                write = (
                    one.body["task_path"],
                    one.body["task_id"],
                    index,
                    channel,
                    (type, content[start : start + size]),
                )
                ranked.append((rank_of(one) if index < 0 else -first_rank_of(one), write))
                start += size
        winners = {write[1:3]: write for _, write in sorted(ranked, key=lambda pair: pair[0])}
        return [(task_id, channel, value) for _, task_id, _, channel, value in sorted(winners.values())]

    async def unless_deleted(self, found: Found, read: Awaitable[T]) -> T | None:
        """Returns ``None`` if a read fails because another client has deleted the checkpoint since it was found."""
        try:
            return await read
        except (IntegrityError, NotFoundError):
            [current] = await self._connection.get([found.id])
            if current and current.commit_seq == found.commit_seq:
                raise
            return None
