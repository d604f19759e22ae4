"""Provides the token of each attempt, and retries a failed token function where that saves work."""

from __future__ import annotations

import logging
import math
import time

from .._concurrency.runtimes import Runtime
from .._token_failures import is_token_failure
from ..options import Settings
from .attempts import backoff

# A single failure needs no warning.
_SILENCE_SECONDS = 1.0
_log = logging.getLogger("agentstate")


class TokenSource:
    """The tokens of one client."""

    def __init__(self, settings: Settings, runtime: Runtime) -> None:
        self.leases: set[object] = set()
        """The client's leases. While it holds one, calls retry the function, because a failed call can end a run."""
        self._settings = settings
        self._runtime = runtime
        self._warn_at: float | None = None

    async def get(self, *, may_retry: bool = True) -> str | None:
        """Raises the function's own error."""
        retry, retries = self._settings.retry, 0
        while True:
            try:
                token = self._settings.token()
            except Exception as error:
                if not is_token_failure(error):
                    raise
                self._warn_if_lasting(error)
                if not (may_retry and self.leases and retries < retry.max_retries):
                    raise
            else:
                self._warn_at = None
                return token
            await self._runtime.sleep(backoff(retries := retries + 1, retry))

    def _warn_if_lasting(self, error: Exception) -> None:
        """The message of the error could contain a secret."""
        self._warn_at = self._warn_at or time.monotonic() + _SILENCE_SECONDS
        if time.monotonic() >= self._warn_at:
            self._warn_at = math.inf
            name = type(error).__name__
            _log.warning("agentstate: the token function keeps failing (%s); no request can be sent", name)
