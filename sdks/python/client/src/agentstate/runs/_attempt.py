"""One call of a handler: its events, its results of ``once``, and its questions. Both clients share it."""

from __future__ import annotations

import asyncio
import json
import threading
from collections.abc import Callable, Sequence
from contextlib import AbstractAsyncContextManager
from typing import Any, Literal

from .._calls import json_of
from .._concurrency.runtimes import result_of
from ..errors import OnceInterruptedError, RunInterrupted
from ..lease import AsyncLease, Lease
from ..models import StoredObject
from ._format import RESULT, RunEvent, StoredRun, checked_name, event_of, valid_output
from ._jobs import Flag, each, holding
from ._store import Store

Reason = Literal["stopped", "shutdown", "lost", "ended"]
_REASONS: dict[Reason | None, str] = {
    None: "waits for an answer",
    "stopped": "was stopped",
    "shutdown": "moves to another worker, because this one stops",
    "lost": "has lost its lease",
    "ended": "has ended this attempt",
}


class Attempt:
    def __init__(self, store: Store, run: StoredRun, lease: Lease | AsyncLease) -> None:
        """``store`` is fenced by the lease."""
        self.run = run
        self.lease = lease
        self.store = store
        self.reason: Reason | None = None
        self.over = Flag(store.is_async)
        """Set when the handler has ended, or must end."""
        self.questions: dict[str, Any] = {}
        self.events: list[RunEvent] = []
        self.results: dict[str, Any] = {}
        """The bodies of the objects of ``once``, by their ids."""
        self._stream = store.ns.stream(run.events, lease=lease)
        self._is_first = not run.body["attempts"]
        self._needs_restart: bool = run.body["interrupted"]
        self._muted_until: set[str] = set()
        self._step_of: Callable[[], str | None] = lambda: None
        self._locks: dict[str, Any] = {}

    def interrupt(self, reason: Reason) -> None:
        self.reason = self.reason or reason
        self.over.set()

    def raise_if_interrupted(self) -> None:
        # After a pause of the process, the handler can run before the renewals notice the loss.
        if not self.lease.is_held or self.lease._held.remaining() <= 0:
            self.interrupt("lost")
        if self.reason or self.questions:
            raise RunInterrupted(f"run {self.run.id!r} {_REASONS[self.reason]}")

    async def open(self) -> None:
        """Creates the stream, or reads the events and results of earlier attempts."""
        await result_of(self._stream.create(content_type="application/json"))
        if self._is_first:
            return
        async for message in each(self._stream.read(live=False)):
            self.events.append(event_of(message, len(self.events) + 1))
        async for stored in each(self.store.ns.list(prefix=self.run.results, consistency="linearizable")):
            self.results[stored.id] = stored.body
        await self.announce()
        for before, event in zip([None, *self.events], self.events, strict=False):
            if event.type == "waiting":
                together = self._muted_until if before and before.type == "waiting" else set()
                self._muted_until = {*together, event.data["id"]}

    async def announce(self) -> None:
        """Appends the ``waiting`` events that the stream lacks."""
        known = {event.data["id"] for event in self.events if event.type == "waiting"}
        asked = [one for one in (*self.run.answers, *self.run.body["questions"]) if one["id"] not in known]
        await self._append(*({"type": "waiting", "data": {"id": one["id"], "data": one["data"]}} for one in asked))

    async def emit(self, data: Any, step: str | None) -> None:
        self.raise_if_interrupted()
        await self.restart()
        if not self._muted_until:
            step = step or self._step_of()
            await self._append({"type": "output", "data": data, **({"step": step} if step else {})})

    async def restart(self) -> None:
        """Voids the output after the last question. Not before the handler acts, because it may call ``resume``."""
        async with self._holding("restart"):
            if self._needs_restart:
                offset = max((event.offset for event in self.events if event.type == "waiting"), default=0)
                await self._append({"type": "restart", "data": {"offset": offset}})
                self._needs_restart = False

    async def resume(self, kept: Sequence[RunEvent], step_of: Callable[[], str | None] | None) -> None:
        self.raise_if_interrupted()
        self._step_of, self._muted_until = step_of or self._step_of, set()
        output, offsets = valid_output(self.events), {event.offset for event in kept}
        voided = [event.offset for event in output if event.offset not in offsets]
        if voided or self._needs_restart:
            offset = voided[0] - 1 if voided else len(self.events)
            again = [event for event in kept if event.offset > offset]
            repeated = ({"type": "output", "data": event.data, "step": event.step} for event in again)
            await self._append({"type": "restart", "data": {"offset": offset}}, *repeated)
            self._needs_restart = False

    async def once(self, name: str, function: Callable[[str], Any], repeat: bool) -> Any:
        key = self.run.once_key(checked_name("name of a step", name))
        id = self.run.results + key
        async with self._holding(key):
            self.raise_if_interrupted()
            await self.restart()
            if "value" not in self.results.get(id, {}):
                if not repeat:
                    if id in self.results:
                        raise OnceInterruptedError(name, key)
                    await self._store(id, {"name": name})
                    self.raise_if_interrupted()
                storing = self._store(id, {"name": name, "value": await result_of(function(key))})
                # The function has had its effect, so a cancellation must not drop its result.
                await (asyncio.shield(storing) if self.store.is_async else storing)
            return self.results[id]["value"]

    async def ask(self, question_id: str, data: Any) -> Any:
        for answer in self.run.answers:
            if answer["id"] == question_id:
                if question_id in self._muted_until:
                    self._muted_until = set()
                return answer["value"]
        self.questions.setdefault(checked_name("id of a question", question_id), json.loads(json_of(data)))
        self.raise_if_interrupted()

    def _holding(self, name: str) -> AbstractAsyncContextManager[None]:
        return holding(self._locks.setdefault(name, asyncio.Lock() if self.store.is_async else threading.Lock()))

    async def _store(self, id: str, body: dict[str, Any]) -> None:
        result = {"id": id, "type": RESULT, "tags": {"thread": self.run.thread}, "body": body}
        stored: StoredObject = await result_of(self.store.ns.put(result))
        self.results[id] = stored.body

    async def _append(self, *messages: dict[str, Any]) -> None:
        if len(messages) == 1:
            await result_of(self._stream.append(messages[0]))
        elif messages:
            await result_of(self._stream.append_all(messages))
        for message in messages:
            self.events.append(event_of(message, len(self.events) + 1))
