"""Stores and finds checkpoints, their values and their writes as bytes; see FORMAT.md of the TypeScript package."""

import json
import threading
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from typing import Any, NamedTuple

from agentstate import IntegrityError, NotFoundError, PreconditionFailedError, StoredObject
from agentstate._per_process import PerProcess

from ._connection import T
from ._ids import Scope, digest
from ._thread_objects import Operation, ThreadObjects
from ._values import Serialized, Value, join, split

CHECKPOINT = "langgraph.checkpoint"
_FORMAT = 1
# Memory for the values of recent checkpoints, and the estimated overhead of each value and checkpoint.
_CACHE_BYTES = 64 * 1024 * 1024
_CACHE_ENTRY_BYTES = 2_048
# Most reads need one checkpoint with few writes. Later pages are larger.
_FIRST_PAGE_OBJECTS = 3
_PAGE_OBJECTS = 200


class Found(NamedTuple):
    """A checkpoint's object, and the objects of its writes."""

    id: str
    commit_seq: int
    body: dict[str, Any]
    writes: list[StoredObject]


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


class Base(NamedTuple):
    """A stored checkpoint whose values a child can share."""

    id: str
    commit_seq: int
    values: dict[str, Value]

    @property
    def size(self) -> int:
        return sum((len(value.content) + _CACHE_ENTRY_BYTES for value in self.values.values()), _CACHE_ENTRY_BYTES)


class RecentCheckpoints:
    """The last used checkpoint of each scope. It saves a read before each write; reads never use it."""

    def __init__(self) -> None:
        self._entries: dict[Scope, Base] = {}
        self._bytes = 0
        # A forked child must not inherit a lock that another thread holds.
        self._lock = PerProcess(threading.Lock)

    def get(self, scope: Scope) -> Base | None:
        return self._entries.get(scope)

    def set(self, scope: Scope, base: Base) -> None:
        with self._lock.get():
            replaced = self._entries.pop(scope, None)
            self._bytes += base.size - (replaced.size if replaced else 0)
            while self._entries and self._bytes > _CACHE_BYTES:
                self._bytes -= self._entries.pop(next(iter(self._entries))).size
            self._entries[scope] = base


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


class Checkpoints:
    def __init__(self, objects: ThreadObjects, recent: RecentCheckpoints) -> None:
        self.objects = objects
        self.recent = recent
        self._connection = objects.connection

    async def put(self, draft: Draft) -> None:
        try:
            await self._put_on(await self._base_of(draft), draft)
        except PreconditionFailedError:
            # The parent was deleted, and its values may be gone too.
            await self._put_on(None, draft)

    async def _base_of(self, draft: Draft) -> Base | None:
        if not draft.parent or draft.parent == draft.checkpoint_id:
            return None
        cached = self.recent.get(draft.scope)
        if cached and cached.id == draft.scope.checkpoints(draft.parent):
            return cached
        found = await self.find(draft.scope, draft.parent)
        return await self.unless_deleted(found, self.load(found)) if found else None

    async def _put_on(self, base: Base | None, draft: Draft) -> None:
        scope = draft.scope
        values: dict[str, Value] = {}
        parts: list[Operation] = []
        for channel, version in draft.versions.items():
            previous = base.values.get(channel) if base else None
            if channel not in draft.changed and previous and version and previous.layout["version"] == version:
                values[channel] = previous
            elif serialized := draft.changed.get(channel) or draft.serialize(channel):
                values[channel], key, added = split(channel, version, serialized, previous)
                part = await self.objects.pack(scope.thread_id, added)
                parts.append({"op": "put", "id": scope.values(channel) + key, "type": "langgraph.value", "body": part})
        body = {
            "format": _FORMAT,
            **scope._asdict(),
            "checkpoint_id": draft.checkpoint_id,
            **({"parent": draft.parent} if draft.parent else {}),
            "type": draft.state[0],
            "values": [value.layout for value in values.values()],
            **await self.objects.pack(scope.thread_id, draft.state[1]),
        }
        id = scope.checkpoints(draft.checkpoint_id)
        last: list[Operation] = [{"op": "put", "id": id, "type": CHECKPOINT, "tags": draft.tags, "body": body}]
        if base:
            last.append({"op": "check", "id": base.id, "if_match": base.commit_seq})
        self.recent.set(scope, Base(id, await self.objects.commit(scope.thread_id, last, parts), values))

    async def put_writes(
        self, scope: Scope, checkpoint_id: str, task: Mapping[str, str], writes: Sequence[tuple[str, int, Serialized]]
    ) -> None:
        """Stores the writes of one call as one object. Its checkpoint need not exist yet."""
        content = b"".join(value[1] for _, _, value in writes)
        body = {**task, "writes": [(channel, index, value[0], len(value[1])) for channel, index, value in writes]}
        id = scope.checkpoints(checkpoint_id) + digest(json.dumps(body).encode() + content)
        body.update(await self.objects.pack(scope.thread_id, content))
        await self.objects.commit(scope.thread_id, [{"op": "put", "id": id, "type": "langgraph.writes", "body": body}])

    async def find(self, scope: Scope, checkpoint_id: str | None = None) -> Found | None:
        """Returns a checkpoint; without an id, the latest one."""
        return await anext(self.scan(scope.checkpoints(checkpoint_id)), None)

    async def scan(self, prefix: str, below: str | None = None) -> AsyncIterator[Found]:
        """Yields checkpoints of one scope, newest first. In this order, writes come directly before their checkpoint."""
        writes: list[StoredObject] = []
        limit = _FIRST_PAGE_OBJECTS
        while True:
            query = {"prefix": prefix, "order": "-id", **({"id": {"lt": below}} if below else {})}
            page = await self._connection.query(query, limit)
            for one in page:
                if one.type != CHECKPOINT:
                    writes.append(one)
                    continue
                if (format := one.body["format"]) != _FORMAT:
                    raise ValueError(f"checkpoint {one.id} has format {format}; upgrade agentstate-langgraph")
                yield Found(one.id, one.commit_seq, one.body, [each for each in writes if each.id.startswith(one.id)])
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
            async for found in self.scan(scope.checkpoints(), scope.checkpoints(wanted) + "~"):
                if found.body["checkpoint_id"] != wanted:
                    break
                seen.add(wanted)
                yield found
                wanted = found.body.get("parent")

    async def load(self, found: Found) -> Base:
        """Reads the values of a checkpoint."""
        scope = scope_of(found.body)
        contents = []
        for part in await self._connection.get(part_ids(scope, found.body)):
            if part is None:
                raise IntegrityError(f"a value of checkpoint {found.id} is missing; restore or delete the thread")
            contents.append(await self.objects.unpack(part.body))
        remaining = iter(contents)
        base = Base(found.id, found.commit_seq, {one["channel"]: join(one, remaining) for one in found.body["values"]})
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
                ranked.append((one.commit_seq if index < 0 else -one.created_seq, write))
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
