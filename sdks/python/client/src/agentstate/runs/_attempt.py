"""One call of a handler: its parts, and the end that its outcome leads to. Both clients share it.

A method that can wait takes ``is_async``, because a plain function can also call the context of an ``AsyncClient``.
"""

from __future__ import annotations

import json
import logging
import traceback
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any

from .._calls import json_of
from ..errors import ApiError, ChildRunError, QuestionTimeoutError, RetryLater, RunFailed, RunInterrupted
from ._activity import SCOPE, Activity
from ._effects import STORE_A_FILE, Effects, Parts
from ._handled_errors import HandledErrors
from ._outbox import Item, Outbox, Reports, is_refused_content
from ._output import Output
from ._past import Past
from ._routes import ClaimedRun
from ._run import RunEvent
from ._stored_errors import causes_of
from ._thread_fallback import THREAD_HINT
from ._waits import Waits

_ERROR_CHARACTERS = 16_384
LOG = logging.getLogger("agentstate")


class Attempt:
    def __init__(self, claimed: ClaimedRun, outbox: Outbox) -> None:
        self.claimed = claimed
        self.routes = outbox.routes
        self.activity = Activity(claimed, outbox.lock)
        self.reports = Reports(outbox, claimed, self.activity.interrupt)
        self.output = Output(self.reports)
        self.past = Past(claimed, self.activity, self.reports, outbox.loop)
        self._errors = HandledErrors(self.activity, self.reports)
        parts = Parts(
            claimed, self.activity, self.reports, self.output, self.past, self._errors, self._warn, outbox.loop
        )
        self.effects = Effects(parts)
        self.waits = Waits(parts, self.effects)
        self.unawaited: dict[object, str] = {}
        """The calls that have had no effect yet, with their descriptions."""
        self._unencodable: list[BaseException] = []
        self._warnings: set[str] = set()

    async def load(self) -> None:
        """Reads the events and results of earlier attempts. The claim usually has them all."""
        page, messages = self.claimed.fields, list[Mapping[str, Any]]()
        while True:
            messages += page["events"]
            for result in page["results"]:
                self.past.load(result)
            if page["next"] is None or self.activity.reason:
                break
            page = await self.routes.journal(self.claimed.run.id, page["next"])
        self.output.begin(messages, self.claimed)

    def captured(self, value: Any) -> Any:
        """Returns a copy, as the server would return it."""
        try:
            return json.loads(json_of(value))
        except Exception as error:
            self._unencodable.append(error)
            raise

    def buffer(self, data: Any, step: str | None, *, is_awaited: bool = False) -> Item | None:
        """Adds an ``output`` event to the next report, unless an earlier attempt has emitted it."""
        activity = self.activity
        activity.raise_if_interrupted()
        self.reports.raise_if_incomplete()
        scope = activity.scope
        try:
            if self.output.is_repeated(data, scope):
                return None
            if not activity.may_emit():
                raise activity.interruption()
            return self.output.emit(data, step, scope, is_awaited)
        except Exception:
            self.captured(data)
            raise

    def raise_unless_may_start(self) -> None:
        self.activity.raise_if_interrupted()
        if not self.activity.may_start():
            raise self.activity.interruption()

    @contextmanager
    def hold(self) -> Iterator[None]:
        self.raise_unless_may_start()
        SCOPE.set(scope := self.activity.open(None))
        try:
            yield
        finally:
            self.activity.close(scope)

    async def resume(self, is_async: bool, kept: Sequence[RunEvent], step_of: Callable[[], str | None] | None) -> None:
        self.raise_unless_may_start()
        await self.output.resume(is_async, kept, step_of)

    def end_of(self, outcome: Mapping[str, Any]) -> Mapping[str, Any] | BaseException:
        """Returns the end of the attempt, or its error. Without ``output`` or ``error``, it was interrupted."""
        activity, error = self.activity, outcome.get("error")
        kinds = [type(one) for one in causes_of(error)] if error else []
        if activity.fatal:
            return activity.fatal
        # A handler that catches its interruption may have stopped halfway.
        is_cut = not outcome or (activity.ending == "shutdown" and (activity.has_raised or RunInterrupted in kinds))
        is_final = any(issubclass(kind, RunFailed) for kind in kinds)
        waits = self.waits.end if activity.ending == "waits" and not is_final else None
        if is_cut or waits:
            self._errors.keep(is_waiting=not is_cut)
        elif error:
            self._errors.revoke(causes_of(error))
        # The next attempt gives a slow branch more time.
        if is_cut or (waits and self.waits.was_impatient and (activity.has_refused_work or not error)):
            return {"type": "hand_over"}
        if isinstance(error, BaseException) and not waits:
            return error
        if self.unawaited and not waits:
            call = next(iter(self.unawaited.values()))
            return RunFailed(f"{call} was never awaited, so it had no effect; await it, or call it from a thread")
        self.output.restart()
        self.output.end_replay()
        return {**waits, "offset": self.output.count} if waits else {"type": "done", **outcome}

    def failure(self, error: BaseException) -> Mapping[str, Any]:
        causes = causes_of(error)
        # A full namespace would refuse the same write again, after its work was repeated.
        is_full = any(isinstance(one, ApiError) and one.code == "quota_exceeded" for one in causes)
        refused = [*self._unencodable, *filter(is_refused_content, self.reports.refusals)]
        is_unstorable = any(one is other for one in causes for other in refused)
        text = "".join(traceback.format_exception(error))
        text += STORE_A_FILE if is_unstorable and not is_full and STORE_A_FILE not in text else ""
        if any(cause is other for cause in causes for other in self.effects.thread_errors):
            text += THREAD_HINT
        # The server counts UTF-16 code units and keeps the beginning, but a traceback ends with its message.
        text = text.encode("utf-16-le", "replace")[-2 * _ERROR_CHARACTERS :].decode("utf-16-le", "ignore")
        # Another attempt would get these errors again. A handler can wrap the last two to request a retry.
        unwrapped = [one for one in causes if not any(one is other.__cause__ for other in causes)]
        is_final = any(isinstance(one, RunFailed) for one in causes) and not isinstance(error, RetryLater)
        if (
            is_full
            or is_unstorable
            or is_final
            or any(isinstance(one, (ChildRunError, QuestionTimeoutError)) for one in unwrapped)
        ):
            return {"type": "fail", "error": text}
        delay = next((one.seconds for one in causes if isinstance(one, RetryLater)), None)
        return {"type": "retry", "error": text, "delay_seconds": delay}

    def _warn(self, text: str) -> None:
        if text not in self._warnings:
            self._warnings.add(text)
            LOG.warning("run %r: %s", self.claimed.run.id, text)
