"""Joins the concurrent writes of a thread into one commit.

LangGraph calls ``put_writes`` for the last task of a step, and ``put`` right after it, from two threads or asyncio
tasks. The first call therefore waits briefly for the second, as with PostgreSQL's ``commit_delay``.
"""

import asyncio
import threading
from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple
from weakref import WeakValueDictionary

from agentstate import AgentStateError, ApiError
from agentstate.adapters import AsyncWaiter, PerProcess, Waiter
from pydantic_core import to_json

from ._summaries import Summaries
from ._thread_objects import BATCH_OPERATIONS, Operation

# Leaves room below the server's default request limit of 1 MiB.
BATCH_BYTES = 768 * 1024
_DELAY_SECONDS = 0.005
_REJECTIONS = (400, 404, 412, 413)


class Task(NamedTuple):
    """The task whose writes an entry stores."""

    key: str
    expects_put: bool


class Entry:
    """Operations that must be committed together."""

    def __init__(self, operations: Sequence[Operation], summary_fields: Mapping[str, Any], task: Task | None) -> None:
        self.operations: Callable[[], Sequence[Operation]] = lambda: operations
        self.summary_fields = summary_fields
        self.task = task
        self.size = len(to_json(operations))
        self.keys = {task.key} if task else {one["id"] for one in operations}
        """Entries with a key in common never share a commit. Commit positions order the writes of a task."""
        self.is_alone = False
        self.outcome: int | AgentStateError | None = None

    @staticmethod
    def deferred(
        operations: Callable[[], Sequence[Operation]], max_size: int, summary_fields: Mapping[str, Any], task: Task
    ) -> "Entry":
        """Returns an entry whose operations are built by the caller that sends them."""
        entry = Entry((), summary_fields, task)
        entry.operations, entry.size = operations, max_size
        return entry


class GroupCommit:
    def __init__(self, summaries: Summaries) -> None:
        self.summaries = summaries
        self.new_waiter: Callable[[], Waiter | AsyncWaiter] = (
            AsyncWaiter if summaries.objects.connection.is_async else Waiter
        )
        self.is_delay_useful = True
        """False after a delay in vain. With a delta channel, for example, the put starts only after the writes end."""
        # A forked child inherits none of the threads that would send the queues or release the lock.
        self._state: PerProcess[tuple[threading.Lock, WeakValueDictionary[object, Queue]]] = PerProcess(
            lambda: (threading.Lock(), WeakValueDictionary())
        )

    def queue(self, thread_id: str) -> "Queue":
        """Returns the queue that the current callers for a thread share."""
        lock, queues = self._state.get()
        loop = asyncio.get_running_loop() if self.summaries.objects.connection.is_async else None
        with lock:
            return queues.get((loop, thread_id)) or queues.setdefault((loop, thread_id), Queue(self, thread_id))


class Queue:
    """The entries of one thread that have no outcome yet, in the order of their calls.

    Any caller sends the first ones if no other does. If it is cancelled or interrupted, the next one sends them again.
    """

    def __init__(self, owner: GroupCommit, thread_id: str) -> None:
        self._owner = owner
        self._thread_id = thread_id
        self._lock = threading.Lock()
        self._entries: list[Entry] = []
        self._is_sending = False
        self._waiters: list[Waiter | AsyncWaiter] = []
        """Woken when the current or next attempt has ended."""

    async def advance(self, entry: Entry) -> None:
        """Queues an entry if it is new. Then makes one attempt to commit, or waits for that of another caller."""
        with self._lock:
            if entry.outcome is not None:
                return
            is_delayed = entry not in self._entries and self._add(entry)
            group = [] if is_delayed or self._is_sending else self._take()
            if not group:
                waiter = self._owner.new_waiter()
                self._waiters.append(waiter)
        if group:
            await self._send(group)
        elif is_delayed:
            await waiter.wait(_DELAY_SECONDS)
            if waiter in self._waiters and not self._is_sending:
                self._owner.is_delay_useful = False
        else:
            await waiter.wait()

    def withdraw(self, entry: Entry) -> None:
        """Removes an entry whose caller has left."""
        with self._lock:
            if entry in self._entries:
                self._entries.remove(entry)

    def _add(self, entry: Entry) -> bool:
        """Returns whether the entry waits for a put."""
        if entry.task is None and not self._owner.is_delay_useful:
            self._owner.is_delay_useful = any(other.task and other.task.expects_put for other in self._entries)
        self._entries.append(entry)
        return entry.task is not None and entry.task.expects_put and self._owner.is_delay_useful

    def _take(self) -> list[Entry]:
        group: list[Entry] = []
        keys: set[str] = set()
        size = 0
        for entry in self._entries:
            fits = size + entry.size <= BATCH_BYTES and len(keys) + len(entry.keys) <= BATCH_OPERATIONS
            if group and (entry.is_alone or group[0].is_alone or not fits or keys & entry.keys):
                break
            group.append(entry)
            keys |= entry.keys
            size += entry.size
        self._is_sending = True
        return group

    async def _send(self, group: Sequence[Entry]) -> None:
        outcome: int | AgentStateError | None = None
        try:
            operations = [one for entry in group for one in entry.operations()]
            fields = [entry.summary_fields for entry in group]
            outcome = await self._owner.summaries.commit(self._thread_id, operations, fields)
        except AgentStateError as error:
            if isinstance(error, ApiError) and error.status in _REJECTIONS and len(group) > 1:
                # One rejected entry must not fail the others.
                for entry in group:
                    entry.is_alone = True
            else:
                outcome = error
        finally:
            with self._lock:
                for entry in group:
                    entry.outcome = outcome
                self._entries = [entry for entry in self._entries if entry.outcome is None]
                waiters, self._waiters, self._is_sending = self._waiters, [], False
            for waiter in waiters:
                waiter.wake()
