"""The context that a handler gets for its run."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Callable, Coroutine, Generator, Mapping, Sequence
from contextlib import AbstractContextManager
from contextvars import ContextVar
from datetime import datetime, timedelta
from typing import Any, cast

from typing_extensions import Unpack

from .._concurrency.per_loop import has_running_loop
from .._concurrency.runtimes import complete
from ..errors import ConfigurationError, RunInterrupted
from ..lease import AsyncLease, Lease
from ..options import ChildOptions, Fence, StepRetry
from ._attempt.attempt import Attempt
from ._attempt.calls.ledger import StepLedger, in_ledger
from ._attempt.calls.race import Competitor, race
from ._attempt.calls.spawn import spawn
from ._attempt.calls.step import Step
from ._fallbacks.coroutine_methods import coroutine_function, is_submitted
from ._jobs import Flag
from ._run import (
    RunAnswer,
    RunEvent,
    RunMessage,
    RunTask,
    Tenancy,
    checked_name,
    child_fields,
    seconds_from_now,
    valid_output,
)

_Duration = float | timedelta
_Result = Coroutine[Any, Any, Any]
_Work = Callable[[bool], Coroutine[Any, Any, Any]]
"""Takes ``is_async``."""


class _Context:
    def __init__(self, attempt: Attempt) -> None:
        run = attempt.claimed.run
        self._attempt = attempt
        self._ledger: StepLedger | None = None
        self.id: str = run.id
        """The id of the run."""
        self.first_id: str = attempt.claimed.fields.get("first_id") or run.id
        """The id of the first run in a chain of ``retry``; otherwise its own id."""
        self.key: str = attempt.claimed.key
        """A random name of the run. Unlike its id, it is never used again."""
        self.thread: str = run.thread
        """Its thread."""
        self.input: Any = run.input
        """The JSON value that was sent."""
        self.metadata: Any = run.metadata
        """The JSON value that was sent for the application."""
        self.agent: str | None = run.agent
        """The agent of the run."""
        self.parent: str | None = run.parent
        """The id of the run that has called this one."""
        self.topic: str | None = run.topic
        """The topic of the run, if it was sent as a message."""
        self.trigger: dict[str, Any] | None = run.trigger
        """The firing that has sent it: ``{"id", "due_at", "missed"}``, or ``{"id", "object_id", "commit_seq"}``."""
        self.can_receive: bool = attempt.claimed.can_receive
        """Whether ``receive`` is available. It is once all nodes of the cluster have a version above 0.4.0."""
        self.attempt: int = run.attempts
        """The number of this attempt, from 1."""
        self.answers: dict[str, Any] = attempt.waits.answers
        """The answers so far, by the ids of their questions."""
        self.namespace: str = attempt.routes.ns.name
        """The namespace of the run. In a pool, it identifies the tenant."""
        self.pattern: str | None = attempt.pattern
        """The pattern that the worker serves; ``None`` in the worker of a single namespace."""
        self.lease: Lease | AsyncLease = attempt.claimed.lease
        """The lease of the thread. Pass it to other writes in the namespace, to fence them.

        Its token is the commit position of the claim, so a read with it as ``min_seq`` includes all earlier attempts.
        """
        tenancy = attempt.claimed.fields.get("tenancy")
        self.tenancy: Fence | None = Tenancy(tenancy["key"], tenancy["token"]) if tenancy else None
        """A fence that holds until the namespace is removed or rewound. Pass it as ``lease`` to writes after the run.

        It is ``None`` until all nodes of the cluster have a version above 0.4.0.
        """

    @property
    def output(self) -> list[RunEvent]:
        """The ``output`` events so far that no ``restart`` has voided, including those of earlier attempts."""
        with self._attempt.lock:
            return valid_output(self._attempt.output.log.all)

    @property
    def is_stopped(self) -> bool:
        """Whether a client has stopped the run. The handler then has 3 seconds to save its work."""
        return self._attempt.driver.reason == "stopped"

    @property
    def is_ending(self) -> bool:
        """Whether the attempt starts no new outermost ``once`` or ``hold``: its worker stops, or it is over."""
        return self._attempt.driver.is_ending

    @property
    def is_replaying(self) -> bool:
        """Whether earlier attempts have left answers or results of ``once`` that this one has not reached yet."""
        self._attempt.output.missing.dismiss()
        return self._attempt.journal.is_replaying

    @property
    def unreached_steps(self) -> Sequence[str]:
        """The names of the effects and children that earlier attempts have stored, and this one has not called yet."""
        with self._attempt.lock:
            return self._attempt.journal.unreached_effects

    def now(self) -> datetime:
        """Returns the present time in UTC: that of the node if it has a test clock, and otherwise that of this machine.

        A replay gets a later time, so call it within ``once`` if the next steps depend on it.
        """
        return self._attempt.reports.clock.now()

    def raise_if_interrupted(self) -> None:
        """Raises ``RunInterrupted`` if the caller must end. ``emit`` and ``once`` call it."""
        self._attempt.driver.raise_if_interrupted()

    def answer_of(self, question_id: str) -> RunAnswer | None:
        """Returns the answer that ``ask`` has last returned for this id, with its author; otherwise the stored one."""
        return self._attempt.waits.returned.get(question_id)

    def hold(self) -> AbstractContextManager[None]:
        """Use it in ``with``: a shutdown or a suspension lets the block finish, as it does a function of ``once``."""
        return self._attempt.hold()

    def spawn(self, function: Callable[[], Any] | Coroutine[Any, Any, Any]) -> None:
        """Starts a parallel branch, without ``await``. Its error fails the attempt, and the end of the handler ends it.

        In an event loop, the branch is a task. Elsewhere, a plain function runs in its own thread.
        """
        spawn(self._attempt.parts, function, self._attempt.fail_branch)

    def progressed(self) -> None:
        """For frameworks that have stored a step: earlier failures no longer count towards ``max_attempts``."""
        with self._attempt.lock:
            if not self._attempt.driver.is_closed:
                self._attempt.journal.progress()

    def adapt(
        self,
        task_of: Callable[[], RunTask | None] | None = None,
        around_wait: Callable[[], AbstractContextManager[object]] | None = None,
        ledger: StepLedger | None = None,
    ) -> None:
        """For frameworks: sets their hook. Call it at the start of the handler. Both run in the context of the caller.

        ``task_of`` returns the task that calls ``once``, ``ask``, ``sleep``, ``call`` or ``receive``. A replay keeps
        the order of calls within each task. ``around_wait`` returns a context manager that surrounds one wait.

        With a ``ledger``, effects and questions belong to the framework's current step instead of the run.
        """
        self._ledger = ledger or self._ledger
        callers = self._attempt.callers
        callers.task_of = task_of or callers.task_of
        callers.around_wait = around_wait or callers.around_wait

    def _emit(self, data: Any, step: str | None, wait: bool) -> _Work:
        """Like the following methods, it captures its values at once."""
        attempt = self._attempt
        item = attempt.buffer(data, step, is_awaited=wait)
        if item and (wait or not attempt.reports.has_room):
            return lambda is_async: attempt.committed(attempt.reports.stored(is_async, item))
        return attempt.driver.until_interrupted if not item and attempt.driver.is_closed else _nothing

    def _once(self, step: Step) -> _Work:
        effect = in_ledger(step, self._ledger) if self._ledger else step
        return lambda is_async: self._attempt.effects.once(is_async, effect)

    def _ask_many(self, questions: Mapping[str, Any], timeout_seconds: _Duration | None, suspend: bool) -> _Work:
        limit = {"timeout_seconds": seconds_from_now("timeout_seconds", timeout_seconds)}
        asked = [{"id": checked_name("id of a question", id), "data": data, **limit} for id, data in questions.items()]
        captured = self._attempt.captured(asked)
        if ledger := self._ledger:
            return lambda is_async: self._ask_ledger(ledger, captured)
        return lambda is_async: self._attempt.waits.ask(is_async, captured, suspend)

    async def _ask_ledger(self, ledger: StepLedger, asked: Sequence[Mapping[str, Any]]) -> dict[str, Any]:
        answers = {answer.id: answer for answer in ledger.answers_to(asked)}
        self._attempt.waits.returned.update(answers)
        return {id: answer.value for id, answer in answers.items()}

    def _ask(self, id: str, data: Any, timeout_seconds: _Duration | None, suspend: bool) -> _Work:
        return _only(self._ask_many({checked_name("id of a question", id): data}, timeout_seconds, suspend), id)

    def _sleep(self, name: str, seconds: _Duration) -> _Work:
        checked_name("name of a sleep", name)
        if (checked := seconds_from_now("seconds", seconds)) is None:
            raise ConfigurationError("seconds is None; use a number")
        return lambda is_async: self._attempt.waits.sleep(is_async, name, checked)

    def _receive(self, name: str, topic: str | None, timeout_seconds: _Duration | None) -> _Work:
        checked_name("name of a wait for messages", name)
        if topic is not None:
            checked_name("topic", topic)
        seconds = seconds_from_now("timeout_seconds", timeout_seconds)
        return lambda is_async: self._attempt.inbox.receive(is_async, name, topic, seconds)

    async def _has_queued_runs(self, is_async: bool) -> bool:
        attempt = self._attempt
        loop = attempt.parts.loop
        reading = attempt.routes.has_queued_runs(attempt.claimed.run)
        # A plain function of an ``AsyncClient`` runs in another thread.
        return asyncio.run_coroutine_threadsafe(reading, loop).result() if loop and not is_async else await reading

    def _call_many(self, inputs: Mapping[str, Any], options: ChildOptions) -> _Work:
        fields = {"type": "child", **child_fields(options)}
        starts = [{**fields, "name": checked_name("name of a child", name), "input": inputs[name]} for name in inputs]
        captured = self._attempt.captured(starts)
        return lambda is_async: self._attempt.waits.call(is_async, captured)

    def _race(self, branches: Sequence[Competitor]) -> _Work:
        return lambda is_async: race(is_async, self._attempt.parts, branches, self._attempt.unread)

    def _call(self, name: str, input: Any, options: ChildOptions) -> _Work:
        return _only(self._call_many({name: input}, options), name)


def _only(work: _Work, name: str) -> _Work:
    async def value(is_async: bool) -> Any:
        return (await work(is_async))[name]

    return value


async def _nothing(is_async: bool) -> None:
    pass


class _Call(Coroutine[Any, Any, Any]):
    """A coroutine that is no condition. Otherwise, ``if run.ask(…)`` would skip an approval."""

    __slots__ = ("_attempt", "_coroutine", "_work")

    def __init__(self, attempt: Attempt, work: _Work, description: str | None) -> None:
        """With a description, the run fails if the call is never awaited."""
        self._attempt, self._work = attempt, work
        self._coroutine: Coroutine[Any, Any, Any] | None = None
        if description:
            attempt.unawaited[self] = description

    def _started(self) -> _Result:
        if self._coroutine is None:
            self._attempt.unawaited.pop(self, None)
            self._coroutine = Flag().wait(True) if self._attempt.is_spinning() else self._work(True)
        return self._coroutine

    def send(self, value: Any) -> Any:
        return self._started().send(value)

    def throw(self, *error: Any) -> Any:
        return self._started().throw(*error)

    def close(self) -> None:
        self._started().close()

    def __await__(self) -> Generator[Any, None, Any]:
        return self._started().__await__()

    def __eq__(self, other: object) -> bool:
        return other is self or not self

    __hash__ = object.__hash__

    def __bool__(self) -> bool:
        if self not in self._attempt.unawaited:
            return True
        raise ConfigurationError(f"{self._attempt.unawaited[self]} is a coroutine; await it, or call it from a thread")


class AsyncRunContext(_Context):
    """One attempt of a run. The handler is cancelled if the run is stopped, or if it outlives its attempt.

    In a thread without an event loop, such as that of a tool that is a plain function, the methods block instead.
    """

    def _start(self, work: _Work, description: str | None = None) -> Any:
        if has_running_loop() or is_submitted(sys._getframe(2)):
            return _Call(self._attempt, work, description)
        value = complete(work(False))
        # A thread may pass the result to ``run_coroutine_threadsafe``.
        return value if description else _Call(self._attempt, _nothing, None)

    @coroutine_function
    def emit(self, data: Any, *, step: str | None = None, wait: bool = True) -> Coroutine[Any, Any, None]:
        """Appends an ``output`` event, and returns once it is durable. Concurrent calls share a request, in order.

        Use ``wait=False`` for tokens: it returns once the event is in a bounded buffer. The event is committed in
        order, and before any later result, question or end of the run. If the server refuses it, a later ``emit`` or
        ``flush`` raises the error, and the run fails.
        """
        try:
            call: Coroutine[Any, Any, None] = self._start(self._emit(data, step, wait))
        except (Exception, RunInterrupted) as caught:
            error = caught

            async def fail(is_async: bool) -> None:
                raise error

            call = self._start(fail, None if isinstance(error, RunInterrupted) else f"an emit with {error!r}")
        return call

    def emit_nowait(self, data: Any, *, step: str | None = None) -> None:
        """Like ``emit(wait=False)``, for callbacks that can't await, in any thread. It exceeds a full buffer."""
        self._attempt.buffer(data, step)

    @coroutine_function
    def flush(self) -> Coroutine[Any, Any, None]:
        """Returns once all output so far is durable. Call it before you store a step that emitted without waiting."""
        return cast(_Result, self._start(self._attempt.flush))

    @coroutine_function
    def once(
        self,
        name: str,
        function: Callable[[str], Any],
        *,
        repeat: bool = True,
        errors: Sequence[type[Exception]] = (),
        thread: bool | None = None,
        retry: StepRetry | None = None,
        checkpoint: bool = False,
    ) -> _Result:
        """Calls a function or coroutine with an idempotency key, and stores its JSON result for calls with that name.

        If an attempt ends before the result is stored, the next one calls the function again with the same key. With
        ``repeat=False``, it raises ``OnceInterruptedError`` instead.

        ``errors`` lists the classes from which a replay rebuilds a handled error, such as one that the handler defines.
        A plain function runs in its own thread with ``thread=True``, and in the event loop with ``thread=False``. By
        default, it gets a thread unless its code uses asyncio or SQLite.

        ``retry`` replaces that option of ``serve``. It doesn't apply with ``repeat=False``. ``checkpoint`` is for
        frameworks: no retry policy applies to such a call, and a retry from a step keeps its result. It has no span,
        and no item in the timeline.
        """
        step = Step(name, function, repeat, errors, thread, retry, checkpoint)
        return cast(_Result, self._start(self._once(step), f"once({name!r})"))

    @coroutine_function
    def ask(
        self, question_id: str, data: Any = None, *, timeout_seconds: _Duration | None = None, suspend: bool = False
    ) -> _Result:
        """Returns the answer to a question with this id and data, or raises ``QuestionTimeoutError``.

        The handler frees its slot while it waits. If it is suspended first, it starts again after the answer, and its
        output before this call is not repeated. ``suspend=True`` is for frameworks that have stored their state: it
        suspends the handler once it is idle, and leaves the answer to a replay.
        """
        return cast(
            _Result, self._start(self._ask(question_id, data, timeout_seconds, suspend), f"ask({question_id!r})")
        )

    @coroutine_function
    def ask_many(
        self, questions: Mapping[str, Any], *, timeout_seconds: _Duration | None = None, suspend: bool = False
    ) -> _Result:
        """Like ``ask``, for questions that open together. Takes their data by id, and returns their answers by id."""
        return cast(_Result, self._start(self._ask_many(questions, timeout_seconds, suspend), "ask_many()"))

    @coroutine_function
    def sleep(self, name: str, seconds: _Duration) -> Coroutine[Any, Any, None]:
        """Waits like ``ask``. The time counts from the first call with this name, until a call has returned."""
        return cast(_Result, self._start(self._sleep(name, seconds), f"sleep({name!r})"))

    @coroutine_function
    def receive(
        self, name: str, *, topic: str | None = None, timeout_seconds: _Duration | None = None
    ) -> Coroutine[Any, Any, list[RunMessage]]:
        """Takes the messages that are queued behind this run for its agent, and returns them oldest first.

        It takes those with this ``topic``, or by default those without one, and as many as fit into a result. It waits
        like ``ask`` until there is one. After ``timeout_seconds`` it returns ``[]``, and with 0 it doesn't wait. A loop
        may repeat the name, and a replay gets the same messages. So does another try of a ``once`` around it.

        A call that loses a ``race`` or is cancelled while it waits takes nothing, and the next call with its name,
        topic and timeout keeps its deadline. If it is cancelled during the request that takes the messages, the next
        call with its topic returns them. If the handler returns without getting them, they are queued again.

        Raises ``UnavailableError`` unless ``can_receive`` is true.
        """
        return cast(_Result, self._start(self._receive(name, topic, timeout_seconds), f"receive({name!r})"))

    @coroutine_function
    def has_queued_runs(self) -> Coroutine[Any, Any, bool]:
        """For frameworks: if it returns false, no message was queued at its call, so ``receive`` would take none.

        It needs no commit, and stores nothing, so a replay can get another result.
        """
        return cast(_Result, self._start(self._has_queued_runs, "has_queued_runs()"))

    @coroutine_function
    def call(self, name: str, input: Any = None, **options: Unpack[ChildOptions]) -> _Result:
        """Sends a child run, once for each name, and waits like ``ask``.

        Returns its output, or raises ``ChildRunError``. Concurrent calls run in parallel.
        """
        return cast(_Result, self._start(self._call(name, input, options), f"call({name!r})"))

    @coroutine_function
    def call_many(self, inputs: Mapping[str, Any], **options: Unpack[ChildOptions]) -> _Result:
        """Like ``call``, for parallel children. Takes their inputs by name, and returns their outputs by name."""
        return cast(_Result, self._start(self._call_many(inputs, options), "call_many()"))

    @coroutine_function
    def race(self, *branches: Competitor) -> _Result:
        """Returns or raises the first outcome of some coroutines or functions, and closes the waits of the others.

        A branch that has lost gets ``RunInterrupted`` from its wait or its next call. Its effects and children run on.
        A task that has lost is cancelled instead.
        """
        return cast(_Result, self._start(self._race(branches), "race()"))

    @coroutine_function
    def resume(
        self, kept: Sequence[RunEvent], step_of: Callable[[], str | None] | None = None
    ) -> Coroutine[Any, Any, None]:
        """For frameworks that continue from a stored step: keeps these events of ``output``, and voids the others.

        Call it before ``emit`` and ``once``. ``step_of`` returns the ``step`` of later events that have none.
        """
        return cast(_Result, self._start(lambda is_async: self._attempt.resume(is_async, kept, step_of)))


class RunContext(_Context):
    """One attempt of a run. A thread can't be cancelled, so a slow handler must call ``raise_if_interrupted``."""

    def emit(self, data: Any, *, step: str | None = None, wait: bool = True) -> None:
        """Like ``AsyncRunContext.emit``."""
        complete(self._emit(data, step, wait)(False))

    def flush(self) -> None:
        """Like ``AsyncRunContext.flush``."""
        complete(self._attempt.flush(False))

    def once(
        self,
        name: str,
        function: Callable[[str], Any],
        *,
        repeat: bool = True,
        errors: Sequence[type[Exception]] = (),
        thread: bool | None = None,
        retry: StepRetry | None = None,
        checkpoint: bool = False,
    ) -> Any:
        """Like ``AsyncRunContext.once``. The function always runs in the thread of its caller."""
        return complete(self._once(Step(name, function, repeat, errors, thread, retry, checkpoint))(False))

    def ask(
        self, question_id: str, data: Any = None, *, timeout_seconds: _Duration | None = None, suspend: bool = False
    ) -> Any:
        """Like ``AsyncRunContext.ask``."""
        return complete(self._ask(question_id, data, timeout_seconds, suspend)(False))

    def ask_many(
        self, questions: Mapping[str, Any], *, timeout_seconds: _Duration | None = None, suspend: bool = False
    ) -> dict[str, Any]:
        """Like ``AsyncRunContext.ask_many``."""
        return dict(complete(self._ask_many(questions, timeout_seconds, suspend)(False)))

    def sleep(self, name: str, seconds: _Duration) -> None:
        """Like ``AsyncRunContext.sleep``."""
        complete(self._sleep(name, seconds)(False))

    def receive(
        self, name: str, *, topic: str | None = None, timeout_seconds: _Duration | None = None
    ) -> list[RunMessage]:
        """Like ``AsyncRunContext.receive``."""
        return [*complete(self._receive(name, topic, timeout_seconds)(False))]

    def has_queued_runs(self) -> bool:
        """Like ``AsyncRunContext.has_queued_runs``."""
        return complete(self._has_queued_runs(False))

    def call(self, name: str, input: Any = None, **options: Unpack[ChildOptions]) -> Any:
        """Like ``AsyncRunContext.call``."""
        return complete(self._call(name, input, options)(False))

    def call_many(self, inputs: Mapping[str, Any], **options: Unpack[ChildOptions]) -> dict[str, Any]:
        """Like ``AsyncRunContext.call_many``."""
        return dict(complete(self._call_many(inputs, options)(False)))

    def race(self, *branches: Callable[[], Any]) -> Any:
        """Like ``AsyncRunContext.race``, for functions. Each runs in its own thread."""
        return complete(self._race(branches)(False))

    def resume(self, kept: Sequence[RunEvent], step_of: Callable[[], str | None] | None = None) -> None:
        """Like ``AsyncRunContext.resume``."""
        complete(self._attempt.resume(False, kept, step_of))


CURRENT: ContextVar[RunContext | AsyncRunContext | None] = ContextVar("agentstate.run", default=None)


def current_run() -> Any:
    """Returns the ``RunContext`` or ``AsyncRunContext`` anywhere below a handler, and ``None`` elsewhere."""
    return CURRENT.get()
