"""The tries of one call of ``once`` under a retry policy.

For the replay machine, they are one function with sleeps inside. So the handler sees no error of them, a delay is an
ordinary wait, and a worker of 0.4 just calls the function again.
"""

from __future__ import annotations

import math
import random
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from ....errors import (
    MAX_SECONDS,
    ChildRunError,
    ConfigurationError,
    OnceInterruptedError,
    QuestionTimeoutError,
    RetryLater,
    RunFailed,
)
from ....options import StepRetry
from ..._run import checked_seconds, in_seconds, with_suffix
from ..._stored_errors import causes_of
from ..journal import hints_of, place_of
from ..parts import Parts

# A result lists the sleeps of its tries.
_MAX_ATTEMPTS = 1_000
_MAX_DELAY_SECONDS = 60
# A delay is up to this share longer, so that the runs of one outage don't return together.
_JITTER = 0.25
# Another call would get these errors again, or must not start.
_NEVER_RETRIED = (RunFailed, ChildRunError, QuestionTimeoutError, OnceInterruptedError)


def checked_policy(policy: StepRetry | None) -> StepRetry | None:
    if policy is None:
        return None
    if not isinstance(policy, StepRetry):
        raise ConfigurationError(f"retry is {policy!r}; use a StepRetry")
    if type(policy.attempts) is not int or not 1 <= policy.attempts <= _MAX_ATTEMPTS:
        raise ConfigurationError(f"attempts is {policy.attempts!r}; use a whole number from 1 to {_MAX_ATTEMPTS}")
    if policy.when is not None and not callable(policy.when):
        raise ConfigurationError(f"when is {policy.when!r}; pass a function that takes the error")
    checked_seconds("delay_seconds", policy.delay_seconds)
    checked_seconds("max_delay_seconds", policy.max_delay_seconds)
    return policy


def is_never_retried(error: BaseException) -> bool:
    return not isinstance(error, Exception) or any(isinstance(cause, _NEVER_RETRIED) for cause in causes_of(error))


class Tries:
    """Its callers hold the lock, except that of ``delay_after``."""

    def __init__(self, parts: Parts, name: str, call: str) -> None:
        """``call`` is the number of the call."""
        self._parts = parts
        self._name = name
        self._call = call
        record = parts.journal.results.get(place_of("error", name, "tries"))
        self._stored: Mapping[str, Any] = hints_of(record).get("tries", {})

    @property
    def path(self) -> str:
        """Distinguishes the calls inside the next try from those of the earlier ones."""
        return f"t{self._stored['failed']}." if self._stored else ""

    @property
    def reached(self) -> Sequence[str]:
        """The places that the failed tries of this call have reached."""
        if self._stored.get("call") != self._call:
            return ()
        return [*self._stored["nested"], *(() if self._is_own else [place_of("sleep", self._sleep_name)])]

    @property
    def backoff(self) -> tuple[str, float] | None:
        """The name and the length of the sleep before the next try."""
        return (self._sleep_name, self._stored["seconds"]) if self._is_own else None

    def delay_after(self, policy: StepRetry, error: BaseException) -> float | None:
        """Returns the seconds before another try, if the policy grants one. Raises if its ``when`` is faulty."""
        failures = self._stored["failed"] - self._stored["before"] + 1 if self._is_own else 1
        if failures >= policy.attempts:
            return None
        later = next((cause for cause in causes_of(error) if isinstance(cause, RetryLater)), None)
        decision = later.seconds if later else in_seconds(policy.when(error)) if policy.when else True
        if decision is False or decision is None:
            return None
        if not isinstance(decision, (int, float)):
            raise ConfigurationError(f"it has returned {decision!r}; return True, False or seconds")
        if decision is not True and not math.isnan(decision):
            return min(max(0, decision), MAX_SECONDS)
        first = in_seconds(policy.delay_seconds) or 0
        limit = in_seconds(policy.max_delay_seconds)
        doubled = first * 2.0 ** (failures - 1) * (1 + random.random() * _JITTER)
        return min(doubled, max(first, _MAX_DELAY_SECONDS) if limit is None else limit)

    def add(self, seconds: float, nested: Iterable[str]) -> None:
        """Records a failed try."""
        failed = self._stored.get("failed", 0)
        self._stored = {
            "failed": failed + 1,
            "before": self._stored["before"] if self._is_own else failed,
            "seconds": seconds,
            "run": self._parts.claimed.run.id,
            "call": self._call,
            "nested": [*nested],
        }
        self._parts.journal.set_record(self._name, "tries", self._stored)

    @property
    def _is_own(self) -> bool:
        """A later call with the same name has all its tries again, and so has the call in a successor."""
        return self._stored.get("run") == self._parts.claimed.run.id and self._stored["call"] == self._call

    @property
    def _sleep_name(self) -> str:
        return with_suffix(self._name, f" (retry {self._stored['failed']})")
