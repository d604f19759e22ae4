"""The reads and writes of runs, for callers and workers of both clients.

A run stays in its thread's queue until its stream is closed. If a process dies between two writes, the next worker that
claims the queue therefore completes them.
"""

from __future__ import annotations

import builtins
import threading
from collections.abc import AsyncGenerator, Callable, Mapping, Sequence
from contextlib import aclosing, suppress
from typing import Any

from .._answers import Request
from .._concurrency.per_loop import within
from .._concurrency.runtimes import result_of
from .._transport import AsyncTransport, Transport
from ..errors import (
    AlreadyAnsweredError,
    ConfigurationError,
    NotFoundError,
    PreconditionFailedError,
    ThreadBusyError,
    WaitTimeoutError,
)
from ..models import StoredObject
from ..options import Fence
from ..streams._core import stream_path
from ._format import (
    RUN,
    STATUSES,
    Operation,
    Run,
    RunEvent,
    StoredRun,
    checked_name,
    event_of,
    new_queue,
    new_run,
    queue_id,
    queue_state,
    run_id,
)
from ._jobs import each

# Each write of a queue stores all its ids again.
_QUEUED_RUNS = 1_000
# A batch has 128 operations, and one is for the queue.
_DELETIONS = 127
_CHANGED = (PreconditionFailedError, NotFoundError)

Change = Callable[[StoredRun], Sequence[Operation]]
"""Returns the operations for a version of a run, with its own change first; none to leave it as it is."""


class Store:
    """With ``Client``, its coroutines complete without an event loop."""

    def __init__(self, transport: Transport | AsyncTransport, ns: Any) -> None:
        """``ns`` is a ``Namespace`` or an ``AsyncNamespace``."""
        self.transport = transport
        self.ns = ns
        self.is_async = isinstance(transport, AsyncTransport)

    def fenced_by(self, lease: Fence) -> Store:
        return Store(self.transport, self.ns.fenced_by(lease))

    async def read(self, id: str) -> StoredObject | None:
        with suppress(NotFoundError):
            stored: StoredObject = await result_of(self.ns.get(id, consistency="linearizable"))
            return stored
        return None

    async def get(self, id: str) -> StoredRun:
        if stored := await self.read(run_id(id)):
            return StoredRun(stored)
        raise _not_found(f"run {id!r} does not exist, or has expired")

    async def list(self, thread: str | None, status: str | None, limit: int | None) -> builtins.list[Run]:
        if status is not None and status not in STATUSES:
            raise ConfigurationError(f"unknown status {status!r}; use one of {', '.join(STATUSES)}")
        tags = {} if thread is None else {"thread": checked_name("thread", thread)}
        query = {"type": RUN, "tags": {**tags, "status": status} if status else tags}
        options = {"page_size": 1_000, "consistency": "linearizable"}
        if limit is not None:
            query["order"], options["limit"] = "-commit_seq", limit
        found: Sequence[StoredObject] = await result_of(self.ns.query(query, **options).all())
        return [StoredRun(one).public() for one in sorted(found, key=lambda one: one.created_seq)]

    async def send(self, thread: str, input: Any, id: str, if_busy: str, retention_seconds: int) -> StoredRun:
        if if_busy not in ("queue", "reject", "interrupt"):
            raise ConfigurationError(f"if_busy is {if_busy!r}; use 'queue', 'reject' or 'interrupt'")
        run, entry = new_run(id, thread, input, retention_seconds), new_queue(thread, id)
        while True:
            with suppress(*_CHANGED):
                return await self._write([run, entry])
            sent, queue = await self._read_many([run_id(id), queue_id(thread)])
            if sent:
                return StoredRun(sent)
            entry = await self._entry(queue, id, if_busy) if queue else new_queue(thread, id)

    async def _entry(self, queue: StoredObject, id: str, if_busy: str) -> Operation:
        """Returns the operation that adds a run to an existing queue."""
        thread, ids = queue.body["thread"], queue.body["runs"]
        entry = {"op": "patch", "id": queue.id, "patch": [{"op": "add", "path": "/body/runs/-", "value": id}]}
        if if_busy == "queue":
            if len(ids) >= _QUEUED_RUNS:
                raise _busy(f"thread {thread!r} has {_QUEUED_RUNS} unfinished runs; wait for them, or stop them")
            return entry
        runs = [StoredRun(one) for one in await self._read_many([run_id(one) for one in ids]) if one]
        unfinished = [run for run in runs if not run.is_finished]
        if if_busy == "reject":
            if unfinished:
                raise _busy(f"thread {thread!r} has the unfinished run {unfinished[0].id!r}; wait for it, or stop it")
            return {**entry, "if_match": queue.commit_seq}
        # The last one first, so that none of them starts.
        for run in reversed(unfinished):
            await self.stop(run)
        return entry

    async def answer(self, id: str, question_id: str, value: Any) -> StoredRun:
        def change(run: StoredRun) -> Sequence[Operation]:
            for first in run.answers:
                if first["id"] == question_id:
                    author = "a client without a name" if first["by"] is None else repr(first["by"])
                    detail = f"question {question_id!r} of run {id!r} was already answered by {author}"
                    problem = {"status": 409, "code": "already_answered", "detail": detail, "by": first["by"]}
                    raise AlreadyAnsweredError(problem)
            asked = [one for one in run.body["questions"] if one["id"] == question_id]
            if not asked:
                raise _not_found(f"run {id!r} is {run.status}, and has no open question {question_id!r}")
            others = [one for one in run.body["questions"] if one["id"] != question_id]
            fields = {"questions": others, "answers": [*run.answers, {**asked[0], "value": value}]}
            if others:
                return [run.change(fields)]
            return [run.change({**fields, "status": "queued"}), queue_state(run.thread, "ready")]

        return await self.update(await self.get(id), change)

    async def stop(self, run: StoredRun) -> StoredRun:
        def change(run: StoredRun) -> Sequence[Operation]:
            if run.is_finished or run.is_stopping:
                return []
            if run.status == "running":
                return [run.change({}, stopping=True)]
            # A run that has started is the first of its queue, which may be waiting or delayed.
            wake = [queue_state(run.thread, "ready")] if run.body["attempts"] else []
            return [run.change({"status": "stopped"}), *wake]

        stopped = await self.update(run, change)
        if stopped.is_finished and not run.is_finished:
            await self.clean_up(stopped)
        return stopped

    async def update(self, run: StoredRun, change: Change) -> StoredRun:
        """Changes the current version of a run, and returns the new one."""
        while operations := change(run):
            try:
                return await self._write(operations)
            except _CHANGED:
                before, run = run, await self.get(run.id)
                if run.stored.commit_seq == before.stored.commit_seq:
                    raise
        return run

    async def clean_up(
        self, run: StoredRun, queue: StoredObject | None = None, results: Sequence[str] | None = None
    ) -> None:
        """Closes the stream of a finished run, and removes it from its queue. ``results`` are all their ids."""
        headers = {"stream-closed": "true", "stream-ttl": str(run.body["retention_seconds"])}
        with suppress(NotFoundError):
            close = Request("POST", stream_path(self.ns.name, run.events), headers, op="append")
            await result_of(self.transport.send(close))
        if queue and results and len(results) <= _DELETIONS:
            with suppress(*_CHANGED):
                await self._write_queue(queue, run.id, [{"op": "delete", "id": id} for id in results])
                return
        if run.body["attempts"] and results != []:
            while (await result_of(self.ns.delete_matching({"prefix": run.results}))).more:
                pass
        await self.dequeue(run.thread, run.id, queue)

    async def dequeue(self, thread: str, id: str, queue: StoredObject | None) -> None:
        while (queue := queue or await self.read(queue_id(thread))) and id in queue.body["runs"]:
            with suppress(*_CHANGED):
                return await self._write_queue(queue, id, [])
            queue = None

    async def _write_queue(self, queue: StoredObject, removed: str, more: Sequence[Operation]) -> None:
        ids = queue.body["runs"]
        rest = [id for id in ids if id != removed]
        wake = queue_state(queue.body["thread"], "ready")["patch"] if ids[0] == removed else {}
        operation = {"op": "patch", "patch": {"body": {"runs": rest}, **wake}} if rest else {"op": "delete"}
        await result_of(self.ns.batch([{**operation, "id": queue.id, "if_match": queue.commit_seq}, *more]))

    async def wait(self, id: str, seconds: float | None) -> StoredRun:
        def is_paused(run: StoredRun) -> bool:
            return run.is_finished or run.status == "waiting"

        return await self._until(await self.get(id), is_paused, seconds)

    async def events(self, id: str, after: int | None) -> AsyncGenerator[RunEvent, None]:
        if after is not None and (type(after) is not int or after < 0):
            raise ConfigurationError(f"after is {after!r}; use the offset of an event")
        # The first attempt creates the stream.
        run = await self._until(await self.get(id), lambda run: run.is_finished or run.body["attempts"] > 0)
        offset = 0
        if run.body["attempts"]:
            async for message in each(self.ns.stream(run.events).read(live=not run.is_finished)):
                if (offset := offset + 1) > (after or 0):
                    yield event_of(message, offset)
        if not run.is_finished:
            run = await self._until(await self.get(id), lambda run: run.is_finished)
        if offset >= (after or 0):
            yield RunEvent("end", {name: run.body.get(name) for name in ("status", "output", "error")}, offset + 1)

    async def _until(
        self, run: StoredRun, is_reached: Callable[[StoredRun], bool], seconds: float | None = None
    ) -> StoredRun:
        if is_reached(run):
            return run
        # Without the prefix, the initial state would read the whole namespace.
        watch = self.ns.watch(prefix=run.stored.id, tags={"events": run.events}, initial=True, resync="continue")

        async def follow() -> StoredRun:
            async with aclosing(each(watch)) as events:
                async for event in events:
                    latest = StoredRun(event.object) if event.type == "PUT" else await self.get(run.id)
                    if latest.stored.commit_seq > run.stored.commit_seq and is_reached(latest):
                        return latest
            raise TimeoutError

        timer = None if self.is_async or seconds is None else threading.Timer(seconds, watch.close)
        try:
            if timer:
                timer.start()
            return await (follow() if timer or seconds is None else within(seconds, follow()))
        except TimeoutError:
            raise WaitTimeoutError(f"run {run.id!r} is not finished after {seconds} s; check its workers") from None
        finally:
            if timer:
                timer.cancel()
            await result_of(watch.aclose() if self.is_async else watch.close())

    async def _read_many(self, ids: Sequence[str]) -> Sequence[StoredObject | None]:
        found: Sequence[StoredObject | None] = await result_of(self.ns.get_many(ids, consistency="linearizable"))
        return found

    async def _write(self, operations: Sequence[Mapping[str, Any]]) -> StoredRun:
        return StoredRun(StoredObject.model_validate((await result_of(self.ns.batch(operations))).results[0]))


def _not_found(detail: str) -> NotFoundError:
    return NotFoundError({"status": 404, "code": "not_found", "detail": detail})


def _busy(detail: str) -> ThreadBusyError:
    return ThreadBusyError({"status": 409, "code": "thread_busy", "detail": detail})
