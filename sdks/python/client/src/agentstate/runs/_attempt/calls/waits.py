"""The waits of a handler: for an answer, a time, a child or messages."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property
from typing import Any, TypedDict

from ...._calls import json_of
from ....errors import ChildRunError, QuestionTimeoutError
from ..._protocol.outbox import Item
from ..._protocol.routes import Outcomes
from ..._replay.messages import CallKind, Finish, Outcome
from ..._run import RunAnswer, RunTask, digest_of
from ..driver import Pending
from ..journal import place_of, place_of_result, places_of_waits
from ..output.output_set import canonical_json
from ..parts import Parts
from .earlier_steps import EarlierSteps
from .questions import Question, Questions
from .sleep_ends import SleepEnds
from .sleep_rounds import SleepRounds


class Cause(TypedDict):
    """A call whose stored error has ended an attempt."""

    kind: CallKind
    name: str


@dataclass(eq=False)
class _Wait:
    kind: CallKind
    name: str
    """Its name on the server."""
    call_name: str
    """The name that is the same in every attempt."""
    start: Mapping[str, Any] | None = None
    """A question has no start; it opens with the next report of the attempt's state."""
    suspends: bool = False
    refusal: Exception | None = None
    note: Mapping[str, Any] | None = None
    """It is stored together with the start."""
    on_delivery: Callable[[int], None] | None = None
    """Gets the number of the call, with the lock, before the caller continues."""

    @property
    def place(self) -> str:
        return place_of(self.kind, self.name)


class Waits:
    def __init__(
        self,
        parts: Parts,
        earlier: EarlierSteps,
        listen: Callable[[], None],
        on_raise: Callable[[str, BaseException], None],
    ) -> None:
        """``on_raise`` gets the place and the error of a call, in the context of its caller."""
        run = parts.claimed.run
        self.questions = Questions(parts)
        self.sleep_ends = SleepEnds()
        self.answers: dict[str, Any] = {answer.id: answer.value for answer in run.answers}
        self.returned = {answer.id: answer for answer in run.answers}
        self.last_place: str | None = None
        """The place of the wait that the handler has reached last."""
        self.revoked: set[str] = set()
        """The calls whose errors or cancellations no longer count."""
        self.listeners: set[Callable[[], None]] = set()
        self.errors: list[tuple[BaseException, Cause]] = []
        """The errors of failed children and timed-out questions that the handler has got."""
        self._parts = parts
        self._earlier = earlier
        self._listen = listen
        self._on_raise = on_raise
        self._inputs: dict[str, str] = {}
        """By the names of children: the digests of their inputs."""
        self._reached: set[str] = set()
        self._undelivered: dict[int, _Wait] = {}
        """By the numbers of their calls. A cancelled wait opens again if its timeout fails the attempt."""
        self._open: dict[int, _Wait] = {}
        self._started = places_of_waits(run)
        """The places of the sleeps and children that the server has started."""
        self._orders: dict[str, int] = {}
        self._last_stored_order = 0
        self._failed: set[str] = set()
        """The places of the failed children and the timed-out questions."""

    @cached_property
    def rounds(self) -> SleepRounds:
        return SleepRounds(self._parts.journal)

    @property
    def has_open_wait(self) -> bool:
        return bool(self._open)

    def begin(self) -> None:
        """Passes the outcomes of earlier attempts to the replay machine."""
        self.receive(Outcomes(self._parts.claimed.questions, [*self._parts.journal.results.values()]))
        self._inputs = {note["name"]: note["input"] for note in self._parts.journal.notes_of("child")}
        self._last_stored_order = max(self._orders.values(), default=0)

    def receive(self, outcomes: Outcomes) -> None:
        for at, question in enumerate(outcomes.questions):
            place = place_of("question", question["id"])
            if place not in self._orders and ("value" in question or question.get("timed_out")):
                self.questions.known[question["id"]] = question
                # The answers of a run that workers of 0.2 can serve have no order, except that of their list.
                self._add_outcome(place, question.get("order", at), bool(question.get("timed_out")))
        for result in outcomes.results:
            if result.get("kind") in ("sleep", "child") and (place := place_of_result(result)) not in self._orders:
                self._parts.journal.results[place] = result
                has_failed = result["kind"] == "child" and result["value"]["status"] != "done"
                self._add_outcome(place, result.get("order", 0), has_failed)

    def names_of(self, kind: CallKind) -> list[str]:
        return [*dict.fromkeys(wait.name for wait in self._open.values() if wait.kind == kind)]

    async def ask(self, is_async: bool, asked: Sequence[Question], suspends: bool) -> dict[str, Any]:
        """Returns the answers by the ids that the handler has given."""
        lanes: list[str] = []

        def waits_of(lane: str) -> list[_Wait]:
            lanes.append(lane)
            return [_Wait("question", *self.questions.reach(question, lane), suspends=suspends) for question in asked]

        values = {}
        waits = await self._wait_for(is_async, waits_of)
        for given, wait in zip(asked, waits, strict=True):
            question = self.questions.known[wait.name]
            if question.get("timed_out"):
                raise self._timeout(waits, lanes[0], wait)
            self.returned[given["id"]] = RunAnswer.model_validate(question)
            values[given["id"]] = self.answers[wait.name] = question["value"]
        return values

    async def sleep(self, is_async: bool, call_name: str, seconds: float) -> None:
        def waits_of(lane: str) -> list[_Wait]:
            name = self.rounds.begin(lane, call_name)
            return [_Wait("sleep", name, call_name, {"type": "sleep", "name": name, "seconds": seconds})]

        [wait] = await self._wait_for(is_async, waits_of)
        self.rounds.end(wait.name)

    async def until_messages(
        self, is_async: bool, call_name: str, start: Mapping[str, Any], on_delivery: Callable[[int], None]
    ) -> None:
        """For the server and for a replay, this wait is a sleep."""
        wait = _Wait("sleep", start["name"], call_name, start, on_delivery=on_delivery)
        await self._wait_for(is_async, lambda lane: [wait])

    async def call(self, is_async: bool, starts: Sequence[Mapping[str, Any]]) -> dict[str, Any]:
        """Returns the outputs by name."""
        waits = [_Wait("child", start["name"], start["name"], start) for start in starts]
        outputs = {}
        for wait in await self._wait_for(is_async, lambda lane: waits):
            child = self._parts.journal.results[wait.place]["value"]
            if child["status"] != "done":
                raise self._failure(wait, ChildRunError(wait.name, child["id"], child["status"], child["error"]))
            outputs[wait.name] = child["output"]
        return outputs

    def start(self, id: int) -> None:
        parts = self._parts
        if not (wait := self._undelivered.get(id)):
            return
        self._open[id] = wait
        parts.spans.start_wait(wait.place)
        is_known = wait.place in self._started if wait.start else wait.name in self.questions.announced
        if is_known:
            return parts.driver.send(Finish(id))
        sent_at = time.monotonic()

        def add() -> list[Item] | None:
            parts.output.restart()
            parts.output.stop_holding()
            if wait.note:
                parts.journal.add_note(wait.note)
            # Output under way counts as work. After it, a question can open together with the status ``waiting``.
            return [*parts.journal.save(), parts.reports.start(json_of(wait.start))] if wait.start else None

        def on_stored(error: Exception | None) -> None:
            wait.refusal = error
            # A handler that fails after a race opens its closed sleep again in each attempt. That is no progress.
            was_closed = place_of("error", wait.name, "closed_sleep") in parts.journal.results
            if wait.start and not error and not was_closed:
                parts.journal.note_news()
                if wait.start["type"] == "sleep":
                    self.sleep_ends.add(wait.place, sent_at, wait.start["seconds"])
            parts.driver.send(Finish(id, Outcome(_refusal_place(id), error="new") if error else None))

        parts.reports.store(add, on_stored)

    def end(self, id: int) -> None:
        """A call has got its outcome."""
        self._open.pop(id, None)
        wait = self._undelivered.pop(id, None)
        if wait:
            self._parts.spans.end_wait(wait.place, "failed" if wait.refusal or wait.place in self._failed else "done")
        if wait and self._orders.get(wait.place, -1) >= self._last_stored_order:
            self._parts.output.pass_last_wait()
        if wait and not wait.refusal:
            self._close_place(wait.place)
            if wait.on_delivery:
                wait.on_delivery(id)

    def close(self, id: int) -> None:
        """The last call of a wait was cancelled. A child runs on, and a question closes with the next report."""
        wait = self._undelivered.get(id)
        if wait:
            self._parts.spans.cancel_wait(wait.place)
        if wait and self._close_place(wait.place) and wait.kind == "sleep" and self._parts.claimed.may_stay:
            self._started.discard(wait.place)
            self.sleep_ends.forget(wait.place)
            with suppress(Exception):
                self._parts.reports.start(json_of({"type": "close_sleep", "name": wait.name}))

    def reopen_questions(self) -> bool:
        """Returns whether a failed attempt has cancelled a question that a person may have seen."""
        reopened = {
            id: wait
            for id, wait in self._undelivered.items()
            if wait.kind == "question"
            and place_of("question", wait.call_name) in self.revoked
            and wait.name in self.questions.announced
        }
        self._open |= reopened
        return bool(reopened)

    def _timeout(self, waits: Sequence[_Wait], lane: str, first: _Wait) -> Exception:
        with self._parts.lock:
            for wait in waits:
                self.questions.note_outcome(wait.name, lane)
        return self._failure(first, QuestionTimeoutError(first.name))

    def _failure(self, wait: _Wait, error: Exception) -> Exception:
        with self._parts.lock:
            self.errors.append((error, Cause(kind=wait.kind, name=wait.name)))
            self._on_raise(wait.place, error)
        return error

    def _note_of_child(self, start: Mapping[str, Any], task: RunTask | None) -> Mapping[str, Any] | None:
        """Returns a note for the first call with this name. A later call gets that child, whatever its input is."""
        name = start["name"]
        digest = digest_of(canonical_json(start["input"]))
        if name not in self._inputs:
            self._inputs[name] = digest
            return {"type": "child", "name": name, "input": digest, **self._earlier.hints(task)}
        if self._inputs[name] != digest:
            problem = f"call({name!r}) has another input than before, but returns its first child"
            self._parts.warn(f"{problem}; give each child its own name")
        return None

    def _close_place(self, place: str) -> bool:
        ids = [id for id, wait in self._open.items() if wait.place == place]
        for id in ids:
            del self._open[id]
        return bool(ids)

    def _add_outcome(self, place: str, order: int, is_error: bool) -> None:
        self._orders[place] = order
        self.sleep_ends.forget(place)
        if is_error:
            self._failed.add(place)
        self._parts.driver.send(Outcome(place, order, "final" if is_error else None))

    async def _wait_for(self, is_async: bool, waits_of: Callable[[str], list[_Wait]]) -> list[_Wait]:
        """Opens some waits together, and returns when all are over. ``waits_of`` gets the lane, with the lock."""
        parts = self._parts
        driver = parts.driver
        task = parts.callers.task_of()
        with parts.callers.around_wait():
            with parts.lock:
                driver.raise_if_interrupted()
                driver.raise_if_lost_race(is_wait=True)
                is_closed = driver.is_closed
                waits = [] if is_closed else waits_of(parts.callers.lane_of(task))
                calls = self._open_calls(is_async, task, waits)
            if is_closed:
                await driver.until_interrupted(is_async)
            try:
                for wait, call in zip(waits, calls, strict=True):
                    await driver.wait(is_async, call)
                    if wait.refusal:
                        raise wait.refusal
            except BaseException:
                driver.cancel(calls)
                raise
            finally:
                parts.spans.emit_waits()
        return waits

    def _open_calls(self, is_async: bool, task: RunTask | None, waits: Sequence[_Wait]) -> list[Pending]:
        parts = self._parts
        events = []
        for wait in waits:
            event = parts.callers.event(is_async, task, wait.kind, wait.call_name, wait.place)
            event.error_place = _refusal_place(event.id)
            event.suspends = wait.suspends
            if wait.kind == "child" and wait.start:
                event.is_new = self._earlier.is_new(wait.place)
                wait.note = self._note_of_child(wait.start, task)
            events.append(event)
            self._undelivered[event.id] = wait
            if wait.place not in self._reached:
                self.last_place = wait.place
            self._reached.add(wait.place)
            parts.journal.reach(wait.place, parts.driver.scopes.effects)
            parts.output.reach(wait.place)
            parts.spans.reach_wait(wait.place, wait.start["type"] if wait.start else wait.kind, wait.call_name)
        for listener in self.listeners.copy():
            listener()
        if parts.claimed.may_stay:
            self._listen()
        return parts.driver.open(*events) if events else []


def _refusal_place(id: int) -> str:
    return f"refusal {id}"
