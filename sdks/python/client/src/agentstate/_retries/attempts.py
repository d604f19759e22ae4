"""Decides after each failed attempt whether and when to retry."""

from __future__ import annotations

import random
import time
from collections.abc import Iterator

from .._answers import Urgency
from .._token_failures import is_token_failure
from ..errors import ApiError, CertificateError, ConnectionError, RegionNotAllowedError, TimeoutError
from ..options import Retry
from .endpoint_pool import EndpointPool, PooledEndpoint
from .outage import Outage
from .regions import EndpointChoice

# After 408, 502 and 504, the outcome is unknown; the idempotency key makes a retry safe. 429 and 503 had no effect.
_RETRIED = frozenset({408, 429, 502, 503, 504})
# The longest time in seconds that a request waits for the other requests of its client, beyond its retries.
_OVERLOAD_PATIENCE = 600.0
# The retries of a request that two regions refer to each other. That lasts if its token excludes the pinned regions.
_REFERRAL_RETRIES = 6


def backoff(retry: int, options: Retry) -> float:
    """Seconds before retry number ``retry``, from 1. The delay doubles with each retry, and half of it is random."""
    full = min(options.base_delay * 2.0 ** min(retry - 1, 30), options.max_delay)
    return full / 2 + random.random() * full / 2


def is_transient(error: Exception) -> bool:
    """Whether a later attempt may succeed although all retries have failed.

    Watches, workers and live reads then continue.
    """
    if is_token_failure(error):
        return True
    return (isinstance(error, ConnectionError) and not isinstance(error, CertificateError)) or (
        isinstance(error, ApiError) and (error.status in (408, 429) or error.status >= 500)
    )


class Attempts:
    """The attempts of one request."""

    def __init__(self, pool: EndpointPool, choice: EndpointChoice, retry: Retry, urgency: Urgency | None) -> None:
        self._pool = pool
        self._retry = retry
        self._urgency = urgency
        self._failovers = min(len(pool) - 1, retry.max_retries)
        self._retries = 0
        self._timeouts = 0
        self._started = time.monotonic()
        self._known_successes = pool.successes
        self._choice = choice
        self._referrals = 0

    def endpoint(self) -> PooledEndpoint:
        """Returns the endpoint for the next attempt."""
        return self._choice.next()

    def may_leave(self) -> bool:
        """Whether the next attempt ends when its endpoint becomes silent.

        A request that makes each node silent in turn, by its size for example, gets its whole timeout in the end.
        """
        return self._timeouts < self._failovers

    def timeout(self, longest: float, *, has_fallback: bool = False) -> float:
        """Returns the seconds for the next attempt."""
        if self._urgency is None:
            return longest
        if has_fallback or len(self._pool) > 1:
            longest = min(longest, self._urgency.attempt * 2.0 ** min(self._retries, 30))
        # For a socket, a timeout of 0 has another meaning.
        return max(0.001, min(longest, self._urgency.deadline - time.monotonic()))

    def pauses(self, endpoint: PooledEndpoint, error: Exception, outage: Outage) -> Iterator[float]:
        """Like ``failed``, but returns the delay in parts, so that a warning can appear between them."""
        return outage.pauses(self.failed(endpoint, error), error, endpoint.url, self._started)

    def failed(self, endpoint: PooledEndpoint, error: Exception) -> float:
        """Returns the seconds until the next attempt, or raises the error if it is final."""
        if isinstance(error, (RegionNotAllowedError, CertificateError)):
            # This node fails again, but another one may serve the request: retry there without a delay.
            return 0.0 if self._choice.exclude(endpoint, error) else self._referral_delay(error)
        is_retried = isinstance(error, ConnectionError) or (isinstance(error, ApiError) and error.status in _RETRIED)
        is_queued = self._is_queued(error)
        max_retries = self._retry.max_retries if self._urgency is None else self._failovers
        if not is_retried or (self._retries >= max_retries and not (is_queued and self._retries > 0)):
            raise error
        delay = self._delay(error)
        if self._urgency is not None and time.monotonic() + delay >= self._urgency.deadline:
            raise error
        self._timeouts += isinstance(error, TimeoutError)
        self._retries += 1
        return delay

    def _referral_delay(self, error: Exception) -> float:
        may_retry = self._referrals < min(_REFERRAL_RETRIES, self._retry.max_retries)
        if not may_retry or not self._choice.reset_if_referred_back(error):
            raise error
        self._referrals += 1
        delay = backoff(self._referrals, self._retry)
        if self._urgency is not None and time.monotonic() + delay >= self._urgency.deadline:
            raise error
        return delay

    def _is_queued(self, error: Exception) -> bool:
        """A client that sends more than a node can take is slowed down: its calls wait while others succeed."""
        known, self._known_successes = self._known_successes, self._pool.successes
        is_overloaded = isinstance(error, ApiError) and error.code == "overloaded"
        return is_overloaded and self._known_successes > known and time.monotonic() - self._started < _OVERLOAD_PATIENCE

    def _delay(self, error: Exception) -> float:
        wait = backoff(self._retries + 1, self._retry)
        retry_after: float | None = error.problem.get("retry_after") if isinstance(error, ApiError) else None
        # ``Retry-After`` applies to this node only: another one can be tried almost at once.
        is_rate_limited = isinstance(error, ApiError) and error.status == 429
        if not is_rate_limited and self._retries < len(self._pool) - 1:
            return wait / 10
        if retry_after is None:
            return wait
        if retry_after > self._retry.max_retry_after:
            raise error
        return max(retry_after, wait) + random.random() * 0.05
