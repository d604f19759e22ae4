"""Provides the token of each attempt, and retries a failed token function where that saves work."""

from __future__ import annotations

import asyncio
import logging
import math
import time
from contextvars import ContextVar

from .._concurrency.runtimes import Runtime
from .._token_failures import is_token_failure
from ..options import Settings
from .attempts import backoff

# A single failure needs no warning.
_SILENCE_SECONDS = 1.0
_log = logging.getLogger("agentstate")
PROGRAM_LOOP = ContextVar[asyncio.AbstractEventLoop | None]("agentstate.program_loop", default=None)
"""Set in an event loop of the SDK. A token function may need the program's loop or its thread, so it runs there."""
# If that loop is blocked for so long, the request has the previous token.
_BLOCKED_SECONDS = 0.25


class TokenSource:
    """The tokens of one client."""

    def __init__(self, settings: Settings, runtime: Runtime) -> None:
        self.leases: set[object] = set()
        """The client's leases. While it holds one, calls retry the function, because a failed call can end a run."""
        self._settings = settings
        self._runtime = runtime
        self._last: str | None = None
        self._warn_at: float | None = None

    async def get(self, *, may_retry: bool = True) -> str | None:
        """Raises the function's own error."""
        retry, retries = self._settings.retry, 0
        loop = PROGRAM_LOOP.get() if self._settings.has_token_function else None
        while True:
            try:
                token = await (self._call_in(loop) if loop else self._call())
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

    async def _call(self) -> str | None:
        token = self._last = self._settings.token()
        return token

    async def _call_in(self, loop: asyncio.AbstractEventLoop) -> str | None:
        call = asyncio.wrap_future(asyncio.run_coroutine_threadsafe(self._call(), loop))
        try:
            await asyncio.wait({call}, timeout=_BLOCKED_SECONDS if self._last else None)
            return call.result() if call.done() else self._last
        finally:
            call.cancel()

    def _warn_if_lasting(self, error: Exception) -> None:
        """The message of the error could contain a secret."""
        self._warn_at = self._warn_at or time.monotonic() + _SILENCE_SECONDS
        if time.monotonic() >= self._warn_at:
            self._warn_at = math.inf
            name = type(error).__name__
            _log.warning("agentstate: the token function keeps failing (%s); no request can be sent", name)
