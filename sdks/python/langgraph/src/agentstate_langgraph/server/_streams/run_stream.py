"""The stream of one run, which ``runs.stream``, ``RemoteGraph`` and the hook of @langchain/langgraph-sdk read."""

from collections.abc import Collection, Iterator, Mapping
from typing import Any

from langchain_core.messages import AIMessageChunk

from .._json import jsonable, with_interrupts
from .record import Entry, Path

_TOOL_EVENTS = {
    "tool-started": ("on_tool_start", "input", "input"),
    "tool-output-delta": ("on_tool_event", "delta", "data"),
    "tool-finished": ("on_tool_end", "output", "output"),
    "tool-error": ("on_tool_error", "message", "error"),
}
"""By LangGraph's name of an event: the client's name, and the names of its payload in both."""

Part = tuple[str, Any]
"""The name of a server-sent event, and its data."""


class RunStream:
    def __init__(self, run_id: str, modes: Collection[str]) -> None:
        self._run_id = run_id
        self._modes = modes
        self._values: dict[Path, Any] = {}
        self._partial: dict[str, AIMessageChunk] = {}
        self._tool_names: dict[str, str] = {}

    def parts_of(self, entry: Entry) -> Iterator[Part]:
        modes, kind, data = self._modes, entry.kind, entry.data
        suffix = "".join(f"|{name}" for name in entry.path)
        if kind == "values":
            self._values[entry.path] = data
        if kind == "attempt":
            # A newer hook then returns to the last values. An older one needs the removals, and the next values.
            yield "metadata", {"run_id": self._run_id, "attempt": data["attempt"]}
        elif kind == "discard":
            self._partial.pop(data["id"], None)
            removal = {"type": "remove", "id": data["id"], "content": ""}
            if "messages-tuple" in modes:
                yield f"messages{suffix}", [removal, data["metadata"]]
            if "messages" in modes:
                yield "messages/complete", [removal]
        elif kind == "messages":
            if "messages-tuple" in modes:
                yield f"messages{suffix}", data
            if "messages" in modes:
                yield from self._accumulated(*data)
        elif kind == "interrupts":
            if "updates" in modes:
                yield f"updates{suffix}", {"__interrupt__": data}
            if "values" in modes and data:
                yield f"values{suffix}", with_interrupts(self._values.get(entry.path), data)
        elif kind == "end" and data["error"]:
            yield "error", data["error"]
        elif kind in modes:
            yield kind + suffix, self._tool_event(data) if kind == "tools" else data

    def _accumulated(self, message: Mapping[str, Any], metadata: Mapping[str, Any]) -> Iterator[Part]:
        """The mode ``messages`` repeats the whole message so far with each token."""
        id = message["id"]
        if id not in self._partial:
            yield "messages/metadata", {id: {"metadata": metadata}}
        if message["type"] != "AIMessageChunk":
            yield "messages/complete", [message]
            return
        chunk = AIMessageChunk(**message)
        whole = self._partial[id] = self._partial[id] + chunk if id in self._partial else chunk
        fields = jsonable(whole)
        del fields["tool_call_chunks"], fields["chunk_position"]
        yield "messages/partial", [{**fields, "type": "ai"}]

    def _tool_event(self, data: Mapping[str, Any]) -> dict[str, Any]:
        event, source, target = _TOOL_EVENTS[data["event"]]
        id = data["tool_call_id"]
        name = self._tool_names.setdefault(id, data.get("tool_name", ""))
        return {"event": event, "toolCallId": id, "name": name, target: data.get(source)}
