"""Calls a plain function of ``once`` for an ``AsyncClient``. A blocked event loop would renew no lease."""

from __future__ import annotations

import asyncio
import concurrent.futures
import inspect
import re
import types
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any

from ..errors import RunFailed
from ._jobs import Flag, start_thread

# Their functions and objects work only in the thread of the event loop, or in the one that has created them.
_BOUND_MODULES = {"asyncio.events", "asyncio.tasks", "_asyncio", "sqlite3"}
_FUNCTIONS = (types.FunctionType, types.BuiltinFunctionType)
_WRONG_THREAD = re.compile("no (running|current) event loop|same thread")


async def call_plain(function: Callable[[str], Any], key: str, fail: Callable[[Exception], Exception]) -> Any:
    """Unlike an executor, it has no limit of threads, and a hung function doesn't block the exit of the program."""
    if inspect.iscoroutinefunction(function) or _is_bound(function):
        return function(key)
    future, ended = concurrent.futures.Future[Any](), Flag()

    def run() -> None:
        try:
            future.set_result(function(key))
        except BaseException as error:
            future.set_exception(error)
        ended.set()

    start_thread(run)
    await ended.wait(True)
    if (error := future.exception()) and _WRONG_THREAD.search(str(error)):
        raise fail(RunFailed("a plain function of once runs in a thread; define this one with async def")) from error
    return future.result()


def _is_bound(function: Any) -> bool:
    """Whether the function's own code uses asyncio or SQLite, as ``lambda key: asyncio.gather(…)`` does."""
    values: list[Any] = []
    while isinstance(function, partial):
        values, function = [*values, *function.args, *function.keywords.values()], function.func
    with suppress(Exception):
        used, names = inspect.getclosurevars(function), function.__code__.co_names
        if any(name.endswith("_threadsafe") for name in names):
            return False
        values += [*used.nonlocals.values(), *used.globals.values(), getattr(function, "__self__", None)]
        values += [vars(one)[name] for one in values for name in names if name in getattr(one, "__dict__", ())]
    return any(
        one is asyncio
        or issubclass(type(one), asyncio.AbstractEventLoop)
        or getattr(one if type(one) in _FUNCTIONS else type(one), "__module__", None) in _BOUND_MODULES
        for one in values
    )
