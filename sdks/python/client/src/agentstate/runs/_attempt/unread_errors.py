"""The errors of calls that the handler doesn't read, because it never awaits the branch around them.

Each goes to the worker's ``on_error`` once.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from functools import cached_property
from types import TracebackType
from typing import Any

from ..._concurrency.per_loop import has_running_loop
from ...errors import RunInterrupted
from .._fallbacks.unretrieved_errors import is_awaited, offer_unretrieved
from .._stored_errors import causes_of
from .parts import Parts


def is_interruption(error: BaseException) -> bool:
    return any(isinstance(cause, RunInterrupted) for cause in causes_of(error))


def _has_ended_thread(error: BaseException) -> bool:
    """The first frame of a traceback is the last one that the error has reached."""
    module = error.__traceback__.tb_frame.f_globals.get("__name__") if error.__traceback__ else None
    return module in ("threading", "concurrent.futures.thread")


class UnreadErrors:
    def __init__(self, parts: Parts) -> None:
        self._parts = parts
        self._raised: list[tuple[str, BaseException]] = []
        """The errors of calls, with their places."""
        self._of_tasks: list[tuple[BaseException, TracebackType | None]] = []
        """The errors that have ended tasks which nothing awaited. A later ``await`` extends the traceback."""
        self._undelivered: dict[int, tuple[str, BaseException]] = {}
        """The new errors of functions that their calls have not raised yet, with their places, by their ids."""

    def add(self, place: str, error: BaseException) -> None:
        """A function has raised. The report of an earlier error doesn't cover this one. The caller holds the lock."""
        self._undelivered[id(error)] = (place, error)
        if place in self._reported:
            self._reported.remove(place)
            self._parts.journal.add_note({"type": "unread", "place": place, "renewed": True})

    def watch(self, place: str, error: BaseException) -> None:
        """A call is about to raise an error. The caller holds the lock."""
        self._undelivered.pop(id(error), None)
        self._raised.append((place, error))
        self.watch_task()

    def watch_task(self) -> None:
        """The current task is about to get the error of a call, and may end with it."""
        if has_running_loop() and (task := asyncio.current_task()):
            offer_unretrieved(self)
            task.remove_done_callback(self._on_task_end)
            if not is_awaited(task):
                task.add_done_callback(self._on_task_end)

    def takes(self, error: Any) -> bool:
        is_own = self._place_of(error) is not None
        if is_own:
            self.report(error)
        return is_own

    def report(self, error: BaseException) -> None:
        """Reports the error of a branch that nothing awaits. The caller doesn't hold the lock."""
        parts = self._parts
        if is_interruption(error):
            return
        with parts.lock:
            if (place := self._place_of(error)) in self._reported:
                return
            if place is not None:
                self._reported.add(place)
                parts.journal.add_note({"type": "unread", "place": place})
        parts.report("a branch that the handler does not await has failed; start it with spawn", error)

    def report_all(self, is_final: bool) -> None:
        """The attempt is closed. Unless it ``is_final``, the handler may read these errors in a replay."""
        for error in self._unread():
            if is_final:
                self.report(error)
            else:
                self._parts.warn(f"the handler has not read the error of a branch so far: {error!r}")
        for place, error in self._undelivered.copy().values() if is_final else ():
            if not is_interruption(error):
                self._parts.report(f"{place} has failed while its attempt ended", error)

    @cached_property
    def _reported(self) -> set[str]:
        last_notes = {note["place"]: note for note in self._parts.journal.notes_of("unread")}
        return {place for place, note in last_notes.items() if "renewed" not in note}

    def _unread(self) -> Iterator[BaseException]:
        yield from (error for error, traceback in self._of_tasks if error.__traceback__ is traceback)
        yield from (error for _, error in self._raised.copy() if _has_ended_thread(error))

    def _on_task_end(self, task: asyncio.Task[Any]) -> None:
        """This retrieves the error, so asyncio no longer logs it."""
        error = None if task.cancelled() else task.exception()
        if error is None or is_interruption(error):
            return
        if self._parts.driver.is_closed:
            self.report(error)
        else:
            self._of_tasks.append((error, error.__traceback__))

    def _place_of(self, error: BaseException) -> str | None:
        causes = causes_of(error)
        return next((place for place, raised in self._raised if any(raised is cause for cause in causes)), None)
