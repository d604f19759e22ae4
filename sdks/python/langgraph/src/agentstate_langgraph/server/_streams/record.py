"""The chunks of a graph as the output of its run; see FORMAT.md.

The record only grows. A later attempt doesn't void it with a ``restart``, because no client could follow that, but adds
an entry that names the messages to discard.
"""

import json
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, NamedTuple

from agentstate import RunEvent
from langchain_core.messages import AIMessageChunk

from ..._json import json_text
from .._json import jsonable

STEP = "langgraph"
"""Marks the entries among a run's output. The other events come from ``emit`` in the graph's own code."""
# Even if each character needs an escape of six bytes, a part is smaller than a request.
_PART_CHARACTERS = 100_000
_BLANK_CHUNK: Mapping[str, Any] = jsonable(AIMessageChunk(content=""))

Path = tuple[str, ...]


class Entry(NamedTuple):
    offset: int
    """That of its event in the run."""
    time_ms: int
    kind: str
    """A stream mode of LangGraph, or one of the further kinds in FORMAT.md."""
    path: Path
    """The namespace of its subgraph."""
    data: Any


class RecordWriter:
    def __init__(self, emit: Callable[[Any], None], last_number: int) -> None:
        self.earliest_ms = 0
        """Clients ignore entries that are older than their checkpoint, whose worker may have had a faster clock."""
        self._emit = emit
        self._number = last_number
        self._values: dict[Path, Mapping[str, Any]] = {}
        self._message_ids: set[str] = set()

    def add(self, kind: str, path: Path, data: Any) -> None:
        """Takes JSON. That of ``messages`` is a message and its metadata, which is only needed for a new message."""
        if kind == "values" and isinstance(data, dict):
            base = _base_of(self._values, path)
            self._values[path] = data
            kind, data = "changes", {key: _change(base, key, value) for key, value in data.items()}
        elif kind == "messages":
            data = [_without_blanks(data[0]), *([] if self.has_message(data[0]["id"]) else data[1:])]
            self._message_ids.add(data[0]["id"])
        entry = [max(int(time.time() * 1_000), self.earliest_ms), kind, path, data]
        text = json_text(entry)
        if len(text) <= _PART_CHARACTERS:
            return self._append(entry)
        for start in range(0, len(text), _PART_CHARACTERS):
            self._append([text[start : start + _PART_CHARACTERS], start, len(text)])

    def has_message(self, id: str | None) -> bool:
        return id in self._message_ids

    def _append(self, fields: Sequence[Any]) -> None:
        self._number += 1
        self._emit([self._number, *fields])


class RecordReader:
    """Restores the entries. It needs all events of the run, from the first one."""

    def __init__(self) -> None:
        self.last_number = 0
        self._time_ms = 0
        self._parts: list[str] = []
        self._values: dict[Path, Mapping[str, Any]] = {}
        self._metadata: dict[str, Any] = {}

    def entries_of(self, events: Iterable[RunEvent]) -> list[Entry]:
        return [entry for event in events if (entry := self.read(event))]

    def read(self, event: RunEvent) -> Entry | None:
        if event.type != "output":
            return None
        if event.step != STEP:
            return Entry(event.offset, self._time_ms, "custom", (), event.data)
        number, *fields = event.data
        # After an effect has failed, the SDK discards its output, and appends the other events again.
        if number <= self.last_number:
            return None
        self.last_number = number
        if isinstance(fields[0], str):
            text, start, length = fields
            self._parts = [*self._parts, text] if start else [text]
            if start + len(text) < length:
                return None
            fields, self._parts = json.loads("".join(self._parts)), []
        self._time_ms, kind, path, data = fields
        return self._restored(Entry(event.offset, self._time_ms, kind, tuple(path), data))

    def _restored(self, entry: Entry) -> Entry:
        if entry.kind == "attempt":
            self._values.clear()
        elif entry.kind == "changes":
            base = _base_of(self._values, entry.path)
            values = self._values[entry.path] = {key: _applied(base, key, one) for key, one in entry.data.items()}
            return entry._replace(kind="values", data=values)
        elif entry.kind == "messages":
            message, *metadata = entry.data
            if metadata:
                self._metadata[message["id"]] = metadata[0]
            whole = message if "type" in message else {**_BLANK_CHUNK, **message}
            return entry._replace(data=[whole, self._metadata[message["id"]]])
        return entry


def _without_blanks(message: Mapping[str, Any]) -> Mapping[str, Any]:
    """Most fields of a token are empty."""
    if message["type"] != _BLANK_CHUNK["type"]:
        return message
    blank = _BLANK_CHUNK
    return {name: value for name, value in message.items() if name == "id" or value != blank.get(name, blank)}


def _base_of(values: Mapping[Path, Mapping[str, Any]], path: Path) -> Mapping[str, Any]:
    """A subgraph usually begins with values of the root graph."""
    return values.get(path) or values.get((), {})


def _change(base: Mapping[str, Any], key: str, value: Any) -> list[Any]:
    """Without this, each step would store the whole conversation again."""
    before = base.get(key)
    if isinstance(before, list) and isinstance(value, list) and _is_same(before, value[: len(before)]):
        return [len(before), value[len(before) :]]
    return [] if key in base and _is_same(before, value) else [value]


def _is_same(one: Any, other: Any) -> bool:
    """In Python, 1 equals ``True``."""
    return bool(one == other) and json_text(one) == json_text(other)


def _applied(base: Mapping[str, Any], key: str, change: Sequence[Any]) -> Any:
    if len(change) == 2:
        return base[key][: change[0]] + change[1]
    return change[0] if change else base[key]
