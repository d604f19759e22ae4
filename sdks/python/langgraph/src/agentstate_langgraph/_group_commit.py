"""Joins the concurrent writes of a thread into one commit. Each call returns only when its write is committed.

LangGraph calls ``put_writes`` for the last task of a step, and ``put`` right after it, from two threads or asyncio
tasks. The first call therefore waits briefly for the second one.
"""

import asyncio
import threading
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from agentstate import ApiError
from agentstate._concurrency.waiters import AsyncWaiter, Waiter
from agentstate._concurrency.per_process import PerProcess
from agentstate._concurrency.signals import raise_if_from_signal

from ._connection import result
from ._heads import Heads
from ._thread_objects import BATCH_OPERATIONS

# Leaves room below the server's default request limit of 1 MiB.
BATCH_BYTES = 768 * 1024
_WAIT_SECONDS = 0.005
# Writes stop waiting after this many waits in vain, for example if a delta channel makes the put wait for them.
_PATIENCE = 3
_REJECTIONS = (400, 404, 412, 413)


@dataclass(eq=False)
class Entry:
    """Operations that must be committed together."""

    encoded: bytes | Callable[[], bytes]
    """The result of ``Heads.encode``. A function is called by the sender, once for each attempt."""
    keys: set[str]
    """One for each operation: its id or, for writes, their task. Two entries with the same key never share a commit."""
    size: int
    news: Mapping[str, Any]
    is_writes: bool = False
    expects_put: bool = False
    is_alone: bool = False
    outcome: int | Exception | None = None


class _Queue:
    """The unfinished entries of one thread."""

    def __init__(self) -> None:
        self.entries: list[Entry] = []
        self.sending: list[Entry] = []
        self.waiters: list[Waiter | AsyncWaiter] = []
        """One for each caller."""
        self.commits = 0

    def take(self) -> list[Entry]:
        keys: set[str] = set()
        size = 0
        for entry in self.entries:
            fits = size + entry.size <= BATCH_BYTES and len(keys) + len(entry.keys) <= BATCH_OPERATIONS
            if self.sending and (entry.is_alone or self.sending[0].is_alone or not fits or keys & entry.keys):
                break
            self.sending.append(entry)
            keys |= entry.keys
            size += entry.size
        return self.sending

    def finish(self) -> None:
        self.entries = [entry for entry in self.entries if entry.outcome is None]
        self.sending = []
        self.commits += 1
        for waiter in self.waiters:
            waiter.wake()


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
        waiter = AsyncWaiter() if loop else Waiter()
        with lock:
            queue = queues[loop, thread_id] = queues.get((loop, thread_id)) or _Queue()
            if self._patience < _PATIENCE and not entry.is_writes and any(other.expects_put for other in queue.entries):
                self._patience = _PATIENCE
            queue.entries.append(entry)
            queue.waiters.append(waiter)
            commits = queue.commits
        try:
            if entry.expects_put and self._patience > 0:
                await result(waiter.wait(_WAIT_SECONDS))
                if queue.commits == commits and not queue.sending:
                    self._patience -= 1
            # Any caller sends the queue if no other does. If it is cancelled, the next one sends the entries again.
            while True:
                with lock:
                    if isinstance(entry.outcome, Exception):
                        raise entry.outcome
                    if entry.outcome is not None:
                        return entry.outcome
                    group = None if queue.sending else queue.take()
                if group is None:
                    await result(waiter.wait())
                    continue
                try:
                    await self._send(thread_id, group)
                finally:
                    with lock:
                        queue.finish()
        finally:
            with lock:
                if entry in queue.entries:
                    queue.entries.remove(entry)
                queue.waiters.remove(waiter)
                if not queue.waiters:
                    del queues[loop, thread_id]

    async def _send(self, thread_id: str, group: Sequence[Entry]) -> None:
        encoded = [entry.encoded() if callable(entry.encoded) else entry.encoded for entry in group]
        outcome: int | Exception | None
        try:
            outcome = await self._heads.commit(thread_id, encoded, [entry.news for entry in group])
        except Exception as error:
            raise_if_from_signal(error)
            # One rejected entry must not fail the others, so each is sent again alone.
            is_rejected = isinstance(error, ApiError) and error.status in _REJECTIONS
            outcome = None if is_rejected and len(group) > 1 else error
        for entry in group:
            entry.outcome, entry.is_alone = outcome, True
