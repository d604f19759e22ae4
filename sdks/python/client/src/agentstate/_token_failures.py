"""Recognizes the errors of a program's token function. Calls raise them unchanged, whatever their class."""

from __future__ import annotations

from collections.abc import Callable

from ._concurrency.signals import raise_if_from_signal
from .errors import AgentStateError

_MARK = "_is_agentstate_token_failure"


def token_from(function: Callable[[], str]) -> str:
    """Calls the function, and marks its error."""
    try:
        return function()
    except Exception as error:
        raise_if_from_signal(error)
        vars(error)[_MARK] = True
        raise


def is_token_failure(error: BaseException) -> bool:
    """Whether a token function has raised the error."""
    return _MARK in vars(error)


def is_call_failure(error: BaseException) -> bool:
    """Whether the SDK or a token function has raised the error, rather than a callback or a signal handler."""
    return isinstance(error, AgentStateError) or is_token_failure(error)
