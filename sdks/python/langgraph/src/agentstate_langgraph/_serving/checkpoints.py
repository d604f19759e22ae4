"""The checkpoints of one attempt of a run, which is the only writer of its thread. They need fewer round trips."""

import threading
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from typing import Any, NamedTuple

from .._changes import Change
from .._checkpoints import Base, Checkpoints, Draft, Found, Writes, writes_put
from .._ids import Scope
from .._thread_objects import Streams

_START = "__start__"
# With a larger input, two checkpoints may not fit into one request.
_HELD_BYTES = 32 * 1024


class _Input(NamedTuple):
    """The checkpoint with a graph's input, and the writes that pass it to the first nodes."""

    draft: Draft
    writes: list[tuple[Mapping[str, str], Writes]]


class RunCheckpoints(Checkpoints):
    """The reads before the first node need no quorum, and the input is committed together with the first step."""

    def __init__(self, fenced: Checkpoints, claim_seq: int, flush: Callable[[], Awaitable[None]]) -> None:
        """The claim is later than all writes of earlier attempts and runs. ``flush`` stores the output so far."""
        super().__init__(fenced.changes, fenced.recent)
        self._connection.min_seq = claim_seq
        self.graphs: set[str] = set()
        """The ``checkpoint_ns`` of each graph that has read its checkpoint. It does that before its first task."""
        self._flush = flush
        self._latest: dict[Scope, Found | None] = {}
        self._has_begun = False
        self._may_hold_input = False
        self._input: _Input | None = None
        self._lock = threading.Lock()

    def begin(self, *, is_resumed: bool, may_hold_input: bool) -> None:
        """Call it before the graph starts. Its first read then repeats no request.

        Hold the input only if none of the application's code runs before the first step. Until then, the run has it.
        """
        if self._connection.min_seq is None:
            self._latest.clear()
        # Otherwise a write precedes the first node, and ends the reads without a quorum.
        if is_resumed:
            self._connection.min_seq = None
        self._has_begun, self._may_hold_input = True, may_hold_input and not is_resumed

    async def find(self, scope: Scope, checkpoint_id: str | None = None) -> Found | None:
        self.graphs.add(scope.checkpoint_ns)
        if checkpoint_id or scope.checkpoint_ns:
            return await super().find(scope, checkpoint_id)
        if self._has_begun and scope in self._latest:
            return self._latest.pop(scope)
        found = await super().find(scope)
        if not self._has_begun:
            self._latest[scope] = found
        return found

    async def scan(self, scope: Scope, only: str | None = None, below: str | None = None) -> AsyncIterator[Found]:
        await self.store_input()
        async for found in super().scan(scope, only, below):
            yield found

    async def put(self, draft: Draft) -> None:
        # A stored step is not repeated, so its tokens must be durable first.
        await self._flush()
        self._latest.clear()
        may_hold, self._may_hold_input = self._may_hold_input, False
        if may_hold and (input := draft.changed.get(_START)) and len(input[1]) <= _HELD_BYTES:
            self._input = _Input(draft, [])
        elif self._follows_input(draft.scope, draft.parent) and (held := self._take_input()):
            await self._put_together(held, draft)
        else:
            await self.store_input()
            await super().put(draft)

    async def put_writes(
        self, scope: Scope, checkpoint_id: str, task: Mapping[str, str], writes: Writes, fields: Mapping[str, Any]
    ) -> None:
        await self._flush()
        self._latest.clear()
        with self._lock:
            if self._input and self._follows_input(scope, checkpoint_id) and not fields:
                if sum(len(value[1]) for _, _, value in writes) <= 2 * _HELD_BYTES:
                    self._input.writes.append((task, writes))
                    return
        await self.store_input()
        await super().put_writes(scope, checkpoint_id, task, writes, fields)

    async def store_input(self) -> None:
        """Stores a held input on its own."""
        if held := self._take_input():
            await super().put(held.draft)
            for task, writes in held.writes:
                await super().put_writes(held.draft.scope, held.draft.checkpoint_id, task, writes, {})

    def _follows_input(self, scope: Scope, checkpoint_id: str | None) -> bool:
        held = self._input
        return held is not None and (held.draft.scope, held.draft.checkpoint_id) == (scope, checkpoint_id)

    def _take_input(self) -> _Input | None:
        with self._lock:
            held, self._input = self._input, None
        return held

    async def _put_together(self, held: _Input, draft: Draft) -> None:
        scope, stored = draft.scope, list[Base]()

        async def build(cached: Base | None = None) -> Change:
            first, parent = self._change_of(await self._base_of(held.draft, cached), held.draft)
            second, base = self._change_of(parent, draft)
            stored.append(base)
            streams: Streams = {**first.streams, **second.streams}
            writes = [writes_put(scope, held.draft.checkpoint_id, *one, streams) for one in held.writes]
            # The second change checks the checkpoint that the first one puts.
            puts = [one for one in second.operations if one["op"] != "check"]
            operations = _last_of_each_id([*first.operations, *writes, *puts])
            parts = _last_of_each_id([*first.prerequisites, *second.prerequisites])
            return Change(scope, operations, parts, streams, {**first.summary_fields, **second.summary_fields})

        commit_seq = await self.changes.store(await build(self.recent.get(scope)), build)
        self.recent.set(scope, stored[-1]._replace(commit_seq=commit_seq))


def _last_of_each_id(operations: Sequence[dict[str, Any]]) -> list[dict[str, Any]]:
    return list({one["id"]: one for one in operations}.values())
