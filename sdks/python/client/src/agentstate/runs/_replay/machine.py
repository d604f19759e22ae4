"""Decides the course of one attempt, from events to actions. It has no values, no clock and no I/O; see docs/adr/0220.

One ``once``: a ``CallEvent`` opens it. Without a stored outcome, the action ``Start`` calls its function, and
``Finish`` reports that the result is durable. The action ``Deliver`` returns the result. That waits until the handler
has settled after the previous outcome, and in a replay for the events that the call's lane has recorded before it.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Literal, NamedTuple

from .blocked import failure_of, name_of, patience_ms, stuck
from .calls import Calls
from .lane import Call, Moment
from .messages import (
    ROOT_LANE,
    Action,
    Activity,
    CallEvent,
    CallKind,
    Cancel,
    Close,
    End,
    Event,
    Finish,
    Hold,
    Leave,
    Note,
    Outcome,
    Repeat,
    Skip,
    Start,
    Step,
    Take,
    Timer,
)
from .timeouts import Tick, Timeouts

# The longest time for which a busy worker keeps a run whose wait is over.
_WAKE_LIMIT_MS = 3_000
# An outcome waits for at most so many commits of output, so that a branch that only emits can't delay it indefinitely.
_COMMITS_PER_OUTCOME = 32


class _Countdown(NamedTuple):
    ms: float
    closing: Close


class ReplayMachine:
    def __init__(self, notes: Iterable[Note], suspend_after_ms: float) -> None:
        self._suspend_after_ms = suspend_after_ms
        self._actions: list[Action] = []
        self._calls = Calls(self._actions.append)
        self._unstarted_holds: dict[int, None] = {}
        self._commits: set[int] = set()
        """The commits under way. They take no time in a replay, so no outcome overtakes them."""
        self._commit_count = 0
        self._take_id: int | None = None
        """The take under way. It belongs to the last outcome, so no other one overtakes it."""
        self._probed: Close | None = None
        """The end of a stuck replay, unless its probe brings the missing calls."""
        self._now = Moment(0, 0)
        self._reacts_to: Literal["outcome", "other"] | None = None
        """The cause of the current tick; ``None`` while the handler is settled."""
        self._status: Literal["running", "resting", "waking", "closed"] = "running"
        """Only a ``running`` handler has a slot."""
        self._unpublished: set[CallKind | Literal["outcome"]] = set()
        """The kinds of calls that have begun or closed since the last report, and whether an outcome has come."""
        self._timer: _Countdown | None = None
        self._closing: Close | None = None
        """Set once only running functions may start more work."""
        self._result: End | None = None
        self._has_refused_call = False
        self._timeouts = Timeouts(self._calls, lambda: Tick(self._now.tick, self._reacts_to))
        self._overtaken: Close | None = None
        """A call has timed out that had an outcome in an earlier attempt. The handler must not continue from that."""
        for note in notes:
            self._calls.lane(note["lane"]).recording.add(note)

    @property
    def is_ending(self) -> bool:
        return self._closing is not None

    @property
    def is_working(self) -> bool:
        return self._calls.work.is_under_way

    @property
    def is_held_up(self) -> bool:
        """Whether a caller waits only for ``settled``, to get its outcome or a slot."""
        needs_slot = self._status == "resting" and (bool(self._unstarted_holds) or any(self._calls.startable()))
        return needs_slot or self._calls.next_ready() is not None

    def owes_calls(self, path: str) -> bool:
        """Whether the function with this path may have got its outcomes in a wrong order. Its own doesn't count."""
        return self._probed is not None and self._calls.owes_calls(path)

    def step(self, event: Event, ms: int) -> list[Action]:
        """``ms`` is the time since the start of the attempt. It is only copied into notes."""
        if self._status == "closed":
            return []
        self._actions.clear()
        self._now = Moment(ms, self._now.tick)
        self._apply(event)
        if event != "output":
            self._advance()
        return self._actions.copy()

    def _apply(self, event: Event) -> None:
        match event:
            case "settled":
                self._reacts_to = None
            case "output" if self._timer:
                self._actions.append(Timer(self._timer.ms))
            case CallEvent():
                self._on_call(event)
            case Hold():
                self._on_hold(event)
            case Take():
                self._on_take(event)
            case Activity():
                self._calls.lane(event.lane).add_activity(event.batch, self._now.ms, self._reacts_to == "outcome")
            case Finish():
                self._on_finish(event)
            case Outcome():
                if self._calls.add_outcome(event):
                    self._clear_timer()
                # The server has woken the run, even if no call waits for this outcome.
                if self._status == "resting":
                    self._unpublished.add("outcome")
            case Step():
                self._calls.steps.add(event)
            case Skip():
                self._calls.steps.reach(event.place)
            case "displaced":
                self._on_displaced()
            case Cancel():
                self._on_cancel(event.id, event.is_loser)
            case Repeat():
                for setback in self._calls.setbacks:
                    if setback.call.id == event.id:
                        self._calls.lane(setback.call.lane).revoke(setback.call)
                self._abandon(Close("handover"))
            case "awake":
                self._status = "running"
                self._clear_timer()
            case "timer":
                self._on_timer()
            case Leave():
                self._closing = self._closing or Close("handover", delay_ms=event.delay_ms)
            case "fail":
                self._abandon(Close("failure"))
            case End():
                self._on_end(event)
            case "deadline":
                self._close(self._closing or Close("handover"))

    def _on_call(self, event: CallEvent) -> None:
        if self._overtaken:
            return self._abandon(self._overtaken)
        is_admitted = self._admits(event.parent) or bool(event.possible_parents)
        if self._result and not is_admitted:
            return
        self._timeouts.before_call(event)
        self._unsettle("other")
        # A missing call that no outcome has released was only slow, and may have lost a race because of the probe.
        if self._reacts_to != "outcome" and self._open_probe:
            return self._abandon(self._open_probe)
        # During a shutdown, waits still begin. A refused effect is noted, as it may follow from a race or an error.
        if not self._calls.add(event, self._now, is_admitted or event.kind != "once"):
            self._has_refused_call = True
        self._timeouts.after_call(event)

    def _on_hold(self, event: Hold) -> None:
        if not event.is_started and not self._admits(event.parent):
            self._has_refused_call = True
            return
        self._unsettle("other")
        if event.is_commit:
            self._commit_count += 1
            if self._commit_count <= _COMMITS_PER_OUTCOME:
                self._commits.add(event.id)
        self._calls.work.add(event.id, event.parent)
        if event.is_started:
            self._calls.work.start(event.id)
        else:
            self._unstarted_holds[event.id] = None

    def _on_take(self, event: Take) -> None:
        """After the end of the handler, the messages stay queued and become runs."""
        if self._result and not self._admits(event.parent):
            return
        self._take_id = event.id
        self._calls.work.start(event.id)
        self._actions.append(Start(event.id))

    def _on_finish(self, event: Finish) -> None:
        calls = self._calls
        self._commits.discard(event.id)
        if self._reacts_to:
            calls.mark_unhandled(event.causes, self._now.tick)
        # The code after a block continues without a ``Deliver``.
        if event.id not in calls.open:
            self._unsettle("outcome" if event.id == self._take_id else "other")
        if event.id == self._take_id:
            self._take_id = None
        if event.outcome and event.outcome.error:
            self._timeouts.add_failure(event.id)
        calls.finish(event.id, event.outcome, event.causes)

    def _admits(self, parent: int | None) -> bool:
        """A refused call stays pending until the attempt is closed."""
        return not self._closing or self._calls.work.is_running(parent)

    def _on_cancel(self, id: int, is_loser: bool) -> None:
        self._unstarted_holds.pop(id, None)
        if not (call := self._calls.open.get(id)):
            return self._calls.cancel_delivered(id, self._now)
        lane = self._calls.lane(call.lane)
        is_timeout = self._reacts_to != "outcome"
        recorded = lane.recording.of(call.key).end
        if is_timeout and recorded and recorded.note["type"] == "outcome":
            self._overtaken = stuck(call, recorded.note)
        self._unsettle("other")
        self._unpublished.add(call.kind)
        self._calls.cancel(call, self._now)
        if is_timeout and not is_loser and id in lane.setbacks:
            self._timeouts.add_cancellation(lane.setbacks[id])

    def _on_displaced(self) -> None:
        """Programs of 0.3 with one slot keep the state of their run in a module, because each wait caused a replay.

        That replay loses nothing if the wait is the only open call. After a handover, the run would overtake the
        queued ones.
        """
        calls = self._calls
        ready = calls.next_ready()
        is_only_call = len(calls.open) == 1 and not calls.work.is_under_way and not self._unstarted_holds
        if ready and ready.is_wait and not ready.is_stored and is_only_call and not self._closing:
            self._abandon(Close("suspension", each_answer=True))

    def _on_timer(self) -> None:
        # While the handler waits for a slot, a block may already work.
        if self._timer and self._status == "waking":
            self._abandon(self._timer.closing)
        elif self._timer and (self._closing or not self._probe(self._timer.closing)):
            self._close(self._closing or self._timer.closing)

    def _probe(self, closing: Close) -> bool:
        """Returns whether a stuck replay has an outcome to try."""
        if closing.as_ != "stuck":
            return False
        for name in {call.lane for call, _, state in self._calls.blocked() if state == "ended"}:
            self._calls.lane(name).probe()
        if not self._calls.next_ready():
            return False
        self._probed = closing
        self._clear_timer()
        return True

    @property
    def _open_probe(self) -> Close | None:
        return self._probed if self.owes_calls(ROOT_LANE) else None

    def _abandon(self, closing: Close) -> None:
        """The handler's result no longer counts."""
        if not self._closing or self._closing.as_ != "failure":
            self._closing = closing
        self._result = End()

    def _on_end(self, event: End) -> None:
        if self._result:
            return
        if self._open_probe:
            return self._abandon(self._open_probe)
        self._result = event
        if event.causes is not None:
            if self._reacts_to:
                self._calls.mark_unhandled(event.causes, self._now.tick)
            self._closing = self._timeouts.closing_after(event, self._suspend_after_ms > 0) or Close("result")
        elif not self._has_refused_call:
            required = self._calls.lane(ROOT_LANE).required_before()
            divergence = Close("divergence", expected=name_of(required["call"])) if required else None
            self._closing = self._overtaken or divergence or Close("result")
            self._calls.abort_abandoned()

    def _advance(self) -> None:
        if self._status == "closed":
            return
        calls = self._calls
        has_unstarted_work = self._start_work()
        if self._reacts_to:
            return
        ready = calls.next_ready()
        if ready and self._status == "running" and not self._commits and self._take_id is None:
            self._commit_count = 0
            self._unsettle("outcome")
            return calls.deliver(ready, self._now)
        if closing := self._closing:
            # An effect that the handler has called without ``await`` runs even after the handler has returned.
            must_finish = calls.work.is_under_way or (has_unstarted_work and closing.as_ == "result")
            if not must_finish:
                return self._close(closing)
        if self._open_probe and not (ready or has_unstarted_work or calls.has_working_effect):
            return self._close(self._open_probe)
        is_idle = not ready and not has_unstarted_work and not calls.work.is_under_way and bool(calls.open)
        if is_idle:
            return self._idle()
        if self._status == "resting":
            return self._wake(ready)
        if self._must_publish:
            self._report("publish")
        if not self._timer and not closing and not calls.has_working_effect:
            self._limit_blocked_calls()

    def _limit_blocked_calls(self) -> None:
        """The ``hold`` of an adapter may wait for a blocked call that isn't visibly inside it."""
        blocked = [entry for entry in self._calls.blocked() if entry.call.lane != ROOT_LANE or entry.call.rule]
        if failure := failure_of(blocked):
            self._set_timer(patience_ms(blocked) + self._suspend_after_ms, failure)

    @property
    def _must_publish(self) -> bool:
        """The handler may be idle once its new waits are durable. Its questions then open together with that status."""
        is_working = self._status == "running" and not self._result and not self._calls.is_starting_wait
        return is_working and "question" in self._unpublished

    def _start_work(self) -> bool:
        """Returns whether work is left that needs a slot."""
        calls = self._calls
        if self._status != "running":
            return bool(self._unstarted_holds) or any(calls.startable())
        for id in self._unstarted_holds:
            calls.work.start(id)
            self._actions.append(Start(id))
        self._unstarted_holds.clear()
        for call in calls.startable():
            self._unpublished.add(call.kind)
            calls.start(call)
        return False

    def _idle(self) -> None:
        if self._status == "waking":
            return
        if self._timer:
            return self._rest()
        waits = self._calls.waits
        blocked = [*self._calls.blocked()]
        failure = failure_of(blocked)
        stay_ms = 0 if failure or any(call.suspends for call in waits) else self._suspend_after_ms
        ms = max(stay_ms, patience_ms(blocked))
        has_only_losers = stay_ms > 0 and all(map(self._calls.may_have_lost_race, waits))
        closing = failure or Close(
            "suspension",
            each_answer=any(not call.suspends for call in waits),
            lost=name_of(waits[0].key) if has_only_losers and waits else None,
        )
        if ms == 0:
            return self._close(closing)
        self._rest()
        self._set_timer(ms, closing)

    def _rest(self) -> None:
        if self._status != "resting" or self._unpublished:
            self._report("rest")
        self._status = "resting"
        self._timeouts.end_cleanup()

    def _wake(self, ready: Call | None) -> None:
        """If this worker has no slot in time, another one can continue the run.

        A replay gets a new outcome at once. For anything else, it may have to repeat a timer of the handler, and would
        lose its slot again.
        """
        is_wait_over = ready is not None and ready.is_wait and not ready.is_stored
        self._status = "waking"
        self._report("wake")
        self._set_timer(max(0 if is_wait_over else self._suspend_after_ms, _WAKE_LIMIT_MS), Close("handover"))

    def _close(self, closing: Close) -> None:
        calls = self._calls
        if self._result and self._result.causes is not None:
            calls.revoke_unhandled(self._result.causes)
        elif closing.as_ in ("handover", "suspension"):
            calls.keep_undelivered_errors()
        keeps_waiting = closing.as_ == "handover" and (closing.delay_ms is not None or bool(calls.waits))
        if keeps_waiting and not calls.work.is_under_way and self._status != "waking":
            self._rest()
        self._closing = closing
        self._status = "closed"
        self._actions.append(closing)

    def _report(self, action: Literal["publish", "rest", "wake"]) -> None:
        self._unpublished.clear()
        self._actions.append(action)

    def _unsettle(self, cause: Literal["outcome", "other"]) -> None:
        self._clear_timer()
        if not self._reacts_to:
            self._reacts_to = cause
            self._now = Moment(self._now.ms, self._now.tick + 1)
            self._actions.append("settle")

    def _set_timer(self, ms: float, closing: Close) -> None:
        self._timer = _Countdown(ms, closing)
        self._actions.append(Timer(ms))

    def _clear_timer(self) -> None:
        if self._status != "waking":
            self._timer = None
