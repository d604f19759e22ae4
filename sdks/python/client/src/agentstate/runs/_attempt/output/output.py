"""The events of a run. The output before its last wait stays valid, so a replay must not append that again."""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Sequence
from itertools import takewhile
from typing import Any

from ....streams._content import json_bytes
from ..._protocol.outbox import Item, Reports
from ..._protocol.routes import ClaimedRun
from ..._run import RunEvent, valid_output
from ..journal import place_of
from ..scopes import Effect
from .event_log import EventLog, NewEvent
from .missing_output import MissingOutput, offset_after_moves
from .output_set import OutputSet


class Output:
    """Callers that change it hold the lock."""

    def __init__(self, reports: Reports) -> None:
        self.log = EventLog(reports)
        self.missing = MissingOutput()
        self._reports = reports
        self._step_of: Callable[[], str | None] = lambda: None
        self._kept = bytearray()
        """Has a 1 at the offset of each output of earlier attempts that stays valid."""
        self._unrepeated = OutputSet(self.log)
        """The part of it that the handler has not repeated yet."""
        self._held: list[tuple[bytes, Sequence[Effect]]] | None = None
        """Other output, until the handler reaches its last wait. If it has not repeated everything by then, this output
        stands for the missing part, as the tokens of a model do. Otherwise, it is new."""
        self._last_places: set[str] = set()
        self._parallel_offset = math.inf
        """A parallel branch may repeat the output after this offset at any time."""
        self._restart_offset: int | None = None
        """Set until the ``restart`` is appended. Not before the handler acts, because it may call ``resume``."""
        self._copies: dict[int, NewEvent] = {}
        """The copies of the events that a ``restart`` of this attempt has voided although they still count."""

    @property
    def is_holding(self) -> bool:
        return self._held is not None

    def begin(self, claimed: ClaimedRun, notes: Sequence[Any]) -> None:
        """Call it when ``log`` has the events of the earlier attempts."""
        log = self.log
        last_wait = claimed.fields["last_wait"] or {"offset": 0}
        early = {question["id"] for question in claimed.questions if question.get("early")}
        asked = {mark.offset: mark.data["id"] for mark in log.marks if mark.type == "waiting"}
        offset = min(max([*(at for at, id in asked.items() if id not in early), last_wait["offset"]]), log.count)
        if last_wait.get("place") and last_wait["offset"] >= offset:
            self._last_places.add(str(last_wait["place"]))
        for at in takewhile(asked.__contains__, range(offset, 0, -1)):
            self._last_places.add(place_of("question", asked[at]))
        discarded = [span for note in notes if note["type"] == "discard" for span in note["output"]]
        offset = offset_after_moves(log, offset, discarded)
        self._restart_offset = offset if claimed.fields["restart"] else None
        self._parallel_offset = next((note["offset"] for note in notes if note["type"] == "output"), math.inf)
        self._kept = log.valid_flags(log.count)[: offset + 1]
        self._unrepeated = OutputSet(log, self._kept)
        self._held = None if self._unrepeated.is_empty else []

    def restart(self) -> None:
        if (offset := self._restart_offset) is not None:
            self._restart_offset = None
            self._append(json_bytes({"type": "restart", "data": {"offset": offset}}), is_output=False)

    def begin_parallel(self) -> Mapping[str, Any] | None:
        """The handler emits while a call is open. Returns a note for later attempts, the first time."""
        if self._parallel_offset < math.inf:
            return None
        self._parallel_offset = self.log.count
        return {"type": "output", "offset": self._parallel_offset}

    def is_repeated(self, data: Any, effects: Sequence[Effect]) -> bool:
        """Whether an earlier attempt has emitted this value. That event then counts as emitted."""
        offset = self._unrepeated.take(data)
        if offset is not None:
            self._count_as_emitted(range(offset, offset + 1), effects)
        return offset is not None

    def emit(self, data: Any, step: str | None, effects: Sequence[Effect], is_awaited: bool) -> Item | None:
        """Returns ``None`` if the event is held back or repeated."""
        step = step or self._step_of()
        content = json_bytes({"type": "output", "data": data, **({"step": step} if step else {})})
        self.restart()
        if self._held is not None:
            self._held.append((content, effects))
            return None
        was_missing = self._take_missing(data)
        if was_missing and not self.missing.is_expected:
            return None
        event = self._append(content, effects, is_awaited)
        if was_missing:
            self.missing.repetitions.append(event)
        return event.item

    def add_question(self, id: str, data: Any) -> None:
        """The server appends this event itself."""
        self.log.add({"type": "waiting", "data": {"id": id, "data": data}})

    def repeat(self, ranges: Sequence[Sequence[int]], effects: Sequence[Effect]) -> None:
        """Stands in for a function of ``once`` that is not called again."""
        for first, last in ranges:
            offsets = range(first, last + 1)
            if taken := self._unrepeated.take_range(offsets):
                self._count_as_emitted(taken, effects)
            else:
                for event in self.log.slice(offsets):
                    self._repeat_event(event, effects)

    def ranges_of(self, effect: Effect) -> list[list[int]]:
        self.log.drop_refused()
        ranges: list[list[int]] = []
        for part in effect.output:
            first, last = (part[0], part[-1]) if isinstance(part, range) else (part.offset, part.offset)
            if ranges and ranges[-1][1] == first - 1:
                ranges[-1][1] = last
            elif first > 0:
                ranges.append([first, last])
        return ranges

    def reach(self, place: str) -> bool:
        """The handler has reached a wait. Returns whether that was its last one."""
        if place not in self._last_places:
            return False
        has_varied = bool(self._held)
        self._held = None
        self.missing.exclude_caller()
        if has_varied:
            self.missing.dismiss()
            self.pass_last_wait()
        return True

    def pass_last_wait(self) -> None:
        """From here on, output that equals an earlier event is new, unless a parallel branch has emitted that."""
        if not self.is_holding:
            self.missing.expect(self._unrepeated.split(self._parallel_offset))

    def release_held(self) -> None:
        """A new effect has ended, so the handler is on a new path, and the held output is new."""
        if held := self._held:
            self._held = []
            for content, effects in held:
                self._append(content, effects)

    def stop_holding(self) -> None:
        self.release_held()
        self._held = None

    def discard(self, failed: Effect, enclosing: Sequence[Effect]) -> list[list[int]]:
        """Voids the output of a function that has failed, also for the functions around it. Returns those events."""
        if self._held:
            self._held = [(content, effects) for content, effects in self._held if failed not in effects]
        offsets = self._offsets_of(failed)
        if not offsets:
            return []
        for offset in offsets:
            if copy := self._copies.get(offset):
                offsets.append(copy.offset)
            if offset < len(self._kept):
                self._kept[offset] = 0
        voided = {*offsets}
        for effect in enclosing:
            effect.output = [range(offset, offset + 1) for offset in self._offsets_of(effect) if offset not in voided]
        self.restart()
        self._keep_only([event for event in valid_output(self.log.all) if event.offset not in voided])
        return self.ranges_of(Effect(failed.name, failed.path, [range(offset, offset + 1) for offset in offsets]))

    def resume(self, kept: Sequence[RunEvent], step_of: Callable[[], str | None] | None) -> bool:
        """Returns whether it has appended events."""
        self._step_of = step_of or self._step_of
        self._held = None
        self._unrepeated = OutputSet(self.log)
        self.missing.dismiss()
        offsets = {event.offset for event in kept}
        self._kept = bytearray(offset in offsets for offset in range(self.log.count + 1))
        return self._keep_only(kept)

    def _offsets_of(self, effect: Effect) -> list[int]:
        return [offset for first, last in self.ranges_of(effect) for offset in range(first, last + 1)]

    def _repeat_event(self, event: RunEvent, effects: Sequence[Effect]) -> None:
        if event.type != "output" or self.is_repeated(event.data, effects):
            return
        if event.offset < len(self._kept) and self._kept[event.offset]:
            self._take_missing(event.data)
            for effect in effects:
                effect.output.append(range(event.offset, event.offset + 1))
        else:
            self.emit(event.data, self._step_of() or event.step, effects, False)

    def _count_as_emitted(self, offsets: range, effects: Sequence[Effect]) -> None:
        for effect in effects:
            effect.output.append(offsets)
        if self._unrepeated.is_empty:
            self.stop_holding()

    def _take_missing(self, data: Any) -> bool:
        """Returns whether the value was missing. The last one proves that the others were repetitions, too."""
        missing = self.missing
        was_missing = missing.take(data)
        if was_missing and missing.repetitions and not missing.is_expected:
            output = valid_output(self.log.all)
            repeated = {event.offset for event in missing.repetitions}
            self._keep_only([event for event in output if event.offset not in repeated])
        return was_missing

    def _keep_only(self, kept: Sequence[RunEvent]) -> bool:
        """Voids all other output. Returns whether it has appended events."""
        events = self.log.all
        offsets = {event.offset for event in kept}
        voided = [event.offset for event in valid_output(events) if event.offset not in offsets]
        if not voided and self._restart_offset is None:
            return False
        offset = self._restart_offset = voided[0] - 1 if voided else len(events)
        self.restart()
        for event in kept:
            if event.offset > offset:
                content = json_bytes({"type": "output", "data": event.data, "step": event.step})
                self._copies[event.offset] = self._append(content)
        return True

    def _append(
        self, content: bytes, effects: Sequence[Effect] = (), is_awaited: bool = False, *, is_output: bool = True
    ) -> NewEvent:
        event = self.log.add(content, self._reports.event(content, is_output=is_output, is_awaited=is_awaited))
        for effect in effects:
            effect.output.append(event)
        return event
