"""The calls of ``once``: their functions, and their stored results and errors."""

from __future__ import annotations

import asyncio
import itertools
import json
import math
import time
from collections import Counter
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from ...._calls import json_of
from ....errors import OnceInterruptedError, RunFailed, RunInterrupted
from ....options import StepRetry
from ..._fallbacks.overtaken_results import OvertakenResults
from ..._jobs import Flag, start_task
from ..._protocol.outbox import Item
from ..._replay.messages import CallEvent, ErrorState, Finish, Outcome, Repeat, Skip
from ..._run import RunTask, digest_of
from ..._stored_errors import causes_of, stored_error, summary_of
from ..driver import Pending
from ..journal import Result, hints_of, place_of
from ..parts import Parts
from ..scopes import Effect, Scope
from .bytes import paths_of_bytes, with_bytes
from .earlier_steps import EarlierSteps
from .pacing import Pacing
from .replayed_errors import ReplayedErrors
from .step import Step
from .tries import Tries, is_never_retried

STORE_A_FILE = (
    "Use a smaller JSON value. Store a file as a stream, in parts of up to 1 MiB, and return its reference: "
    'ns.stream(id).create(content_type=…), then ns.stream(id).append(part) for each part, and return {"file": id}'
)


@dataclass(eq=False)
class _Call:
    step: Step
    event: CallEvent
    key: str
    number: str
    """Identifies it among the calls with its name."""
    task: RunTask | None
    effect: Effect
    """That of its last try."""
    enclosing: Sequence[Effect]
    stored_error: Result | None
    """Its error or cancellation, as it is stored."""
    error: BaseException | None = None
    """The error of its function in this attempt."""
    started: float = field(default_factory=time.monotonic)
    hints: Mapping[str, Any] = field(default_factory=dict)
    is_given_up: bool = False
    is_dropped: bool = False

    @property
    def loop(self) -> str:
        """Calls with the same name in the same function repeat each other."""
        return (self.enclosing[-1].path if self.enclosing else "") + self.step.name


class FailedCall(NamedTuple):
    """A call whose error the handler has got."""

    name: str
    error: BaseException
    is_kept: bool
    """Whether a replay gets this error, instead of calling the function again."""
    is_given_up: bool
    nested: Sequence[str]
    """The places of the calls inside its function."""
    may_repeat: bool


class EffectHooks(NamedTuple):
    """The other parts of an attempt that its effects use."""

    overtaken: OvertakenResults
    earlier: EarlierSteps
    retry: StepRetry | None
    """The retry policy of the worker."""
    before_effect: Callable[[], list[Item]]
    sleep: Callable[[bool, str, float], Awaitable[None]]
    on_failure: Callable[[str, BaseException], None]
    """Gets the place of a call and the last error of its function, before the handler does."""
    on_raise: Callable[[str, BaseException], None]
    """Gets the place and the error of a call, in the context of its caller."""


def _cancelled_after(result: Result | None) -> float | None:
    if not result or "call" not in result:
        return None
    seconds: float | None = result.get("value", {}).get("cancelled_after")
    return seconds


class Effects:
    def __init__(self, parts: Parts, hooks: EffectHooks) -> None:
        self.has_late_result = False
        """A result was stored after the close, so its caller has not continued."""
        self._parts = parts
        self._hooks = hooks
        self._pacing = Pacing(parts.journal)
        self._calls: dict[int, _Call] = {}
        """The calls that have not returned a value."""
        self._counts = Counter[str]()
        self._returned: set[str] = set()
        """The places of the results that the handler has got."""
        self._called: set[str] = set()
        """The names of the functions that this attempt has called."""
        self._failed_calls: dict[str, _Call] = {}
        """The last failed call of each loop. Its output counts until its function is called again."""
        self._discarded: set[str] = set()
        """The places of the errors whose output was voided, and of the results whose output was voided with theirs."""
        self._replayed_errors = ReplayedErrors(parts, lambda: bool(self._called))

    def begin(self) -> None:
        """Passes the outcomes of earlier attempts to the replay machine."""
        self._pacing.begin()
        self._discarded = {note["place"] for note in self._parts.journal.notes_of("discard")}
        for place, result in self._parts.journal.results.items():
            kind = result.get("kind")
            if "value" in result and kind in (None, "error") and _cancelled_after(result) is None:
                state: ErrorState = "tentative" if hints_of(result).get("tentative") else "final"
                self._parts.driver.send(Outcome(place, result.get("order", 0), state if kind else None))

    async def once(self, is_async: bool, step: Step) -> Any:
        parts = self._parts
        driver = parts.driver
        step.check()
        task = parts.callers.task_of()
        with parts.lock:
            call = None if driver.is_closed else self._new_call(is_async, step, task)
            stored = (call.stored_error or parts.journal.results.get(call.event.place)) if call else None
            turn = self._hooks.overtaken.turn_of(hints_of(stored)) if _cancelled_after(stored) is None else None
            if delay_ms := self._pacing.reach(step.name):
                turn = (Flag(), delay_ms / 1_000)
        if not call:
            return await driver.until_interrupted(is_async)
        if turn:
            with driver.working():
                await turn[0].wait(is_async, turn[1])
        with parts.lock:
            driver.raise_if_interrupted()
            nesting = {"inner": True} if driver.scopes.effects or driver.scopes.may_be_in_effect else {}
            # A checkpoint can outlast the steps before it, so no version requires it.
            role = {"checkpoint": True} if step.is_checkpoint else self._hooks.earlier.hints(task)
            call.hints = {**role, **self._pacing.take_unheeded(), **nesting}
            # The strict rule would block the call before a slower replay could restore its path.
            if call.event.is_new and self._hooks.earlier.version is not None:
                self._starts_over(call)
            [pending] = driver.open(call.event)
        await self._until_delivered(is_async, call, pending)
        with parts.lock:
            self._hooks.earlier.leave(step.name)
            if pending.place == call.event.place:
                del self._calls[pending.id]
                if pending.is_started and not parts.callers.is_resumed:
                    self._pacing.add_result(step.name, math.ceil((time.monotonic() - call.started) * 1_000))
                return self._value_of(parts.journal.results[call.event.place])
            error = parts.callers.errors[call.event] = self._replay_error(call) if call.error is None else call.error
            self._hooks.on_raise(call.event.place, error)
        raise error

    def ids_behind(self, error: BaseException) -> list[int]:
        """Returns the ids of the calls whose errors have caused an error."""
        causes = {id(cause) for cause in causes_of(error)}
        return [event.id for event, raised in self._parts.callers.errors.items() if id(raised) in causes]

    def calls_behind(self, error: BaseException) -> list[FailedCall]:
        failed = []
        for call in (self._calls[id] for id in self.ids_behind(error)):
            hints = hints_of(call.stored_error)
            raised = self._parts.callers.errors[call.event]
            step = call.step
            is_marked = not step.repeat and isinstance(raised, OnceInterruptedError)
            is_kept = is_marked or (call.stored_error is not None and not call.is_dropped)
            nested = hints.get("nested", ())
            failed.append(FailedCall(step.name, raised, is_kept, "given_up" in hints, nested, step.repeat))
        return failed

    def may_have_wrong_thread(self, error: BaseException) -> bool:
        return any(self._calls[id].step.may_have_wrong_thread for id in self.ids_behind(error))

    def keep_error(self, id: int, is_tentative: bool) -> None:
        if error := self._calls[id].stored_error:
            fields = {name: error[name] for name in ("name", "call", "value")}
            self._parts.journal.set_error({**fields, "replay": {**hints_of(error), "tentative": is_tentative}})

    def drop_error(self, id: int) -> None:
        call = self._calls[id]
        call.is_dropped = True
        self._parts.journal.set_error({"name": call.step.name, "call": call.number})

    def abort(self, id: int) -> None:
        if call := self._calls.get(id):
            call.step.cancel()

    def _new_call(self, is_async: bool, step: Step, task: RunTask | None) -> _Call:
        parts = self._parts
        name = step.name
        effects = parts.driver.scopes.effects
        parts.driver.raise_if_interrupted()
        parts.driver.raise_if_lost_race(is_wait=False)
        if any(effect.name == name for effect in effects):
            problem = f"once({name!r}) is called within its own function"
            raise parts.driver.fail(RunFailed(f"{problem}; give each effect its own name"))
        key = step.key or digest_of(f"{parts.claimed.once_key}/{name}")
        number = self._next_number(name, effects[-1].path if effects else "", task)
        event = parts.callers.event(is_async, task, "once", name, place_of("once", name))
        event.error_place = place_of("error", name, number)
        event.is_new = self._hooks.earlier.is_new(event.place)
        error = parts.journal.results.get(event.error_place, {})
        if (seconds := _cancelled_after(error)) is not None:
            event.cancelled_ms = math.ceil(seconds * 1_000)
        parts.output.restart()
        parts.journal.reach(event.place, effects)
        effect = Effect(name, f"{number}.{key[:8]}.")
        stored = error if "value" in error else None
        self._calls[event.id] = _Call(step, event, key, number, task, effect, effects, stored)
        return self._calls[event.id]

    async def _until_delivered(self, is_async: bool, call: _Call, pending: Pending) -> None:
        driver = self._parts.driver
        working = None
        try:
            await driver.wait(is_async, pending, until_start=True)
            if pending.is_started and is_async:
                # The function may have had its effect, so the cancellation of its caller must not drop its result.
                working = start_task(self._perform(True, call))
            elif pending.is_started:
                await self._perform(False, call)
            await driver.wait(is_async, pending)
        except asyncio.CancelledError:
            self._cancel(call, pending, is_performed=working is not None)
            raise
        except RunInterrupted:
            # A function is unwound before its caller, whose resources it may use.
            if working:
                await asyncio.wait({working})
            raise

    def _cancel(self, call: _Call, pending: Pending, is_performed: bool) -> None:
        driver = self._parts.driver
        with self._parts.lock:
            if driver.is_closed:
                return
            if call.event.cancelled_ms is not None:
                self._skip(hints_of(call.stored_error), driver.scopes.effects)
            elif call.error is not None or not call.stored_error:
                value = {"cancelled_after": time.monotonic() - call.started}
                role = {"checkpoint": True} if call.step.is_checkpoint else {}
                call.stored_error = self._error_result(call, value, {**self._hints_of(call.effect), **role})
            driver.cancel([pending])
            if pending.is_started and not is_performed:
                driver.send(Finish(pending.id))

    def _starts_over(self, call: _Call) -> bool:
        must_start_over = not self._parts.callers.is_resumed and self._pacing.must_start_over(call.step.name)
        if must_start_over:
            self._parts.driver.send(Repeat(call.event.id))
        return must_start_over

    async def _perform(self, is_async: bool, call: _Call) -> None:
        driver = self._parts.driver
        finish = Finish(call.event.id)
        scope = Scope(call.event.id, call.effect, cancel=call.step.cancel)
        try:
            with driver.scopes.within(scope):
                finish = await self._finish_of(is_async, call, scope)
        except Exception as cause:
            failure = RunFailed(f"the result of step {call.step.name!r} can't be stored. {STORE_A_FILE}")
            failure.__cause__ = cause
            driver.fail(failure)
        finally:
            driver.send(finish)

    async def _finish_of(self, is_async: bool, call: _Call, scope: Scope) -> Finish:
        """Calls the function until it returns or its error is for the handler, and stores its result."""
        parts = self._parts
        step = call.step
        overtaking = self._hooks.overtaken.observe(call.effect.nested)
        if not step.repeat and call.event.place in parts.journal.results:
            return self._failed(call, OnceInterruptedError(step.name, call.key), {})
        with parts.lock:
            if parts.driver.is_closed or self._starts_over(call):
                return Finish(call.event.id)
            self._called.add(step.name)
            if earlier := self._failed_calls.pop(call.loop, None):
                self._discard(earlier.effect, call.enclosing, earlier.event.error_place or "")
            tries = Tries(parts, step.name, call.number)
            self._skip({"nested": tries.reached}, parts.driver.scopes.effects)
        first_path = call.effect.path
        while True:
            scope.effect = call.effect = Effect(step.name, first_path + tries.path, nested=call.effect.nested)
            value, error = await self._try(is_async, call, tries)
            if error is None:
                break
            if not self._retries(call, tries, error):
                if call.stored_error and isinstance(error, Exception) and not isinstance(error, RunInterrupted):
                    parts.report(f"step {step.name!r} has failed after its caller was cancelled", error)
                with parts.lock:
                    return self._failed(call, error, overtaking())
        with parts.lock:
            # The function may have caught its interruption, so its result doesn't count.
            is_late = parts.driver.is_closed and not call.effect.may_finish_late
            if is_late or parts.driver.owes_calls(call.effect.path):
                return Finish(call.event.id)
            hints = {**self._hints_of(call.effect), **overtaking(), **call.hints}
        if paths := [*paths_of_bytes(value)]:
            hints["bytes"] = paths
        await self._store(is_async, step, {"name": step.name, "value": value, **({"replay": hints} if hints else {})})
        with parts.lock:
            self.has_late_result |= call.effect.may_finish_late
            parts.journal.note_news()
        return Finish(call.event.id, Outcome(call.event.place))

    async def _try(self, is_async: bool, call: _Call, tries: Tries) -> tuple[Any, BaseException | None]:
        """Returns the value or the error of the function. Raises if the journal can't be stored."""
        parts = self._parts
        step = call.step
        try:
            if backoff := tries.backoff:
                await step.wait(is_async, self._hooks.sleep(is_async, *backoff))
        except BaseException as error:
            return None, error
        with parts.lock:
            if backoff and call.stored_error is not None:
                # Its caller was cancelled during the delay.
                return None, asyncio.CancelledError()
            if backoff:
                self._hooks.earlier.require_again(call.effect.nested)
            saving = [] if parts.driver.is_closed else [*self._hooks.before_effect(), *parts.journal.save()]
        await parts.reports.stored(is_async, *saving)
        if not step.repeat:
            hints = {"replay": call.hints} if "version" in call.hints else {}
            await self._store(is_async, step, {"name": step.name, **hints})
        try:
            await parts.driver.confirm_lease(is_async)
            parts.driver.raise_if_interrupted()
            if parts.driver.is_closed:
                return None, RunInterrupted()
            return await self._call_function(is_async, call), None
        except BaseException as error:
            return None, error

    async def _call_function(self, is_async: bool, call: _Call) -> Any:
        parts = self._parts
        step = call.step
        # A checkpoint is the storage of a framework, so it has neither a try nor a span.
        if step.is_checkpoint or step.is_replayed or step.is_cancelled:
            return await step.call(is_async, call.key, parts.loop)
        begun = parts.reports.tries.begin(step.name)
        try:
            with parts.spans.effect(step.name):
                value = await step.call(is_async, call.key, parts.loop)
        except BaseException as error:
            parts.reports.tries.end(begun, summary_of(error))
            raise
        parts.reports.tries.end(begun)
        return value

    def _retries(self, call: _Call, tries: Tries, error: BaseException) -> bool:
        """Returns whether the function is called again."""
        parts = self._parts
        step = call.step
        policy = None if step.is_checkpoint else step.retry or self._hooks.retry
        with parts.lock:
            is_cancelled = call.stored_error is not None
            if parts.driver.is_closed or is_cancelled or parts.driver.owes_calls(call.effect.path):
                return False
            behind = self.calls_behind(error)
            inner = [failed for failed in behind if place_of("once", failed.name) in call.effect.nested]
            # Otherwise, the policies of nested effects would multiply.
            call.is_given_up = any(failed.is_given_up for failed in inner)
        may_repeat = step.repeat and all(failed.may_repeat for failed in inner)
        if call.is_given_up or not policy or not may_repeat or is_never_retried(error):
            return False
        try:
            seconds = tries.delay_after(policy, error)
        except Exception as cause:
            parts.report(f"the function when of step {step.name!r} has failed, so its policy gives up", cause)
            seconds = None
        if seconds is None:
            call.is_given_up = True
            return False
        parts.report(f"step {step.name!r} failed, and is called again", error)
        with parts.lock:
            if parts.driver.is_closed:
                return False
            tries.add(seconds, call.effect.nested)
            self._discard(call.effect, call.enclosing, place_of("error", step.name, "tries"))
        return True

    def _discard(self, failed: Effect, enclosing: Sequence[Effect], place: str) -> None:
        """A failed function is called again. It then repeats its output, also that of the effects inside it."""
        if voided := self._parts.output.discard(failed, enclosing):
            self._parts.journal.add_note({"type": "discard", "place": place, "output": voided})
        self._discarded |= self._returned & failed.nested.keys()

    def _failed(self, call: _Call, error: BaseException, overtaking: Mapping[str, Any]) -> Finish:
        with self._parts.lock:
            is_cancelled = call.stored_error is not None
            if self._parts.driver.is_closed or is_cancelled or self._parts.driver.owes_calls(call.effect.path):
                return Finish(call.event.id)
            call.error = error
            if isinstance(error, Exception):
                verdict = {"given_up": True} if call.is_given_up else {}
                hints = {**self._hints_of(call.effect), **overtaking, **call.hints, **verdict}
                call.stored_error = self._error_result(call, stored_error(error), hints)
                self._hooks.on_failure(call.event.place, error)
            self._failed_calls[call.loop] = call
            outcome = Outcome(place_of("error", call.step.name, call.number), error="new")
            return Finish(call.event.id, outcome, self.ids_behind(error))

    def _error_result(self, call: _Call, value: Mapping[str, Any], hints: Mapping[str, Any]) -> Result:
        replay = {**hints, "task": call.task.id} if call.task else hints
        return {"name": call.step.name, "call": call.number, "value": value, "replay": replay}

    async def _store(self, is_async: bool, step: Step, result: Result) -> None:
        """The handler gets the value as a later attempt will."""
        if step.record:
            await step.record(is_async, result)
        reports = self._parts.reports
        await reports.stored(is_async, reports.result(content := json_of(result)))
        with self._parts.lock:
            self._parts.journal.results[place_of("once", result["name"])] = json.loads(content)

    def _hints_of(self, effect: Effect) -> dict[str, Any]:
        self._parts.output.release_held()
        hints = {"output": self._parts.output.ranges_of(effect), "nested": [*effect.nested]}
        return {name: hint for name, hint in hints.items() if hint}

    def _value_of(self, result: Result) -> Any:
        name = result["name"]
        place = place_of("once", name)
        was_discarded = place in self._discarded
        if place in self._returned and not was_discarded:
            self._parts.warn(f"once({name!r}) returns its first result again; give each effect its own name")
        elif was_discarded or name not in self._called:
            self._skip(hints_of(result), self._parts.driver.scopes.effects)
        self._discarded.discard(place)
        self._returned.add(place)
        return with_bytes(result["value"], hints_of(result).get("bytes", ()))

    def _skip(self, hints: Mapping[str, Any], effects: Sequence[Effect]) -> None:
        """Repeats the output and the nested steps of a function that is not called again, for those around it."""
        parts = self._parts
        if parts.driver.is_closed:
            return
        parts.output.repeat(hints.get("output", ()), effects)
        for place in hints.get("nested", ()):
            parts.journal.skipped.add(place)
            parts.journal.reach(place, effects)
            parts.driver.send(Skip(place))
            if parts.output.reach(place):
                parts.output.pass_last_wait()

    def _replay_error(self, call: _Call) -> BaseException:
        stored = call.stored_error
        assert stored
        place = call.event.error_place or ""
        hints = {**hints_of(stored), "output": ()} if place in self._discarded else hints_of(stored)
        self._skip(hints, [*self._parts.driver.scopes.effects, call.effect])
        self._failed_calls[call.loop] = call
        return self._replayed_errors.rebuild(call.event.id, call.step, stored)

    def _next_number(self, name: str, path: str, task: RunTask | None) -> str:
        """A replay can skip a function or a task, so numbers count within a function and omit other tasks' errors."""
        for count in itertools.count(self._counts[path + name] + 1):
            owner = hints_of(self._parts.journal.results.get(place_of("error", name, f"{path}{count}"))).get("task")
            if owner is None or (task and owner == task.id):
                break
        self._counts[path + name] = count
        return f"{path}{count}"
