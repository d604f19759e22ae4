"""The time of an attempt."""

from __future__ import annotations

import time
from datetime import datetime, timezone


class RunClock:
    """A node with a test clock sends its time with each claim and report, so before a handler continues."""

    def __init__(self) -> None:
        self._ahead_seconds: float | None = None

    def follow(self, node_ms: int | None) -> None:
        if node_ms is None:
            return
        ahead = node_ms / 1_000 - time.time()
        # A slow response must not turn the time back.
        self._ahead_seconds = ahead if self._ahead_seconds is None else max(self._ahead_seconds, ahead)

    def now(self) -> datetime:
        return datetime.fromtimestamp(time.time() + (self._ahead_seconds or 0), timezone.utc)
