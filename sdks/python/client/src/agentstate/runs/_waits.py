"""The waits of a handler: for an answer, a time or a child. One that is not over ends the attempt."""

from __future__ import annotations

import math
import threading
import time
from datetime import datetime
from collections.abc import Mapping, Sequence
from typing import Any

from .._calls import json_of
from ..errors import ChildRunError, QuestionTimeoutError, RunFailed
from ._activity import enclosing
from ._effects import Effects, Parts
from ._output import canonical_json
from ._past import place_of
from ._run import RunAnswer

# A run fails if the data of a question changes this often in a row.
_REPEATS = 5
# The id of a repeated question has room for its suffix.
_REPEATED_NAME_BYTES = 240
# A wait ends the attempt when the other branches have been idle for a time. That is short if the wait is new, and
# longer if the run was woken for another branch. Children wake it again, but a timer or an answer doesn't.
_IDLE_SECONDS = {"new": 0.02, "children": 0.25, "woken": 3.0}
_POLL_SECONDS = 0.01
_QUESTION_FIELDS = ("id", "data", "name", "repeats", "timeout_seconds")


def _seconds_of(time: str) -> float:
    return datetime.fromisoformat(time.replace("Z", "+00:00")).timestamp()


class Waits:
    def __init__(self, parts: Parts, effects: Effects) -> None:
        run = parts.claimed.fields["run"]
        self._parts = parts
        self._effects = effects
        self._known: list[Mapping[str, Any]] = [*run["answers"], *parts.claimed.fields["unanswered"], *run["questions"]]
        """The questions of earlier attempts and of this one."""
        self._returned = {answer.id: answer for answer in parts.claimed.run.answers}
        self._reached: set[str] = set()
        self._open: dict[str, tuple[str, str]] = {}
        self._earlier = {place_of(one["type"], one["name"]) for one in run["waits_for"]}
        """The places of the waits that the server had before this attempt."""
        self._postponed = 0
        offset = time.monotonic() - _seconds_of(run["updated_at"])
        sleeps = [one for one in run["waits_for"] if one["type"] == "sleep"]
        self._due = {place_of("sleep", one["name"]): _seconds_of(one["until"]) + offset for one in sleeps}
        """The local times at which the sleeps end."""
        self.was_impatient = False
        """The attempt has ended after a short idle time, so a branch may only have been slow."""
        self._idle_since = (-1, 0.0)

    @property
    def end(self) -> dict[str, Any] | None:
        """The end of an attempt that waits."""
        if not (places := self._open.copy()):
            return None
        asked = [one for one in self._known if place_of("question", one["id"]) in places]
        return {
            "type": "wait",
            "questions": [{name: one.get(name) for name in _QUESTION_FIELDS} for one in asked],
            "sleeps": [name for kind, name in places.values() if kind == "sleep"],
            "children": [name for kind, name in places.values() if kind == "child"],
            "place": next(iter(places)),
        }

    def answer_of(self, name: str) -> RunAnswer | None:
        return self._returned.get(name)

    async def ask(self, is_async: bool, name: str, data: Any, timeout_seconds: float | None) -> Any:
        text = canonical_json(data)
        with self._parts.reports.lock:
            named = [one for one in self._known if (one.get("name") or one["id"]) == name]
            at = next((at for at, one in enumerate(named) if canonical_json(one.get("data")) == text), len(named))
            if at == len(named):
                if self._is_in_except:
                    self._parts.activity.has_refused_work = True
                    raise self._parts.activity.interruption()
                named.append(self._new_question({"id": name, "data": data, "timeout_seconds": timeout_seconds}, named))
            question = named[at]
            for one in named[max(0, at - question.get("repeats", 0)) : at + 1]:
                self._reached.add(one["id"])
                self._parts.past.reach(place_of("question", one["id"]))
        place = place_of("question", question["id"])
        if "value" not in question and not question.get("timed_out"):
            self._open[place] = ("question", question["id"])
            # An open question of an earlier attempt must not keep a woken branch from its work.
            if place not in self._earlier:
                self._effects.cancel_abandoned()
                self._parts.activity.end("waits")
            await self._wait_for(is_async, [place])
        await self._pass(is_async, [place], question.get("order", 0))
        if question.get("timed_out"):
            raise QuestionTimeoutError(question["id"])
        self._returned[name] = RunAnswer.model_validate(question)
        return question["value"]

    async def sleep(self, is_async: bool, start: Mapping[str, Any]) -> None:
        await self._outcomes_of(is_async, [start])

    async def call(self, is_async: bool, starts: Sequence[Mapping[str, Any]]) -> dict[str, Any]:
        """Returns the outputs by name."""
        names = [start["name"] for start in starts]
        children = dict(zip(names, await self._outcomes_of(is_async, starts), strict=True))
        for name, child in children.items():
            if child["status"] != "done":
                raise ChildRunError(name, child["id"], child["status"], child["error"])
        return {name: child["output"] for name, child in children.items()}

    def end_if_idle(self) -> float:
        """Ends the attempt if its branches only wait. Returns the seconds until the next check."""
        activity, now, places = self._parts.activity, time.monotonic(), self._open.copy()
        if not self._postponed or activity.ending:
            return math.inf
        if activity.steps != self._idle_since[0] or activity.is_working or self._parts.reports.is_busy:
            self._idle_since = (activity.steps, now)
        has_only_children = not self._parts.claimed.fields["restart"] and all(
            kind == "child" for kind, _ in places.values()
        )
        kind = "new" if places.keys() - self._earlier else "children" if has_only_children else "woken"
        if now >= self._idle_since[1] + _IDLE_SECONDS[kind]:
            self.was_impatient = kind != "woken"
            activity.end("waits")
        return _POLL_SECONDS

    @property
    def _is_in_except(self) -> bool:
        """The handler has caught an interruption, and may mistake it for a timeout or the failure of a child."""
        activity = self._parts.activity
        if not activity.has_raised or activity.may_start():
            return False
        timed = {one["id"] for one in self._known if "until" in one or one.get("timeout_seconds") is not None}
        return any(kind != "question" or name in timed for kind, name in self._open.copy().values())

    def _new_question(self, asked: Mapping[str, Any], named: Sequence[Mapping[str, Any]]) -> Mapping[str, Any]:
        name, taken, number = asked["id"], {one["id"] for one in self._known}, 1
        id = name
        while id in taken:
            id = f"{name.encode()[:_REPEATED_NAME_BYTES].decode(errors='ignore')}.{(number := number + 1)}"
        repeats = named[-1].get("repeats", 0) + 1 if named and named[-1]["id"] not in self._reached else 0
        if repeats:
            before, now = (canonical_json(one.get("data"))[:500] for one in (named[-1], asked))
            change = f"the data of question {name!r} has changed from {before} to {now}"
            advice = "compute data that varies, such as a time, within once"
            if repeats > _REPEATS:
                raise self._parts.activity.fail(RunFailed(f"{change}, {repeats} times in a row; {advice}"))
            self._parts.warn(f"{change}, so it is asked again as {id!r}; {advice}")
        else:
            self._parts.past.note_news()
        self._known.append(question := asked if id == name else {**asked, "id": id, "name": name, "repeats": repeats})
        return question

    async def _outcomes_of(self, is_async: bool, starts: Sequence[Mapping[str, Any]]) -> list[Any]:
        activity, past = self._parts.activity, self._parts.past
        by_place = {place_of(start["type"], start["name"]): start for start in starts}
        activity.raise_if_interrupted()
        for place in by_place:
            past.reach(place)
        if unfinished := {place: start for place, start in by_place.items() if place not in past.results}:
            if new := {place: start for place, start in unfinished.items() if place not in self._earlier}:
                await self._start(is_async, new)
            self._open |= {place: (start["type"], start["name"]) for place, start in unfinished.items()}
            await self._wait_for(is_async, [*unfinished])
        outcomes = [past.results.get(place, {"order": math.inf, "value": None}) for place in by_place]
        await self._pass(is_async, [*by_place], max((one["order"] for one in outcomes), default=0))
        return [one["value"] for one in outcomes]

    async def _start(self, is_async: bool, starts: Mapping[str, Mapping[str, Any]]) -> None:
        activity, reports = self._parts.activity, self._parts.reports
        await self._effects.go_on(is_async)
        # Beside a question, they start too. But not in the handler of that interruption.
        if not activity.may_start() and (activity.ending != "waits" or activity.has_raised):
            await activity.refuse_work(is_async)
        with reports.lock:
            self._parts.output.restart()
            items = {place: reports.start(json_of(start)) for place, start in starts.items()}
        for place, start in starts.items():
            # Another branch may end the attempt first.
            self._open[place] = (start["type"], start["name"])
        for place, item in items.items():
            try:
                await reports.stored(is_async, item)
            except Exception:
                del self._open[place]
                raise
            if "seconds" in starts[place]:
                self._due.setdefault(place, time.monotonic() + starts[place]["seconds"])
        self._parts.past.note_news()

    async def _pass(self, is_async: bool, places: Sequence[str], order: float) -> None:
        await self._parts.past.turn_of(is_async, {"order": order})
        await self._parts.output.reach(is_async, places)
        await self._effects.go_on(is_async)

    async def _wait_for(self, is_async: bool, places: Sequence[str]) -> None:
        """Returns only for a sleep that ends while other branches keep the attempt alive."""
        activity, due = self._parts.activity, self._due.get(places[0])
        self._count_postponed(1)
        try:
            await self._parts.output.reach(is_async, places)
            await activity.ended.wait(
                is_async, None if due is None else min(due - time.monotonic(), threading.TIMEOUT_MAX)
            )
        finally:
            self._count_postponed(-1)
            # The sleep is over, or the handler has cancelled the wait and continues without it.
            for place in () if activity.ending else places:
                self._open.pop(place, None)
        if activity.ending:
            await activity.refuse(is_async)

    def _count_postponed(self, change: int) -> None:
        activity = self._parts.activity
        with self._parts.reports.lock:
            self._postponed += change
            activity.steps += 1
            for scope in enclosing(activity.scope):
                scope.postponed += change
        activity.changed.set()
