"""Starts the branch of ``spawn`` in a task or a thread."""

from __future__ import annotations

import asyncio
import contextvars
import inspect
from collections.abc import Callable, Coroutine
from typing import Any

from ...._concurrency.per_loop import has_running_loop
from ...._concurrency.runtimes import result_of
from ....errors import ConfigurationError, RunFailed, RunInterrupted
from ..._jobs import Job
from ..parts import Parts
from ..scopes import Branch, Scope


def _is_uncancelled() -> bool:
    """Whether no code has cancelled the current task. Python 3.10 doesn't record that."""
    cancelling = getattr(asyncio.current_task(), "cancelling", None)
    return cancelling is not None and cancelling() == 0


def spawn(
    parts: Parts, function: Callable[[], Any] | Coroutine[Any, Any, Any], on_error: Callable[[BaseException], None]
) -> None:
    needs_loop = inspect.iscoroutinefunction(function) or isinstance(function, Coroutine)
    if not (callable(function) or needs_loop) or (needs_loop and not parts.loop):
        raise ConfigurationError("spawn needs a function; with an AsyncClient, it also takes a coroutine")
    effects = parts.driver.scopes.effects
    if (parts.driver.is_closed or effects) and isinstance(function, Coroutine):
        function.close()
    if parts.driver.is_closed:
        return
    if effects:
        problem = f"spawn is called within the function of step {effects[-1].name!r}, which a replay skips"
        raise parts.driver.fail(RunFailed(f"{problem}; call it outside that function"))

    async def run(is_async: bool) -> None:
        scope = Scope(branch=Branch())
        if is_async and (task := asyncio.current_task()):
            scope.cancel = lambda: task.get_loop().call_soon_threadsafe(task.cancel)
        with parts.driver.scopes.within(scope):
            try:
                await result_of(function if isinstance(function, Coroutine) else function())
            except asyncio.CancelledError as error:
                if (
                    is_async
                    and not isinstance(error, RunInterrupted)
                    and _is_uncancelled()
                    and not parts.driver.is_ending
                ):
                    failure = RuntimeError("a branch of spawn has awaited a cancelled task")
                    failure.__cause__ = error
                    on_error(failure)
            except BaseException as error:
                on_error(error)

    if needs_loop and parts.loop and not has_running_loop():
        parts.loop.call_soon_threadsafe(lambda: Job(True, run(True)), context=contextvars.copy_context())
    else:
        is_async = has_running_loop()
        Job(is_async, run(is_async))
