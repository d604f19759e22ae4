"""Timers for the blocking client. They share one thread, whereas each ``threading.Timer`` has its own."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable


class Alarms:
    """Calls each function in a new thread when it is due. Its own thread exists only while an alarm is set."""

    def __init__(self) -> None:
        self._changed = threading.Condition()
        self._due: dict[threading.Thread, float] = {}
        self._wakes_at: float | None = None

    def set(self, seconds: float, function: Callable[[], object]) -> Callable[[], None]:
        """Returns a function that cancels the alarm."""
        alarm = threading.Thread(target=function, name="agentstate-alarm", daemon=True)

        def cancel() -> None:
            with self._changed:
                self._due.pop(alarm, None)
                if not self._due:
                    self._changed.notify()

        with self._changed:
            due = self._due[alarm] = time.monotonic() + seconds
            if self._wakes_at is None:
                threading.Thread(target=self._run, name="agentstate-alarms", daemon=True).start()
                self._wakes_at = due
            elif due < self._wakes_at:
                self._changed.notify()
        return cancel

    def _run(self) -> None:
        with self._changed:
            try:
                while self._due:
                    alarm = min(self._due, key=self._due.__getitem__)
                    self._wakes_at = self._due[alarm]
                    if (seconds := self._wakes_at - time.monotonic()) > 0:
                        self._changed.wait(min(seconds, threading.TIMEOUT_MAX))
                    else:
                        alarm.start()
                        del self._due[alarm]
            finally:
                self._wakes_at = None
