"""The objects that the parts of an attempt share."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable
from dataclasses import dataclass

from .._protocol.outbox import Reports
from .._protocol.routes import ClaimedRun
from .callers import Callers
from .driver import Driver
from .journal import Journal
from .output.output import Output
from .spans import Spans


@dataclass
class Parts:
    claimed: ClaimedRun
    driver: Driver
    callers: Callers
    journal: Journal
    output: Output
    reports: Reports
    spans: Spans
    warn: Callable[[str], None]
    report: Callable[[str, BaseException], None]
    """Passes an error to ``on_error``, or logs it with the problem. The caller doesn't hold the lock."""
    lock: threading.RLock
    """Protects the state of all attempts of the worker. No function of a handler runs with it."""
    loop: asyncio.AbstractEventLoop | None
    """The event loop of the worker."""
