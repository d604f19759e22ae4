"""Runs: turns of an agent that finish, whatever happens to their workers."""

from __future__ import annotations

import builtins
import threading
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping
from contextlib import suppress
from datetime import datetime, timedelta
from typing import Any, Literal, get_args

from typing_extensions import Unpack

from .._calls import random_name
from .._concurrency.runtimes import complete
from .._concurrency.write_order import turn_of
from .._input.conditions import missing
from .._transport import AsyncTransport, Transport
from ..errors import MAX_SECONDS, ConfigurationError
from ..options import SendOptions, ServeOptions
from ._protocol.routes import Routes, needs_namespace
from ._run import Run, RunEvent, RunStatus, RunTimelineItem, checked_name, child_fields, seconds_from_now
from ._triggers import AsyncTriggers, Triggers
from ._worker.worker import Worker
from .context import AsyncRunContext, RunContext

_IfBusy = Literal["queue", "reject", "interrupt", "join"]
_AsyncHandler = Callable[[AsyncRunContext], Awaitable[Any]]
_Handler = Callable[[RunContext], Any]
# The server has the same default, so the definition of a trigger omits it.
_DEFAULT_RETENTION_SECONDS = 7 * 86_400


class _Runs:
    def __init__(self, transport: Transport | AsyncTransport, ns: Any, retention_seconds: int) -> None:
        if type(retention_seconds) is not int or not 1 <= retention_seconds <= MAX_SECONDS:
            raise ConfigurationError(f"retention_seconds is {retention_seconds!r}; use 1 second to 100 years")
        self._any_routes = Routes(transport, ns)
        """Those of a namespace or of a pattern."""
        self._retention = retention_seconds
        self._trigger_retention = None if retention_seconds == _DEFAULT_RETENTION_SECONDS else retention_seconds

    @property
    def _routes(self) -> Routes:
        if self._any_routes.is_pattern:
            raise needs_namespace(self._any_routes.ns.name, "this call")
        return self._any_routes

    async def _send(
        self,
        thread: str,
        input: Any,
        id: str | None,
        if_busy: _IfBusy,
        topic: str | None,
        retry_of: str | None,
        delay: float | timedelta | None,
        options: SendOptions,
    ) -> Run:
        if if_busy not in get_args(_IfBusy):
            raise ConfigurationError(f"if_busy is {if_busy!r}; use 'queue', 'reject', 'interrupt' or 'join'")
        if topic is not None and if_busy != "join":
            raise ConfigurationError("only a message has a topic; add if_busy='join'")
        if "lease" in options and options["lease"] is None:
            raise missing("lease")
        lease = options.pop("lease", None)
        fields = {
            "id": random_name() if id is None else checked_name("id of a run", id),
            "thread": checked_name("thread", thread),
            "input": input,
            "if_busy": if_busy,
            "retention_seconds": self._retention,
            "retry_of": None if retry_of is None else checked_name("id of a run", retry_of),
            "delay_seconds": seconds_from_now("delay_seconds", delay),
            **child_fields(options),
            # Servers up to version 0.4 refuse this field.
            **({} if topic is None else {"topic": checked_name("topic", topic)}),
        }
        return await self._routes.send(fields, lease)


class AsyncRuns(_Runs):
    """The runs of a namespace. Created by ``client.runs(ns)``. A call with an unknown id raises ``NotFoundError``.

    The runs of a pattern, such as ``t/eu/*``, have only ``serve`` and ``list``.
    """

    @property
    def triggers(self) -> AsyncTriggers:
        """The triggers of the namespace, which send runs at a time or after a change."""
        return AsyncTriggers(self._any_routes.transport, self._any_routes.ns.name, self._trigger_retention)

    async def send(
        self,
        thread: str,
        input: Any,
        *,
        id: str | None = None,
        if_busy: _IfBusy = "queue",
        topic: str | None = None,
        retry_of: str | None = None,
        delay_seconds: float | timedelta | None = None,
        **options: Unpack[SendOptions],
    ) -> Run:
        """Stores a run, and returns it. An ``id`` that was sent before returns that run.

        If the thread has unfinished runs, ``queue`` waits behind them, ``reject`` raises ``ThreadBusyError``, and
        ``interrupt`` stops them first. ``retry_of`` names a finished run, whose idempotency keys this one gets. With
        ``delay_seconds``, the run joins the order of its thread after that time. With ``lease``, such as
        ``run.lease``, the run is only stored while that lease of the same namespace is held.

        ``join`` sends a message: it waits like ``queue``, but an earlier run of its thread and agent can take it with
        ``receive``, if that names the same ``topic``. It is then ``done``, and ``taken_by`` has the id of that run.
        """
        with turn_of((self._routes.transport, self._routes.ns.name, "runs"), [{"id": thread}]) as turn:
            await turn.wait()
            return await self._send(thread, input, id, if_busy, topic, retry_of, delay_seconds, options)

    async def get(self, id: str) -> Run:
        """Returns a run."""
        return await self._routes.get(id)

    async def timeline(self, id: str) -> builtins.list[RunTimelineItem]:
        """Returns the periods of a run by their starts: its time in the queue, and its attempts, effects and waits."""
        return [*await self._routes.timeline(id)]

    async def list(
        self,
        *,
        thread: str | None = None,
        status: RunStatus | None = None,
        agent: str | None = None,
        parent: str | None = None,
        taken_by: str | None = None,
        taken: bool = False,
        trigger: str | None = None,
        since: datetime | str | None = None,
        until: datetime | str | None = None,
        limit: int | None = None,
    ) -> builtins.list[Run]:
        """Returns the matching runs in the order of sending. A ``limit`` selects those that changed last.

        ``since`` and ``until`` select by the time of the last change: from ``since`` on, and before ``until``. Each is
        a ``datetime`` with a time zone, or an RFC 3339 string.

        ``taken_by`` selects the messages that the run with this id has taken, and ``taken=True`` those of any run.
        ``trigger`` selects the runs of the trigger with this id. A pattern takes none of these three, and neither
        ``thread`` nor ``parent``.
        """
        names = {"thread": thread, "agent": agent, "parent": parent, "taken_by": taken_by, "trigger": trigger}
        return [*await self._any_routes.list(names, taken, status, {"since": since, "until": until}, limit)]

    async def wait(self, id: str, *, timeout_seconds: float | None = None) -> Run:
        """Returns a run when it is waiting or finished. Raises ``WaitTimeoutError`` if the time ends first."""
        return await self._routes.wait(id, timeout_seconds)

    def events(self, id: str, *, after: int | None = None) -> AsyncIterator[RunEvent]:
        """Yields the events of a run after an offset, live, and ends after ``end``.

        Raises ``CompactedError`` if ``after`` may belong to events that a restore or a merge has discarded.
        """
        return self._routes.events(id, after)

    async def answer(self, id: str, question_id: str, value: Any) -> Run:
        """Answers an open question. A second answer raises ``AlreadyAnsweredError``."""
        return await self._routes.answer(id, question_id, value)

    async def stop(self, id: str) -> Run:
        """Stops an unfinished run. A running one keeps that status until its worker has ended the handler."""
        return await self._routes.stop(id)

    async def retry(self, id: str, *, from_step: str | None = None) -> Run:
        """Returns the run that continues a failed one after its stored steps, and sends it if there is none yet.

        ``from_step`` discards the outcome of the call with this name, and all later ones. Repeated effects keep their
        keys. Raises ``ConflictError`` if the run has another status, or if continuing it could repeat an effect or
        would get a stored error again.
        """
        return await self._routes.retry(id, from_step)

    async def terminate(self, thread: str) -> None:
        """Stops all runs of a thread at once. Call it before you delete or erase the thread.

        The server refuses further writes of their worker, so a handler can't save its work.
        """
        await self._routes.terminate(thread)

    async def serve(
        self,
        handler: _AsyncHandler | Mapping[str, _AsyncHandler] | Mapping[str | None, _AsyncHandler],
        *,
        concurrency: int = 1,
        **options: Unpack[ServeOptions],
    ) -> None:
        """Calls the handler for ``concurrency`` runs at a time. Its JSON result becomes the run's ``output``.

        A mapping has a handler for each agent, and ``None`` stands for the runs without one. With a pattern, the worker
        serves all matching namespaces in turns, and ``run.namespace`` names that of a run. All share the concurrency.

        Cancel the call to stop the worker. After their running effects, it cancels its handlers, and others continue.
        """
        await Worker(self._any_routes, handler, concurrency, options).serve()


class Runs(_Runs):
    """The runs of a namespace. Created by ``client.runs(ns)``. A call with an unknown id raises ``NotFoundError``.

    The runs of a pattern, such as ``t/eu/*``, have only ``serve`` and ``list``.
    """

    @property
    def triggers(self) -> Triggers:
        """The triggers of the namespace, which send runs at a time or after a change."""
        return Triggers(self._any_routes.transport, self._any_routes.ns.name, self._trigger_retention)

    def send(
        self,
        thread: str,
        input: Any,
        *,
        id: str | None = None,
        if_busy: _IfBusy = "queue",
        topic: str | None = None,
        retry_of: str | None = None,
        delay_seconds: float | timedelta | None = None,
        **options: Unpack[SendOptions],
    ) -> Run:
        """Like ``AsyncRuns.send``."""
        return complete(self._send(thread, input, id, if_busy, topic, retry_of, delay_seconds, options))

    def get(self, id: str) -> Run:
        """Returns a run."""
        return complete(self._routes.get(id))

    def timeline(self, id: str) -> builtins.list[RunTimelineItem]:
        """Like ``AsyncRuns.timeline``."""
        return [*complete(self._routes.timeline(id))]

    def list(
        self,
        *,
        thread: str | None = None,
        status: RunStatus | None = None,
        agent: str | None = None,
        parent: str | None = None,
        taken_by: str | None = None,
        taken: bool = False,
        trigger: str | None = None,
        since: datetime | str | None = None,
        until: datetime | str | None = None,
        limit: int | None = None,
    ) -> builtins.list[Run]:
        """Like ``AsyncRuns.list``."""
        names = {"thread": thread, "agent": agent, "parent": parent, "taken_by": taken_by, "trigger": trigger}
        return [*complete(self._any_routes.list(names, taken, status, {"since": since, "until": until}, limit))]

    def wait(self, id: str, *, timeout_seconds: float | None = None) -> Run:
        """Like ``AsyncRuns.wait``."""
        return complete(self._routes.wait(id, timeout_seconds))

    def events(self, id: str, *, after: int | None = None) -> Iterator[RunEvent]:
        """Like ``AsyncRuns.events``."""
        events = self._routes.events(id, after)
        try:
            with suppress(StopAsyncIteration):
                while True:
                    yield complete(anext(events))
        finally:
            complete(events.aclose())

    def answer(self, id: str, question_id: str, value: Any) -> Run:
        """Like ``AsyncRuns.answer``."""
        return complete(self._routes.answer(id, question_id, value))

    def stop(self, id: str) -> Run:
        """Like ``AsyncRuns.stop``."""
        return complete(self._routes.stop(id))

    def retry(self, id: str, *, from_step: str | None = None) -> Run:
        """Like ``AsyncRuns.retry``."""
        return complete(self._routes.retry(id, from_step))

    def terminate(self, thread: str) -> None:
        """Like ``AsyncRuns.terminate``."""
        complete(self._routes.terminate(thread))

    def serve(
        self,
        handler: _Handler | Mapping[str, _Handler] | Mapping[str | None, _Handler],
        *,
        concurrency: int = 1,
        stop: threading.Event | None = None,
        **options: Unpack[ServeOptions],
    ) -> None:
        """Calls the handler for ``concurrency`` runs at a time, each in a thread. Its result is the run's ``output``.

        It takes a mapping of handlers and serves a pattern like ``AsyncRuns.serve``.

        Set ``stop`` or press Ctrl-C to stop the worker. After their running effects, it interrupts its handlers.
        """
        complete(Worker(self._any_routes, handler, concurrency, options).serve((stop or threading.Event()).is_set))
