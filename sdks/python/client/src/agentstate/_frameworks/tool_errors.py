"""The errors of a tool that a framework must not show to its model."""

from __future__ import annotations

from ..errors import RetryLater, RunFailed
from ..runs._stored_errors import causes_of


def error_for_worker(error: BaseException) -> RetryLater | RunFailed | None:
    """Returns the ``RetryLater`` or ``RunFailed`` that an error is or wraps. ``RunFailed`` takes precedence."""
    if isinstance(error, (RetryLater, RunFailed)):
        return error
    causes = causes_of(error)
    failure = next((cause for cause in causes if isinstance(cause, RunFailed)), None)
    return failure or next((cause for cause in causes if isinstance(cause, RetryLater)), None)
