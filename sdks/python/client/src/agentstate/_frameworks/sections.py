"""Follows the nodes, tool calls and model calls of a served agent, and the waits inside them."""

from __future__ import annotations

import asyncio
import sys
import threading
import time
from collections.abc import Awaitable, Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext
from contextvars import ContextVar
from typing import TypeVar

from ..runs._run import RunTask
from ..runs.context import AsyncRunContext, RunContext, current_run

Result = TypeVar("Result")
_CURRENT: ContextVar[Section | None] = ContextVar("agentstate.section", default=None)


class SectionTimeoutError(asyncio.TimeoutError):
    """The time of ``Section.limit`` is over."""


class Section(ExitStack):
    """A ``hold`` with a clock that stands still while a wait inside it is open.

    It begins at once, in the context of its creator. ``with`` or ``close`` ends it, in any context.
    """

    def __init__(self, task: RunTask | None = None) -> None:
        """Without ``task``, it belongs to the task of the enclosing section."""
        super().__init__()
        self.run: RunContext | AsyncRunContext = current_run()
        self.parent: Section | None = Section.current()
        self.task: RunTask | None = task or (self.parent.task if self.parent else None)
        self.open_waits = 0
        self.waited_until = 0.0
        """The monotonic time at which its last wait has ended."""
        self.listeners: set[Callable[[], object]] = set()
        """Called in any thread when a wait begins or ends."""
        self._is_open = True
        self._worked_seconds = 0.0
        self._measured_at = time.monotonic()
        self._lock = threading.RLock()
        self.enter_context(self.run.hold())
        self.callback(setattr, self, "_is_open", False)
        _CURRENT.set(self)

    @staticmethod
    def of_attempt(around_wait: Callable[[], AbstractContextManager[object]] = nullcontext) -> Section:
        """Begins the outermost section, and connects all sections to the current run."""

        def task_of() -> RunTask | None:
            section = Section.current()
            return section.task if section else None

        @contextmanager
        def waiting() -> Iterator[None]:
            with ExitStack() as stack:
                section = Section.current()
                while section:
                    section._count_waits(1)
                    stack.callback(section._count_waits, -1)
                    section = section.parent
                stack.enter_context(around_wait())
                yield

        current_run().adapt(task_of, waiting)
        return Section()

    @staticmethod
    def current() -> Section | None:
        """Returns the innermost open section of the caller, or ``None`` outside a served agent."""
        section = _CURRENT.get()
        while section and not section._is_open:
            section = section.parent
        # A worker that a tool has started inherits the tool's context.
        return section if section and section.run is current_run() else None

    def close_with_parent(self) -> None:
        """For a section whose end the framework may not report."""
        if self.parent and self._is_open:
            self.parent.callback(self.close)
        if self.parent and not self.parent._is_open:
            self.close()

    def worked_seconds(self) -> float:
        """Returns the time since its beginning, without waits."""
        with self._lock:
            return self._worked_seconds + (0 if self.open_waits else time.monotonic() - self._measured_at)

    async def until_worked(self, seconds: float) -> None:
        """Returns when ``worked_seconds`` has reached a value, and no wait is open."""
        loop = asyncio.get_running_loop()
        changed = asyncio.Event()

        def wake() -> None:
            loop.call_soon_threadsafe(changed.set)

        self.listeners.add(wake)
        try:
            while (remaining := seconds - self.worked_seconds()) > 0 or self.open_waits:
                changed.clear()
                await (changed.wait() if self.open_waits else asyncio.sleep(remaining))
        finally:
            self.listeners.remove(wake)

    async def limit(self, seconds: float, work: Awaitable[Result]) -> Result:
        """Cancels the work when ``worked_seconds`` reaches a value, and raises ``SectionTimeoutError``."""
        caller = asyncio.current_task()
        assert caller
        has_expired = False

        async def expire() -> None:
            nonlocal has_expired
            await self.until_worked(seconds)
            has_expired = caller.cancel()

        timer = asyncio.create_task(expire())
        try:
            return await work
        except asyncio.CancelledError as error:
            is_cancelled_twice = sys.version_info >= (3, 11) and caller.cancelling() > 1
            if is_cancelled_twice or not has_expired:
                raise
            raise SectionTimeoutError(f"timed out after {seconds:g} seconds") from error
        finally:
            timer.cancel()
            if sys.version_info >= (3, 11) and has_expired:
                caller.uncancel()

    def _count_waits(self, change: int) -> None:
        with self._lock:
            self._worked_seconds = self.worked_seconds()
            self._measured_at = time.monotonic()
            if change < 0:
                self.waited_until = self._measured_at
            self.open_waits += change
        for listener in self.listeners.copy():
            listener()
