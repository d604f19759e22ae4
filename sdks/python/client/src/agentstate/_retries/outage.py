"""Warns once for each outage, so that a program without a server doesn't retry in silence."""

from __future__ import annotations

import logging
import time
from collections.abc import Iterator

from ..errors import ApiError, CertificateError, ConnectionError

# A restart or a failover is often over sooner, and needs no warning.
_SILENCE_SECONDS = 1.0
_log = logging.getLogger("agentstate")


class Outage:
    """The warning of one client."""

    def __init__(self) -> None:
        self._is_reported = False

    def pauses(self, delay: float, error: Exception, url: str, started: float) -> Iterator[float]:
        """Yields the delay of a retry in parts. Warns between them once the request has found no node for a second."""
        problem = _describe(error, url)
        silent = max(0.0, started + _SILENCE_SECONDS - time.monotonic())
        if problem is None or silent > delay:
            yield delay
            return
        yield silent
        if not self._is_reported:
            self._is_reported = True
            _log.warning(
                'agentstate: %s; still retrying. If no server is running, start one with "npm start" or '
                '"agentstate serve". To use another server, set AGENTSTATE_ENDPOINT.',
                problem,
            )
        yield delay - silent

    def end(self) -> None:
        """Records that a node has responded."""
        self._is_reported = False


def _describe(error: Exception, url: str) -> str | None:
    """Returns ``None`` if a node has responded."""
    if isinstance(error, ConnectionError) and not isinstance(error, CertificateError):
        return str(error)
    if isinstance(error, ApiError) and not error.code and error.status >= 502:
        return f"the gateway {url} reaches no node ({error.status})"
    return None
