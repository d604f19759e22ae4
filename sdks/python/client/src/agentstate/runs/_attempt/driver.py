"""Connects the replay machine to the tasks and threads of a handler: its calls become events, and actions end them."""

from __future__ import annotations

import itertools
import threading
import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Literal, NamedTuple, NoReturn

from ...errors import RunInterrupted
from .._fallbacks.unretrieved_errors import ignore_if_unretrieved
from .._jobs import Alarm, Flag
from .._protocol.outbox import Outbox
from .._protocol.routes import ClaimedRun
from .._replay.machine import ReplayMachine
from .._replay.messages import (
    Action,
    CallEvent,
    Cancel,
    Close,
    Deliver,
    End,
    Event,
    Finish,
    Hold,
    Note,
    Start,
    Take,
    Timer,
)
from .open_take import OpenTake
from .scopes import HAS_CONTEXT, Branch, Scope, Scopes
from .settling import Settling

Reason = Literal["waits", "stopped", "shutdown", "lost", "ended"]
_REASONS: dict[Reason, str] = {
    "waits": "waits for an answer, a time, a child or a message",
    "stopped": "was stopped",
    "shutdown": "continues on another worker",
    "lost": "has lost its lease",
    "ended": "has ended this attempt",
}
_LOST_RACE = "this branch has lost a race, which has closed its waits; to wait again, repeat the call"


class DriverSettings(NamedTuple):
    suspend_after_seconds: float
    replays_displaced: bool
    """A program that has not chosen how long its handlers stay may be one of 0.3; see the event ``displaced``."""
    drain_seconds: float
    is_loop_ending: Callable[[], bool]
    """Whether all tasks were cancelled at once, as at the end of ``asyncio.run``. That is no choice of a handler."""


@dataclass(eq=False)
class Pending:
    """A call that waits for the machine. That of a ``hold`` or a take has no event."""

    id: int
    event: CallEvent | None
    scopes: Sequence[Scope]
    has_context: bool = field(default_factory=HAS_CONTEXT.get)
    thread: int = field(default_factory=threading.get_ident)
    changed: Flag = field(default_factory=Flag)
    is_started: bool = False
    place: str | None = None
    """The place of its delivered outcome."""
    has_lost: bool = False
    is_interrupted: bool = False
    take: OpenTake | None = None


class Driver:
    def __init__(
        self, claimed: ClaimedRun, outbox: Outbox, settings: DriverSettings, on_action: Callable[[Action], None]
    ) -> None:
        """``on_action`` gets the actions that concern other parts of the attempt, with the lock."""
        self.scopes = Scopes()
        self.pending: dict[int, Pending] = {}
        self.closed = Flag()
        """Set when the attempt must report its end."""
        self.closing: Close | None = None
        """``None`` if the attempt was interrupted first."""
        self.reason: Reason | None = None
        """Set once new calls raise ``RunInterrupted``."""
        self.fatal: Exception | None = None
        """An error that fails the run, even if the handler catches it."""
        self.has_raised = False
        """A call has raised the interruption, so ``finally`` blocks may be running."""
        self.main_thread: int | None = None
        """The thread of the handler itself."""
        self.next_id = itertools.count(1).__next__
        self.last_call_id = 0
        self._take: OpenTake | None = None
        self._claimed = claimed
        self._outbox = outbox
        self._lock = outbox.lock
        self._settings = settings
        self._on_action = on_action
        self._machine: ReplayMachine | None = None
        self._started = 0.0
        self._events = deque[Event]()
        self._is_stepping = False
        self._timer = Alarm(outbox.timers, self._lock, lambda: self.send("timer"))
        self._deadline = Alarm(outbox.timers, self._lock, lambda: self.send("deadline"))
        self._settling = Settling(outbox.timers, self._lock, self.send)
        self._must_settle = False
        self._batch = 0
        self._is_batch_open = False
        self._racer: int | None = None
        """A thread that has got an outcome, and may be about to win a race. The next outcome waits for its reaction."""
        self._unreported_work: dict[int, Hold] = {}
        self._is_renewed_or_closed = Flag()
        claimed.lease._held.on_renewal = self._is_renewed_or_closed.set

    @property
    def has_begun(self) -> bool:
        return self._machine is not None

    @property
    def is_closed(self) -> bool:
        return self.closed.is_set

    @property
    def is_ending(self) -> bool:
        return self.is_closed or (self._machine is not None and self._machine.is_ending)

    @property
    def elapsed_ms(self) -> int:
        return round((time.monotonic() - self._started) * 1_000)

    def owes_calls(self, path: str) -> bool:
        return self._machine is not None and self._machine.owes_calls(path)

    def begin(self, notes: Iterable[Note]) -> None:
        self._machine = ReplayMachine(notes, self._settings.suspend_after_seconds * 1_000)
        self._started = time.monotonic()

    def send(self, *events: Event) -> None:
        """An event that an action causes follows the other actions of that step."""
        with self._lock:
            if self._settings.is_loop_ending():
                self.interrupt("shutdown")
            if not (machine := self._machine) or self.is_closed:
                return
            self._events += events
            if self._is_stepping:
                return
            self._is_stepping = True
            try:
                with self._outbox.together():
                    while not self.is_closed and (event := self._next_event(machine)):
                        self._step(machine, event)
            finally:
                self._is_stepping = False

    def open(self, *events: CallEvent) -> list[Pending]:
        """The caller holds the lock. A call after the close stays pending until the interruption."""
        scopes = self.scopes.current
        batch = self.current_batch()
        for event in events:
            event.batch = batch
            self.last_call_id = event.id
        calls = [Pending(event.id, event, scopes) for event in events]
        self.pending.update((call.id, call) for call in calls)
        if threading.get_ident() in (self._racer, self.main_thread):
            self._racer = None
        work = [*self._unreported_work.values()]
        self._unreported_work.clear()
        self._settling.expect_tasks()
        self._expect_caller()
        self.send(*work, *events)
        return calls

    async def wait(self, is_async: bool, call: Pending, *, until_start: bool = False) -> None:
        """Returns when the call has its outcome."""
        while True:
            with self._lock:
                call.changed.is_set = False
                if call.has_lost or call.is_interrupted:
                    raise self.interruption(_LOST_RACE if call.has_lost else None)
                if call.place is not None or (until_start and call.is_started):
                    return
            await call.changed.wait(is_async)

    def cancel(self, calls: Sequence[Pending], *, are_losers: bool = False) -> None:
        with self._lock:
            for call in calls:
                self.pending.pop(call.id, None)
            self._settling.expect_tasks()
            self.send(*(Cancel(call.id, are_losers) for call in calls))

    async def enter_hold(self, may_block: bool) -> int:
        """Returns the number for ``finish``. In the event loop, the block proceeds while the slot is regained."""
        with self._lock:
            self.raise_if_interrupted()
            call = Pending(self.next_id(), None, self.scopes.current)
            parent = self.scopes.parent or next(iter(self.scopes.possible_parents), None)
            # An error would close the handler's resources while other work uses them.
            is_working = self._machine is not None and self._machine.is_working
            is_refused = self.is_closed or (self.is_ending and parent is None and not is_working)
            if may_block:
                self.pending[call.id] = call
            self.send(Hold(call.id, parent, is_started=not may_block and not is_refused))
        if may_block:
            await self.wait(False, call, until_start=True)
        elif is_refused:
            raise self.interruption()
        return call.id

    def finish(self, id: int) -> None:
        with self._lock:
            if self.pending or self.is_ending:
                self._expect_caller()
            self.send(Finish(id))

    def open_take(self, call: Pending, parent: int | None, caller: object) -> None:
        """Call it with the lock, in reaction to the outcome of a ``receive``."""
        self.pending[call.id] = call
        call.take = OpenTake(call.scopes, caller)
        self.send(Take(call.id, parent))

    def finish_take(self, call: Pending) -> None:
        """The caller holds the lock."""
        if self._take:
            self._take.is_finished = True
        may_race = any(scope.branch for scope in call.scopes)
        if not self.is_loop(call.thread) and (may_race or self.pending or self.is_ending):
            self._settling.expect_threads()
            self._racer = call.thread if may_race else None
        self._settling.expect_tasks()
        self.send(Finish(call.id))

    def decide(self, branch: Branch, competitor: object, decision: Callable[[], None]) -> None:
        """A branch of a race has ended. A timer or a block of the handler can do so while another branch takes."""
        with self._lock:
            if self._take and not self.is_closed and not self._take.belongs_to(branch, competitor):
                self._take.decisions.append(decision)
            else:
                decision()

    @contextmanager
    def working(self, *, is_commit: bool = False) -> Iterator[None]:
        """Keeps the handler from becoming idle. That needs no event unless a call is open, which most output lacks."""
        with self._lock:
            id = self.next_id()
            hold = Hold(id, is_started=True, is_commit=is_commit)
            if self.pending:
                self.send(hold)
            else:
                self._unreported_work[id] = hold
        try:
            yield
        finally:
            with self._lock:
                if not self._unreported_work.pop(id, None):
                    self.finish(id)

    def close_branches(self, losers: Sequence[Branch], *, has_winner: bool) -> None:
        """Closes the waits of the branches that have lost a race, and refuses their later calls."""
        with self._lock:
            for branch in losers:
                branch.has_lost = True
            waits = [call for call in self.pending.values() if call.event and call.event.kind != "once"]
            lost = [call for call in waits if any(scope.branch in losers for scope in call.scopes)]
            for call in lost:
                call.has_lost = True
                call.changed.set()
            self._racer = None
            self.cancel(lost, are_losers=has_winner)

    def raise_if_lost_race(self, is_wait: bool) -> None:
        """A function of ``once`` finishes with its nested effects, even if its branch has lost."""
        for scope in reversed(self.scopes.current):
            if scope.effect and not is_wait:
                return
            if scope.branch and scope.branch.has_lost:
                raise self.interruption(_LOST_RACE)

    def note_displacement(self) -> None:
        if self._settings.replays_displaced:
            self.send("displaced")

    def fail(self, error: Exception) -> Exception:
        self.fatal = self.fatal or error
        self.send("fail")
        return self.fatal

    def interrupt(self, reason: Reason) -> None:
        """Refuses new calls. Except for a stop, the server has fenced the attempt by then."""
        with self._lock:
            self.reason = self.reason or reason
            self._close()

    def interrupt_calls(self, is_selected: Callable[[Pending], bool] = lambda _: True) -> list[Pending]:
        with self._lock:
            calls = [*filter(is_selected, self.pending.values())]
            for call in calls:
                del self.pending[call.id]
                call.is_interrupted = True
                call.changed.set()
            return calls

    def interrupt_strays(self, reason: Reason) -> list[Scope]:
        """Interrupts the calls of threads without the context, and returns the scopes that may still be working.

        Those have counted as waiting, but such a thread may be a parallel branch. So they can finish before the fence.
        """
        with self._lock:
            events = [(call, call.event) for call in self.pending.values() if call.event]
            suspects = {id for _, event in events for id in event.possible_parents}
            waiting = {scope for call, _ in events if call.has_context for scope in call.scopes}
            waiting |= {outer for scope in self.scopes.running for outer in scope.outer if not outer.effect}
            scopes = [scope for scope in self.scopes.running if scope.id in suspects and scope not in waiting]
            for scope in scopes:
                if scope.effect:
                    scope.effect.may_finish_late = True
            if scopes:
                self.interrupt(reason)
                self.interrupt_calls(lambda call: not call.has_context)
            return scopes

    async def until_interrupted(self, is_async: bool) -> NoReturn:
        """For a call between the close of the attempt and its interruption."""
        with self._lock:
            self.raise_if_interrupted()
            call = Pending(self.next_id(), None, self.scopes.current)
            self.pending[call.id] = call
        await call.changed.wait(is_async)
        raise self.interruption()

    async def confirm_lease(self, is_async: bool) -> None:
        """The response to a claim can be late. Unless the lease is certainly held, this waits for its first renewal."""
        held = self._claimed.lease._held
        if not held.is_certain:
            await self._is_renewed_or_closed.wait(is_async, max(0.0, held.remaining()))

    def raise_if_interrupted(self) -> None:
        lease = self._claimed.lease
        # After a pause of the process, the handler can run before the renewals notice the loss.
        if not self.is_closed and (not lease.is_held or lease._held.remaining() <= 0):
            self.interrupt("lost")
        if self.reason:
            raise self.interruption()

    def interruption(self, text: str | None = None) -> RunInterrupted:
        self.has_raised |= self.is_ending
        for effect in self.scopes.effects:
            effect.may_finish_late = False
        error = RunInterrupted(text or f"run {self._claimed.run.id!r} {_REASONS[self.reason or 'ended']}")
        return ignore_if_unretrieved(error, self._outbox.timers.loop)

    def current_batch(self) -> int:
        """The calls of one iteration of the event loop share a batch. Each call of a thread has its own."""
        is_in_loop = self.is_loop(threading.get_ident())
        if not (is_in_loop and self._is_batch_open):
            self._batch += 1
            self._is_batch_open = is_in_loop
            self._outbox.timers.call_soon(self._close_batch)
        return self._batch

    def is_loop(self, thread: int) -> bool:
        return self._outbox.timers.loop is not None and thread == self.main_thread

    def _close_batch(self) -> None:
        self._is_batch_open = False

    def _expect_caller(self) -> None:
        """A handler with one thread is settled at its call. Only a suspension at once could cut off a new thread."""
        is_main = threading.get_ident() == self.main_thread
        may_close = self.is_ending or self._settings.suspend_after_seconds == 0
        is_alone = len(self.pending) == 1 and not may_close
        if not is_main or not (self._outbox.timers.loop or is_alone):
            self._settling.expect_threads()

    def _next_event(self, machine: ReplayMachine) -> Event | None:
        if self._events:
            return self._events.popleft()
        if not self._must_settle or self._settling.has_busy_tasks:
            return None
        if self._settling.has_busy_threads and (self._racer or not machine.is_held_up):
            return None
        if self._take and self._take.is_finished:
            self._end_take()
            return self._next_event(machine)
        self._must_settle = False
        self._racer = None
        return "settled"

    def _end_take(self) -> None:
        take, self._take = self._take, None
        for decision in take.decisions if take else ():
            decision()

    def _step(self, machine: ReplayMachine, event: Event) -> None:
        actions = machine.step(event, self.elapsed_ms)
        if isinstance(event, End):
            self._settling.forget_threads()
        for action in actions:
            self._perform(action)
        if machine.is_ending and not self.is_closed and not self._deadline.is_set:
            self._deadline.set(self._settings.drain_seconds)

    def _perform(self, action: Action) -> None:
        match action:
            case "settle":
                self._must_settle = True
                self._settling.expect_tasks()
            case Start() if call := self.pending.get(action.id):
                call.is_started = True
                self._take = call.take or self._take
                call.changed.set()
                if not call.event:
                    del self.pending[call.id]
            case Deliver() if call := self.pending.pop(action.id, None):
                call.place = action.place
                call.changed.set()
                if not self.is_loop(call.thread) and (self.pending or self.is_ending):
                    self._settling.expect_threads()
                    self._racer = call.thread if self._may_race(call) else None
            case Timer():
                self._timer.set(action.ms / 1_000)
            case Close():
                self.closing = action
                self._close()
        self._on_action(action)

    def _may_race(self, call: Pending) -> bool:
        """Stored outcomes would otherwise reach their threads together, however far apart they were at first."""
        is_blocked = any(other.thread == call.thread for other in self.pending.values())
        return not is_blocked and (not call.is_started or any(scope.branch for scope in call.scopes))

    def _close(self) -> None:
        self._timer.clear()
        self._deadline.clear()
        self._settling.forget_threads()
        self.closed.set()
        self._is_renewed_or_closed.set()
        self._end_take()
