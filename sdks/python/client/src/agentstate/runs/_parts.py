"""The objects that the parts of an attempt share."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable
from dataclasses import dataclass

from ._callers import Callers
from ._driver import Driver
from ._journal import Journal
from ._outbox import Reports
from ._output import Output
from ._routes import ClaimedRun


@dataclass
class Parts:
    claimed: ClaimedRun
    driver: Driver
    callers: Callers
    journal: Journal
    output: Output
    reports: Reports
    warn: Callable[[str], None]
    lock: threading.RLock
    """Protects the state of all attempts of the worker. No function of a handler runs with it."""
    loop: asyncio.AbstractEventLoop | None
    """The event loop of the worker."""
