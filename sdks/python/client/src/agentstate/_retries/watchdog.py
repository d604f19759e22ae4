"""Ends the waits for an address that has become silent.

The duration of a request can't distinguish a frozen node from a long poll or a large import, so probes decide.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Awaitable, Callable
from typing import TypeVar

from .._concurrency.runtimes import Runtime
from .._concurrency.signals import raise_if_from_signal
from .._concurrency.waits import Wait
from ..errors import TimeoutError

Result = TypeVar("Result")
# An address is probed when it has owed a response for this many seconds.
_QUIET = 2.0


class Watchdog:
    """Observes one address for one process or event loop."""

    def __init__(
        self, url: str, runtime: Runtime, is_silent: Callable[[], Awaitable[bool]], on_silence: Callable[[], None]
    ) -> None:
        self._url = url
        self._runtime = runtime
        self._is_silent = is_silent
        self._on_silence = on_silence
        self._waits: set[Wait] = set()
        self._is_owing = False
        """Stays true after a wait has ended without a response, because callers may abort before the first probe."""
        self._quiet_since = 0.0
        self._armed = threading.Lock()
        """An atomic flag. No thread waits for it."""

    async def guard(self, work: Callable[[Wait], Awaitable[Result]]) -> Result:
        """Returns the response of the address. Raises ``TimeoutError`` if it becomes silent first."""
        wait = Wait()
        if not self._is_pending():
            self._quiet_since = time.monotonic()
        self._waits.add(wait)
        try:
            self._arm()
            result = await work(wait)
        except BaseException as error:
            if not (wait.is_ended and isinstance(error, Exception)):
                self._is_owing = True
                raise
            raise_if_from_signal(error)
        else:
            # An interruption can look like the end of a response.
            if not wait.is_ended:
                self._restart()
                return result
        finally:
            self._waits.discard(wait)
        raise TimeoutError(f"no response from {self._url}, not even to probes")

    def _restart(self) -> None:
        self._is_owing = False
        self._quiet_since = time.monotonic()

    def _is_pending(self) -> bool:
        return self._is_owing or bool(self._waits)

    def _arm(self) -> None:
        if self._armed.acquire(False):
            self._runtime.start_after(self._quiet_since + _QUIET - time.monotonic(), self._check)

    async def _check(self) -> None:
        quiet_since = self._quiet_since
        try:
            if self._is_pending() and time.monotonic() >= quiet_since + _QUIET:
                # A response during the probes outweighs them.
                if await self._is_silent() and self._quiet_since == quiet_since:
                    self._abandon()
                self._restart()
        finally:
            self._armed.release()
        if self._is_pending():
            self._arm()

    def _abandon(self) -> None:
        self._on_silence()
        for wait in self._waits.copy():
            self._waits.discard(wait)
            wait.end()
