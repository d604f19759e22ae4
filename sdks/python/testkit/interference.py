"""Conditions that a program or a network imposes on the calls of an adapter."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

# Only ends a test that hangs.
DEADLINE_SECONDS = 60


@contextmanager
def busy_default_executor() -> Iterator[None]:
    """Occupies the default executor of the running loop, as blocking tools do."""
    loop, finish = asyncio.get_running_loop(), threading.Event()
    loop.set_default_executor(ThreadPoolExecutor(1))
    tool = loop.run_in_executor(None, finish.wait, DEADLINE_SECONDS)
    try:
        yield
        assert not tool.done(), "the calls have waited for the default executor"
    finally:
        finish.set()
