"""The open calls of an attempt: which of them may start, and which gets its outcome next."""

from __future__ import annotations

import bisect
import math
from collections.abc import Iterator, Sequence
from typing import Literal, NamedTuple

from .lane import Call, Lane, Moment, Setback
from .messages import Abort, Act, CallEvent, CallKind, Deliver, Keep, Note, Outcome, Start
from .stored_steps import StoredSteps
from .work import StartedWork

# The kinds of outcomes after which a wait may be the loser of a race.
_RIVALS: dict[CallKind, Sequence[CallKind]] = {
    "once": (),
    "sleep": ("once", "question", "sleep", "child"),
    "question": ("question", "sleep", "child"),
    "child": ("question", "sleep"),
}


class Blocked(NamedTuple):
    """A call that waits for a recorded event."""

    call: Call
    note: Note
    state: Literal["new", "ended", "waiting"]
    """The call is new, has an outcome or a recorded cancellation, or would wait anyway."""


class Calls:
    def __init__(self, act: Act) -> None:
        self.open: dict[int, Call] = {}
        self.work = StartedWork()
        self.steps = StoredSteps()
        self._act = act
        self._lanes: dict[str, Lane] = {}
        self._outcomes: dict[str, Outcome] = {}
        self._open_by_place: dict[str, list[Call]] = {}
        self._unstarted: dict[Call, None] = {}
        self._ready: list[Call] = []
        """The calls with an outcome, in its order."""
        self._effects: dict[str, Call] = {}
        """The running functions of ``once`` by their places."""
        self._abandoned: dict[Call, None] = {}
        """Those whose callers were cancelled."""
        self._started: dict[int, Call] = {}
        self._last_returned: Call | None = None
        self._last_delivery_ticks: dict[CallKind, int] = {}

    @property
    def setbacks(self) -> list[Setback]:
        return [setback for lane in self._lanes.values() for setback in lane.setbacks.values()]

    @property
    def waits(self) -> list[Call]:
        return [call for call in self.open.values() if call.is_wait]

    @property
    def is_starting_wait(self) -> bool:
        return len(self._started) > len(self._effects)

    @property
    def has_working_effect(self) -> bool:
        return self.work.includes_any(self._started)

    def owes_calls(self, path: str) -> bool:
        """Whether a probe has passed recorded calls in the lanes below a path, and they were not made since."""
        return any(lane.owed_count for name, lane in self._lanes.items() if name.startswith(path))

    def lane(self, name: str) -> Lane:
        if name not in self._lanes:
            self._lanes[name] = Lane(name, self._act, self.steps)
        return self._lanes[name]

    def add(self, event: CallEvent, now: Moment, may_start: bool) -> bool:
        """Returns whether the call can get an outcome."""
        lane = self.lane(event.lane)
        has_outcome = self._outcome_of(event) is not None
        self.steps.reach(event.place)
        call = lane.begin(event, now, has_outcome)
        self.open[call.id] = call
        self._open_by_place.setdefault(call.place, []).append(call)
        self.work.add(call.id, call.parent, call.possible_parents)
        self.work.count(call.id, 1)
        self.abort_abandoned(call)
        if has_outcome:
            self._add_ready(call)
        elif may_start and not lane.recorded_cancellation(call):
            self._unstarted[call] = None
        return has_outcome or may_start

    def add_outcome(self, outcome: Outcome) -> bool:
        """Returns whether a call waits for the outcome."""
        if outcome.place in self._outcomes:
            return False
        at_place = self._open_by_place.get(outcome.place, ())
        calls = [call for call in at_place if not call.suspends and not self._outcome_of(call)]
        self._outcomes[outcome.place] = outcome
        for call in calls:
            self._add_ready(call)
        return bool(calls)

    def startable(self) -> Iterator[Call]:
        """Calls of ``once`` with the same name take turns."""
        for call in [*self._unstarted]:
            if call.place not in self._effects and not self.lane(call.lane).required_before(call):
                yield call

    def start(self, call: Call) -> None:
        self._unstarted.pop(call, None)
        self._started[call.id] = call
        if call.kind == "once":
            self._effects[call.place] = call
        self.work.start(call.id)
        self._act(Start(call.id))

    def finish(self, id: int, outcome: Outcome | None, causes: Sequence[int]) -> None:
        self.work.finish(id)
        if not (call := self._started.pop(id, None)):
            return
        self._effects.pop(call.place, None)
        self._abandoned.pop(call, None)
        if not outcome:
            return
        if outcome.error:
            self._revoke_within(id, causes)
        self.add_outcome(outcome)
        if outcome.place == call.error_place and id in self.open:
            self._add_ready(call)

    def next_ready(self) -> Call | None:
        return next((call for call in self._ready if not self.lane(call.lane).blocker_of(call)), None)

    def deliver(self, call: Call, now: Moment) -> None:
        outcome = self._outcome_of(call)
        assert outcome
        self._remove(call)
        self._last_returned = None if outcome.error else call
        self._last_delivery_ticks[call.kind] = now.tick
        self.lane(call.lane).deliver(call, now, outcome.error)
        self._act(Deliver(call.id, outcome.place))

    def cancel(self, call: Call, now: Moment) -> None:
        self._remove(call)
        self.lane(call.lane).cancel(call, now)
        if self._effects.get(call.place) is call:
            self._abandoned[call] = None
        if call.is_wait and call.place not in self._open_by_place:
            self._act(Abort(call.id))

    def cancel_delivered(self, id: int, now: Moment) -> None:
        """A task can be cancelled between the delivery of its value and its next step. It then never gets the value."""
        if (call := self._last_returned) and call.id == id:
            self._last_returned = None
            self.lane(call.lane).cancel(call, now)

    def abort_abandoned(self, next_call: Call | None = None) -> None:
        """The handler continues or returns after it has cancelled calls of ``once``.

        Until then their functions run on, because the cancellation may come from an error that fails the attempt, and
        the next attempt needs their results.
        """
        ancestors = self.work.ancestors_of(next_call.id) if next_call else ()
        is_in_effect = any(id in self._started for id in ancestors)
        for call in [*self._abandoned]:
            if next_call and is_in_effect and call.lane != next_call.lane:
                continue
            del self._abandoned[call]
            self._act(Abort(call.id))

    def mark_unhandled(self, causes: Sequence[int], tick: int) -> None:
        """These errors have ended their lane in the tick of their delivery, so no branch has awaited a later call."""
        for setback in self.setbacks if causes else ():
            if setback.at.tick == tick and setback.call.id in causes:
                setback.is_final = setback.was_final

    def keep_undelivered_errors(self) -> None:
        """Their functions have run, so the next worker must not call them again."""
        for call in self._ready:
            if call.kind == "once" and (outcome := self._outcome_of(call)) and outcome.error == "new":
                self._act(Keep(call.id, is_tentative=True))

    def revoke_unhandled(self, causes: Sequence[int]) -> None:
        for lane in self._lanes.values():
            lane.revoke_unhandled(causes)

    def blocked(self) -> Iterator[Blocked]:
        # The missing call may come after a wait that a deploy has added.
        started = [call for call in self.waits if not call.is_stored and call not in self._unstarted]
        waiting_lanes = {call.lane for call in started if not self.lane(call.lane).recording.has(call.key)}
        for call in self.open.values():
            lane = self.lane(call.lane)
            if call in self._unstarted and (required := lane.required_before(call)):
                yield Blocked(call, required, "new")
            elif note := lane.blocker_of(call):
                has_ended = self._outcome_of(call) or lane.recorded_cancellation(call)
                may_come_later = call.lane in waiting_lanes and note["type"] not in ("activity", "open")
                yield Blocked(call, note, "ended" if has_ended and not may_come_later else "waiting")

    def may_have_lost_race(self, call: Call) -> bool:
        return any(self._last_delivery_ticks.get(rival, 0) > call.at.tick for rival in _RIVALS[call.kind])

    def _revoke_within(self, id: int, causes: Sequence[int]) -> None:
        """A function that has failed is called again, like a handler."""
        inner = [setback.call for setback in self.setbacks if id in self.work.ancestors_of(setback.call.id)]
        for name in dict.fromkeys(call.lane for call in inner):
            self.lane(name).revoke_unhandled(causes)

    def _outcome_of(self, call: CallEvent) -> Outcome | None:
        return self._outcomes.get(call.error_place or call.place) or self._outcomes.get(call.place)

    def _order_of(self, call: Call) -> float:
        outcome = self._outcome_of(call)
        return math.inf if not outcome or outcome.order is None else outcome.order

    def _add_ready(self, call: Call) -> None:
        bisect.insort(self._ready, call, key=self._order_of)
        self._unstarted.pop(call, None)

    def _remove(self, call: Call) -> None:
        self._open_by_place[call.place].remove(call)
        if not self._open_by_place[call.place]:
            del self._open_by_place[call.place]
        if call in self._ready:
            self._ready.remove(call)
        del self.open[call.id]
        self._unstarted.pop(call, None)
        self.work.count(call.id, -1)
