"""The report that an error of a handler leads to: another attempt, or the end of the run."""

from __future__ import annotations

import asyncio
import concurrent.futures
import traceback
from collections.abc import Mapping
from typing import Any, Literal, NamedTuple

from ...errors import ApiError, ChildRunError, OnceInterruptedError, QuestionTimeoutError, RetryLater, RunFailed
from .._replay.messages import Close
from .._stored_errors import causes_of
from .calls.effects import STORE_A_FILE

_ERROR_CHARACTERS = 16_384
# An explanation can follow the traceback.
_WHOLE_TRACE_CHARACTERS = 15_000
_MESSAGE_CHARACTERS = 6_000
# They are one class from Python 3.11 on.
_TIMEOUTS = (TimeoutError, asyncio.TimeoutError, concurrent.futures.TimeoutError)


class Obstacle(NamedTuple):
    """The reason for which another attempt is in vain, besides the class of the error.

    The error is the refusal of a value that is too large or not JSON. Or the retry policy of a step has given up, or
    the handler has continued after the error of that step.
    """

    type: Literal["unstorable", "given up", "stored"]
    step: str = ""

    @property
    def explanation(self) -> str:
        if self.type == "unstorable":
            return STORE_A_FILE
        if self.type == "given up":
            return f"The retry policy of step {self.step!r} has given up."
        return (
            f"The handler has continued after the error of step {self.step!r}, so another attempt would get that error "
            "again. To call a step again first, give it the option retry."
        )


def end_after(error: BaseException, obstacle: Obstacle | None, hint: str = "") -> Mapping[str, Any]:
    causes = causes_of(error)
    # A full namespace would refuse the same write again, after its work was repeated.
    is_full = any(isinstance(cause, ApiError) and cause.code == "quota_exceeded" for cause in causes)
    is_final = any(isinstance(cause, RunFailed) for cause in causes) and not isinstance(error, RetryLater)
    # Another attempt would get these errors again. A handler can wrap them to request a retry.
    unwrapped = [cause for cause in causes if not any(cause is other.__cause__ for other in causes)]
    would_recur = any(
        isinstance(cause, (ChildRunError, QuestionTimeoutError, OnceInterruptedError)) for cause in unwrapped
    )
    text = _trace_of(error) + hint
    if obstacle and not is_full and (obstacle.type == "unstorable" or not (is_final or would_recur)):
        text += "" if obstacle.explanation in text else obstacle.explanation
    # The server counts UTF-16 code units and keeps the beginning, but a traceback ends with its message.
    text = text.encode("utf-16-le", "replace")[-2 * _ERROR_CHARACTERS :].decode("utf-16-le", "ignore")
    if is_full or obstacle or is_final or would_recur:
        return {"type": "fail", "error": text}
    delay = next((cause.seconds for cause in causes if isinstance(cause, RetryLater)), None)
    return {"type": "retry", "error": text, "delay_seconds": delay}


def _trace_of(error: BaseException) -> str:
    """In a long traceback, long messages lose their middles, and then each cause its outer frames."""
    text = "".join(traceback.format_exception(error))
    half = _MESSAGE_CHARACTERS // 2
    for limit in (None, -20, -5):
        if len(text) <= _WHOLE_TRACE_CHARACTERS:
            break
        parts = traceback.format_exception(error, limit=limit)
        text = "".join(part if len(part) <= 2 * half else f"{part[:half]} … {part[-half:]}" for part in parts)
    return text


def is_only_timeout(error: BaseException) -> bool:
    if isinstance(members := getattr(error, "exceptions", None), tuple):
        return all(map(is_only_timeout, members))
    return isinstance(error, _TIMEOUTS)


def may_be_timeout(error: BaseException) -> bool:
    """A handler that requests a specific end has handled its timeout."""
    is_specific = any(isinstance(cause, (RunFailed, RetryLater)) for cause in causes_of(error))
    return not is_specific and any(isinstance(cause, _TIMEOUTS) for cause in causes_of(error, with_contexts=True))


def uncaught_timeouts(error: BaseException) -> list[BaseException]:
    """Returns the timeouts that have ended a handler unchanged, and the cancellations from which they arose."""
    if isinstance(members := getattr(error, "exceptions", None), tuple):
        return [timeout for member in members for timeout in uncaught_timeouts(member)]
    chain: list[BaseException] = [error] if isinstance(error, _TIMEOUTS) else []
    while chain and isinstance(context := chain[-1].__context__, asyncio.CancelledError):
        chain.append(context)
    return chain


def replay_error(closing: Close) -> Exception:
    """A stuck replay is retried, because its machine or a request may only have been slow."""
    if closing.as_ == "stuck":
        return RuntimeError(
            f"the replay is stuck: {closing.actual} waits for {closing.expected}, as in an earlier attempt; "
            "keep the parallel steps and the timeouts of unfinished runs"
        )
    deviation = "has returned" if closing.actual is None else f"calls {closing.actual}"
    return RunFailed(
        f"the replay {deviation} where an earlier attempt called {closing.expected}; "
        "make the decision within once, or pass the error's class in its option errors. "
        "To discard that earlier call, retry the run from its step"
    )
