"""One call of a handler: its events, its results of ``once``, and its questions. Both clients share it."""

from __future__ import annotations

import asyncio
import hashlib
import json
import threading
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Literal

from .._calls import json_of
from .._concurrency.runtimes import result_of
from ..errors import ApiError, OnceInterruptedError, RunInterrupted
from ..streams._content import json_bytes
from ._jobs import Flag, holding
from ._outbox import Item, Outbox, Reports, is_refused_content
from ._routes import ClaimedRun
from ._run import RunEvent, checked_name, valid_output

Reason = Literal["stopped", "shutdown", "lost", "ended"]
_REASONS: dict[Reason | None, str] = {
    None: "waits for an answer",
    "stopped": "was stopped",
    "shutdown": "moves to another worker, because this one stops",
    "lost": "has lost its lease",
    "ended": "has ended this attempt",
}


class Attempt:
    def __init__(self, claimed: ClaimedRun, outbox: Outbox) -> None:
        self.claimed = claimed
        self.routes = outbox.routes
        self.reports = Reports(outbox, claimed, self.interrupt)
        self.reason: Reason | None = None
        self.over = Flag(self.routes.is_async)
        """Set when the handler has ended, or must end."""
        self.questions: dict[str, Any] = {}
        self.unreached: set[tuple[Literal["answer", "result"], str]] = set()
        """The stored answers and results that the handler has not requested yet."""
        self.has_lost_result = False
        """A quota has refused the result of an effect. Another attempt would repeat that effect."""
        self._messages: list[tuple[Mapping[str, Any], Item | None]] = []
        """The events of all attempts. Those of this one have an item, and may not be committed yet."""
        self._results: dict[str, Mapping[str, Any]] = {}
        self._needs_restart = claimed.needs_restart
        self._muted_until: set[str] = set()
        self._step_of: Callable[[], str | None] = lambda: None
        self._lock = outbox.lock
        self._once_locks: dict[str, Any] = {}

    @property
    def events(self) -> list[RunEvent]:
        kept = (message for message, item in self._messages if not (item and is_refused_content(item.error)))
        return [RunEvent(one["type"], one.get("data"), offset, one.get("step")) for offset, one in enumerate(kept, 1)]

    def interrupt(self, reason: Reason) -> None:
        self.reason = self.reason or reason
        self.over.set()

    def raise_if_interrupted(self) -> None:
        lease = self.claimed.lease
        # After a pause of the process, the handler can run before the renewals notice the loss.
        if not lease.is_held or lease._held.remaining() <= 0:
            self.interrupt("lost")
        if self.reason or self.questions:
            raise RunInterrupted(f"run {self.claimed.run.id!r} {_REASONS[self.reason]}")

    async def load(self) -> None:
        """Reads the events and results of earlier attempts. The claim usually has them all."""
        run, page = self.claimed.run, self.claimed.journal
        while True:
            self._messages += [(event, None) for event in page["events"]]
            self._results.update({result["name"]: result for result in page["results"]})
            if page["next"] is None or self.reason:
                break
            page = await self.routes.journal(run.id, page["next"])
        self.unreached.update(("answer", answer.id) for answer in run.answers)
        self.unreached.update(("result", name) for name in self._results)
        events = self.events
        for before, event in zip([None, *events], events, strict=False):
            if event.type == "waiting":
                together = self._muted_until if before and before.type == "waiting" else set()
                self._muted_until = {*together, event.data["id"]}

    async def emit(self, data: Any, step: str | None, wait: bool) -> None:
        item = self.buffer(data, step, is_awaited=wait)
        if item and (wait or not self.reports.has_room):
            await self.reports.stored(item)

    def buffer(self, data: Any, step: str | None, *, is_awaited: bool = False) -> Item | None:
        """Adds an ``output`` event to the next report, unless an earlier attempt has emitted it."""
        self.raise_if_interrupted()
        self.reports.raise_if_incomplete()
        self.restart()
        if self._muted_until:
            return None
        step = step or self._step_of()
        return self._append({"type": "output", "data": data, **({"step": step} if step else {})}, is_awaited)

    def restart(self) -> None:
        """Voids the output after the last question. Not before the handler acts, because it may call ``resume``."""
        with self._lock:
            if self._needs_restart:
                self._needs_restart = False
                offset = max((event.offset for event in self.events if event.type == "waiting"), default=0)
                self._append({"type": "restart", "data": {"offset": offset}})

    async def resume(self, kept: Sequence[RunEvent], step_of: Callable[[], str | None] | None) -> None:
        self.raise_if_interrupted()
        self._step_of, self._muted_until = step_of or self._step_of, set()
        with self._lock:
            events, offsets = self.events, {event.offset for event in kept}
            voided = [event.offset for event in valid_output(events) if event.offset not in offsets]
            if not voided and not self._needs_restart:
                return
            self._needs_restart = False
            offset = voided[0] - 1 if voided else len(events)
            self._append({"type": "restart", "data": {"offset": offset}})
            for event in kept:
                if event.offset > offset:
                    self._append({"type": "output", "data": event.data, "step": event.step})
        await self.reports.flush()

    async def once(self, name: str, function: Callable[[str], Any], repeat: bool) -> Any:
        named = f"{self.claimed.once_key}/{checked_name('name of a step', name)}"
        key, is_async = hashlib.sha256(named.encode()).hexdigest()[:32], self.routes.is_async
        async with holding(self._once_locks.setdefault(name, asyncio.Lock() if is_async else threading.Lock())):
            self.raise_if_interrupted()
            self.restart()
            self.unreached.discard(("result", name))
            if "value" not in self._results.get(name, {}):
                if not repeat:
                    if name in self._results:
                        raise OnceInterruptedError(name, key)
                    await self._save({"name": name})
                    self.raise_if_interrupted()
                await self._save({"name": name, "value": await result_of(function(key))})
            return self._results[name]["value"]

    async def ask(self, question_id: str, data: Any) -> Any:
        for answer in self.claimed.run.answers:
            if answer.id == question_id:
                self.unreached.discard(("answer", question_id))
                if question_id in self._muted_until:
                    self._muted_until = set()
                return answer.value
        self.questions.setdefault(checked_name("id of a question", question_id), json.loads(json_of(data)))
        self.raise_if_interrupted()

    async def _save(self, result: Mapping[str, Any]) -> None:
        content = json_of(result)
        item = self.reports.result(content)

        async def remember() -> None:
            try:
                await self.reports.stored(item)
            except ApiError as error:
                self.has_lost_result |= error.code == "quota_exceeded"
                raise
            # The handler gets the value as a later attempt will.
            self._results[result["name"]] = json.loads(content)

        # The function has had its effect, so a cancellation must not drop its result.
        await (asyncio.shield(remember()) if self.routes.is_async else remember())

    def _append(self, message: Mapping[str, Any], is_awaited: bool = False) -> Item:
        content = json_bytes(message)
        with self._lock:
            item = self.reports.event(content, is_output=message["type"] == "output", is_awaited=is_awaited)
            self._messages.append((message, item))
        return item
