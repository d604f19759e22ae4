"""Starts the branch of ``spawn`` in a task or a thread."""

from __future__ import annotations

import asyncio
import contextvars
import inspect
from collections.abc import Callable, Coroutine
from typing import Any

from ...._concurrency.per_loop import has_running_loop
from ...._concurrency.runtimes import result_of
from ....errors import ConfigurationError
from ..._jobs import Job
from ..parts import Parts
from ..scopes import Branch, Scope


def spawn(
    parts: Parts, function: Callable[[], Any] | Coroutine[Any, Any, Any], on_error: Callable[[BaseException], None]
) -> None:
    needs_loop = inspect.iscoroutinefunction(function) or isinstance(function, Coroutine)
    if not (callable(function) or needs_loop) or (needs_loop and not parts.loop):
        raise ConfigurationError("spawn needs a function; with an AsyncClient, it also takes a coroutine")
    if parts.driver.is_closed:
        if isinstance(function, Coroutine):
            function.close()
        return

    async def run(is_async: bool) -> None:
        scope = Scope(branch=Branch())
        if is_async and (task := asyncio.current_task()):
            scope.cancel = lambda: task.get_loop().call_soon_threadsafe(task.cancel)
        with parts.driver.scopes.within(scope):
            try:
                await result_of(function if isinstance(function, Coroutine) else function())
            except asyncio.CancelledError:
                pass
            except BaseException as error:
                on_error(error)

    if needs_loop and parts.loop and not has_running_loop():
        parts.loop.call_soon_threadsafe(lambda: Job(True, run(True)), context=contextvars.copy_context())
    else:
        is_async = has_running_loop()
        Job(is_async, run(is_async))
