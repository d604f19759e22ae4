"""Adds threads of format 1 to lists and searches; see "Backfill" in FORMAT.md of the TypeScript package."""

import logging
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from typing import Any

from agentstate import AgentStateError, ApiError, IntegrityError, NotFoundError, PermissionDeniedError, StoredObject

from ._checkpoints import Checkpoints, Found
from ._connection import PAGE_OBJECTS
from ._ids import Scope, summary_id
from ._summaries import BACKFILLED, CHECKPOINT, THREAD, Summary, active_at, summary_put
from ._thread_objects import CONFLICTS, Operation

Description = tuple[Sequence[Mapping[str, Any]], str]
"""The fields that a checkpoint and its writes give the summary, and the text of its messages."""
_LOGGER = logging.getLogger("agentstate")


class Backfill:
    def __init__(self, checkpoints: Checkpoints, describe: Callable[[Found], Awaitable[Description]]) -> None:
        self._checkpoints = checkpoints
        self._summaries = checkpoints.changes.summaries
        self._connection = checkpoints.objects.connection
        self._describe = describe
        self._is_checked = False

    async def ensure(self) -> None:
        """Runs the first backfill of a namespace. A refused write must not fail the caller's list or search."""
        if self._is_checked:
            return
        if await self._oldest_if_due():
            try:
                await self.run()
            except ApiError as error:
                _LOGGER.warning("lists may omit threads of earlier releases; call backfill_threads: %s", error)
                if not isinstance(error, PermissionDeniedError):
                    return
        self._is_checked = True

    async def run(self) -> int:
        """Returns the number of summaries that it has written."""
        added, previous = 0, None

        async def take(page: Sequence[StoredObject]) -> bool:
            nonlocal added, previous
            for one in page:
                if (thread_id := one.body["thread_id"]) != previous:
                    added += await self._add(thread_id)
                    previous = thread_id
            return True

        query = {"type": CHECKPOINT, "where": {"$.format": 1}, "allow_scan": True, "fields": ["thread_id"]}
        await self._connection.scan(query, PAGE_OBJECTS, take)
        if oldest := await self._oldest_if_due():
            tags = {**self._completion_tag(), "active_at": active_at(oldest)}
            patch = {"op": "patch", "id": oldest.id, "if_match": oldest.commit_seq, "patch": {"tags": tags}}
            with suppress(*CONFLICTS):
                await self._checkpoints.objects.write(oldest.body["thread_id"], [patch])
        return added

    def _completion_tag(self) -> dict[str, str]:
        """Another serializer may read the threads that this one has skipped."""
        return {f"backfill.{self._summaries.own_type()}": "done"}

    async def _oldest_if_due(self) -> StoredObject | None:
        """Returns the oldest checkpoint, if an earlier release wrote it and no backfill has completed."""
        query = self._connection.query
        found = await query({"type": CHECKPOINT, "order": "commit_seq", "fields": ["format", "thread_id"]}, 1)
        if not found or found[0].body["format"] != 1 or found[0].expires_at:
            return None
        return None if await query({"tags": self._completion_tag(), "fields": []}, 1) else found[0]

    async def _add(self, thread_id: str) -> bool:
        while True:
            try:
                operations = await self._operations_for(thread_id)
            except Exception as error:
                # A serializer can raise any error. A failed request is no reason to skip the thread.
                if isinstance(error, AgentStateError) and not isinstance(error, (IntegrityError, NotFoundError)):
                    raise
                _LOGGER.warning("thread %r is unreadable, so lists omit it: %r", thread_id, error)
                return False
            if not operations:
                return False
            with suppress(*CONFLICTS):
                await self._checkpoints.objects.write(thread_id, operations)
                return True

    async def _operations_for(self, thread_id: str) -> list[Operation]:
        [stored] = await self._connection.get([summary_id(thread_id)])
        # Any write would restart a time to live.
        if stored and (stored.type != THREAD or stored.expires_at):
            return []
        found = await self._checkpoints.find(Scope(thread_id, ""))
        if found is None or self._summaries.is_foreign(found.body) or (stored and _is_current(stored, found)):
            return []
        fields, text = await self._describe(found)
        put = summary_put(thread_id, Summary(stored.commit_seq, stored.body) if stored else Summary(0, {}), fields)
        put["tags"].update(BACKFILLED, active_at=max([found.active_at, *map(active_at, found.writes)]))
        # This condition fails after a deletion, which leaves no summary to compare.
        check = {"op": "check", "id": found.id, "if_match": found.commit_seq}
        return [put, {**check, "op": "patch", "patch": {"body": {"text": text}}} if text else check]


def _is_current(summary: StoredObject, latest: Found) -> bool:
    """An adapter of format 1 continues a thread without updating its summary."""
    has_later_writes = any(active_at(one) > active_at(summary) for one in latest.writes)
    is_behind = has_later_writes or summary.body.get("checkpoint_id", "") < latest.body["checkpoint_id"]
    return latest.body["format"] != 1 or not is_behind
