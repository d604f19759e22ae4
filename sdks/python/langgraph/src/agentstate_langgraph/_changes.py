"""Stores a change of a thread: in one commit if it fits, and otherwise as an upload that its last commit completes."""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Any, NamedTuple
from uuid import uuid4

from pydantic_core import to_json

from ._expiry import UPLOAD
from ._group_commit import BATCH_BYTES, Entry, GroupCommit, Task
from ._ids import Scope, stream_prefix
from ._ownership import StaleWriteOwnerError
from ._summaries import Summaries
from ._thread_objects import BATCH_OPERATIONS, CONFLICTS, Operation, Streams, stream_markers

# A change fails if another client deletes, prunes or renews the thread at the same time.
_MAX_REBUILDS = 7


class Change(NamedTuple):
    scope: Scope
    operations: Sequence[Operation]
    """Applied atomically, with or after all of ``prerequisites`` and ``streams``."""
    prerequisites: Sequence[Operation]
    streams: Streams
    summary_fields: Mapping[str, Any]
    task: Task | None = None


Rebuild = Callable[[], Awaitable[Change]]
"""Returns the same change for the current state of the thread."""


class Plan:
    """The commits that are still to be sent.

    Several commits form an upload. It needs a marker, which any deletion of its objects removes first.
    """

    def __init__(self, scope: Scope, only: Entry | None = None) -> None:
        self.scope = scope
        self.commits: list[tuple[Entry, Streams]] = [(only, {})] if only else []
        """Each with the streams that are uploaded after it."""
        self.stream_ids: list[str] = []
        self._marker_id: str | None = None

    @staticmethod
    def of(change: Change) -> "Plan":
        whole = Entry([*change.prerequisites, *change.operations], change.summary_fields, change.task)
        fits = whole.size <= BATCH_BYTES and len(whole.operations()) <= BATCH_OPERATIONS
        if not change.streams and (fits or not change.prerequisites):
            return Plan(change.scope, whole)
        plan = Plan(change.scope)
        plan.add(change.prerequisites, change.streams)
        plan.complete(change.operations, change.summary_fields)
        return plan

    def add(self, operations: Sequence[Operation], streams: Streams) -> None:
        """Adds streams and operations to the upload."""
        if streams:
            self._add_batches(stream_markers(self.scope.thread_id, streams))
            self.commits[-1][1].update(streams)
            self.stream_ids += streams
        self._add_batches(operations)

    def complete(self, operations: Sequence[Operation], summary_fields: Mapping[str, Any]) -> None:
        """Adds the last commit of the upload."""
        marker = [{"op": "delete", "id": self._marker_id}] if self._marker_id else []
        self.commits.append((Entry([*marker, *operations], summary_fields, None), {}))

    def _add_batches(self, operations: Sequence[Operation]) -> None:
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
            marker = {"op": "check"} if self._marker_id else {"op": "put", "type": UPLOAD}
            self._marker_id = self._marker_id or f"{self.scope.values()}!{uuid4()}"
            self.commits.append((Entry([{**marker, "id": self._marker_id}, *batch], {}, None), {}))


class Changes:
    def __init__(self, summaries: Summaries) -> None:
        self.summaries = summaries
        self.objects = summaries.objects
        self._group_commit = GroupCommit(summaries)

    async def store(self, change: Change, rebuild: Rebuild | None = None) -> int:
        """Returns the commit position."""
        return await self.send(Plan.of(change), rebuild)

    async def send(self, plan: Plan, rebuild: Rebuild | None = None) -> int:
        """Sends the commits of a plan, and returns the position of the last one. This is the only loop that retries.

        - A commit without an outcome is sent again: the summary was outdated, or its group was rejected as a whole.
        - After one of ``CONFLICTS``, a check has failed or the upload was deleted. The change is then built again.
        """
        queue, position, rebuilds = self._group_commit.queue(plan.scope.thread_id), 0, 0
        try:
            while plan.commits:
                entry, streams = plan.commits[0]
                try:
                    await queue.advance(entry)
                    if isinstance(entry.outcome, Exception):
                        raise entry.outcome
                    if entry.outcome is not None:
                        position = entry.outcome
                        del plan.commits[0]
                        if streams:
                            await self.objects.upload(streams, self.summaries.expiry.objects)
                except CONFLICTS:
                    await self._delete_orphans(plan)
                    if rebuild is None or (rebuilds := rebuilds + 1) > _MAX_REBUILDS:
                        raise
                    plan = Plan.of(await rebuild())
                except StaleWriteOwnerError:
                    await self._delete_orphans(plan)
                    raise
        finally:
            if plan.commits:
                queue.withdraw(plan.commits[0][0])
        return position

    async def _delete_orphans(self, plan: Plan) -> None:
        """A deletion of the thread or its namespace misses a stream that is created after its marker was deleted."""
        thread_id = plan.scope.thread_id
        markers = await self.objects.connection.get([stream_prefix(thread_id) + id for id in plan.stream_ids])
        for id, marker in zip(plan.stream_ids, markers, strict=True):
            if marker is None:
                await self.objects.drop_stream(id)
