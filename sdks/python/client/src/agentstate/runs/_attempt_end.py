"""The report that an error of a handler leads to: another attempt, or the end of the run."""

from __future__ import annotations

import asyncio
import concurrent.futures
import traceback
from collections.abc import Mapping
from typing import Any

from ..errors import ApiError, ChildRunError, QuestionTimeoutError, RetryLater, RunFailed
from ._effects import STORE_A_FILE
from ._replay.messages import Close
from ._stored_errors import causes_of

_ERROR_CHARACTERS = 16_384
# They are one class from Python 3.11 on.
_TIMEOUTS = (TimeoutError, asyncio.TimeoutError, concurrent.futures.TimeoutError)


def end_after(error: BaseException, is_unstorable: bool, hint: str = "") -> Mapping[str, Any]:
    """``is_unstorable``: the error is the refusal of a value that is too large or not JSON."""
    causes = causes_of(error)
    # A full namespace would refuse the same write again, after its work was repeated.
    is_full = any(isinstance(cause, ApiError) and cause.code == "quota_exceeded" for cause in causes)
    text = "".join(traceback.format_exception(error)) + hint
    text += STORE_A_FILE if is_unstorable and not is_full and STORE_A_FILE not in text else ""
    # The server counts UTF-16 code units and keeps the beginning, but a traceback ends with its message.
    text = text.encode("utf-16-le", "replace")[-2 * _ERROR_CHARACTERS :].decode("utf-16-le", "ignore")
    is_final = any(isinstance(cause, RunFailed) for cause in causes) and not isinstance(error, RetryLater)
    # Another attempt would get these errors again. A handler can wrap them to request a retry.
    unwrapped = [cause for cause in causes if not any(cause is other.__cause__ for other in causes)]
    would_recur = any(isinstance(cause, (ChildRunError, QuestionTimeoutError)) for cause in unwrapped)
    if is_full or is_unstorable or is_final or would_recur:
        return {"type": "fail", "error": text}
    delay = next((cause.seconds for cause in causes if isinstance(cause, RetryLater)), None)
    return {"type": "retry", "error": text, "delay_seconds": delay}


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
        "make the decision within once, or pass the error's class in its option errors"
    )
