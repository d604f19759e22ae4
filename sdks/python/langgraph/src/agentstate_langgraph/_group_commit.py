"""Joins the concurrent writes of a thread into one commit. Each call returns only when its write is committed.

LangGraph calls ``put_writes`` for the last task of a step, and ``put`` right after it, from two threads or asyncio
tasks. The first call therefore waits briefly for the second one.
"""

import asyncio
import threading
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from agentstate import ApiError
from agentstate._per_process import PerProcess

from ._heads import Heads
from ._thread_objects import BATCH_OPERATIONS, Operation

# Leaves room below the server's default request limit of 1 MiB.
BATCH_BYTES = 768 * 1024
_WAIT_SECONDS = 0.005
# Writes stop waiting after this many waits in vain, for example if a delta channel makes the put wait for them.
_PATIENCE = 3
_REJECTIONS = (400, 404, 412, 413)


@dataclass(eq=False)
class Entry:
    """Operations that must be committed together."""

    operations: Sequence[Operation]
    size: int
    news: Mapping[str, Any]
    task: str | None = None
    """Set for the writes of a task. Their order is that of their commits, so two of them never share one."""
    expects_put: bool = False
    is_alone: bool = False
    outcome: int | Exception | None = None


class _Queue:
    """The unfinished entries of one thread."""

    def __init__(self, loop: asyncio.AbstractEventLoop | None) -> None:
        self.entries: list[Entry] = []
        self.sending: list[Entry] = []
        self.callers = 0
        self.finished: threading.Event | asyncio.Event = asyncio.Event() if loop else threading.Event()

    def take(self) -> list[Entry]:
        keys: set[str] = set()
        size = 0
        for entry in self.entries:
            own = {one["id"] for one in entry.operations} | ({entry.task} if entry.task else set())
            fits = size + entry.size <= BATCH_BYTES and len(keys) + len(own) <= BATCH_OPERATIONS
            if self.sending and (entry.is_alone or self.sending[0].is_alone or not fits or keys & own):
                break
            self.sending.append(entry)
            keys |= own
            size += entry.size
        return self.sending

    def finish(self) -> None:
        self.entries = [entry for entry in self.entries if entry.outcome is None]
        finished, self.finished, self.sending = self.finished, type(self.finished)(), []
        finished.set()


class GroupCommit:
    def __init__(self, heads: Heads) -> None:
        self._heads = heads
        self._patience = 1
        # A forked child inherits none of the threads that would send the queues or release the lock.
        self._state: PerProcess[tuple[threading.Lock, dict[object, _Queue]]] = PerProcess(
            lambda: (threading.Lock(), {})
        )

    async def commit(self, thread_id: str, entry: Entry) -> int:
        lock, queues = self._state.get()
        loop = asyncio.get_running_loop() if self._heads.objects.connection.is_async else None
        with lock:
            queue = queues[loop, thread_id] = queues.get((loop, thread_id)) or _Queue(loop)
            if not entry.task and any(other.expects_put for other in queue.entries):
                self._patience = _PATIENCE
            queue.entries.append(entry)
            queue.callers += 1
            finished = queue.finished
        try:
            if entry.expects_put and self._patience > 0:
                await _wait(finished, _WAIT_SECONDS)
                if entry.outcome is None and not queue.sending and not finished.is_set():
                    self._patience -= 1
            return await self._outcome(thread_id, entry, queue, lock)
        finally:
            with lock:
                queue.entries = [other for other in queue.entries if other is not entry]
                queue.callers -= 1
                if not queue.callers:
                    del queues[loop, thread_id]

    async def _outcome(self, thread_id: str, entry: Entry, queue: _Queue, lock: threading.Lock) -> int:
        """Any caller sends the queue if no other does. If it is cancelled, the next one sends the entries again."""
        while True:
            with lock:
                if isinstance(entry.outcome, Exception):
                    raise entry.outcome
                if entry.outcome is not None:
                    return entry.outcome
                finished, group = queue.finished, None if queue.sending else queue.take()
            if group is None:
                await _wait(finished, None)
                continue
            try:
                await self._send(thread_id, group)
            finally:
                with lock:
                    queue.finish()

    async def _send(self, thread_id: str, group: Sequence[Entry]) -> None:
        operations = [one for entry in group for one in entry.operations]
        outcome: int | Exception | None
        try:
            outcome = await self._heads.commit(thread_id, operations, [entry.news for entry in group])
        except Exception as error:
            # One rejected entry must not fail the others, so each is sent again alone.
            is_rejected = isinstance(error, ApiError) and error.status in _REJECTIONS
            outcome = None if is_rejected and len(group) > 1 else error
        for entry in group:
            entry.outcome, entry.is_alone = outcome, True


async def _wait(event: threading.Event | asyncio.Event, seconds: float | None) -> None:
    if isinstance(event, threading.Event):
        event.wait(seconds)
        return
    with suppress(asyncio.TimeoutError):
        await asyncio.wait_for(event.wait(), seconds)
