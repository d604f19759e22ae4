"""Runs: turns of an agent that finish, whatever happens to their workers."""

from __future__ import annotations

import builtins
import threading
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import suppress
from typing import Any, Literal

from typing_extensions import Unpack

from .._calls import random_name
from .._concurrency.runtimes import complete
from .._concurrency.write_order import turn_of
from .._transport import AsyncTransport, Transport
from ..errors import ConfigurationError
from ..options import ServeOptions
from ._format import Run, RunEvent, RunStatus, queue_id
from ._store import Store
from ._worker import Worker
from .context import AsyncRunContext, RunContext

_IfBusy = Literal["queue", "reject", "interrupt"]
# The longest time to live of an object: 100 years.
_MAX_RETENTION_SECONDS = 3_155_760_000


class _Runs:
    def __init__(self, transport: Transport | AsyncTransport, ns: Any, retention_seconds: int) -> None:
        if type(retention_seconds) is not int or not 1 <= retention_seconds <= _MAX_RETENTION_SECONDS:
            raise ConfigurationError(f"retention_seconds is {retention_seconds!r}; use 1 second to 100 years")
        self._store = Store(transport, ns)
        self._retention = retention_seconds

    async def _send(self, thread: str, input: Any, id: str | None, if_busy: _IfBusy) -> Run:
        id = random_name() if id is None else id
        return (await self._store.send(thread, input, id, if_busy, self._retention)).public()

    async def _stop(self, id: str) -> Run:
        return (await self._store.stop(await self._store.get(id))).public()


class AsyncRuns(_Runs):
    """The runs of a namespace. Created by ``client.runs(ns)``. A call with an unknown id raises ``NotFoundError``."""

    async def send(self, thread: str, input: Any, *, id: str | None = None, if_busy: _IfBusy = "queue") -> Run:
        """Stores a run, and returns it. An ``id`` that was sent before returns that run.

        If the thread has unfinished runs, ``queue`` waits behind them, ``reject`` raises ``ThreadBusyError``, and
        ``interrupt`` stops them first.
        """
        with turn_of((self._store.transport, self._store.ns.name, "runs"), [{"id": queue_id(thread)}]) as turn:
            await turn.wait()
            return await self._send(thread, input, id, if_busy)

    async def get(self, id: str) -> Run:
        """Returns a run."""
        return (await self._store.get(id)).public()

    async def list(
        self, *, thread: str | None = None, status: RunStatus | None = None, limit: int | None = None
    ) -> builtins.list[Run]:
        """Returns the matching runs in the order of sending. A ``limit`` selects those that changed last."""
        return await self._store.list(thread, status, limit)

    async def wait(self, id: str, *, timeout_seconds: float | None = None) -> Run:
        """Returns a run when it is waiting or finished. Raises ``WaitTimeoutError`` if the time ends first."""
        return (await self._store.wait(id, timeout_seconds)).public()

    def events(self, id: str, *, after: int | None = None) -> AsyncIterator[RunEvent]:
        """Yields the events of a run after an offset, live, and ends after ``end``."""
        return self._store.events(id, after)

    async def answer(self, id: str, question_id: str, value: Any) -> Run:
        """Answers an open question. A second answer raises ``AlreadyAnsweredError``."""
        return (await self._store.answer(id, question_id, value)).public()

    async def stop(self, id: str) -> Run:
        """Stops an unfinished run. A running one keeps that status until its worker has ended the handler."""
        return await self._stop(id)

    async def serve(
        self,
        handler: Callable[[AsyncRunContext], Awaitable[Any]],
        *,
        concurrency: int = 1,
        **options: Unpack[ServeOptions],
    ) -> None:
        """Calls the handler for ``concurrency`` runs at a time. Its JSON result becomes the run's ``output``.

        Cancel the call to stop the worker. That cancels its handlers, and other workers continue their runs at once.
        """
        await Worker(self._store, handler, concurrency, options).serve()


class Runs(_Runs):
    """The runs of a namespace. Created by ``client.runs(ns)``. A call with an unknown id raises ``NotFoundError``."""

    def send(self, thread: str, input: Any, *, id: str | None = None, if_busy: _IfBusy = "queue") -> Run:
        """Like ``AsyncRuns.send``."""
        return complete(self._send(thread, input, id, if_busy))

    def get(self, id: str) -> Run:
        """Returns a run."""
        return complete(self._store.get(id)).public()

    def list(
        self, *, thread: str | None = None, status: RunStatus | None = None, limit: int | None = None
    ) -> builtins.list[Run]:
        """Like ``AsyncRuns.list``."""
        return complete(self._store.list(thread, status, limit))

    def wait(self, id: str, *, timeout_seconds: float | None = None) -> Run:
        """Like ``AsyncRuns.wait``."""
        return complete(self._store.wait(id, timeout_seconds)).public()

    def events(self, id: str, *, after: int | None = None) -> Iterator[RunEvent]:
        """Like ``AsyncRuns.events``."""
        events = self._store.events(id, after)
        with suppress(StopAsyncIteration):
            while True:
                yield complete(anext(events))

    def answer(self, id: str, question_id: str, value: Any) -> Run:
        """Like ``AsyncRuns.answer``."""
        return complete(self._store.answer(id, question_id, value)).public()

    def stop(self, id: str) -> Run:
        """Like ``AsyncRuns.stop``."""
        return complete(self._stop(id))

    def serve(
        self,
        handler: Callable[[RunContext], Any],
        *,
        concurrency: int = 1,
        stop: threading.Event | None = None,
        **options: Unpack[ServeOptions],
    ) -> None:
        """Calls the handler for ``concurrency`` runs at a time, each in a thread. Its result is the run's ``output``.

        Set ``stop`` or press Ctrl-C to stop the worker. That interrupts its handlers, and other workers continue.
        """
        complete(Worker(self._store, handler, concurrency, options).serve((stop or threading.Event()).is_set))
