"""An uncaught timeout around a wait is no failure. Programs of 0.3 have such timeouts, which never fired."""

from __future__ import annotations

from collections.abc import Callable
from typing import Literal, NamedTuple

from .calls import Calls
from .lane import Call, Setback
from .messages import Close, End

# The first delay of the replay after an error that may be a timeout around a wait.
_TIMEOUT_REPLAY_MS = 1_000


class Tick(NamedTuple):
    tick: int
    reacts_to: Literal["outcome", "other"] | None


class Timeouts:
    def __init__(self, calls: Calls, current_tick: Callable[[], Tick]) -> None:
        self._calls = calls
        self._current_tick = current_tick
        self._timed_out: list[Setback] = []
        """The cancellations that were no reaction to an outcome."""
        self._cut_off: list[Call] = []
        """The open waits for which a function of ``once`` may have timed out."""

    def add_cancellation(self, setback: Setback) -> None:
        self._timed_out.append(setback)

    def add_failure(self, id: int) -> None:
        """The function of a ``once`` has failed."""
        inside = [call for call in self._calls.waits if id in self._calls.work.ancestors_of(call.id)]
        self._cut_off += filter(self._may_have_timed_out, inside)

    def closing_after(self, end: End, may_stay: bool) -> Close | None:
        """Returns the end of an attempt whose error may be such a timeout, and opens its waits again."""
        if not end.may_be_timeout:
            return None
        causes = end.causes or ()
        calls = self._calls
        current = {*calls.setbacks}

        def is_in_cause(call: Call) -> bool:
            return any(id in causes for id in calls.work.ancestors_of(call.id))

        # A function of ``once`` that has failed has revoked the setbacks inside it.
        unfollowed = [setback for setback in self._timed_out if not setback.is_followed]
        cancelled = [setback.call for setback in unfollowed if setback in current or is_in_cause(setback.call)]
        reopened = [call for call in cancelled if call.is_wait]
        # The error of a function can be such a timeout only if the function has a wait inside.
        around_waits = {id for call in (*reopened, *self._cut_off) for id in calls.work.ancestors_of(call.id)}
        if not around_waits.issuperset(causes):
            return None
        # A timeout of a working function counts, unless a person may be about to answer.
        waits = [*reopened, *calls.waits]
        waiting = {id for call in waits for id in (call.id, *calls.work.ancestors_of(call.id))}
        if any(call.id not in waiting for call in cancelled) and all(call.kind != "question" for call in waits):
            return None
        was_waiting = bool(causes) or any(map(self._may_have_timed_out, calls.waits))
        if not reopened and not was_waiting:
            return None
        for call in reopened:
            calls.start(call)
        # Otherwise, the error may come from a parallel branch, which needs another attempt before the wait is over.
        had_only_waits = bool(reopened) and len(reopened) == len(cancelled)
        if had_only_waits or not may_stay:
            return Close("suspension", each_answer=True)
        return Close("handover", delay_ms=_TIMEOUT_REPLAY_MS)

    def _may_have_timed_out(self, wait: Call) -> bool:
        """Whether the error that has just ended the handler or a function may be a timeout of this open wait."""
        tick, reacts_to = self._current_tick()
        if self._calls.may_have_lost_race(wait) or reacts_to == "outcome":
            return False
        # Otherwise, the error has just ended a block. Only a block around the wait can have timed out for it.
        return reacts_to is None or (wait.parent is not None and wait.at.tick < tick)
