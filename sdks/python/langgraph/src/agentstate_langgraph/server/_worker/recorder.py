"""Records the chunks of one attempt, and tells readers which messages of failed work to discard."""

from collections.abc import Collection, Mapping
from contextlib import suppress
from datetime import datetime
from typing import Any, NamedTuple
from uuid import UUID

from agentstate import AsyncRunContext
from langchain_core.messages import AIMessageChunk, BaseMessage
from langgraph.channels import UntrackedValue
from langgraph.config import get_stream_writer
from langgraph.types import StateSnapshot

from ..._serving.closing import messages_in
from ..._serving.execution import AttemptCallbacks
from ..._serving.position import position_of
from ..._serving.tasks import step_of
from ..._serving.thread import Thread
from .._json import address_of, jsonable, visible_metadata
from .._streams.record import STEP, Path, RecordReader, RecordWriter

# A later attempt emits these again, so a checkpoint need not wait for them.
_REPEATED_KINDS = ("attempt", "values")


class _ModelEnd(NamedTuple):
    """Passes through the graph's stream, to stay behind the tokens of its message."""

    message_id: str
    has_failed: bool


class _Streamed(NamedTuple):
    path: Path
    metadata: Mapping[str, Any]


class Recorder(AttemptCallbacks):
    def __init__(self, run: AsyncRunContext, modes: Collection[str], *, has_subgraphs: bool) -> None:
        self.interrupts: list[tuple[Path, Any]] = []
        """Those of the last call of the graph. They are recorded at the end, because a stored answer may follow."""
        self._run = run
        self._modes = {"values", *("messages" if mode == "messages-tuple" else mode for mode in modes)}
        self._has_subgraphs = has_subgraphs
        reader = RecordReader()
        self._earlier = reader.entries_of(run.output)
        self._writer = RecordWriter(lambda data: run.emit_nowait(data, step=STEP), reader.last_number)
        self._needs_flush = False
        self._untracked: set[str] = set()
        self._subgraphs: set[Path] = set()
        self._streamed: dict[str, _Streamed] = {}
        self._message_ids: dict[UUID, str] = {}
        """By the calls of models."""

    @property
    def graph_options(self) -> dict[str, Any]:
        modes = self._modes - {"events"} | {"updates", "checkpoints"}
        if "messages" in modes:
            modes.add("custom")
        if self._has_subgraphs:
            modes.add("tasks")
        return {"stream_mode": [*modes], "subgraphs": self._has_subgraphs}

    async def begin(self) -> None:
        await self._run.resume(self._run.output)
        self.add("attempt", {"attempt": 1 + sum(entry.kind == "attempt" for entry in self._earlier)})

    async def continue_from(self, thread: Thread, state: StateSnapshot) -> None:
        """Discards the messages that the graph writes again, and replaces those whose last tokens were lost."""
        self._untracked = {name for name, one in thread.graph.channels.items() if isinstance(one, UntrackedValue)}
        if state.created_at:
            self._writer.earliest_ms = int(datetime.fromisoformat(state.created_at).timestamp() * 1_000) + 1
        shown: dict[str, _Streamed] = {}
        complete = set()
        for entry in self._earlier:
            if entry.kind == "messages":
                shown[entry.data[0]["id"]] = _Streamed(entry.path, entry.data[1])
                if entry.data[0]["type"] != "AIMessageChunk":
                    complete.add(entry.data[0]["id"])
            elif entry.kind == "message_end":
                complete.add(entry.data)
            elif entry.kind == "discard":
                shown.pop(entry.data["id"], None)
        position = await position_of(thread, state) if shown and state.metadata else None
        stored = {message.id: message for message in messages_in(state.values) if isinstance(message, BaseMessage)}
        for id, streamed in shown.items():
            if id in complete and position and not await position.is_unfinished(step_of(streamed.metadata) or ""):
                continue
            self.add("discard", {"id": id, "metadata": streamed.metadata}, streamed.path)
            if id in stored:
                self.add("messages", [jsonable(stored[id]), streamed.metadata], streamed.path)

    def add(self, kind: str, data: Any, path: Path = ()) -> None:
        self._needs_flush |= kind not in _REPEATED_KINDS
        self._writer.add(kind, path, data)

    async def flush(self) -> None:
        if self._needs_flush:
            await self._run.flush()

    def take(self, path: Path, mode: str, chunk: Any) -> None:
        if path and path not in self._subgraphs:
            self._subgraphs.update(path[:depth] for depth in range(1, len(path) + 1))
        if mode == "messages":
            self._add_message(path, *chunk)
        elif isinstance(chunk, _ModelEnd):
            self._end_message(chunk)
        elif mode in ("values", "updates") and isinstance(chunk, Mapping) and "__interrupt__" in chunk:
            if mode == "updates":
                self.interrupts.append((path, jsonable(chunk["__interrupt__"])))
        elif mode in self._modes:
            self.add(mode, jsonable(self._visible(mode, chunk)), path)
        if mode == "tasks" and "result" in chunk:
            inner = (*path, f"{chunk['name']}:{chunk['id']}")
            if inner in self._subgraphs and not chunk["interrupts"]:
                self.add("subgraph_end", "failed" if chunk["error"] else "completed", inner)

    def add_interrupts(self) -> None:
        for path, interrupts in self.interrupts:
            self.add("interrupts", interrupts, path)

    def on_llm_new_token(self, token: Any, *, run_id: UUID, chunk: Any = None, **_: Any) -> None:
        if id := getattr(getattr(chunk, "message", None), "id", None):
            self._message_ids[run_id] = id

    def on_llm_end(self, *_: Any, run_id: UUID, **__: Any) -> None:
        self._announce_end(run_id, has_failed=False)

    def on_llm_error(self, error: BaseException, *, run_id: UUID, **_: Any) -> None:
        """The node may try again, or use a fallback."""
        if isinstance(error, Exception):
            self._announce_end(run_id, has_failed=True)

    def _announce_end(self, call: UUID, *, has_failed: bool) -> None:
        if (id := self._message_ids.pop(call, None)) and "messages" in self._modes:
            # A thread without the node's context has no writer. Clients then complete the message from the values.
            with suppress(RuntimeError):
                get_stream_writer()(_ModelEnd(id, has_failed))

    def _add_message(self, path: Path, message: BaseMessage, metadata: Mapping[str, Any]) -> None:
        if self._writer.has_message(message.id):
            return self.add("messages", [jsonable(message)], path)
        streamed = _Streamed(path, jsonable(visible_metadata(metadata)))
        if isinstance(message, AIMessageChunk) and message.id:
            self._streamed[message.id] = streamed
        self.add("messages", [jsonable(message), streamed.metadata], path)

    def _end_message(self, end: _ModelEnd) -> None:
        if not (streamed := self._streamed.pop(end.message_id, None)):
            return
        if end.has_failed:
            self.add("discard", {"id": end.message_id, "metadata": streamed.metadata}, streamed.path)
        else:
            self.add("message_end", end.message_id, streamed.path)

    def _visible(self, mode: str, chunk: Any) -> Any:
        if mode == "values" and isinstance(chunk, Mapping):
            # Untracked values must not be stored.
            return {key: value for key, value in chunk.items() if key not in self._untracked}
        if mode == "updates" and self._untracked:
            return {node: self._visible("values", update) for node, update in chunk.items()}
        if mode == "debug" and chunk["type"] == "checkpoint":
            return {**chunk, "payload": self._visible("checkpoints", chunk["payload"])}
        if mode != "checkpoints":
            return chunk
        # A config also has the user object, which may contain credentials.
        checkpoint, parent = address_of(chunk["config"]), address_of(chunk["parent_config"])
        return {
            **chunk,
            "config": {"configurable": checkpoint},
            "parent_config": parent and {"configurable": parent},
            "checkpoint": checkpoint,
            "parent_checkpoint": parent,
            "values": self._visible("values", chunk["values"]),
            "metadata": visible_metadata(chunk["metadata"]),
        }
