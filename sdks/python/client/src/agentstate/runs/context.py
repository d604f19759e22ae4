"""The context that a handler gets for its run."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextvars import ContextVar
from typing import Any

from .._concurrency.runtimes import complete
from ..lease import AsyncLease, Lease
from ._attempt import Attempt
from ._format import RunEvent, valid_output


class _Context:
    def __init__(self, attempt: Attempt) -> None:
        run = attempt.run
        self._attempt = attempt
        self.id: str = run.id
        """The id of the run."""
        self.key: str = run.key
        """A random name of the run. Unlike its id, it is never used again."""
        self.thread: str = run.thread
        """Its thread."""
        self.input: Any = run.body["input"]
        """The JSON value that was sent."""
        self.attempt: int = run.body["attempts"]
        """The number of this attempt, from 1."""
        self.answers: dict[str, Any] = {one["id"]: one["value"] for one in run.answers}
        """The answers so far, by the ids of their questions."""
        self.namespace: str = attempt.store.ns.name
        """The namespace of the runs."""
        self.lease: Lease | AsyncLease = attempt.lease
        """The lease of the thread. Pass it to other writes in the namespace, to fence them."""

    @property
    def output(self) -> list[RunEvent]:
        """The ``output`` events so far that no ``restart`` has voided, including those of earlier attempts."""
        return valid_output(self._attempt.events)

    @property
    def is_stopped(self) -> bool:
        """Whether a client has stopped the run. The handler then has 3 seconds to save its work."""
        return self._attempt.reason == "stopped"

    def raise_if_interrupted(self) -> None:
        """Raises ``RunInterrupted`` if the attempt must end. ``emit`` and ``once`` call it."""
        self._attempt.raise_if_interrupted()


class AsyncRunContext(_Context):
    """One attempt of a run. The handler is cancelled if the run is stopped, the worker stops, or the lease is lost."""

    async def emit(self, data: Any, *, step: str | None = None) -> None:
        """Appends an ``output`` event, and returns once it is durable. Concurrent calls share a request, in order."""
        await self._attempt.emit(data, step)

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

    def emit(self, data: Any, *, step: str | None = None) -> None:
        """Appends an ``output`` event, and returns once it is durable."""
        complete(self._attempt.emit(data, step))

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
