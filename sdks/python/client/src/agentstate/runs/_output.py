"""The events of a run. The output before its last wait stays valid, so a replay must not append that again."""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from ..streams._content import json_bytes
from ._activity import Effect, Scope, effects_of
from ._jobs import Flag
from ._outbox import Item, Reports, is_refused_content
from ._past import place_of
from ._routes import ClaimedRun
from ._run import RunEvent, valid_output

# Parallel branches have this long between two repeated events.
_CATCH_UP_SECONDS = 0.1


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


@dataclass
class _Replay:
    """Recognizes repeated output by its content, because parallel branches can change the order.

    Other output is held back. It is new, unless the handler reaches its last wait without having repeated everything:
    then it stands for the missing output, as the tokens of a model do.
    """

    places: set[str]
    earlier: dict[str, list[_Event]] = field(default_factory=dict)
    held: list[tuple[bytes, Scope | None]] = field(default_factory=list)
    variants: int | None = None
    """The number of held events when the handler reached the wait."""
    until: float = 0.0
    ended: Flag = field(default_factory=Flag)


class Output:
    def __init__(self, reports: Reports) -> None:
        self._reports = reports
        self._lock = reports.lock
        self._all: list[_Event] = []
        self._step_of: Callable[[], str | None] = lambda: None
        self._replay: _Replay | None = None
        self._restart_offset: int | None = None
        """Set until the ``restart`` is appended. Not before the handler acts, because it may call ``resume``."""

    @property
    def events(self) -> list[RunEvent]:
        messages = (event.parsed() for event in self._stored())
        return [RunEvent(one["type"], one.get("data"), at, one.get("step")) for at, one in enumerate(messages, 1)]

    @property
    def count(self) -> int:
        return len(self._stored())

    def begin(self, messages: Sequence[Mapping[str, Any]], claimed: ClaimedRun) -> None:
        self._all = [_Event(message) for message in messages]
        events, last_wait = self.events, claimed.fields["last_wait"] or {}
        last_question = max((event.offset for event in events if event.type == "waiting"), default=0)
        offset = min(max(last_question, last_wait.get("offset", 0)), len(events))
        replay = _Replay({last_wait.get("place", "")})
        for event in reversed(events[:offset]):
            if event.type != "waiting":
                break
            replay.places.add(place_of("question", event.data["id"]))
        for event in reversed(valid_output(events)):
            if event.offset <= offset:
                (kept := self._all[event.offset - 1]).is_kept = True
                replay.earlier.setdefault(canonical_json(event.data), []).append(kept)
        self._replay = replay if replay.earlier else None
        self._restart_offset = offset if claimed.fields["restart"] else None

    def restart(self) -> None:
        with self._lock:
            offset, self._restart_offset = self._restart_offset, None
            if offset is not None:
                self._append(json_bytes({"type": "restart", "data": {"offset": offset}}), is_output=False)

    def is_repeated(self, data: Any, scope: Scope | None) -> bool:
        """Whether an earlier attempt has emitted this value. That event then counts as emitted."""
        with self._lock:
            if not (replay := self._replay) or not (same := replay.earlier.get(text := canonical_json(data))):
                return False
            event = same.pop()
            for effect in effects_of(scope):
                effect.output.append(event)
            replay.until = time.monotonic() + _CATCH_UP_SECONDS
            if not same:
                del replay.earlier[text]
            if not replay.earlier:
                self.end_replay()
            return True

    def emit(self, data: Any, step: str | None, scope: Scope | None, is_awaited: bool) -> Item | None:
        """Returns ``None`` if the event is held back."""
        step = step or self._step_of()
        content = json_bytes({"type": "output", "data": data, **({"step": step} if step else {})})
        with self._lock:
            self.restart()
            if not self._replay:
                return self._append(content, scope, is_awaited)
            self._replay.held.append((content, scope))
            return None

    def repeat(self, ranges: Sequence[Sequence[int]], scope: Scope | None) -> None:
        """Stands in for a function of ``once`` that is not called again."""
        for event in [event for first, last in ranges for event in self._all[first - 1 : last]]:
            message = event.parsed()
            if message["type"] != "output" or self.is_repeated(message.get("data"), scope):
                continue
            if not event.is_kept:
                self.emit(message.get("data"), self._step_of() or message.get("step"), scope, False)
            for effect in effects_of(scope) if event.is_kept else ():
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

    async def reach(self, is_async: bool, places: Iterable[str]) -> None:
        """The handler has reached some waits. If one was its last, this returns when the replay is over."""
        with self._lock:
            if not (replay := self._replay) or replay.places.isdisjoint(places):
                return
            if replay.variants is None:
                replay.variants, replay.until = len(replay.held), time.monotonic() + _CATCH_UP_SECONDS
        while self._replay is replay and (seconds := replay.until - time.monotonic()) > 0:
            await replay.ended.wait(is_async, seconds)
        self.end_replay()

    def release_held(self) -> None:
        """A new effect has ended, so the handler is on a new path, and the held output is new."""
        with self._lock:
            if (replay := self._replay) and replay.variants is None:
                held, replay.held = replay.held, []
                for content, scope in held:
                    self._append(content, scope)
            else:
                self.end_replay()

    def end_replay(self) -> None:
        with self._lock:
            replay, self._replay = self._replay, None
            if replay:
                replay.ended.set()
                for content, scope in replay.held[replay.variants if replay.earlier else 0 :]:
                    self._append(content, scope)

    async def resume(self, is_async: bool, kept: Sequence[RunEvent], step_of: Callable[[], str | None] | None) -> None:
        with self._lock:
            self._step_of, self._replay = step_of or self._step_of, None
            events, offsets = self.events, {event.offset for event in kept}
            for offset, stored in enumerate(self._stored(), 1):
                stored.is_kept = offset in offsets
            voided = [event.offset for event in valid_output(events) if event.offset not in offsets]
            if not voided and self._restart_offset is None:
                return
            offset = self._restart_offset = voided[0] - 1 if voided else len(events)
            self.restart()
            for event in kept:
                if event.offset > offset:
                    self._append(json_bytes({"type": "output", "data": event.data, "step": event.step}))
        await self._reports.flush(is_async)

    def _stored(self) -> list[_Event]:
        return [event for event in self._all if not (event.item and is_refused_content(event.item.error))]

    def _append(
        self, content: bytes, scope: Scope | None = None, is_awaited: bool = False, *, is_output: bool = True
    ) -> Item:
        """The caller holds the lock."""
        item = self._reports.event(content, is_output=is_output, is_awaited=is_awaited)
        self._all.append(event := _Event(content, item))
        for effect in effects_of(scope):
            effect.output.append(event)
        return item
