"""Sends the events, results and ends of a worker's runs in one namespace in shared requests.

Any thread can add items, also with ``AsyncClient``. One lock protects all outboxes of a worker and their reports.
"""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext
from typing import Any, Literal

from ..._calls import json_of
from ..._retries.attempts import backoff, is_transient
from ...errors import ApiError, api_error
from .._jobs import Flag, Job, Timers
from .gate import Gate
from .clock import RunClock
from .routes import ClaimedRun, Routes
from .try_log import TryLog

# The longest time that output waits for other output, if no handler waits for it.
_LINGER_SECONDS = 0.045
# Such a request fits into the server's allowance, whatever its limit is.
_REQUEST_BYTES = 196_608
# The least room that a report and its items take. The server also limits their numbers.
_REPORT_BYTES = 256
_LEAST_BYTES = {"results": 64, "starts": 1_024}
_REQUESTS_IN_FLIGHT = 4
# Above this size of a run's unsent output, ``emit`` waits even with ``wait=False``.
_BUFFER_BYTES = 1_048_576
_MAX_BACKOFF_STEPS = 4
_CUT_OFF = "the attempt has ended before this function"

Field = Literal["events", "results", "starts", "progress", "stay", "take", "end", "tries"]


def is_refused_content(error: BaseException | None) -> bool:
    """Whether the server has refused a value, for its size or form or because of a quota."""
    return isinstance(error, ApiError) and (error.status in (400, 413) or error.code == "quota_exceeded")


class Item:
    """An event, a result, a take or an end. With the field ``tries``, it stands for a report that has only those."""

    __slots__ = ("error", "field", "is_awaited", "is_settled", "json", "messages", "needs_output", "settled", "size")

    def __init__(self, field: Field, json: bytes, *, needs_output: bool, is_awaited: bool = True) -> None:
        self.field = field
        self.json = json
        self.size = max(len(json) + 1, _LEAST_BYTES.get(field, 0))
        self.needs_output = needs_output
        """It must not be stored behind a gap in the output."""
        self.is_awaited = is_awaited
        self.is_settled = False
        self.error: Exception | None = None
        self.messages: Sequence[Mapping[str, Any]] = ()
        """The response to a take."""
        self.settled: Flag | None = None
        """Created by the first wait, because most tokens have none."""

    def settle(self, error: Exception | None) -> None:
        self.is_settled, self.error, self.json = True, error, b""
        if self.settled:
            self.settled.set()


class Reports:
    """The items of one attempt. At most one report is in flight, so they are committed in order."""

    def __init__(
        self, outbox: Outbox, claimed: ClaimedRun, interrupt: Callable[[Literal["stopped", "lost"]], None]
    ) -> None:
        self.lease = claimed.lease
        self.lock = outbox.lock
        self.together = outbox.together
        self.refusals: list[Exception] = []
        self.clock = RunClock()
        self.clock.follow(claimed.fields.get("test_clock_ms"))
        self.tries = TryLog(outbox.lock, bool(claimed.fields.get("timeline")))
        self.is_urgent = False
        self.is_held_back = False
        """The last accepted report has left the run idle, because its namespace has reached ``max_running``."""
        self.suspects = 0
        """The number of the next items that are sent one by one, to find the one that the server has refused."""
        self.failure: Exception | None = None
        """The error after which nothing more is sent."""
        self._gap: Exception | None = None
        """The refusal of output that no handler waits for."""
        self._outbox = outbox
        self._interrupt = interrupt
        self._head = b'"run":%b,"token":%d' % (json_of(claimed.run.id), claimed.lease.token)
        self._seq = 0
        self._waiting: deque[Item] = deque()
        self._waiting_bytes = 0
        self._sent: list[Item] = []
        self._last: Item | None = None
        self._has_output = False
        self._callbacks: list[tuple[Sequence[Item], Callable[[], None]]] = []

    @property
    def is_ready(self) -> bool:
        return not self._sent and bool(self._waiting)

    @property
    def has_room(self) -> bool:
        return self._waiting_bytes <= _BUFFER_BYTES

    def raise_if_incomplete(self) -> None:
        """Raises the error of earlier output that no handler has waited for."""
        if self._gap:
            raise self._gap

    def event(self, json: bytes, *, is_output: bool, is_awaited: bool) -> Item:
        """The first output goes at once, because a user waits for it."""
        is_urgent = is_awaited or (is_output and not self._has_output) or not self.has_room
        self._has_output |= is_output
        return self._add(Item("events", json, needs_output=True, is_awaited=is_awaited), is_urgent)

    def result(self, json: bytes) -> Item:
        return self._add(Item("results", json, needs_output=False), True)

    def start(self, json: bytes) -> Item:
        return self._add(Item("starts", json, needs_output=False), True)

    def stay(self, stay: Mapping[str, Any]) -> Item:
        return self._add(Item("stay", json_of(stay), needs_output=True), True)

    def take_messages(self, take: Mapping[str, Any]) -> Item:
        return self._add(Item("take", json_of(take), needs_output=True), True)

    def progress(self) -> None:
        self._add(Item("progress", b"true", needs_output=False), True)

    def end(self, end: Mapping[str, Any]) -> Item:
        self.tries.end_all(None if end["type"] == "wait" else _CUT_OFF)
        return self._add(Item("end", json_of(end), needs_output=end["type"] in ("done", "wait")), True)

    async def stored(self, is_async: bool, *items: Item) -> None:
        """Waits for the commit of some items, or raises the first error."""
        for item in items:
            await self._settled(is_async, item)
            if item.error:
                raise item.error

    def store(self, add: Callable[[], Sequence[Item] | None], on_end: Callable[[Exception | None], None]) -> None:
        """Like ``stored``, with a callback, for callers that hold the lock. If ``add`` returns ``None``, it flushes."""
        try:
            with self.together():
                items = add()
        except Exception as error:
            return on_end(error)

        def end() -> None:
            on_end(self._gap if items is None else next((item.error for item in items if item.error), None))

        awaited = [self._last] if items is None and self._last else items or []
        if all(item.is_settled for item in awaited):
            return end()
        self._callbacks.append((awaited, end))
        if self._waiting:
            self._outbox.schedule(self, True)

    def call_back(self) -> None:
        callbacks = self._callbacks
        self._callbacks = []
        for items, callback in callbacks:
            if all(item.is_settled for item in items):
                callback()
            else:
                self._callbacks.append((items, callback))

    async def flush(self, is_async: bool) -> None:
        if self._last:
            await self._settled(is_async, self._last)
        self.raise_if_incomplete()

    def take(self, room: int, must_fit: bool) -> bytes | None:
        """Returns the next report; ``None`` if its first item needs more room."""
        waiting, sent = self._waiting, self._sent
        fields: dict[Field, list[bytes]] = {}
        tries = self.tries.take()
        # The server lists a result without a try, and no report follows an end. So no item may overtake a try.
        if self.tries.has_rest and waiting and waiting[0].field != "tries":
            waiting.appendleft(Item("tries", b"", needs_output=False))
            self._waiting_bytes += waiting[0].size
        # The tries of a request's first report need no room, so they never split it.
        room -= len(tries) if must_fit else 0
        while waiting and not (sent and self.suspects) and (waiting[0].size <= room or not (sent or must_fit)):
            sent.append(item := waiting.popleft())
            room -= item.size
            self._waiting_bytes -= item.size
            if item.field == "tries":
                break
            fields.setdefault(item.field, []).append(item.json)
            # The server applies these last. A stay appends the events of its questions, and a report has one take.
            if item.field in ("stay", "take"):
                break
        if not sent:
            return None
        self.is_urgent = self.is_urgent and bool(waiting)
        report = b'{%b,"seq":%d' % (self._head, self._seq)
        for field, items in fields.items():
            form = b',"%b":%b' if field in ("progress", "stay", "take", "end") else b',"%b":[%b]'
            report += form % (field.encode(), b",".join(items))
        return report + tries + b"}"

    @property
    def sent_bytes(self) -> int:
        return sum(item.size for item in self._sent)

    def accepted(self, response: Mapping[str, Any]) -> None:
        self.is_held_back = response.get("held_back", False)
        self._seq += 1
        self.tries.accepted()
        for item in self._returned():
            if item.field == "take":
                item.messages = response.get("messages", ())
            item.settle(None)
        if response.get("stopping"):
            self._interrupt("stopped")

    def refused(self, error: Exception, is_certain: bool) -> None:
        """``is_certain``: the error belongs to this report, and not to another one of its request."""
        items = self._returned()
        if not is_refused_content(error):
            self.failure = error
            self._interrupt("lost")
            items += self._waiting
            self._waiting.clear()
            self._reject(items, error)
        elif items[0].field == "tries" and is_certain:
            self.tries.drop()
        elif len(items) == 1 and is_certain and not self.tries.withhold():
            self._reject(items, error)
        else:
            self._waiting.extendleft(reversed(items))
            self.suspects, self.is_urgent = len(items), True
        self._waiting_bytes = sum(item.size for item in self._waiting)

    def _returned(self) -> list[Item]:
        sent, self._sent = self._sent, []
        self.suspects = max(0, self.suspects - 1)
        return sent

    def _reject(self, items: list[Item], error: Exception) -> None:
        self.refusals.append(error)
        if not all(item.is_awaited for item in items):
            self._gap = error
            items += [item for item in self._waiting if item.needs_output]
            self._waiting = deque(item for item in self._waiting if not item.needs_output)
        for item in items:
            item.settle(error)

    def _add(self, item: Item, is_urgent: bool) -> Item:
        with self._outbox.lock:
            if error := self.failure or (self._gap if item.needs_output else None):
                raise error
            self._waiting.append(item)
            self._waiting_bytes += item.size
            self._last = item
            self._outbox.schedule(self, is_urgent)
        return item

    async def _settled(self, is_async: bool, item: Item) -> None:
        with self._outbox.lock:
            if item.is_settled:
                return
            if self._waiting:
                self._outbox.schedule(self, True)
            settled = item.settled = item.settled or Flag()
        await settled.wait(is_async)


class Outbox:
    def __init__(self, routes: Routes, ending: Flag, lock: threading.RLock, timers: Timers, gate: Gate | None) -> None:
        """After ``ending`` is set, a failed request is not repeated. The outboxes of a pool share a gate."""
        self.routes = routes
        self.lock = lock
        self._ending = ending
        self.timers = timers
        self._gate = gate
        self._pending: dict[Reports, None] = {}
        """The attempts with items that are not sent yet, in the order of their turns."""
        self._requests = 0
        self._groups = 0
        self._is_lingering = False
        self._is_scheduled = False

    def schedule(self, reports: Reports, is_urgent: bool) -> None:
        """The caller holds the lock."""
        self._pending[reports] = None
        reports.is_urgent |= is_urgent
        if not is_urgent and not self._is_lingering:
            self._is_lingering = True
            self.timers.call_later(_LINGER_SECONDS, self._on_lingered)
        elif is_urgent and not self._is_scheduled:
            # The calls of one iteration of the event loop share a request.
            self._is_scheduled = True
            if not self._groups:
                self.timers.call_soon(self._send_urgent)

    @contextmanager
    def together(self) -> Iterator[None]:
        """The items that a block adds share a request. The caller holds the lock."""
        was_scheduled = self._is_scheduled
        self._groups += 1
        try:
            yield
        finally:
            self._groups -= 1
            if self._is_scheduled and not was_scheduled and not self._groups:
                self.timers.call_soon(self._send_urgent)

    def _on_lingered(self) -> None:
        with self.lock:
            self._is_lingering = False
            for reports in self._pending:
                reports.is_urgent = True
            self._send_urgent()

    def _send_urgent(self) -> None:
        with self.lock:
            self._is_scheduled = False
            while self._requests < _REQUESTS_IN_FLIGHT and any(one.is_urgent and one.is_ready for one in self._pending):
                self._requests += 1
                self._start(self._take())

    def _take(self) -> dict[Reports, bytes]:
        """Takes the reports of one request. Output that can still wait stays: each report wakes the run's readers."""
        taken: dict[Reports, bytes] = {}
        room = _REQUEST_BYTES
        for reports in [one for one in self._pending if one.is_urgent and one.is_ready]:
            is_alone = reports.suspects > 0
            if (is_alone and taken) or (json := reports.take(room, bool(taken))) is None:
                continue
            taken[reports] = json
            del self._pending[reports]
            room -= max(len(json), reports.sent_bytes, _REPORT_BYTES)
            if is_alone or room <= 0:
                break
        return taken

    def _start(self, taken: Mapping[Reports, bytes]) -> None:
        is_sent = False

        async def send() -> None:
            nonlocal is_sent
            try:
                async with self._gate.place() if self._gate else nullcontext():
                    outcome: Sequence[dict[str, Any]] | Exception = await self._deliver(taken)
            except Exception as error:
                outcome = error
            is_sent = True
            self._settle([*taken], outcome)

        def on_end() -> None:
            # At its end, ``asyncio.run`` cancels all tasks at once. The turns then still hand over their runs.
            if not is_sent and self.routes.is_async:
                self._start(taken)

        Job(self.routes.is_async, send(), on_end)

    async def _deliver(self, taken: Mapping[Reports, bytes]) -> Sequence[dict[str, Any]]:
        """A failed request may have been applied, so it is repeated unchanged while one of its runs has its lease."""
        failures = 0
        while True:
            try:
                return await self.routes.report([*taken.values()])
            except Exception as error:
                if not is_transient(error) or not any(reports.lease.is_held for reports in taken):
                    raise
                failures = min(failures + 1, _MAX_BACKOFF_STEPS)
                if await self._ending.wait(self.routes.is_async, backoff(failures, self.routes.reconnects)):
                    raise

    def _settle(self, senders: Sequence[Reports], outcome: Sequence[dict[str, Any]] | Exception) -> None:
        with self.lock:
            for at, reports in enumerate(senders):
                if isinstance(outcome, Exception):
                    reports.refused(outcome, len(senders) == 1)
                elif outcome[at]["status"] == 200:
                    reports.clock.follow(outcome[at].get("test_clock_ms"))
                    reports.accepted(outcome[at])
                else:
                    reports.refused(api_error(outcome[at]), True)
                if reports.is_ready:
                    self.schedule(reports, False)
                else:
                    self._pending.pop(reports, None)
            self._requests -= 1
            with self.together():
                for reports in senders:
                    reports.call_back()
            self._send_urgent()
