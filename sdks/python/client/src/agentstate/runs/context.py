"""The context that a handler gets for its run."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextvars import ContextVar
from typing import Any

from .._concurrency.runtimes import complete
from ..lease import AsyncLease, Lease
from ._attempt import Attempt
from ._run import RunEvent, valid_output


class _Context:
    def __init__(self, attempt: Attempt) -> None:
        run = attempt.claimed.run
        self._attempt = attempt
        self.id: str = run.id
        """The id of the run."""
        self.key: str = attempt.claimed.key
        """A random name of the run. Unlike its id, it is never used again."""
        self.thread: str = run.thread
        """Its thread."""
        self.input: Any = run.input
        """The JSON value that was sent."""
        self.attempt: int = run.attempts
        """The number of this attempt, from 1."""
        self.answers: dict[str, Any] = {one.id: one.value for one in run.answers}
        """The answers so far, by the ids of their questions."""
        self.namespace: str = attempt.routes.ns.name
        """The namespace of the runs."""
        self.lease: Lease | AsyncLease = attempt.claimed.lease
        """The lease of the thread. Pass it to other writes in the namespace, to fence them.

        Its token is the commit position of the claim, so a read with it as ``min_seq`` includes all earlier attempts.
        """

    @property
    def output(self) -> list[RunEvent]:
        """The ``output`` events so far that no ``restart`` has voided, including those of earlier attempts."""
        return valid_output(self._attempt.events)

    @property
    def is_stopped(self) -> bool:
        """Whether a client has stopped the run. The handler then has 3 seconds to save its work."""
        return self._attempt.reason == "stopped"

    @property
    def is_replaying(self) -> bool:
        """Whether earlier attempts have left answers or results of ``once`` that this one has not reached yet."""
        return bool(self._attempt.unreached)

    def raise_if_interrupted(self) -> None:
        """Raises ``RunInterrupted`` if the attempt must end. ``emit`` and ``once`` call it."""
        self._attempt.raise_if_interrupted()


class AsyncRunContext(_Context):
    """One attempt of a run. The handler is cancelled if the run is stopped, the worker stops, or the lease is lost."""

    async def emit(self, data: Any, *, step: str | None = None, wait: bool = True) -> None:
        """Appends an ``output`` event, and returns once it is durable. Concurrent calls share a request, in order.

        Use ``wait=False`` for tokens: it returns once the event is in a bounded buffer. The event is committed in
        order, and before any later result, question or end of the run. If the server refuses it, a later ``emit`` or
        ``flush`` raises the error, and the attempt fails.
        """
        await self._attempt.emit(data, step, wait)

    def emit_nowait(self, data: Any, *, step: str | None = None) -> None:
        """Like ``emit(wait=False)``, for callbacks that can't await, in any thread. It exceeds a full buffer."""
        self._attempt.buffer(data, step)

    async def flush(self) -> None:
        """Returns once all output so far is durable. Call it before you store a step that emitted without waiting."""
        await self._attempt.reports.flush()

    async def once(self, name: str, function: Callable[[str], Any], *, repeat: bool = True) -> Any:
        """Calls a function or coroutine with an idempotency key, and stores its JSON result for calls with that name.

        If an attempt ends before the result is stored, the next one calls the function again with the same key. With
        ``repeat=False``, it raises ``OnceInterruptedError`` instead.
        """
        return await self._attempt.once(name, function, repeat)

    async def ask(self, question_id: str, data: Any = None) -> Any:
        """Returns the answer to a question. Until there is one, it ends the attempt with ``RunInterrupted``.

        After the answer, the handler starts again, and its output before this call is dropped.
        """
        return await self._attempt.ask(question_id, data)

    async def resume(self, kept: Sequence[RunEvent], step_of: Callable[[], str | None] | None = None) -> None:
        """For frameworks that continue from a stored step: keeps these events of ``output``, and voids the others.

        Call it before ``emit`` and ``once``. ``step_of`` returns the ``step`` of later events that have none.
        """
        await self._attempt.resume(kept, step_of)


class RunContext(_Context):
    """One attempt of a run. A thread can't be cancelled, so a slow handler must call ``raise_if_interrupted``."""

    def emit(self, data: Any, *, step: str | None = None, wait: bool = True) -> None:
        """Like ``AsyncRunContext.emit``."""
        complete(self._attempt.emit(data, step, wait))

    def flush(self) -> None:
        """Like ``AsyncRunContext.flush``."""
        complete(self._attempt.reports.flush())

    def once(self, name: str, function: Callable[[str], Any], *, repeat: bool = True) -> Any:
        """Like ``AsyncRunContext.once``."""
        return complete(self._attempt.once(name, function, repeat))

    def ask(self, question_id: str, data: Any = None) -> Any:
        """Like ``AsyncRunContext.ask``."""
        return complete(self._attempt.ask(question_id, data))

    def resume(self, kept: Sequence[RunEvent], step_of: Callable[[], str | None] | None = None) -> None:
        """Like ``AsyncRunContext.resume``."""
        complete(self._attempt.resume(kept, step_of))


CURRENT: ContextVar[RunContext | AsyncRunContext | None] = ContextVar("agentstate.run", default=None)


def current_run() -> Any:
    """Returns the ``RunContext`` or ``AsyncRunContext`` anywhere below a handler, and ``None`` elsewhere."""
    return CURRENT.get()
