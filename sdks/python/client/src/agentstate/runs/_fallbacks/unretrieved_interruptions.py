"""An interruption also ends the tasks that a handler never awaits. asyncio would log each of them as an error."""

from __future__ import annotations

import asyncio
import weakref
from contextlib import suppress
from typing import Any

from ..._concurrency.per_loop import has_running_loop
from ...errors import RunInterrupted


class _Filter:
    """The exception handler of a loop, for as long as an interruption exists."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._previous = loop.get_exception_handler()
        self._interruptions = 0

    def __call__(self, loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
        if _is_interruption(context.get("exception")):
            return
        if self._previous:
            self._previous(loop, context)
        else:
            loop.default_exception_handler(context)

    def add(self, error: RunInterrupted) -> None:
        self._interruptions += 1
        weakref.finalize(error, self._on_collected)

    def _on_collected(self) -> None:
        # The task of the error can be finalized later in the same collection. The loop may have been closed.
        with suppress(RuntimeError):
            self._loop.call_soon_threadsafe(self._remove)

    def _remove(self) -> None:
        self._interruptions -= 1
        if not self._interruptions and self._loop.get_exception_handler() is self:
            self._loop.set_exception_handler(self._previous)


def _is_interruption(error: object) -> bool:
    members = getattr(error, "exceptions", None)
    is_group = isinstance(members, tuple) and bool(members) and all(map(_is_interruption, members))
    return is_group or isinstance(error, RunInterrupted)


def ignore_if_unretrieved(error: RunInterrupted, loop: asyncio.AbstractEventLoop | None) -> RunInterrupted:
    def install(loop: asyncio.AbstractEventLoop) -> None:
        if not isinstance(handler := loop.get_exception_handler(), _Filter):
            loop.set_exception_handler(handler := _Filter(loop))
        handler.add(error)

    if loop:
        with suppress(RuntimeError):
            if has_running_loop():
                install(asyncio.get_running_loop())
            else:
                loop.call_soon_threadsafe(install, loop)
    return error
