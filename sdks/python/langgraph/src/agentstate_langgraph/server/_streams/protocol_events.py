"""The events of one run in the Agent Streaming Protocol, which the hook of @langchain/react reads."""

import time
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, NamedTuple

from .content_blocks import CLASSES, MessageEvents
from .record import Entry, Path


class Event(NamedTuple):
    method: str
    path: Path
    data: Any
    node: str | None = None

    @property
    def channel(self) -> str:
        if self.method == "custom" and self.data.get("name"):
            return f"custom:{self.data['name']}"
        return self.method.partition(".")[0]


class ProtocolEvents:
    def __init__(self, run_id: str, graph_id: str | None) -> None:
        self._run_id = run_id
        self._graph_id = graph_id
        self._messages: dict[str, tuple[MessageEvents, str | None]] = {}
        """The unfinished messages with their nodes."""
        self._subgraphs: dict[Path, bool] = {}
        """Whether each one is running."""
        self._interrupt_ids: set[str] = set()
        self._values: Any = None
        self._time_ms = 0

    def framed(self, entry: Entry) -> Iterator[tuple[Event, dict[str, Any]]]:
        """Yields each event with its JSON, which lacks only ``seq``."""
        self._time_ms = entry.time_ms or max(self._time_ms, int(time.time() * 1_000))
        for index, event in enumerate(self._events_of(entry)):
            # Clients drop an id that they have seen, and read the id of the run from this form.
            is_last = entry.kind == "end" and not event.path
            id = f"synth:{self._run_id}:" + ("end" if is_last else f"{entry.offset}.{index}")
            params = {"namespace": event.path, "timestamp": self._time_ms, "data": event.data}
            if event.node:
                params["node"] = event.node
            yield event, {"type": "event", "event_id": id, "method": event.method, "params": params}

    def _events_of(self, entry: Entry) -> Iterator[Event]:
        kind, path, data = entry.kind, entry.path, entry.data
        yield from self._start_subgraphs(path)
        if kind == "values" and not path:
            self._values = data
        if kind == "attempt":
            yield Event("lifecycle", (), {"event": "running", "graph_name": self._graph_id})
        elif kind == "discard":
            yield from self._discard([data["id"]])
        elif kind == "messages":
            yield from self._message(path, *data)
        elif kind == "message_end" and data in self._messages:
            yield from self._finish_message(path, data)
        elif kind == "updates":
            yield from (Event("updates", path, values, node) for node, values in data.items() if node != "__metadata__")
        elif kind == "custom":
            is_named = isinstance(data, Mapping) and data.keys() == {"name", "payload"}
            yield Event("custom", path, data if is_named else {"payload": data})
        elif kind in ("values", "tools", "tasks"):
            yield Event(kind, path, data)
        elif kind == "answered":
            yield Event("input.answered", (), {"interrupt_ids": data})
        elif kind == "interrupts":
            yield from self._requests(path, data)
        elif kind == "subgraph_end":
            yield from self._end_subgraphs([one for one in self._subgraphs if one[: len(path)] == path], data)
        elif kind == "end":
            yield from self._discard([*self._messages])
            yield from self._end_subgraphs([*self._subgraphs], data["outcome"])
            error = {"error": data["error"]["message"] or data["error"]["error"]} if data["error"] else {}
            yield Event("lifecycle", (), {"event": data["outcome"], "graph_name": self._graph_id, **error})

    def _discard(self, ids: list[str]) -> Iterator[Event]:
        """The protocol can't remove a message. But each hook drops one that was in the values, and no longer is."""
        for id in ids:
            self._messages.pop(id, None)
        if isinstance(self._values, Mapping) and isinstance(messages := self._values.get("messages"), list):
            stored = {one.get("id") for one in messages if isinstance(one, Mapping)}
            if blanks := [{"type": "ai", "id": id, "content": ""} for id in ids if id not in stored]:
                yield Event("values", (), {**self._values, "messages": [*messages, *blanks]})
                yield Event("values", (), self._values)

    def _start_subgraphs(self, path: Path) -> Iterator[Event]:
        for depth in range(1, len(path) + 1):
            if (inner := path[:depth]) not in self._subgraphs:
                self._subgraphs[inner] = True
                name, _, task = inner[-1].partition(":")
                yield Event("lifecycle", inner, {"event": "started", "graph_name": name, "trigger_call_id": task})

    def _end_subgraphs(self, paths: list[Path], outcome: str) -> Iterator[Event]:
        for path in reversed(paths):
            if self._subgraphs[path]:
                self._subgraphs[path] = False
                yield Event("lifecycle", path, {"event": outcome, "graph_name": path[-1].partition(":")[0]})

    def _message(self, path: Path, message: Mapping[str, Any], metadata: Mapping[str, Any]) -> Iterator[Event]:
        if message["type"] not in CLASSES:
            return
        id = message["id"]
        events, node = self._messages.setdefault(id, (MessageEvents(), metadata.get("langgraph_node")))
        # Parallel calls of models in one node differ only in `run_id`.
        yield from (Event("messages", path, {**data, "run_id": id}, node) for data in events.add(message))
        if message["type"] != "AIMessageChunk":
            yield from self._finish_message(path, id)

    def _finish_message(self, path: Path, id: str) -> Iterator[Event]:
        events, node = self._messages.pop(id)
        yield from (Event("messages", path, {**data, "run_id": id}, node) for data in events.finish())

    def _requests(self, path: Path, interrupts: Iterable[Mapping[str, Any]]) -> Iterator[Event]:
        """An interrupt occurs first in its own subgraph, and then in each graph around it."""
        for one in interrupts:
            if one["id"] not in self._interrupt_ids:
                self._interrupt_ids.add(one["id"])
                yield Event("input.requested", path, {"interrupt_id": one["id"], "payload": one["value"]})
