"""Stores a change of a thread: in one commit if it fits, and otherwise as an upload that its last commit completes."""

from collections.abc import Mapping, Sequence
from types import MappingProxyType
from typing import Any, NamedTuple
from uuid import uuid4

from pydantic_core import to_json

from ._expiry import UPLOAD
from ._group_commit import BATCH_BYTES, Entry, GroupCommit
from ._heads import Heads
from ._ids import Scope
from ._thread_objects import BATCH_OPERATIONS, CONFLICTS, Operation, Streams, stream_markers


class Change(NamedTuple):
    scope: Scope
    last: Sequence[Operation]
    """Applied atomically, with or after all of ``first`` and ``streams``."""
    first: Sequence[Operation]
    streams: Streams
    news: Mapping[str, Any] = MappingProxyType({})
    """Fields for the thread's summary."""


class Changes:
    def __init__(self, heads: Heads) -> None:
        self.heads = heads
        self.objects = heads.objects
        self.group = GroupCommit(heads)

    async def store(self, change: Change) -> int:
        """Returns the commit position. Raises one of ``CONFLICTS`` if a check fails, or the upload was deleted."""
        operations = [*change.first, *change.last]
        entry = self._entry(operations, change.news)
        if change.streams or (change.first and (entry.size > BATCH_BYTES or len(operations) > BATCH_OPERATIONS)):
            upload = Upload(self, change.scope)
            await upload.add(change.first, change.streams)
            return await upload.complete(change.last, change.news)
        return await self.group.commit(change.scope.thread_id, entry)

    async def commit(self, thread_id: str, operations: Sequence[Operation], news: Mapping[str, Any]) -> int:
        return await self.group.commit(thread_id, self._entry(operations, news))

    def _entry(self, operations: Sequence[Operation], news: Mapping[str, Any]) -> Entry:
        encoded = self.heads.encode(operations)
        return Entry(encoded, {one["id"] for one in operations}, len(encoded), news)


class Upload:
    """Several commits that need a marker, which any deletion of their objects removes first."""

    def __init__(self, changes: Changes, scope: Scope) -> None:
        self._changes = changes
        self._thread_id = scope.thread_id
        self._id = f"{scope.values()}!{uuid4()}"
        self._has_marker = False
        self._streams: Streams = {}

    async def add(self, operations: Sequence[Operation], streams: Streams) -> None:
        await self._send_all(stream_markers(self._thread_id, streams))
        self._streams.update(dict.fromkeys(streams, b""))
        await self._changes.objects.upload(streams, self._changes.heads.expiry.objects)
        await self._send_all(operations)

    async def complete(self, operations: Sequence[Operation], news: Mapping[str, Any]) -> int:
        marker = [{"op": "delete", "id": self._id}] if self._has_marker else []
        return await self._send([*marker, *operations], news)

    async def _send_all(self, operations: Sequence[Operation]) -> None:
        batches: list[list[Operation]] = []
        batch_bytes = 0
        for operation in operations:
            size = len(to_json(operation))
            if not batches or batch_bytes + size > BATCH_BYTES or len(batches[-1]) == BATCH_OPERATIONS:
                batches.append([])
                batch_bytes = 0
            batches[-1].append(operation)
            batch_bytes += size
        for batch in batches:
            marker = {"op": "check"} if self._has_marker else {"op": "put", "type": UPLOAD}
            await self._send([{**marker, "id": self._id}, *batch], {})
            self._has_marker = True

    async def _send(self, operations: Sequence[Operation], news: Mapping[str, Any]) -> int:
        try:
            return await self._changes.commit(self._thread_id, operations, news)
        except CONFLICTS:
            # A deletion of the thread misses a stream that is created after its marker was deleted.
            objects = self._changes.objects
            markers = [one["id"] for one in stream_markers(self._thread_id, self._streams)]
            for id, marker in zip(self._streams, await objects.connection.get(markers), strict=True):
                if marker is None:
                    await objects.delete_stream(self._thread_id, id)
            raise
