"""The calls of ``once``: their results, and the errors that the handler has handled."""

from __future__ import annotations

import asyncio
import hashlib
import inspect
import json
import re
import time
from collections import Counter
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Any

from .._calls import json_of
from ..errors import OnceInterruptedError, RunFailed
from ._activity import SCOPE, Activity, Effect, Scope, effects_of, settle_seconds
from ._jobs import Flag, in_thread, pause, start_task
from ._outbox import Item, Reports, is_refused_content
from ._output import Output
from ._past import Past, place_of
from ._routes import ClaimedRun
from ._run import checked_name
from ._stored_errors import rebuilt_error, stored_error

STORE_A_FILE = (
    "Use a smaller JSON value. Store a file as a stream, in parts of up to 1 MiB, and return its reference: "
    'ns.stream(id).create(content_type=…), then ns.stream(id).append(part) for each part, and return {"file": id}'
)
# A function whose caller was cancelled runs on for this time, because a parallel branch may be ending the attempt.
_ABANDONED_SECONDS = 1.0
# The errors of a function that only works in the thread of its event loop, such as ``lambda key: asyncio.gather(…)``.
_NEEDS_LOOP = re.compile("no (running|current) event loop|same thread|an awaitable is required")


@dataclass
class Parts:
    """The objects that the parts of an attempt share."""

    claimed: ClaimedRun
    activity: Activity
    reports: Reports
    output: Output
    past: Past
    warn: Callable[[str], None]
    loop: asyncio.AbstractEventLoop | None
    """The event loop of the worker."""


@dataclass(eq=False)
class _Call:
    name: str
    key: str
    number: str
    function: Callable[[str], Any]
    repeat: bool
    effect: Effect
    started: float


class Effects:
    def __init__(self, parts: Parts) -> None:
        self._parts = parts
        self._lock = parts.reports.lock
        self._running: dict[str, Flag] = {}
        self._calls = Counter[str]()
        self._returned: set[str] = set()
        self._open: dict[str, Mapping[str, Any]] = {}
        """Errors that the handler has got, but may not have handled. Those of an earlier attempt are ``tentative``."""
        self._abandoned: dict[_Call, float] = {}
        self._confirming: list[Item] = []

    async def once(self, is_async: bool, name: str, function: Callable[[str], Any], repeat: bool) -> Any:
        checked_name("name of a step", name)
        own = Flag()
        while (running := self._running.setdefault(name, own)) is not own:
            self.cancel_abandoned(name)
            await running.wait(is_async)

        def release(_: object = None) -> None:
            del self._running[name]
            own.set()

        task = None
        try:
            call = await self._prepared(is_async, name, function, repeat)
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
                self._abandoned[call] = time.monotonic() - call.started
                task.get_loop().call_later(_ABANDONED_SECONDS, self._cancel_unless_ending, call)
            raise
        finally:
            if not task:
                release()

    def cancel_abandoned(self, name: str | None = None) -> None:
        """The handler has gone on after a cancellation, as with ``asyncio.timeout``. A replay must do that, too."""
        for call in [one for one in self._abandoned if name in (None, one.name)]:
            seconds = self._abandoned.pop(call)
            if call.effect.cancel:
                call.effect.cancel()
                self._note_error(call, {"cancelled_after": seconds})

    async def confirm_errors(self, is_async: bool) -> None:
        """The handler goes on to another effect, or past a wait. So its errors have become part of the run's past."""
        activity, reports = self._parts.activity, self._parts.reports
        if self._open or self._abandoned:
            # The caller may be a parallel branch, while the error is about to fail the attempt.
            await pause(is_async, settle_seconds(is_async))
            if activity.ending == "ended" and not activity.scope:
                return
            if not activity.ending:
                self.cancel_abandoned()
            with self._lock:
                errors, self._open = self._open, {}
                self._confirming += [reports.result(json_of(_marked(one, False))) for one in errors.values()]
        for item in self._confirming[-1:]:
            await reports.stored(is_async, item)

    def end(self, has_failed: bool) -> None:
        """An interrupted handler gets its open errors again. After a failure, their functions are called again."""
        for error in [*self._open.values()]:
            if has_failed == bool(error.get("replay", {}).get("tentative")):
                result = {"name": error["name"], "call": error["call"]} if has_failed else _marked(error, True)
                with suppress(Exception):
                    self._parts.reports.result(json_of(result))

    async def _prepared(
        self, is_async: bool, name: str, function: Callable[[str], Any], repeat: bool
    ) -> _Call | Mapping[str, Any]:
        """Returns the stored result, or the call that must be made."""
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
            await self._raise_again(is_async, error)
        if "value" in (known := past.results.get(place_of("once", name), {})):
            if name in self._returned:
                self._parts.warn(f"once({name!r}) returns its first result again; give each effect its own name")
            else:
                self._returned.add(name)
                await self._replay(is_async, known)
            return known
        if known and not repeat:
            raise OnceInterruptedError(name, key)
        if activity.may_start():
            await self.confirm_errors(is_async)
        if not activity.may_start():
            await activity.refuse(is_async)
        return _Call(name, key, number, function, repeat, Effect(f"{number}.{key[:8]}."), time.monotonic())

    async def _replay(self, is_async: bool, result: Mapping[str, Any]) -> None:
        """Repeats the output and the nested steps of a function that is not called again."""
        output, notes = self._parts.output, result.get("replay") or {}
        output.repeat(notes.get("output", ()), self._parts.activity.scope)
        for place in notes.get("nested", ()):
            self._parts.past.reach(place)
        await output.reach(is_async, notes.get("nested", ()))

    async def _raise_again(self, is_async: bool, stored: Mapping[str, Any]) -> None:
        name, value = stored["name"], stored["value"]
        await self._replay(is_async, stored)
        if stored.get("replay", {}).get("tentative"):
            self._open[place_of("error", name, stored["call"])] = stored
        if "cancelled_after" in value:
            # The handler's timeout ends this wait, unless the handler has changed.
            return await pause(is_async, value["cancelled_after"] + _ABANDONED_SECONDS)
        problem = f"step {name!r} has failed with a {value.get('class')} in an earlier attempt"
        raise rebuilt_error(value) or self._parts.activity.fail(
            RunFailed(f"{problem}, and that class can't be rebuilt; raise one that is defined at a module's top level")
        )

    async def _perform(self, is_async: bool, call: _Call, scope: Scope) -> Any:
        activity = self._parts.activity
        SCOPE.set(scope)
        try:
            if not call.repeat:
                await self._store(is_async, {"name": call.name})
                activity.raise_if_interrupted()
            try:
                value = await self._value_of(is_async, call)
            except Exception as error:
                if not call.effect.is_cut and not activity.reason and call not in self._abandoned:
                    self._note_error(call, stored_error(error))
                raise
            if call.effect.is_cut and not activity.reason:
                await activity.refuse(is_async)
            stored = await self._store(is_async, {"name": call.name, "value": value, **self._notes_of(call.effect)})
            self._returned.add(call.name)
            self._parts.past.note_news()
            return stored["value"]
        finally:
            activity.close(scope)

    async def _value_of(self, is_async: bool, call: _Call) -> Any:
        """A plain function gets a thread, because a blocked event loop would renew no lease."""
        function, key, loop = call.function, call.key, self._parts.loop
        if not is_async or inspect.iscoroutinefunction(function):
            value = function(key)
        else:
            try:
                value = await in_thread(partial(function, key))
            except Exception as error:
                if not call.repeat or not _NEEDS_LOOP.search(str(error)):
                    raise
                value = function(key)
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

    def _note_error(self, call: _Call, value: Mapping[str, Any]) -> None:
        failed = {"name": call.name, "call": call.number, "value": value, **self._notes_of(call.effect)}
        self._open[place_of("error", call.name, call.number)] = failed

    def _notes_of(self, effect: Effect) -> dict[str, Any]:
        with self._lock:
            self._parts.output.release_held()
            # The function is not called again, or it makes all these calls again.
            self._open = {place: one for place, one in self._open.items() if not one["call"].startswith(effect.path)}
            notes = {"output": self._parts.output.ranges_of(effect), "nested": [*effect.nested]}
        return {"replay": notes} if effect.output or effect.nested else {}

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


def _marked(error: Mapping[str, Any], is_tentative: bool) -> Mapping[str, Any]:
    replay = {**error.get("replay", {}), "tentative": is_tentative}
    return {"name": error["name"], "call": error["call"], "value": error["value"], "replay": replay}
