"""One call of a handler: its parts, and the end that its outcome leads to. Both clients share it.

A method that can wait takes ``is_async``, because a plain function can also call the context of an ``AsyncClient``.
"""

from __future__ import annotations

import asyncio
import json
import logging
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext
from typing import Any, NamedTuple

from ..._calls import json_of
from ..._concurrency.per_loop import has_running_loop
from ..._concurrency.runtimes import complete
from ...errors import ApiError, RunFailed
from ...options import StepRetry
from .._fallbacks.overtaken_results import OvertakenResults
from .._fallbacks.thread_choice import THREAD_HINT
from .._protocol.outbox import Item, Outbox, Reports, is_refused_content
from .._protocol.routes import ClaimedRun, Outcomes
from .._replay.messages import ROOT_LANE, Abort, Action, Close, Deliver, Drop, End, Keep, Start, TakeNote
from .._run import RunEvent
from .._slots import Slots
from .._stored_errors import causes_of
from .attempt_end import Obstacle, end_after, is_only_timeout, may_be_timeout, replay_error, uncaught_timeouts
from .callers import Callers
from .calls.earlier_steps import EarlierSteps
from .calls.effects import EffectHooks, Effects
from .calls.inbox import Inbox
from .calls.waits import Waits
from .causes import verdict_on
from .driver import Driver, DriverSettings
from .journal import Journal
from .output.output import Output
from .parts import Parts
from .scopes import Scope
from .spans import Spans
from .stay import Stay
from .unread_errors import UnreadErrors, is_interruption

LOG = logging.getLogger("agentstate")
# A loop that catches its interruptions would block the event loop. After so many calls, it gets no response.
_LATE_CALLS = 1_000
_CAUSES_NAME = "agentstate.causes"
# An idle suspect is suspended after this time. It can then kill no worker, and makes room for the next suspect.
_SUSPECT_STAY_SECONDS = 5.0


class WorkerParts(NamedTuple):
    """The things that the attempts of a worker share. Each namespace has its own outbox."""

    outbox: Outbox
    pattern: str | None
    """``None`` in the worker of a single namespace."""
    slots: Slots
    settings: DriverSettings
    version: str | None
    retry: StepRetry | None
    listen: Callable[[], None]
    """Starts the watch of outcomes. A worker whose handlers never wait needs none."""
    claims_ended: Callable[[], Awaitable[None]]
    """Returns when a stopping worker has no claim left that could take a run back."""


class Attempt:
    def __init__(self, claimed: ClaimedRun, worker: WorkerParts, report: Callable[[str, BaseException], None]) -> None:
        outbox = worker.outbox
        stay_seconds = worker.settings.suspend_after_seconds if claimed.may_stay else 0
        if claimed.is_suspect:
            stay_seconds = min(stay_seconds, _SUSPECT_STAY_SECONDS)
        settings = worker.settings._replace(suspend_after_seconds=stay_seconds)
        overtaken = OvertakenResults()
        self.claimed = claimed
        self.routes = outbox.routes
        self.pattern = worker.pattern
        self.lock = outbox.lock
        self.driver = Driver(claimed, outbox, settings, self._perform)
        self.callers = Callers(self.driver)
        self.reports = Reports(outbox, claimed, self.driver.interrupt)
        self.output = Output(self.reports)
        self.journal = Journal(claimed, self.reports, overtaken.reach, lambda: worker.slots.acquit(self.driver))
        self.spans = Spans(claimed, self.journal, self.lock)
        self.parts = Parts(
            claimed,
            self.driver,
            self.callers,
            self.journal,
            self.output,
            self.reports,
            self.spans,
            self.warn,
            report,
            self.lock,
            outbox.timers.loop,
        )
        self.unread = UnreadErrors(self.parts)
        self._earlier = EarlierSteps(self.parts, worker.version)
        self.waits = Waits(self.parts, self._earlier, worker.listen, self.unread.watch)
        self.inbox = Inbox(self.parts, self.waits)
        self.unawaited: dict[object, str] = {}
        """The calls that have had no effect yet, with their descriptions."""
        self.stay = Stay(self.parts, self.waits, worker.slots, outbox.timers)
        hooks = EffectHooks(
            overtaken=overtaken,
            earlier=self._earlier,
            retry=worker.retry,
            before_effect=self.stay.publish_questions,
            sleep=self.waits.sleep,
            on_failure=self.unread.add,
            on_raise=self.unread.watch,
        )
        self.effects = Effects(self.parts, hooks)
        self._has_finished = False
        self._claims_ended = worker.claims_ended
        self._late_calls = 0
        self._early_outcomes: list[Outcomes] = []
        """The outcomes that have arrived before the journal was complete."""
        self._result: Any = None
        self.error: BaseException | None = None
        self._unencodable: list[BaseException] = []
        self._warnings: set[str] = set()

    async def load(self) -> None:
        """Reads the events and results of earlier attempts. The claim usually has them all."""
        page = self.claimed.fields
        while True:
            self.output.log.load(page["events"])
            for result in page["results"]:
                self.journal.load(result)
            if page["next"] is None or self.driver.reason:
                break
            page = await self.routes.journal(self.claimed.run.id, page["next"])
        self.output.begin(self.claimed, self.journal.notes)
        with self.lock:
            notes = self.journal.order_notes
            self.callers.root_calls = {note["call"] for note in notes if note["lane"] == ROOT_LANE}
            self.driver.begin(notes)
            self._earlier.begin()
            self.effects.begin()
            self.waits.begin()
            for outcomes in self._early_outcomes:
                self.waits.receive(outcomes)

    def receive(self, outcomes: Outcomes) -> None:
        """The caller holds the lock."""
        if not self.driver.has_begun:
            self._early_outcomes.append(outcomes)
        else:
            self.waits.receive(outcomes)

    def is_spinning(self) -> bool:
        """Counts a call of the handler."""
        if self.driver.reason:
            self._late_calls += 1
        return self._late_calls > _LATE_CALLS

    def captured(self, value: Any) -> Any:
        """Returns a copy, as the server would return it."""
        try:
            return json.loads(json_of(value))
        except Exception as error:
            self._unencodable.append(error)
            raise

    def buffer(self, data: Any, step: str | None, *, is_awaited: bool = False) -> Item | None:
        """Adds an ``output`` event to the next report, unless it is repeated or the attempt is closed."""
        driver = self.driver
        effects = driver.scopes.effects
        with self.lock:
            driver.raise_if_interrupted()
            if driver.is_closed:
                return None
            self.reports.raise_if_incomplete()
            if driver.pending:
                driver.send("output")
                self.callers.note_activity()
            try:
                if self.output.is_repeated(data, effects):
                    return None
                is_parallel = not effects and not self.callers.is_resumed and self.callers.may_have_other_branch()
                if is_parallel and (note := self.output.begin_parallel()):
                    self.journal.add_note(note)
                return self.output.emit(data, step, effects, is_awaited)
            except Exception:
                self.captured(data)
                raise

    async def committed(self, commit: Awaitable[None]) -> None:
        """A branch that waits for a commit keeps its handler from becoming idle."""
        with nullcontext() if self.stay.is_resting or self.driver.is_ending else self.driver.working(is_commit=True):
            await commit

    async def flush(self, is_async: bool) -> None:
        await self.committed(self.reports.flush(is_async))

    @contextmanager
    def hold(self) -> Iterator[None]:
        with self.lock:
            self.callers.note_activity()
        id = complete(self.driver.enter_hold(may_block=not has_running_loop()))
        try:
            with self.driver.scopes.within(Scope(id)):
                yield
        except asyncio.CancelledError:
            self.callers.note_cancelled_hold()
            raise
        finally:
            self.driver.finish(id)

    async def resume(self, is_async: bool, kept: Sequence[RunEvent], step_of: Callable[[], str | None] | None) -> None:
        with self.lock:
            self.driver.raise_if_interrupted()
            self.callers.is_resumed = True
            has_restarted = not self.driver.is_closed and self.output.resume(kept, step_of)
        if self.driver.is_closed:
            await self.driver.until_interrupted(is_async)
        if has_restarted:
            await self.flush(is_async)

    def finish(self, result: Any, error: BaseException | None, *, is_of_branch: bool = False) -> None:
        """The handler has returned or raised. The error of a branch of ``spawn`` stands for that of the handler."""
        driver = self.driver
        with self.lock:
            # The cancellation of an interrupted attempt causes errors of its own.
            is_late = not driver.reason and (self._has_finished or (is_of_branch and driver.is_closed))
            # An adapter leaves between two steps when its worker stops, and a branch can be inside a loser of a race.
            is_leaving = error is not None and (driver.is_ending or is_of_branch) and is_interruption(error)
            if not (driver.is_closed or self._has_finished or is_leaving):
                self._has_finished = True
                self._result = result
                self.error = error
                if error is None:
                    self.inbox.note_return()
                driver.send(End() if error is None else self._end_with(error, is_of_branch))
        if is_late and isinstance(error, Exception):
            self.unread.report(error)

    def fail_branch(self, error: BaseException) -> None:
        self.finish(None, error, is_of_branch=True)

    def end_of(self, closing: Close) -> Mapping[str, Any] | BaseException:
        """Returns the end of a closed attempt, or its error. The caller holds the lock."""
        match closing.as_:
            case "failure":
                assert self.driver.fatal
                return self.driver.fatal
            case "divergence" | "stuck":
                return replay_error(closing)
            case "handover":
                if closing.delay_ms is None or not self.claimed.may_stay:
                    return {"type": "hand_over"}
                return {"type": "hand_over", "delay_seconds": closing.delay_ms / 1_000}
            case "suspension":
                # The server has no wait for such a call, so nothing would wake the run.
                is_only_immediate = self.inbox.has_immediate_call and not self.waits.has_open_wait
                if self.effects.has_late_result or is_only_immediate:
                    return {"type": "hand_over"}
                if closing.lost is not None:
                    self.warn(
                        f"it is suspended for {closing.lost}, which may have lost a race; "
                        "close such waits with race, and keep slow work within once or hold"
                    )
                self._warn_of_unreached_effects()
                return self.stay.suspension(bool(closing.each_answer))
            case "result":
                return self._done() if self.error is None else self.error

    def failure(self, error: BaseException) -> Mapping[str, Any]:
        """Returns the report for the error of a closed attempt."""
        run = self.claimed.run
        with self.lock:
            refused = [*self._unencodable, *filter(is_refused_content, self.reports.refusals)]
            hint = THREAD_HINT if self.effects.may_have_wrong_thread(error) else ""
            obstacle, causes = verdict_on(error, self.effects.calls_behind(error), self.waits.errors)
            if causes:
                record = {"run": run.id, "attempt": run.attempts, "calls": causes}
                self.journal.set_record(_CAUSES_NAME, "causes", record)
        is_refused = any(cause is other for cause in causes_of(error) for other in refused)
        return end_after(error, Obstacle("unstorable") if is_refused else obstacle, hint)

    async def report(self, end: Mapping[str, Any]) -> None:
        self.spans.leave_waits(end["type"] in ("done", "fail") or self.driver.reason == "stopped")
        # Without its notes, the next attempt or a successor could take another path.
        with self.lock:
            saving = [] if end["type"] == "done" else self.journal.save()
            if end["type"] == "retry":
                saving += self.stay.reopen_questions()
        try:
            await self.reports.stored(self.routes.is_async, *saving)
        except ApiError as error:
            # A full namespace refuses the notes, and its run must still fail.
            if end["type"] != "fail" or not is_refused_content(error):
                raise
        if end["type"] == "hand_over":
            await self._claims_ended()
        await self.reports.stored(self.routes.is_async, self.reports.end(end))

    def warn(self, text: str) -> None:
        if text not in self._warnings:
            self._warnings.add(text)
            LOG.warning("run %r in %r: %s", self.claimed.run.id, self.claimed.run.namespace, text)

    def _perform(self, action: Action) -> None:
        match action:
            case Start():
                self.waits.start(action.id)
                self.inbox.start(action.id)
            case Deliver():
                self.waits.end(action.id)
                self.inbox.deliver(action.id)
            case TakeNote():
                self.journal.add_note(action.note)
                if action.note["type"] == "revoke":
                    self.spans.revoke(action.note["call"])
                    self.waits.revoked.add(action.note["call"].partition("\n")[0])
            case Keep():
                self.effects.keep_error(action.id, action.is_tentative)
            case Drop():
                self.effects.drop_error(action.id)
            case Abort():
                self.effects.abort(action.id)
                self.waits.close(action.id)
            case "publish":
                self.stay.publish()
            case "rest":
                self.stay.rest()
            case "wake":
                self.stay.wake()

    def _end_with(self, error: BaseException, is_of_branch: bool) -> End:
        is_allowed = not is_of_branch and (self._earlier.version is None or is_only_timeout(error))
        cleanup_from = self.callers.first_call_during(uncaught_timeouts(error))
        return End(self.effects.ids_behind(error), is_allowed and may_be_timeout(error), cleanup_from)

    def _done(self) -> Mapping[str, Any] | BaseException:
        if self.unawaited:
            call = next(iter(self.unawaited.values()))
            return RunFailed(f"{call} was never awaited, so it had no effect; await it, or call it from a thread")
        self._warn_of_unreached_effects()
        unread = self.inbox.unread_takes()
        self.output.restart()
        self.output.stop_holding()
        return {"type": "done", "output": self._result, **({"unread": unread} if unread else {})}

    def _warn_of_unreached_effects(self) -> None:
        """The steps behind a framework's checkpoint count as reached."""
        if not self.callers.is_resumed and (names := self.journal.unreached_effects):
            self.warn(
                f"the handler has not reached {len(names)} of its stored steps, such as {names[0]!r}; "
                "a renamed step runs again with another key"
            )
