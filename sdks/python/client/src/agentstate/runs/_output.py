"""The events of a run. The output before its last wait stays valid, so a replay must not append that again."""

from __future__ import annotations

import json
import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from ..streams._content import json_bytes
from ._journal import place_of
from ._missing_output import MissingOutput, offset_after_moves
from ._outbox import Item, Reports, is_refused_content
from ._routes import ClaimedRun
from ._run import RunEvent, valid_output
from ._scopes import Effect


def _number(text: str) -> float:
    return int(number) if (number := float(text)).is_integer() else number


def canonical_json(value: Any) -> str:
    """Equal values have the same text, whatever the order of their members and the notation of their numbers."""
    return json.dumps(json.loads(json_bytes(value), parse_float=_number), sort_keys=True)


@dataclass(eq=False, slots=True)
class _Event:
    message: Mapping[str, Any] | bytes
    item: Item | None = None
    """Set for the events of this attempt, which may not be committed yet."""
    is_kept: bool = False
    """Output of an earlier attempt that stays valid."""

    def parsed(self) -> Mapping[str, Any]:
        if isinstance(self.message, bytes):
            self.message = json.loads(self.message)
        return self.message


class Output:
    """Callers that change it hold the lock."""

    def __init__(self, reports: Reports) -> None:
        self.missing = MissingOutput()
        self._reports = reports
        self._all: list[_Event] = []
        self._step_of: Callable[[], str | None] = lambda: None
        self._unrepeated: dict[str, list[int]] = {}
        """The offsets of valid output that the handler has not repeated. By content, as branches can change order."""
        self._held: list[tuple[bytes, Sequence[Effect]]] | None = None
        """Other output, until the handler reaches its last wait. If it has not repeated everything by then, this output
        stands for the missing part, as the tokens of a model do. Otherwise, it is new."""
        self._last_places: set[str] = set()
        self._parallel_offset = math.inf
        """A parallel branch may repeat the output after this offset at any time."""
        self._restart_offset: int | None = None
        """Set until the ``restart`` is appended. Not before the handler acts, because it may call ``resume``."""

    @property
    def events(self) -> list[RunEvent]:
        messages = (event.parsed() for event in self._stored())
        return [RunEvent(one["type"], one.get("data"), at, one.get("step")) for at, one in enumerate(messages, 1)]

    @property
    def count(self) -> int:
        return len(self._stored())

    @property
    def is_holding(self) -> bool:
        return self._held is not None

    def begin(self, messages: Sequence[Mapping[str, Any]], claimed: ClaimedRun, notes: Sequence[Any]) -> None:
        self._all = [_Event(message) for message in messages]
        events = self.events
        last_wait = claimed.fields["last_wait"] or {"offset": 0}
        early = {question["id"] for question in claimed.questions if question.get("early")}
        marks = [event.offset for event in events if event.type == "waiting" and event.data["id"] not in early]
        offset = min(max([*marks, last_wait["offset"]]), len(events))
        if last_wait.get("place") and last_wait["offset"] >= offset:
            self._last_places.add(str(last_wait["place"]))
        for event in reversed(events[:offset]):
            if event.type != "waiting":
                break
            self._last_places.add(place_of("question", event.data["id"]))
        offset = offset_after_moves(events, offset)
        self._restart_offset = offset if claimed.fields["restart"] else None
        self._parallel_offset = next((note["offset"] for note in notes if note["type"] == "output"), math.inf)
        for event in reversed(valid_output(events)):
            if event.offset <= offset:
                self._all[event.offset - 1].is_kept = True
                self._unrepeated.setdefault(canonical_json(event.data), []).append(event.offset)
        self._held = [] if self._unrepeated else None

    def restart(self) -> None:
        if (offset := self._restart_offset) is not None:
            self._restart_offset = None
            self._append(json_bytes({"type": "restart", "data": {"offset": offset}}), is_output=False)

    def begin_parallel(self) -> Mapping[str, Any] | None:
        """The handler emits while a call is open. Returns a note for later attempts, the first time."""
        if self._parallel_offset < math.inf:
            return None
        self._parallel_offset = self.count
        return {"type": "output", "offset": self._parallel_offset}

    def is_repeated(self, data: Any, effects: Sequence[Effect]) -> bool:
        """Whether an earlier attempt has emitted this value. That event then counts as emitted."""
        if not self._unrepeated or not (same := self._unrepeated.get(text := canonical_json(data))):
            return False
        event = self._all[same.pop() - 1]
        for effect in effects:
            effect.output.append(event)
        if not same:
            del self._unrepeated[text]
        if not self._unrepeated:
            self.stop_holding()
        return True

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
        item = self._append(content, effects, is_awaited)
        if was_missing:
            self.missing.repetitions.add(self._all[-1])
        return item

    def add_question(self, id: str, data: Any) -> None:
        """The server appends this event itself."""
        self._all.append(_Event({"type": "waiting", "data": {"id": id, "data": data}}))

    def repeat(self, ranges: Sequence[Sequence[int]], effects: Sequence[Effect]) -> None:
        """Stands in for a function of ``once`` that is not called again."""
        for event in [event for first, last in ranges for event in self._all[first - 1 : last]]:
            message = event.parsed()
            if message["type"] != "output" or self.is_repeated(message.get("data"), effects):
                continue
            if not event.is_kept:
                self.emit(message.get("data"), self._step_of() or message.get("step"), effects, False)
                continue
            self._take_missing(message.get("data"))
            for effect in effects:
                effect.output.append(event)

    def ranges_of(self, effect: Effect) -> list[list[int]]:
        ranges: list[list[int]] = []
        offsets = {event: offset for offset, event in enumerate(self._stored(), 1)} if effect.output else {}
        for offset in (offsets[event] for event in effect.output if event in offsets):
            if ranges and ranges[-1][1] == offset - 1:
                ranges[-1][1] = offset
            else:
                ranges.append([offset, offset])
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
        if self.is_holding:
            return
        for text, offsets in [*self._unrepeated.items()]:
            self.missing.add(text, sum(offset <= self._parallel_offset for offset in offsets))
            offsets[:] = [offset for offset in offsets if offset > self._parallel_offset]
            if not offsets:
                del self._unrepeated[text]

    def release_held(self) -> None:
        """A new effect has ended, so the handler is on a new path, and the held output is new."""
        if held := self._held:
            self._held = []
            for content, effects in held:
                self._append(content, effects)

    def stop_holding(self) -> None:
        self.release_held()
        self._held = None

    def resume(self, kept: Sequence[RunEvent], step_of: Callable[[], str | None] | None) -> bool:
        """Returns whether it has appended events."""
        self._step_of = step_of or self._step_of
        self._held = None
        self._unrepeated.clear()
        self.missing.dismiss()
        offsets = {event.offset for event in kept}
        for offset, stored in enumerate(self._stored(), 1):
            stored.is_kept = offset in offsets
        return self._keep_only(kept)

    def _take_missing(self, data: Any) -> bool:
        """Returns whether the value was missing. The last one proves that the others were repetitions, too."""
        missing = self.missing
        was_missing = missing.is_expected and missing.take(canonical_json(data))
        if was_missing and missing.repetitions and not missing.is_expected:
            repeated = {offset for offset, event in enumerate(self._stored(), 1) if event in missing.repetitions}
            self._keep_only([event for event in valid_output(self.events) if event.offset not in repeated])
        return was_missing

    def _keep_only(self, kept: Sequence[RunEvent]) -> bool:
        """Voids all other output. Returns whether it has appended events."""
        events = self.events
        offsets = {event.offset for event in kept}
        voided = [event.offset for event in valid_output(events) if event.offset not in offsets]
        if not voided and self._restart_offset is None:
            return False
        offset = self._restart_offset = voided[0] - 1 if voided else len(events)
        self.restart()
        for event in kept:
            if event.offset > offset:
                self._append(json_bytes({"type": "output", "data": event.data, "step": event.step}))
        return True

    def _stored(self) -> list[_Event]:
        return [event for event in self._all if not (event.item and is_refused_content(event.item.error))]

    def _append(
        self, content: bytes, effects: Sequence[Effect] = (), is_awaited: bool = False, *, is_output: bool = True
    ) -> Item:
        item = self._reports.event(content, is_output=is_output, is_awaited=is_awaited)
        self._all.append(event := _Event(content, item))
        for effect in effects:
            effect.output.append(event)
        return item
