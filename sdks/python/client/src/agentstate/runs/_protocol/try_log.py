"""The calls of the functions of ``once``, for the timeline of their run. They travel with the next report."""

from __future__ import annotations

import threading
import time
from dataclasses import dataclass

from ..._calls import json_of

# The tries of a report fit into the rest of the server's allowance.
_REPORT_BYTES = 49_152


@dataclass(eq=False, slots=True)
class Try:
    """One call of a function."""

    name: str
    started: float
    ended: float = 0.0
    error: str | None = None


class TryLog:
    """The callers of ``take``, ``accepted``, ``drop`` and ``withhold`` hold the lock."""

    def __init__(self, lock: threading.RLock, is_accepted: bool) -> None:
        """``is_accepted``: the server has timelines."""
        self._lock = lock
        self._is_accepted = is_accepted
        self._running: set[Try] = set()
        self._finished: list[Try] = []
        self._taken = 0
        """The number of the finished tries that belong to the current report."""
        self._is_withheld = False
        """The server has refused that report, so it is repeated without them."""

    @property
    def has_rest(self) -> bool:
        """Whether the last ``take`` has left tries for a later report."""
        return not self._is_withheld and self._taken < len(self._finished)

    def begin(self, name: str) -> Try:
        begun = Try(name, time.monotonic())
        if self._is_accepted:
            self._running.add(begun)
        return begun

    def end(self, begun: Try, error: str | None = None) -> None:
        ended = time.monotonic()
        with self._lock:
            if begun in self._running:
                begun.ended = ended
                begun.error = error
                self._running.remove(begun)
                self._finished.append(begun)

    def end_all(self, error: str | None) -> None:
        """No report follows the end of an attempt, so its running functions end with it."""
        for begun in self._running.copy():
            self.end(begun, error)

    def take(self) -> bytes:
        """Returns the member of the next report with a leading comma, or nothing."""
        if self._is_withheld:
            return b""
        now = time.monotonic()
        tries: list[bytes] = []
        size = 0
        for one in self._finished:
            fields = {"name": one.name, "ms": _ms(one.ended - one.started), "ago_ms": _ms(now - one.ended)}
            json = json_of(fields if one.error is None else {**fields, "error": one.error})
            size += len(json)
            if size > _REPORT_BYTES:
                break
            tries.append(json)
        self._taken = len(tries)
        return b',"tries":[%b]' % b",".join(tries) if tries else b""

    def accepted(self) -> None:
        """If the tries were withheld, they have caused the refusal, and are dropped."""
        self.drop()
        self._is_withheld = False

    def drop(self) -> None:
        """The server has refused a report that had only tries."""
        del self._finished[: self._taken]

    def withhold(self) -> bool:
        """The server has refused a single item. Returns whether the tries may be the cause, so it is sent again."""
        self._is_withheld = not self._is_withheld and self._taken > 0
        return self._is_withheld


def _ms(seconds: float) -> int:
    return round(seconds * 1_000)
