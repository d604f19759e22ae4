"""Saves an unfinished turn while its run waits.

A suspended run is stopped without its handler, and a suspension refuses all writes. So the turn is saved earlier.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from contextlib import suppress
from contextvars import copy_context

from ..errors import RunInterrupted
from .sections import Section

_LOG = logging.getLogger("agentstate")


class TurnSaver:
    """Calls ``save`` in the background when a wait begins. A suspension waits for that call."""

    def __init__(self, save: Callable[[], Awaitable[None]]) -> None:
        """Create it in the section of the attempt."""
        section = Section.current()
        assert section
        self.lock = asyncio.Lock()
        """Held during ``save``. Hold it for all other writes of the conversation."""
        self._section = section
        self._save = save
        self._loop = asyncio.get_running_loop()
        self._context = copy_context()
        section.listeners.add(self.save_if_waiting)

    def save_if_waiting(self) -> None:
        """Call it, in any thread, when the turn has changed."""
        if self._section.open_waits and not self._section.run.is_stopped:
            with suppress(RunInterrupted):
                self._context.copy().run(self._start)

    def _start(self) -> None:
        asyncio.run_coroutine_threadsafe(self._save_in(Section()), self._loop)

    async def _save_in(self, section: Section) -> None:
        with section, suppress(RunInterrupted):
            async with self.lock:
                try:
                    if self._section.open_waits:
                        await self._save()
                except Exception as error:
                    problem = "its unfinished turn was not saved, so a stop can omit it"
                    _LOG.warning("run %r in %r: %s: %r", section.run.id, section.run.namespace, problem, error)
