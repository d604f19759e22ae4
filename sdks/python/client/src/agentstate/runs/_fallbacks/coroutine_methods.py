"""For programs of 0.2, in which the methods of ``AsyncRunContext`` are coroutine functions in every thread."""

from __future__ import annotations

import asyncio
import dis
import inspect
import sys
from collections.abc import Callable
from types import FrameType
from typing import Any, TypeVar

Method = TypeVar("Method", bound=Callable[..., Any])
_SUBMIT = "run_coroutine_threadsafe"


def coroutine_function(method: Method) -> Method:
    """Marks a method, so that ``unittest.mock`` replaces it with one that can be awaited."""
    if sys.version_info >= (3, 12):
        inspect.markcoroutinefunction(method)
    else:
        vars(method)["_is_coroutine"] = vars(asyncio.coroutines)["_is_coroutine"]
    return method


def is_submitted(caller: FrameType) -> bool:
    """Whether the frame's current call is the first argument of ``run_coroutine_threadsafe``, which refuses a value."""
    if _SUBMIT not in caller.f_code.co_names:
        return False
    # The number of values on the stack above that function.
    depth: int | None = None
    for instruction in dis.get_instructions(caller.f_code):
        if instruction.offset > caller.f_lasti:
            break
        if instruction.argval == _SUBMIT:
            depth = 0
        elif depth is not None and (depth or instruction.opname not in ("PUSH_NULL", "EXTENDED_ARG")):
            depth += dis.stack_effect(instruction.opcode, instruction.arg, jump=False)
            depth = depth if depth > 0 else None
    return depth == 1
