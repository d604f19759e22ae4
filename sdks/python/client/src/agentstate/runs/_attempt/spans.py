"""The OpenTelemetry spans of an attempt, its effects and its waits; see docs/operations/opentelemetry.md.

A wait can outlast its attempt and its worker. So its span is created at its end, and the run stores its start until
then. A replay neither starts a finished wait nor finds it in that record, so it repeats no span.
"""

from __future__ import annotations

import itertools
import threading
import time
import traceback
from collections.abc import Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, nullcontext
from typing import Any, Literal, NamedTuple

from ..._input.unicode import well_formed
from ..._trace import open_telemetry
from .._protocol.routes import ClaimedRun
from .._stored_errors import message_of, summary_of
from .journal import Journal, hints_of, place_of

_Outcome = Literal["done", "failed", "cancelled"]

_RECORD_NAME = "agentstate.spans"
# So many waits with the longest names fit into a request.
_RECORDED_WAITS = 128
_OUTCOME = "agentstate.outcome"
_NO_SPAN = nullcontext()


class _ReachedWait(NamedTuple):
    type: str
    name: str
    parent: object
    """The context of its caller."""


class _EndedWait(NamedTuple):
    wait: _ReachedWait
    outcome: _Outcome
    start_ms: int
    end_ns: int


class Spans:
    """An exporter can block, so no span ends with the lock."""

    def __init__(self, claimed: ClaimedRun, journal: Journal, lock: threading.RLock) -> None:
        self._claimed = claimed
        self._journal = journal
        self._lock = lock
        self._api: Any = None
        self._tracer: Any = None
        """Set while the attempt's span is sampled."""
        self._attempt: Any = None
        self._context: object = None
        self._begun_ns = 0
        self._reached: dict[str, _ReachedWait] = {}
        self._starts: dict[str, int] = {}
        """By the places of the waits that have no span yet: their starts, in milliseconds since 1970."""
        self._cancelled: dict[str, int] = {}
        """The times of the cancellations that an error of the handler can still revoke."""
        self._recorded: Mapping[str, int] = {}
        self._ended: list[_EndedWait] = []

    def begin(self) -> None:
        """Starts the span of the attempt, which continues the trace of the sender."""
        run = self._claimed.run
        self._recorded = hints_of(self._journal.results.get(place_of("error", _RECORD_NAME, "spans"))).get("spans", {})
        self._starts = {**self._recorded}
        api = self._api = open_telemetry()
        if not api:
            return
        sender = self._claimed.fields["trace"]
        root = api.trace.set_span_in_context(api.trace.INVALID_SPAN)
        self._context = api.propagate.extract({"traceparent": sender}) if sender else root
        self._begun_ns = time.time_ns()
        attributes = {
            "agentstate.run.id": run.id,
            "agentstate.namespace": run.namespace,
            "agentstate.attempt": run.attempts,
            **({} if run.agent is None else {"agentstate.agent": run.agent}),
        }
        tracer = api.trace.get_tracer("agentstate")
        name = "attempt" if run.agent is None else f"attempt {run.agent}"
        self._attempt = tracer.start_span(name, self._context, attributes=attributes)
        # Without a provider, the handler keeps the span of the sender.
        if self._attempt.get_span_context().is_valid:
            self._context = api.trace.set_span_in_context(self._attempt, self._context)
        if self._attempt.is_recording():
            self._tracer = tracer

    def enter(self) -> None:
        """Makes the attempt the parent of the spans in the current task or thread."""
        if self._api:
            self._api.context.attach(self._context)

    def fail(self, error: BaseException) -> None:
        if self._tracer:
            self._record_error(self._attempt, error)

    def fail_run(self, message: str) -> None:
        """The server has failed the run during this attempt, for example after its timeout."""
        if self._tracer and self._attempt.is_recording():
            self._attempt.set_attribute("error.type", "RunFailed")
            self._set_error(self._attempt, message)

    def leave_waits(self, is_run_over: bool) -> None:
        """Call it before the last report of the attempt."""
        with self._lock:
            self._end_cancelled_waits()
            self._end_unreached_questions()
            if not is_run_over:
                return self._record()
            for place in self._reached:
                self.end_wait(place, "cancelled")

    def end(self, outcome: str) -> None:
        self.emit_waits()
        if self._attempt:
            self._attempt.set_attribute(_OUTCOME, outcome)
            self._attempt.end()

    def effect(self, name: str) -> AbstractContextManager[None]:
        """Encloses one call of a function of ``once``."""
        return self._effect(name) if self._tracer else _NO_SPAN

    def reach_wait(self, place: str, type: str, name: str) -> None:
        """The handler has called a wait. The callers of this and the next four methods hold the lock."""
        if self._tracer:
            self._reached[place] = _ReachedWait(type, name, self._parent())

    def start_wait(self, place: str) -> None:
        """A wait has no outcome yet."""
        if self._tracer:
            self._cancelled.pop(place, None)
            self._end_cancelled_waits()
            self._starts.setdefault(place, time.time_ns() // 1_000_000)

    def cancel_wait(self, place: str) -> None:
        if place in self._starts:
            self._cancelled[place] = time.time_ns()

    def revoke(self, call: str) -> None:
        """A replay makes this call again, so its wait continues."""
        for place in self._cancelled.keys() & self._reached.keys():
            wait = self._reached[place]
            if place_of("sleep" if wait.type == "receive" else wait.type, wait.name) == call.partition("\n")[0]:
                del self._cancelled[place]

    def end_wait(self, place: str, outcome: _Outcome, end_ns: int | None = None) -> None:
        if (start_ms := self._starts.pop(place, None)) is None:
            return
        if place in self._recorded:
            self._record()
        if wait := self._reached.get(place):
            self._ended.append(_EndedWait(wait, outcome, start_ms, end_ns or time.time_ns()))

    def emit_waits(self) -> None:
        """Creates the spans of the waits that have ended."""
        if not self._ended:
            return
        with self._lock:
            ended, self._ended = self._ended, []
        for wait, outcome, start_ms, end_ns in ended:
            attributes = {_OUTCOME: outcome, **self._attributes_of(wait.name)}
            name = f"{wait.type} {wait.name}"
            span = self._tracer.start_span(name, wait.parent, attributes=attributes, start_time=start_ms * 1_000_000)
            if outcome == "failed":
                self._set_error(span, f"the {wait.type} has failed or timed out")
            span.end(end_ns)

    @contextmanager
    def _effect(self, name: str) -> Iterator[None]:
        api = self._api
        span = self._tracer.start_span(f"effect {name}", self._parent(), attributes=self._attributes_of(name))
        token = api.context.attach(api.trace.set_span_in_context(span))
        outcome: _Outcome = "cancelled"
        try:
            yield
            outcome = "done"
        except Exception as error:
            outcome = "failed"
            self._record_error(span, error)
            raise
        finally:
            api.context.detach(token)
            span.set_attribute(_OUTCOME, outcome)
            span.end()

    def _parent(self) -> object:
        """The thread of an executor lacks the context of the handler."""
        has_span = self._api.trace.get_current_span().get_span_context().is_valid
        return self._api.context.get_current() if has_span else self._context

    def _end_cancelled_waits(self) -> None:
        for place, end_ns in self._cancelled.items():
            self.end_wait(place, "cancelled", end_ns)
        self._cancelled.clear()

    def _end_unreached_questions(self) -> None:
        """A framework can take an answer without asking again. That wait has ended when the attempt has begun."""
        for question in self._claimed.questions if self._tracer else ():
            place = place_of("question", question["id"])
            if place not in self._reached and ("value" in question or question.get("timed_out")):
                self._reached[place] = _ReachedWait("question", question["id"], self._context)
                self.end_wait(place, "failed" if question.get("timed_out") else "done", self._begun_ns)

    def _record(self) -> None:
        starts = dict(itertools.islice(self._starts.items(), _RECORDED_WAITS))
        if starts != self._recorded:
            self._recorded = starts
            self._journal.set_record(_RECORD_NAME, "spans", starts)

    def _attributes_of(self, name: str) -> dict[str, str]:
        return {"agentstate.run.id": self._claimed.run.id, "agentstate.name": name}

    def _record_error(self, span: Any, error: BaseException) -> None:
        """Unlike ``record_exception``, it accepts an error without a text, and a text that UTF-8 can't encode."""
        details = {
            "exception.type": type(error).__name__,
            "exception.message": well_formed(message_of(error)),
            "exception.stacktrace": well_formed("".join(traceback.format_exception(error))),
        }
        span.add_event("exception", details)
        span.set_attribute("error.type", type(error).__name__)
        self._set_error(span, summary_of(error))

    def _set_error(self, span: Any, description: str) -> None:
        span.set_status(self._api.trace.Status(self._api.trace.StatusCode.ERROR, description))
