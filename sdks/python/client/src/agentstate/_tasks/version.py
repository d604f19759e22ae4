"""Protects the newer versions of a task from the writes of the worker that processes an older one."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, AbstractContextManager
from typing import Any, TypeVar, cast
from weakref import WeakKeyDictionary

from .. import _calls
from .._calls import Call
from .._concurrency.runtimes import complete, result_of
from .._concurrency.write_order import Turn
from .._transport import AsyncTransport, Transport
from ..lease import AsyncLease, Lease
from ..models import BatchResult, Deleted, StoredObject
from ..options import WriteOptions

Result = TypeVar("Result", StoredObject, Deleted, BatchResult)
Operations = Sequence[Mapping[str, Any]]
_Build = Callable[[Operations], Call[Result]]


class TaskVersion:
    """The version of a task that its worker has claimed or written.

    A lease doesn't stop producers, so every write of the worker to its task requires this version. Otherwise it could
    delete or finish a version that no handler has seen.
    """

    def __init__(self, task: StoredObject, lease: Lease | AsyncLease) -> None:
        self.id = task.id
        self.seq = task.commit_seq
        """The commit position of the version; 0 after the worker has deleted the task."""
        self.lock: AbstractContextManager[Any] = threading.Lock()
        self.async_lock: AbstractAsyncContextManager[Any] = asyncio.Lock()
        _VERSIONS[lease] = self


_VERSIONS: WeakKeyDictionary[Lease | AsyncLease, TaskVersion] = WeakKeyDictionary()


class _TaskWrite:
    """A write of a worker with one operation on its task."""

    def __init__(self, version: TaskVersion, operations: Operations, target: Mapping[str, Any]) -> None:
        self.version = version
        self._operations = operations
        self._target = target
        self._own_seq: int | None = 0 if target.get("if_none_match") else target.get("if_match")

    async def send(
        self, transport: Transport | AsyncTransport, ns: str, options: Mapping[str, Any], call: _Build[Result]
    ) -> Result:
        """Sends the write on condition that the task has the worker's version. The caller holds the version's lock."""
        operations, seq = self._operations, self.version.seq
        condition: dict[str, Any] = {"if_match": seq} if seq else {"if_none_match": "*"}
        if self._own_seq is None and options.get("idempotency_key"):
            # A later run repeats the write with the same key, so the condition must not be part of it.
            check = {"op": "check", "id": self.version.id, **condition}
            await result_of(transport.run(_calls.batch(ns, [check], {})))
        elif self._own_seq is None:
            operations = [{**one, **condition} if one is self._target else one for one in operations]
        result: Result = await result_of(transport.run(call(operations)))
        self._written(result.commit_seq)
        return result

    def _written(self, seq: int) -> None:
        """Records the new version."""
        version, op = self.version, self._target.get("op")
        # With a condition of its own, the handler may have changed the version of a producer, which still needs a run.
        is_own_version = self._own_seq in (None, version.seq)
        # The repeated response for an idempotency key has an earlier position.
        if is_own_version and op != "check" and seq > version.seq:
            version.seq = 0 if op == "delete" else seq


def is_on_task(operation: object, id: str) -> bool:
    """Whether an operation of a batch names the task."""
    return isinstance(operation, Mapping) and operation.get("id") == id and not _calls.is_send(operation)


def _task_write(operations: Operations, options: Mapping[str, Any]) -> _TaskWrite | None:
    lease = options.get("lease")
    version = _VERSIONS.get(lease) if isinstance(lease, (Lease, AsyncLease)) else None
    if version is None:
        return None
    target = next((one for one in operations if is_on_task(one, version.id)), None)
    return None if target is None else _TaskWrite(version, operations, target)


def single(
    op: str, id: object, options: WriteOptions, call: Callable[[WriteOptions], Call[Result]]
) -> tuple[Operations, WriteOptions, _Build[Result]]:
    """Describes a write of one object as a batch: the last arguments of ``write`` and ``write_async``."""
    return [{**options, "op": op, "id": id}], options, lambda operations: call(cast(WriteOptions, operations[0]))


def write(
    transport: Transport, ns: str, operations: Operations, options: Mapping[str, Any], call: _Build[Result]
) -> Result:
    """Sends a write. Those of a worker to its task are sent one at a time, and require its version."""
    task = _task_write(operations, options)
    if task is None:
        return transport.run(call(operations))
    with task.version.lock:
        return complete(task.send(transport, ns, options, call))


async def write_async(
    transport: AsyncTransport,
    ns: str,
    operations: Operations,
    options: Mapping[str, Any],
    call: _Build[Result],
    turn: Turn,
) -> Result:
    """Like ``write``, in its turn."""
    task = _task_write(operations, options)
    if task is None:
        return await transport.run(call(operations), turn)
    await turn.wait()
    async with task.version.async_lock:
        return await task.send(transport, ns, options, call)
