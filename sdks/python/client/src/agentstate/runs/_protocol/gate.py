"""Limits the concurrent requests of a pool's worker. Each needs a socket, and namespaces can't share a request."""

from __future__ import annotations

import math
import threading
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from .._jobs import Flag

# A request that takes longer no longer counts, so that the tenants of a slow group can't occupy all places.
_SLOW_SECONDS = 0.25


class Gate:
    """Admits requests in the order of their arrival. Threads and the tasks of any loop can share it."""

    def __init__(self, is_async: bool, places: int) -> None:
        self._is_async = is_async
        self._places = places
        self._lock = threading.RLock()
        self._waiting: dict[Flag, None] = {}
        self._admitted: dict[Flag, float] = {}
        """With the times of their admission."""

    @asynccontextmanager
    async def place(self, patience_seconds: float = math.inf) -> AsyncIterator[None]:
        """Surrounds a request. After ``patience_seconds``, that starts without a place."""
        admission = Flag()
        deadline = time.monotonic() + patience_seconds
        with self._lock:
            self._waiting[admission] = None
        try:
            self._admit()
            while not admission.is_set and (remaining := deadline - time.monotonic()) > 0:
                if not await admission.wait(self._is_async, min(remaining, _SLOW_SECONDS)):
                    self._admit()
            yield
        finally:
            with self._lock:
                self._waiting.pop(admission, None)
                self._admitted.pop(admission, None)
            self._admit()

    def _admit(self) -> None:
        with self._lock:
            now = time.monotonic()
            self._admitted = {flag: since for flag, since in self._admitted.items() if now - since < _SLOW_SECONDS}
            while self._waiting and len(self._admitted) < self._places:
                admission = next(iter(self._waiting))
                del self._waiting[admission]
                self._admitted[admission] = now
                admission.set()
