"""Asks the questions of interrupts while a parallel node waits.

LangGraph returns interrupts at the end of their step, which such a node can delay for days.
"""

import asyncio
import logging
import threading
from collections.abc import Iterable
from contextlib import suppress
from contextvars import copy_context

from agentstate import AsyncRunContext, RunInterrupted
from agentstate.adapters import Section
from langgraph.types import Interrupt

from .._connection import result
from .._json import plain
from .position import position_of
from .thread import Thread

_LOG = logging.getLogger("agentstate")


class EarlyQuestions:
    def __init__(self, thread: Thread, attempt: Section) -> None:
        self._thread = thread
        self._attempt = attempt
        self._context = copy_context()
        self._loop = asyncio.get_running_loop() if isinstance(thread.run, AsyncRunContext) else None
        self._lock = threading.Lock()
        self._unasked: list[Interrupt] = []
        attempt.listeners.add(self._ask_if_waiting)

    def add(self, stored: Iterable[Interrupt]) -> None:
        with self._lock:
            self._unasked += stored
        self._ask_if_waiting()

    def take(self) -> list[Interrupt]:
        with self._lock:
            taken, self._unasked = self._unasked, []
        return taken

    def _ask_if_waiting(self) -> None:
        if self._attempt.open_waits and (interrupts := self.take()):
            with suppress(RunInterrupted):
                self._context.copy().run(self._start, interrupts)

    def _start(self, interrupts: list[Interrupt]) -> None:
        asking = self._ask(Section(), interrupts)
        if self._loop:
            asyncio.run_coroutine_threadsafe(asking, self._loop)
        else:
            # With a `Client`, the coroutine never suspends.
            threading.Thread(target=copy_context().run, args=(next, asking.__await__(), None), daemon=True).start()

    async def _ask(self, section: Section, interrupts: list[Interrupt]) -> None:
        """It ends with the suspension of the attempt. The next one gives the answers to the graph."""
        run = self._thread.run
        with section, suppress(RunInterrupted):
            try:
                ids = (await position_of(self._thread, await self._thread.state())).question_ids()
                values = {ids[one.id]: one.value for one in interrupts if one.id in ids}
                if questions := {id: plain(value) for id, value in values.items() if id not in run.answers}:
                    await result(run.ask_many(questions, suspend=True))
            except Exception as error:
                problem = "an interrupt becomes a question only at the end of its step"
                _LOG.warning("run %r in %r: %s: %r", run.id, run.namespace, problem, error)
