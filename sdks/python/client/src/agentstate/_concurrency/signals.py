"""Recognizes the exceptions of signal handlers, which Python raises wherever the main thread happens to be.

A program's own ``TimeoutError`` for ``SIGALRM`` has the same class as that of a socket, but must never cause a retry.
"""

from __future__ import annotations

import signal
import traceback
from itertools import pairwise
from types import FrameType


def raise_if_from_signal(error: BaseException | None) -> None:
    """Raises the exception of a signal handler, if that is the error or has caused it."""
    while error is not None:
        codes = {getattr(signal.getsignal(number), "__code__", None) for number in range(1, signal.NSIG)}
        frames = [frame for frame, _ in traceback.walk_tb(error.__traceback__)]
        if any(frame.f_code in codes or _has_argument(frame, caller) for caller, frame in pairwise(frames)):
            raise error from None
        # httpcore2 removes the cause, but keeps it as an argument.
        error = error.__cause__ or next((one for one in error.args if isinstance(one, BaseException)), None)


def _has_argument(frame: FrameType, interrupted: FrameType) -> bool:
    """Finds a handler that is wrapped or no longer registered: it receives the frame that it interrupts."""
    values = (one for value in frame.f_locals.values() for one in (value if type(value) is tuple else [value]))
    return any(one is interrupted for one in values)
