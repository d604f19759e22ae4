"""The calls of ``once``: their functions, and their stored results and errors."""

from __future__ import annotations

import asyncio
import hashlib
import itertools
import json
import math
import time
from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

from .._calls import json_of
from ..errors import OnceInterruptedError, RunFailed, RunInterrupted
from ._driver import Pending
from ._fallbacks.overtaken_results import OvertakenResults
from ._jobs import Flag, start_task
from ._journal import Result, hints_of, place_of
from ._outbox import Item
from ._pacing import Pacing
from ._parts import Parts
from ._replay.messages import CallEvent, ErrorState, Finish, Outcome, Repeat
from ._run import RunTask
from ._scopes import Effect, Scope
from ._step import Step
from ._stored_errors import Rebuilder, causes_of, stored_error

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
    stored_error: Result | None
    """Its error or cancellation, as it is stored."""
    error: BaseException | None = None
    """The error of its function in this attempt."""
    started: float = field(default_factory=time.monotonic)
    pacing_hints: Mapping[str, Any] = field(default_factory=dict)


def _cancelled_after(result: Result | None) -> float | None:
    if not result or "call" not in result:
        return None
    seconds: float | None = result.get("value", {}).get("cancelled_after")
    return seconds


class Effects:
    def __init__(self, parts: Parts, overtaken: OvertakenResults, before_effect: Callable[[], list[Item]]) -> None:
        self.has_late_result = False
        """A result was stored after the close, so its caller has not continued."""
        self._parts = parts
        self._overtaken = overtaken
        self._pacing = Pacing(parts.journal)
        self._before_effect = before_effect
        self._calls: dict[int, _Call] = {}
        """The calls that have not returned a value."""
        self._counts = Counter[str]()
        self._returned: set[str] = set()
        self._called: set[str] = set()
        """The names of the functions that this attempt has called."""

    def begin(self) -> None:
        """Passes the outcomes of earlier attempts to the replay machine."""
        self._pacing.begin()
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
            turn = self._overtaken.turn_of(hints_of(stored)) if _cancelled_after(stored) is None else None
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
            call.pacing_hints = {**self._pacing.take_unheeded(), **nesting}
            [pending] = driver.open(call.event)
        await self._until_delivered(is_async, call, pending)
        with parts.lock:
            if pending.place == call.event.place:
                del self._calls[pending.id]
                if pending.is_started and not parts.callers.is_resumed:
                    self._pacing.add_result(step.name, math.ceil((time.monotonic() - call.started) * 1_000))
                return self._value_of(parts.journal.results[call.event.place])
            error = parts.callers.errors[call.event] = self._rebuild(call) if call.error is None else call.error
        raise error

    def calls_behind(self, error: BaseException) -> list[int]:
        """Returns the calls whose errors have caused an error."""
        causes = {id(cause) for cause in causes_of(error)}
        return [event.id for event, raised in self._parts.callers.errors.items() if id(raised) in causes]

    def may_have_wrong_thread(self, error: BaseException) -> bool:
        return any(self._calls[id].step.may_have_wrong_thread for id in self.calls_behind(error))

    def keep_error(self, id: int, is_tentative: bool) -> None:
        if error := self._calls[id].stored_error:
            fields = {name: error[name] for name in ("name", "call", "value")}
            self._parts.journal.set_error({**fields, "replay": {**hints_of(error), "tentative": is_tentative}})

    def drop_error(self, id: int) -> None:
        call = self._calls[id]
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
        key = hashlib.sha256(f"{parts.claimed.once_key}/{name}".encode()).hexdigest()[:32]
        number = self._next_number(name, effects[-1].path if effects else "", task)
        event = parts.callers.event(is_async, task, "once", name, place_of("once", name))
        event.error_place = place_of("error", name, number)
        error = parts.journal.results.get(event.error_place, {})
        if (seconds := _cancelled_after(error)) is not None:
            event.cancelled_ms = math.ceil(seconds * 1_000)
        parts.output.restart()
        parts.journal.reach(event.place, effects)
        effect = Effect(name, f"{number}.{key[:8]}.")
        self._calls[event.id] = _Call(step, event, key, number, task, effect, error if "value" in error else None)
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
                self._skip(hints_of(call.stored_error))
            elif call.error is not None or not call.stored_error:
                value = {"cancelled_after": time.monotonic() - call.started}
                call.stored_error = self._error_result(call, value, self._hints_of(call.effect))
            driver.cancel([pending])
            if pending.is_started and not is_performed:
                driver.send(Finish(pending.id))

    async def _perform(self, is_async: bool, call: _Call) -> None:
        driver = self._parts.driver
        finish = Finish(call.event.id)
        try:
            with driver.scopes.within(Scope(call.event.id, call.effect, cancel=call.step.cancel)):
                finish = await self._finish_of(is_async, call)
        except Exception as cause:
            failure = RunFailed(f"the result of step {call.step.name!r} can't be stored. {STORE_A_FILE}")
            failure.__cause__ = cause
            driver.fail(failure)
        finally:
            driver.send(finish)

    async def _finish_of(self, is_async: bool, call: _Call) -> Finish:
        """Calls the function, and stores its result."""
        parts = self._parts
        step = call.step
        overtaking = self._overtaken.observe(call.effect.nested)
        if not step.repeat and call.event.place in parts.journal.results:
            return self._failed(call, OnceInterruptedError(step.name, call.key), {})
        with parts.lock:
            if parts.driver.is_closed:
                return Finish(call.event.id)
            if not parts.callers.is_resumed and self._pacing.must_start_over(step.name):
                parts.driver.send(Repeat(call.event.id))
                return Finish(call.event.id)
            self._called.add(step.name)
            saving = [*self._before_effect(), *parts.journal.save()]
        await parts.reports.stored(is_async, *saving)
        if not step.repeat:
            await self._store(is_async, {"name": step.name})
        try:
            parts.driver.raise_if_interrupted()
            if parts.driver.is_closed:
                return Finish(call.event.id)
            value = await step.call(is_async, call.key, parts.loop)
        except BaseException as error:
            with parts.lock:
                return self._failed(call, error, overtaking())
        with parts.lock:
            # The function may have caught its interruption, so its result doesn't count.
            is_late = parts.driver.is_closed and not call.effect.may_finish_late
            if is_late or parts.driver.owes_calls(call.effect.path):
                return Finish(call.event.id)
            hints = {**self._hints_of(call.effect), **overtaking(), **call.pacing_hints}
        await self._store(is_async, {"name": step.name, "value": value, **({"replay": hints} if hints else {})})
        with parts.lock:
            self.has_late_result |= call.effect.may_finish_late
            parts.journal.note_news()
        return Finish(call.event.id, Outcome(call.event.place))

    def _failed(self, call: _Call, error: BaseException, overtaking: Mapping[str, Any]) -> Finish:
        with self._parts.lock:
            is_cancelled = call.stored_error is not None
            if self._parts.driver.is_closed or is_cancelled or self._parts.driver.owes_calls(call.effect.path):
                return Finish(call.event.id)
            call.error = error
            if isinstance(error, Exception):
                hints = {**self._hints_of(call.effect), **overtaking}
                call.stored_error = self._error_result(call, stored_error(error), hints)
            outcome = Outcome(place_of("error", call.step.name, call.number), error="new")
            return Finish(call.event.id, outcome, self.calls_behind(error))

    def _error_result(self, call: _Call, value: Mapping[str, Any], hints: Mapping[str, Any]) -> Result:
        replay = {**hints, "task": call.task.id} if call.task else hints
        return {"name": call.step.name, "call": call.number, "value": value, "replay": replay}

    async def _store(self, is_async: bool, result: Result) -> None:
        """The handler gets the value as a later attempt will."""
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
        if name in self._returned:
            self._parts.warn(f"once({name!r}) returns its first result again; give each effect its own name")
        elif name not in self._called:
            self._skip(hints_of(result))
        self._returned.add(name)
        return result["value"]

    def _skip(self, hints: Mapping[str, Any]) -> None:
        """Repeats the output and the nested steps of a function that is not called again."""
        parts = self._parts
        if parts.driver.is_closed:
            return
        effects = parts.driver.scopes.effects
        parts.output.repeat(hints.get("output", ()), effects)
        for place in hints.get("nested", ()):
            parts.journal.skipped.add(place)
            parts.journal.reach(place, effects)
            if parts.output.reach(place):
                parts.output.pass_last_wait()

    def _rebuild(self, call: _Call) -> BaseException:
        driver = self._parts.driver
        stored = call.stored_error
        assert stored

        def on_missing(missing: str) -> BaseException:
            problem = f"step {call.step.name!r} has failed in an earlier attempt, and {missing} can't be rebuilt"
            advice = (
                "catch it within the function and return a JSON value, or pass a missing class in the option errors"
            )
            with self._parts.lock:
                if driver.is_closed:
                    return LookupError(problem)
                if not call.step.repeat or self._has_effect_after(stored):
                    return driver.fail(RunFailed(f"{problem}; {advice}"))
                self._parts.warn(f"{problem}, so its function is called again with the same key; {advice}")
                driver.send(Repeat(call.event.id))
            return driver.interruption(problem)

        self._skip(hints_of(stored))
        error = Rebuilder(call.step.errors, on_missing).error(stored["value"])
        return on_missing(f"its class {stored['value'].get('class')}") if error is None else error

    def _has_effect_after(self, error: Result) -> bool:
        """Whether an effect or a child may have started because of an error."""
        journal = self._parts.journal

        def is_later(result: Result) -> bool:
            is_effect = "value" in result if result.get("kind") == "error" else result.get("kind") != "sleep"
            is_own = result["name"] == error["name"] and result.get("call") == error["call"]
            return is_effect and not is_own and result.get("order", math.inf) > error.get("order", 0)

        required = [note for note in journal.order_notes if "required" in note]
        place = place_of("once", error["name"])
        followers = [note["call"] for note in required if note["required"].get("after", "").split("\n")[0] == place]
        return (
            bool(self._called)
            or any(wait.type == "child" for wait in self._parts.claimed.run.waits_for)
            or any(call.startswith(("once ", "child ")) for call in followers)
            or any(map(is_later, journal.results.values()))
        )

    def _next_number(self, name: str, path: str, task: RunTask | None) -> str:
        """A replay can skip a function or a task, so numbers count within a function and omit other tasks' errors."""
        for count in itertools.count(self._counts[path + name] + 1):
            owner = hints_of(self._parts.journal.results.get(place_of("error", name, f"{path}{count}"))).get("task")
            if owner is None or (task and owner == task.id):
                break
        self._counts[path + name] = count
        return f"{path}{count}"
