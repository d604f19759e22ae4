"""Chooses the thread for a plain function of ``once`` that lacks the option ``thread``.

Version 0.2 calls it in the event loop, and 0.3 in a thread, unless its own code uses asyncio or SQLite. Programs of
both must work, and the function must not be called twice, so this fallback reads the names in its code.
"""

from __future__ import annotations

import asyncio
import inspect
import sys
import sysconfig
import types
from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import partial
from typing import Any

from .._jobs import in_thread

THREAD_HINT = "This function of once ran in a thread. If it needs the thread of the event loop, pass thread=False"
# Their functions and objects work only in the thread of the event loop, or in the one that has created them.
_BOUND_MODULES = {"asyncio.events", "asyncio.tasks", "_asyncio", "sqlite3"}
_FUNCTIONS = (types.FunctionType, types.BuiltinFunctionType)
_NEEDS_LOOP = ("create_task", "ensure_future", "gather", "get_event_loop", "get_running_loop", "shield")
# Code with these names can expect a thread: it has its own loop, tests for one, or makes a blocking call of a run.
_THREAD_NAMES = {"run_until_complete", "new_event_loop", "Runner", "RuntimeError", "once", "ask", "call", "call_many"}
_LIBRARIES = tuple(sysconfig.get_path(name) for name in ("stdlib", "purelib", "platlib"))
_MAX_HELPERS = 32


async def needs_loop(function: Callable[[str], Any]) -> bool:
    names, values = _used_by(function)
    if _is_threadsafe(names):
        return False
    if any(map(_is_bound, values)):
        return True
    # A helper counts only if it would fail in a thread, where 0.3 calls it.
    _add_helpers(function, names, values)
    used = {id(value) for value in values}
    if _is_threadsafe(names) or names & _THREAD_NAMES or id(asyncio.run) in used:
        return False
    if any(id(getattr(asyncio, name)) in used for name in _NEEDS_LOOP):
        return True
    connections = [*filter(_is_usable, _connections_among(values))]
    return bool(connections) and not await in_thread(lambda: all(map(_is_usable, connections)))


def may_be_wrong_thread(error: BaseException) -> bool:
    """Whether the error has the class that asyncio or SQLite raises in another thread."""
    return type(error) in (RuntimeError, getattr(sys.modules.get("sqlite3"), "ProgrammingError", None))


def _used_by(function: Any, owners: Iterable[Any] = ()) -> tuple[set[str], list[Any]]:
    """Returns the names in a function's own code, and the values that they can refer to."""
    names, values = set[str](), [*owners]
    while isinstance(function, partial):
        values += [*function.args, *function.keywords.values()]
        function = function.func
    with suppress(Exception):
        used = inspect.getclosurevars(function)
        names.update(function.__code__.co_names)
        values += [*used.nonlocals.values(), *used.globals.values(), getattr(function, "__self__", None)]
        values += [vars(value)[name] for value in values for name in names if name in getattr(value, "__dict__", ())]
    return names, values


def _add_helpers(function: Any, names: set[str], values: list[Any]) -> None:
    """Adds the names and values of the program's plain functions and methods that a function refers to."""
    seen: set[object] = set()
    pending = [(value, [*names]) for value in values]
    for value, attributes in pending:
        methods = [vars(kind).get(name) for kind in type(value).__mro__ for name in attributes]
        for helper in [value, *methods]:
            if _is_helper(helper, function) and helper not in seen and len(seen) < _MAX_HELPERS:
                seen.add(helper)
                more_names, more_values = _used_by(helper, [value])
                names |= more_names
                values += more_values
                pending += [(more, [*more_names]) for more in more_values]


def _is_helper(value: Any, function: Any) -> bool:
    if type(value) is not types.FunctionType or inspect.iscoroutinefunction(value):
        return False
    return _package_of(value) == _package_of(function) or not (
        value.__code__.co_filename.startswith(_LIBRARIES) or _package_of(value) == "agentstate"
    )


def _package_of(function: Any) -> str:
    return str(getattr(function, "__module__", "")).partition(".")[0]


def _is_threadsafe(names: Iterable[str]) -> bool:
    return any(name.endswith("_threadsafe") for name in names)


def _is_bound(value: Any) -> bool:
    module = getattr(value if type(value) in _FUNCTIONS else type(value), "__module__", None)
    return value is asyncio or issubclass(type(value), asyncio.AbstractEventLoop) or module in _BOUND_MODULES


def _connections_among(values: list[Any]) -> list[Any]:
    if not (sqlite := sys.modules.get("sqlite3")):
        return []
    of_cursors = [value.connection for value in values if issubclass(type(value), sqlite.Cursor)]
    return of_cursors + [value for value in values if issubclass(type(value), sqlite.Connection)]


def _is_usable(connection: Any) -> bool:
    try:
        connection.cursor().close()
    except Exception:
        return False
    return True
