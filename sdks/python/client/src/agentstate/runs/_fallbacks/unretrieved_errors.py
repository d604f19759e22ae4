"""An interruption or the error of a call can end a task that the handler never awaits.

asyncio logs such an error when the task is collected. An interruption needs no log, and the others belong to their run.
"""

from __future__ import annotations

import asyncio
import weakref
from contextlib import suppress
from typing import Any, Protocol

from ..._concurrency.per_loop import has_running_loop
from ...errors import RunInterrupted


class Reader(Protocol):
    def takes(self, error: Any) -> bool:
        """Returns whether the error is its own, which it then reports."""


class _Filter:
    """The exception handler of a loop, for as long as an interruption or an attempt with errors exists."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._previous = loop.get_exception_handler()
        self._users = 0
        self.readers = weakref.WeakSet[Reader]()

    def __call__(self, loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
        error = context.get("exception")
        is_unretrieved = "future" in context and isinstance(error, Exception)
        if _is_interruption(error) or (is_unretrieved and any(reader.takes(error) for reader in self.readers)):
            return
        if self._previous:
            self._previous(loop, context)
        else:
            loop.default_exception_handler(context)

    def keep_for(self, user: object) -> None:
        self._users += 1
        weakref.finalize(user, self._on_collected)

    def _on_collected(self) -> None:
        # The task of the error can be finalized later in the same collection. The loop may have been closed.
        with suppress(RuntimeError):
            self._loop.call_soon_threadsafe(self._remove)

    def _remove(self) -> None:
        self._users -= 1
        if not self._users and self._loop.get_exception_handler() is self:
            self._loop.set_exception_handler(self._previous)


def _is_interruption(error: object) -> bool:
    members = getattr(error, "exceptions", None)
    is_group = isinstance(members, tuple) and bool(members) and all(map(_is_interruption, members))
    return is_group or isinstance(error, RunInterrupted)


def _filter_of(loop: asyncio.AbstractEventLoop) -> _Filter:
    if not isinstance(handler := loop.get_exception_handler(), _Filter):
        loop.set_exception_handler(handler := _Filter(loop))
    return handler


def ignore_if_unretrieved(error: RunInterrupted, loop: asyncio.AbstractEventLoop | None) -> RunInterrupted:
    def install(loop: asyncio.AbstractEventLoop) -> None:
        _filter_of(loop).keep_for(error)

    if loop:
        with suppress(RuntimeError):
            if has_running_loop():
                install(asyncio.get_running_loop())
            else:
                loop.call_soon_threadsafe(install, loop)
    return error


def offer_unretrieved(reader: Reader) -> None:
    """Applies to the running loop, while the reader is in memory."""
    handler = _filter_of(asyncio.get_running_loop())
    if reader not in handler.readers:
        handler.readers.add(reader)
        handler.keep_for(reader)


def is_awaited(task: asyncio.Task[Any]) -> bool:
    """Whether another task, or a function such as ``gather``, waits for a task. asyncio has no public way to tell."""
    return bool(getattr(task, "_callbacks", True))
