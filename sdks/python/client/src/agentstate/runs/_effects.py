"""The calls of ``once``: their results, and the errors that the handler has handled."""

from __future__ import annotations

import asyncio
import hashlib
import inspect
import json
import math
import time
from collections import Counter
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any

from .._calls import json_of
from ..errors import OnceInterruptedError, RunFailed
from ._activity import SCOPE, Activity, Effect, Scope, effects_of, settle_seconds
from ._handled_errors import HandledErrors
from ._jobs import Flag, caller, pause, start_task
from ._outbox import Reports, is_refused_content
from ._output import Output
from ._past import RACE_MARGIN_SECONDS, Past, place_of
from ._routes import ClaimedRun
from ._step import Step
from ._stored_errors import Rebuilder, stored_error

STORE_A_FILE = (
    "Use a smaller JSON value. Store a file as a stream, in parts of up to 1 MiB, and return its reference: "
    'ns.stream(id).create(content_type=…), then ns.stream(id).append(part) for each part, and return {"file": id}'
)
# A function whose caller was cancelled runs on for this time, because a parallel branch may be ending the attempt.
_ABANDONED_SECONDS = 1.0


@dataclass
class Parts:
    """The objects that the parts of an attempt share."""

    claimed: ClaimedRun
    activity: Activity
    reports: Reports
    output: Output
    past: Past
    errors: HandledErrors
    warn: Callable[[str], None]
    loop: asyncio.AbstractEventLoop | None
    """The event loop of the worker."""


@dataclass(eq=False)
class _Call:
    name: str
    key: str
    number: str
    step: Step
    effect: Effect
    started: float
    reached_before: int
    is_main: bool
    """The handler itself has called it, and not one of its parallel branches."""
    is_abandoned: bool = False


class Effects:
    def __init__(self, parts: Parts) -> None:
        self._parts = parts
        self._lock = parts.reports.lock
        self._running: dict[str, Flag] = {}
        self.thread_errors: list[Exception] = []
        self._calls = Counter[str]()
        self._returned: set[str] = set()
        self._abandoned: dict[_Call, float] = {}

    async def once(self, is_async: bool, step: Step) -> Any:
        step.check()
        name = step.name
        own = Flag()
        while (running := self._running.setdefault(name, own)) is not own:
            self.cancel_abandoned(name)
            await running.wait(is_async)

        def release(_: object = None) -> None:
            del self._running[name]
            own.set()

        task = None
        try:
            call = await self._prepared(is_async, step)
            if not isinstance(call, _Call):
                return call["value"]
            performing = self._perform(is_async, call, scope := self._parts.activity.open(call.effect))
            if not is_async:
                return await performing
            # The function may have had its effect, so the cancellation of its caller must not drop its result.
            task = start_task(performing, release, lambda _: self._parts.activity.close(scope))
            return await asyncio.shield(task)
        except asyncio.CancelledError:
            if task and isinstance(call, _Call):
                call.is_abandoned = True
                self._abandoned[call] = time.monotonic() - call.started
                task.get_loop().call_later(_ABANDONED_SECONDS, self._cancel_unless_ending, call)
            raise
        finally:
            if not task:
                release()

    def cancel_abandoned(self, name: str | None = None) -> None:
        """The handler has continued after a cancellation, as with ``asyncio.timeout``. A replay must do that, too."""
        for call in [one for one in self._abandoned if name in (None, one.name)]:
            self._note_error(call, {"cancelled_after": self._abandoned.pop(call)}, None)
            if call.effect.cancel:
                call.effect.cancel()

    async def go_on(self, is_async: bool) -> None:
        """The handler continues with another effect, or past a wait."""
        if self._abandoned:
            await pause(is_async, settle_seconds(is_async))
            if not self._parts.activity.ending:
                self.cancel_abandoned()
        await self._parts.errors.confirm(is_async)

    async def _prepared(self, is_async: bool, step: Step) -> _Call | Mapping[str, Any]:
        """Returns the stored result, or the call that must be made."""
        name = step.name
        activity, past = self._parts.activity, self._parts.past
        activity.raise_if_interrupted()
        self._parts.output.restart()
        key = hashlib.sha256(f"{self._parts.claimed.once_key}/{name}".encode()).hexdigest()[:32]
        # Nested calls are numbered within their function, because a replay can skip that.
        path = next((effect.path for effect in effects_of(activity.scope)), "")
        self._calls[path + name] += 1
        number = f"{path}{self._calls[path + name]}"
        past.reach(place_of("once", name))
        if "value" in (error := past.results.get(place_of("error", name, number), {})):
            await self._raise_again(is_async, step, error)
        if "value" in (known := past.results.get(place_of("once", name), {})):
            if name in self._returned:
                self._parts.warn(f"once({name!r}) returns its first result again; give each effect its own name")
            else:
                self._returned.add(name)
                await self._replay(is_async, known)
            return known
        if known and not step.repeat:
            raise OnceInterruptedError(name, key)
        if activity.may_start():
            await self.go_on(is_async)
        if not activity.may_start():
            await activity.refuse_work(is_async)
        effect, is_main = Effect(f"{number}.{key[:8]}."), caller(is_async) is activity.main
        return _Call(name, key, number, step, effect, time.monotonic(), len(past.reached), is_main)

    async def _replay(self, is_async: bool, result: Mapping[str, Any]) -> None:
        """Repeats the output and the nested steps of a function that is not called again."""
        output, notes = self._parts.output, result.get("replay") or {}
        await self._parts.past.turn_of(is_async, result)
        output.repeat(notes.get("output", ()), self._parts.activity.scope)
        for place in notes.get("nested", ()):
            self._parts.past.reach(place)
        await output.reach(is_async, notes.get("nested", ()))

    async def _raise_again(self, is_async: bool, step: Step, stored: Mapping[str, Any]) -> None:
        def on_missing(missing: str) -> Exception:
            problem = f"step {stored['name']!r} has failed in an earlier attempt, and {missing} can't be rebuilt"
            advice = "catch the error within the function, and return a JSON value"
            return self._parts.activity.fail(RunFailed(f"{problem}; {advice}"))

        value = stored["value"]
        if "cancelled_after" in value:
            # The handler's timeout ends this wait, unless the handler has changed.
            with self._parts.past.replaying():
                await self._parts.activity.ended.wait(is_async, value["cancelled_after"] + RACE_MARGIN_SECONDS)
            return await self._parts.activity.refuse(is_async) if self._parts.activity.ending else None
        await self._replay(is_async, stored)
        error = Rebuilder(step.errors, on_missing).error(value) or on_missing(f"its class {value.get('class')}")
        if stored.get("replay", {}).get("tentative"):
            self._parts.errors.add(stored, error, False)
        raise error

    async def _perform(self, is_async: bool, call: _Call, scope: Scope) -> Any:
        activity = self._parts.activity
        SCOPE.set(scope)
        try:
            if not call.step.repeat:
                await self._store(is_async, {"name": call.name})
                activity.raise_if_interrupted()
            try:
                value = await self._value_of(is_async, call)
            except Exception as error:
                if not call.effect.is_cut and not activity.reason and not call.is_abandoned:
                    self._note_error(call, stored_error(error), error)
                raise
            if call.effect.is_cut and not activity.reason:
                await activity.refuse(is_async)
            stored = await self._store(is_async, {"name": call.name, "value": value, **self._notes_of(call)})
            self._returned.add(call.name)
            self._parts.past.note_news()
            return stored["value"]
        finally:
            activity.close(scope)

    async def _value_of(self, is_async: bool, call: _Call) -> Any:
        function, key, loop = call.step.function, call.key, self._parts.loop
        value = await call.step.call_from_loop(key, self.thread_errors.append) if is_async else function(key)
        if not inspect.isawaitable(value):
            return value
        if is_async or not loop:
            return await self._cancellable(call.effect, value) if is_async else await value
        return asyncio.run_coroutine_threadsafe(self._cancellable(call.effect, value), loop).result()

    async def _cancellable(self, effect: Effect, value: Awaitable[Any]) -> Any:
        task: Any = asyncio.current_task()
        effect.cancel = partial(task.get_loop().call_soon_threadsafe, lambda: effect.cancel and task.cancel())
        if self._parts.activity.reason:
            effect.cancel()
        try:
            return await value
        finally:
            effect.cancel = None

    def _cancel_unless_ending(self, call: _Call) -> None:
        if call in self._abandoned and not self._parts.activity.ending:
            self.cancel_abandoned(call.name)

    def _note_error(self, call: _Call, value: Mapping[str, Any], error: BaseException | None) -> None:
        failed = {"name": call.name, "call": call.number, "value": value, **self._notes_of(call)}
        self._parts.errors.add(failed, error, call.is_main)

    def _notes_of(self, call: _Call) -> dict[str, Any]:
        output, effect = self._parts.output, call.effect
        self._parts.errors.forget(effect.path)
        with self._lock:
            output.release_held()
            notes: dict[str, Any] = {"output": output.ranges_of(effect), "nested": [*effect.nested]}
        if after := self._parts.past.last_reached(call.reached_before, effect.nested):
            notes |= {"after": after, "ms": math.ceil((time.monotonic() - call.started) * 1_000)}
        return {"replay": notes} if any(notes.values()) else {}

    async def _store(self, is_async: bool, result: Mapping[str, Any]) -> Mapping[str, Any]:
        """Returns the result as a later attempt will get it."""
        reports, content = self._parts.reports, None
        try:
            await reports.stored(is_async, reports.result(content := json_of(result)))
        except Exception as error:
            if content and not is_refused_content(error):
                raise
            problem = f"the result of step {result['name']!r} can't be stored. {STORE_A_FILE}"
            raise self._parts.activity.fail(RunFailed(problem)) from error
        stored: Mapping[str, Any] = json.loads(content)
        self._parts.past.results[place_of("once", result["name"])] = stored
        return stored
