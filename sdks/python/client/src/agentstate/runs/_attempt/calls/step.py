"""The arguments of one call of ``once``, and the thread or task in which its function runs."""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

from ....errors import ConfigurationError
from ....options import StepRetry
from ..._fallbacks.thread_choice import may_be_wrong_thread, needs_loop
from ..._jobs import in_thread
from ..._run import checked_name
from .tries import checked_policy


@dataclass(eq=False)
class Step:
    name: str
    function: Callable[[str], Any]
    repeat: bool
    errors: Sequence[type[Exception]]
    thread: bool | None
    retry: StepRetry | None
    is_checkpoint: bool = False
    key: str | None = None
    """Replaces the idempotency key that follows from the run and the name."""
    record: Callable[[bool, Mapping[str, Any]], Awaitable[None]] | None = None
    """Takes ``is_async``, and stores the mark or the result in a ledger."""
    is_replayed: bool = False
    """The function only returns the outcome that a ledger has stored."""
    may_have_wrong_thread: bool = False
    """The function has raised an error that the default choice of its thread may have caused."""
    is_cancelled: bool = False
    _task: asyncio.Task[Any] | None = None
    """Set while the function is a coroutine."""

    def check(self) -> None:
        checked_name("name of a step", self.name)
        checked_policy(self.retry)
        is_list = isinstance(self.errors, (list, tuple))
        if not is_list or not all(isinstance(kind, type) and issubclass(kind, Exception) for kind in self.errors):
            raise ConfigurationError(f"errors is {self.errors!r}; use a list of exception classes")
        if self.thread is not None and type(self.thread) is not bool:
            raise ConfigurationError(f"thread is {self.thread!r}; use True or False")

    async def call(self, is_async: bool, key: str, loop: asyncio.AbstractEventLoop | None) -> Any:
        """``loop`` is that of the worker. It runs the coroutines of callers in threads."""
        if self.is_cancelled:
            raise asyncio.CancelledError
        if loop and not is_async and self.thread is False:
            return asyncio.run_coroutine_threadsafe(self.call(True, key, loop), loop).result()
        value = await self._call_from_loop(key) if is_async else self.function(key)
        if not inspect.isawaitable(value):
            return value
        if is_async:
            return await self._cancellable(value)
        return asyncio.run_coroutine_threadsafe(self._cancellable(value), loop).result() if loop else await value

    async def wait(self, is_async: bool, backoff: Awaitable[None]) -> None:
        """Waits between two tries. A cancellation ends that, like the function."""
        await (self._cancellable(backoff) if is_async else backoff)

    def cancel(self) -> None:
        """Cancels a coroutine once. A thread runs on, and its result is stored."""
        if (task := self._task) and not self.is_cancelled and not task.get_loop().is_closed():
            task.get_loop().call_soon_threadsafe(lambda: self._task and task.cancel())
        self.is_cancelled = True

    async def _cancellable(self, value: Awaitable[Any]) -> Any:
        self._task = asyncio.current_task()
        if self._task and self.is_cancelled:
            self.is_cancelled = False
            self.cancel()
        try:
            return await value
        finally:
            self._task = None

    async def _call_from_loop(self, key: str) -> Any:
        if inspect.iscoroutinefunction(self.function) or self.thread is False:
            return self.function(key)
        if self.thread is None and await needs_loop(self.function):
            return self.function(key)
        try:
            return await in_thread(partial(self.function, key))
        except Exception as error:
            self.may_have_wrong_thread = self.thread is None and may_be_wrong_thread(error)
            raise
