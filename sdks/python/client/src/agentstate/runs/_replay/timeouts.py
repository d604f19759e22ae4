"""An uncaught timeout around a wait is no failure. Programs of 0.3 have such timeouts, which never fired."""

from __future__ import annotations

from collections.abc import Callable
from typing import Literal, NamedTuple

from .calls import Calls
from .lane import Call, Setback
from .messages import CallEvent, Close, End

# The first delay of the replay after an error that may be a timeout around a wait.
_TIMEOUT_REPLAY_MS = 1_000


class Tick(NamedTuple):
    tick: int
    reacts_to: Literal["outcome", "other"] | None


class _Cleanup(NamedTuple):
    id: int
    waits: list[Call]


class Timeouts:
    def __init__(self, calls: Calls, current_tick: Callable[[], Tick]) -> None:
        self._calls = calls
        self._current_tick = current_tick
        self._timed_out: list[Setback] = []
        """The cancellations that were no reaction to an outcome."""
        self._cut_off: list[Call] = []
        """The open waits for which a function of ``once`` may have timed out."""
        self._cleanup: _Cleanup | None = None
        """The first effect since the handler has waited. It may begin a cleanup after a timeout of these open waits."""
        self._last_call_tick = 0

    def before_call(self, call: CallEvent) -> None:
        if call.kind == "once" and not self._cleanup:
            self._cleanup = _Cleanup(call.id, self._latest_waits())

    def after_call(self, call: CallEvent) -> None:
        self._last_call_tick = self._current_tick().tick
        if call.kind != "once":
            self.end_cleanup()

    def end_cleanup(self) -> None:
        """The handler waits again, so its calls since a timeout have handled that."""
        self._cleanup = None
        self._timed_out = [setback for setback in self._timed_out if not setback.is_followed]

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
        is_cleanup = self._cleanup and end.cleanup_from is not None and self._cleanup.id >= end.cleanup_from
        cleanup = self._cleanup if is_cleanup else None
        current = {*calls.setbacks}

        def is_in_cause(call: Call) -> bool:
            return any(id in causes for id in calls.work.ancestors_of(call.id))

        # A function of ``once`` that has failed has revoked the setbacks inside it.
        unhandled = [setback for setback in self._timed_out if cleanup or not setback.is_followed]
        cancelled = [setback.call for setback in unhandled if setback in current or is_in_cause(setback.call)]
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
        overtaken = cleanup.waits if cleanup else self._latest_waits()
        was_waiting = bool(causes or overtaken) or any(map(self._may_have_timed_out, calls.waits))
        if not reopened and not was_waiting:
            return None
        # A replay must not wait for this timeout.
        for call in (*overtaken, *(cancelled if cleanup else ())):
            calls.lane(call.lane).revoke(call)
        for call in reopened:
            calls.start(call)
        # Otherwise, the error may come from a parallel branch, which needs another attempt before the wait is over.
        had_only_waits = bool(reopened) and len(reopened) == len(cancelled)
        if had_only_waits or not may_stay:
            return Close("suspension", each_answer=True)
        return Close("handover", delay_ms=_TIMEOUT_REPLAY_MS)

    def _latest_waits(self) -> list[Call]:
        """Returns the open waits that may have timed out just now, and that no call has overtaken."""
        latest = [call for call in self._calls.waits if call.at.tick >= self._last_call_tick]
        return [*filter(self._may_have_timed_out, latest)]

    def _may_have_timed_out(self, wait: Call) -> bool:
        """Whether the error that has just ended the handler or a function may be a timeout of this open wait."""
        tick, reacts_to = self._current_tick()
        if self._calls.may_have_lost_race(wait) or reacts_to == "outcome":
            return False
        # Otherwise, the error has just ended a block. Only a block around the wait can have timed out for it.
        return reacts_to is None or (wait.parent is not None and wait.at.tick < tick)
