"""The calls that a replay runs or skips together. A lane notes their order, and holds a replay to the recorded one."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

from .messages import Act, CallEvent, Drop, ErrorState, Keep, Note, NoteType, Requirement, Rule, TakeNote
from .recording import Recording
from .stored_steps import StoredSteps


class Moment(NamedTuple):
    """The time of an event. A tick lasts until the handler has settled, and has at most one outcome."""

    ms: int
    tick: int


@dataclass(eq=False)
class Call(CallEvent):
    at: Moment
    key: str
    """Identifies the call within its lane, in every attempt."""
    is_stored: bool
    """It had an outcome when it was made."""
    is_duplicate: bool
    """The lane has already got this outcome. A framework that retries a task makes such calls, and a replay doesn't."""

    @property
    def is_wait(self) -> bool:
        return self.kind != "once"


@dataclass(eq=False)
class Setback:
    """An error or a cancellation. It is final once its branch continues. Until then, a failed attempt revokes it."""

    call: Call
    at: Moment
    was_alone: bool
    is_followed: bool
    """Some branch has made a call after it."""
    was_final: bool
    is_final: bool
    has_reacted: bool = False
    """Its branch has made a call. Any call of the same tick may be that one, because a limiter reacts, too."""


class Lane:
    def __init__(self, name: str, act: Act, steps: StoredSteps) -> None:
        self.recording = Recording()
        self.setbacks: dict[int, Setback] = {}
        self._name = name
        self._act = act
        self._steps = steps
        self._open: dict[str, Call] = {}
        self._unnoted: dict[Call, None] = {}
        """The open calls without an ``open`` note. They get it when something happens in parallel."""
        self._quiet: set[Call] = set()
        """The open calls since which the handler has shown no activity."""
        self._without_activity_note: dict[Call, None] = {}
        self._owed: dict[str, Note] = {}
        """The recorded calls that outcomes have passed during a probe, by their keys; see ``probe``."""
        self._is_probing = False
        self._counts = Counter[str]()
        self._delivered: set[str] = set()
        self._unfollowed: list[Setback] = []
        """The setbacks whose branch may not have made its next call yet."""
        self._rule: Rule | None = None
        self._first_call_ms: int | None = None

    @property
    def owed_count(self) -> int:
        return len(self._owed)

    def begin(self, event: CallEvent, now: Moment, is_stored: bool) -> Call:
        call = Call(now, self._next_key(event), is_stored, event.place in self._delivered, **vars(event))
        recorded = self.recording.of(call.key)
        self._rule = call.rule
        if self._first_call_ms is None:
            self._first_call_ms = now.ms
        self.recording.repeat(recorded.call)
        self.recording.stop_awaiting(call.key)
        if self._owed.pop(call.key, None) and not self._owed:
            self._is_probing = False
        # The data of a question has changed, or a worker of 0.3 has removed an error.
        if recorded.end and recorded.end.note["type"] == "outcome" and not is_stored:
            self.revoke(call)
        if call.is_duplicate:
            return call

        self._unfollowed = [
            setback for setback in self._unfollowed if not setback.has_reacted or setback.at.tick == now.tick
        ]
        oldest = next(iter(self._open.values()), None)
        required = self._requirement_of(call)
        is_parallel = oldest is not None and oldest.batch < call.batch
        was_required = recorded.call is not None and "required" in recorded.call.note
        is_unrecorded = not was_required if required else is_parallel and not recorded.call
        if is_unrecorded and not self._is_held_back(call):
            self._note_open_calls(call.batch)
            self._note("call", call, now.ms, required)
        self._follow_setbacks(call)
        self._open[call.key] = call
        if recorded.since is None:
            self._unnoted[call] = None
        if recorded.activity:
            self._quiet.add(call)
        elif not is_stored:
            self._without_activity_note[call] = None
        return call

    def add_activity(self, batch: int, ms: int, is_reaction: bool) -> None:
        """Activity is not named, and may vary. So it only delays an outcome, until any activity or the next probe."""
        self._quiet.clear()
        for call in [] if is_reaction else [*self._without_activity_note]:
            if call.batch >= batch:
                return
            del self._without_activity_note[call]
            if not self._is_held_back(call):
                self._note("activity", call, ms)

    def probe(self) -> None:
        """The replay is stuck. A semaphore may admit the missing calls only after an outcome.

        So outcomes may pass those calls, but nothing new starts until the handler has made them all. A missing call
        that was made together with the blocked one can't be late, so the handler has left it out, as a cache does.
        """
        is_stuck_on_activity = any(call.is_stored for call in self._quiet)
        self._quiet.clear()
        self._is_probing = not is_stuck_on_activity

    def deliver(self, call: Call, now: Moment, error: ErrorState | None) -> None:
        if self._is_probing:
            for note in self.recording.before(call.key, self._open, call.rule == "resumed"):
                if self.recording.were_called_together(call.key, note["call"]):
                    self._steps.excuse(note["call"])
                else:
                    self._owed[note["call"]] = note
            for note in [*self.recording.rivals_of(call.key)]:
                self.recording.stop_awaiting(note["call"])
            self._is_probing = bool(self._owed)
        self._end(call, "outcome", now, error is not None)
        if error is None:
            self._delivered.add(call.place)
        else:
            self._add_setback(call, now, error)

    def cancel(self, call: Call, now: Moment) -> None:
        state: ErrorState = "tentative" if self.recorded_cancellation(call) else "new"
        # Its task was cancelled after the delivery. While it is open, only another call can have got the value.
        if not call.is_duplicate and call.key not in self._open:
            self._delivered.discard(call.place)
        self._end(call, "cancel", now, True)
        self._add_setback(call, now, state)

    def recorded_cancellation(self, call: Call) -> Note | None:
        """Such a call stays pending until the handler cancels it again."""
        end = self.recording.of(call.key).end
        if end and end.note["type"] == "cancel":
            return end.note
        if call.cancelled_ms is None:
            return None
        return {"type": "cancel", "lane": self._name, "call": call.key, "ms": call.cancelled_ms}

    def blocker_of(self, call: Call) -> Note | None:
        """Returns a recorded event for which the outcome of a call must wait."""
        may_skip_calls = self._is_probing or call.rule == "resumed"
        # A loser that misses its call would leave the notes of that call to the next one with its name.
        awaits_rivals = call.is_racing and not may_skip_calls
        return (
            self.recorded_cancellation(call)
            or next(self.recording.before(call.key, self._open, may_skip_calls), None)
            or (next(self.recording.rivals_of(call.key), None) if awaits_rivals else None)
            or (self.recording.of(call.key).activity if call in self._quiet else None)
        )

    def required_before(self, call: Call | None = None) -> Note | None:
        """Returns a recorded call for which the start of a new call, or the end of the lane, must wait."""
        is_recorded = call is not None and self.recording.has(call.key)
        # A revoked call has neither note, and the handler may have taken another path since.
        if call and ((recorded := self.recording.of(call.key)).since is not None or recorded.end):
            return None
        owed = next(iter(self._owed.values()), None)
        noted = None if is_recorded or self._rule == "resumed" else owed or self.recording.first_required()
        return noted or (self._steps.required_before(call) if call else None)

    def revoke_unhandled(self, causes: Sequence[int]) -> None:
        """The lane has failed. The calls whose setbacks it may not have handled are made again."""
        for setback in [*self.setbacks.values()]:
            if not setback.is_final and (not setback.is_followed or setback.call.id in causes):
                self.revoke(setback.call)

    def revoke(self, call: Call) -> None:
        self.recording.revoke(call.key)
        self._note("revoke", call)
        self._unfollowed = [setback for setback in self._unfollowed if setback.call is not call]
        if self.setbacks.pop(call.id, None) and call.kind == "once":
            self._act(Drop(call.id))

    def _is_held_back(self, call: Call) -> bool:
        """Such a call gets no note. Otherwise, the next attempt would mistake it for a recorded one, and start it."""
        return not call.is_stored and self.required_before(call) is not None

    def _next_key(self, event: CallEvent) -> str:
        first = f"{event.kind} {event.name}"
        self._counts[first] += 1
        return first if self._counts[first] == 1 else f"{first}\n{self._counts[first]}"

    def _requirement_of(self, call: Call) -> Requirement | None:
        if self._unfollowed:
            setback = self._unfollowed[0]
            return {"after": setback.call.key, "ms": call.at.ms - setback.at.ms}
        return {"ms": call.at.ms - (self._first_call_ms or 0)} if call.rule == "tool" else None

    def _follow_setbacks(self, call: Call) -> None:
        for setback in self._unfollowed:
            setback.is_followed = True
            if _is_same_branch(setback, call):
                self._confirm(setback)
            elif not self._open:
                setback.has_reacted = True

    def _confirm(self, setback: Setback) -> None:
        if not setback.is_final and setback.call.kind == "once":
            self._act(Keep(setback.call.id, is_tentative=False))
        setback.is_final = True
        setback.has_reacted = True

    def _add_setback(self, call: Call, now: Moment, state: ErrorState) -> None:
        if call.is_duplicate:
            return
        is_followed = bool(self.recording.followers_of(call.key))
        is_final = state == "final"
        setback = Setback(
            call, now, was_alone=not self._open, is_followed=is_followed, was_final=is_final, is_final=is_final
        )
        self.setbacks[call.id] = setback
        self._unfollowed.append(setback)
        if state == "new" and call.kind == "once":
            self._act(Keep(call.id, is_tentative=True))

    def _end(self, call: Call, type: NoteType, now: Moment, is_setback: bool) -> None:
        recorded = self.recording.of(call.key).end
        was_noted = call not in self._unnoted
        self._unnoted.pop(call, None)
        self._open.pop(call.key, None)
        self._quiet.discard(call)
        self._without_activity_note.pop(call, None)
        self.recording.repeat(recorded)
        is_sequential = not was_noted and not self._open
        if recorded or call.is_duplicate or (is_sequential and not is_setback):
            return
        self._note_open_calls(math.inf)
        self._note(type, call, now.ms)

    def _note_open_calls(self, before_batch: float) -> None:
        for call in [*self._unnoted]:
            if call.batch >= before_batch:
                return
            if not self._is_held_back(call):
                del self._unnoted[call]
                self._note("open", call)

    def _note(self, type: NoteType, call: Call, ms: int | None = None, required: Requirement | None = None) -> None:
        note: Note = {"type": type, "lane": self._name, "call": call.key}
        if ms is not None:
            note["ms"] = ms
        if required:
            note["required"] = required
        self._act(TakeNote(note))


def _is_same_branch(setback: Setback, call: Call) -> bool:
    """Whether a call continues the branch that has got a setback, and not a parallel one."""
    if setback.call.branch is None:
        return call.at.tick == setback.at.tick or setback.was_alone
    return setback.call.branch == call.branch
