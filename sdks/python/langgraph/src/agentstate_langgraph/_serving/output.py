"""Emits a graph's tokens and chunks as the output of its run, and voids those of work that the graph repeats."""

import asyncio
import threading
from collections.abc import Iterable, Sequence, Set
from functools import partial
from typing import Any, NamedTuple
from uuid import UUID

from agentstate import AsyncRunContext, RunContext, RunEvent
from langchain_core.outputs import LLMResult
from langchain_core.runnables import ensure_config

from .._connection import T, result
from .._json import plain
from .execution import AttemptCallbacks
from .steps import Steps
from .tasks import is_task, step_of

# The other modes describe the state of one graph, and a chunk doesn't name its graph.
_MODES_OF_SUBGRAPHS = ("custom", "messages", "tools")


class _Call(NamedTuple):
    step: str | None
    tokens: list[str]


class Output(AttemptCallbacks):
    """Unlike the stream of a graph, callbacks receive all tokens of a task before it ends."""

    def __init__(self, run: RunContext | AsyncRunContext, steps: Steps) -> None:
        self._run = run
        self._steps = steps
        # A callback can't await, and a synchronous node calls it from another thread.
        self._buffer = run.emit_nowait if isinstance(run, AsyncRunContext) else partial(run.emit, wait=False)
        self._loop = asyncio.get_running_loop() if isinstance(run, AsyncRunContext) else None
        self._lock = threading.RLock()
        self._calls: dict[UUID, _Call] = {}
        self._started: dict[str, None] = {}
        """The steps of the tasks that this call of the graph has started, in order."""
        self._with_model_calls: set[str] = set()
        self._void: set[tuple[str | None, int]] = set()
        """Events that no ``restart`` has voided yet, by their step and their index in it. Offsets can change."""

    async def begin(self, unfinished: Set[str]) -> None:
        """Voids the output of the steps that the next call of the graph repeats."""
        self._started.clear()
        kept = [event for event in self._run.output if event.step not in unfinished]
        await result(self._run.resume(kept, lambda: step_of(ensure_config().get("metadata"))))

    async def flush(self) -> None:
        await self._restart()
        await result(self._run.flush())

    def emit_chunk(self, graph_path: str, mode: str, chunk: Any) -> None:
        if mode == "messages":
            step = step_of(chunk[1])
        elif mode in _MODES_OF_SUBGRAPHS:
            step = self._only_task_of(graph_path)
        elif not graph_path:
            # A resumed graph repeats these chunks for its current step.
            step = f"{self._steps.number} "
        else:
            return
        self._emit({"mode": mode, "data": plain(chunk)}, step)

    def nodes_with_model_calls(self, tasks: Set[str]) -> set[str]:
        names = (step.partition(" ")[2].rpartition("|")[2].rpartition(":") for step in self._with_model_calls)
        return {node for node, _, task in names if task in tasks}

    def on_chain_start(self, *_: Any, tags: Sequence[str] | None = None, metadata: Any = None, **__: Any) -> None:
        if not is_task(tags) or not (step := step_of(metadata)):
            return
        if step in self._started:
            # A retry policy runs the task again, with all its subgraphs and subtasks.
            path = step.partition(" ")[2]
            with self._lock:
                self._discard(place for place, event in _numbered(self._run.output) if path in (event.step or ""))
        self._started[step] = None

    def tap_output_iter(self, run_id: UUID, output: T) -> T:
        """With both tap methods, models stream. The stream mode "messages" does that too, but handles each token."""
        return output

    tap_output_aiter = tap_output_iter

    def on_chat_model_start(self, *_: Any, run_id: UUID, **fields: Any) -> None:
        if step := step_of(fields.get("metadata")):
            self._with_model_calls.add(step)
        if "nostream" not in (fields.get("tags") or ()):
            self._calls[run_id] = _Call(step, [])

    def on_llm_new_token(self, token: Any, *, run_id: UUID, chunk: Any = None, **_: Any) -> None:
        if (call := self._calls.get(run_id)) and (text := str(token if chunk is None else chunk.text)):
            call.tokens.append(text)
            self._emit(text, call.step)

    def on_llm_end(self, response: LLMResult, *, run_id: UUID, **_: Any) -> None:
        call = self._calls.pop(run_id, None)
        if call and not call.tokens and response.generations and response.generations[0]:
            if text := response.generations[0][0].text:
                self._emit(str(text), call.step)

    def on_llm_error(self, error: BaseException, *, run_id: UUID, **_: Any) -> None:
        """The node may try again, or use a fallback. After a cancellation, the tokens are its partial response."""
        if (call := self._calls.pop(run_id, None)) and call.tokens and isinstance(error, Exception):
            with self._lock:
                failed = []
                for place, event in reversed(_numbered(self._run.output)):
                    if event.step == call.step and call.tokens and event.data == call.tokens[-1]:
                        call.tokens.pop()
                        failed.append(place)
                self._discard(failed)

    def _emit(self, data: Any, step: str | None) -> None:
        with self._lock:
            self._buffer(data, step=step)

    def _only_task_of(self, graph_path: str) -> str | None:
        """A chunk doesn't name its task. Among parallel tasks it gets no step, and stays if its task runs again."""
        found: list[str] = []
        for step in reversed([*self._started]):
            number, _, path = step.partition(" ")
            if path.rpartition("|")[0] == graph_path:
                if found and not found[0].startswith(f"{number} "):
                    break
                found.append(step)
        return found[0] if len(found) == 1 else None

    def _discard(self, events: Iterable[tuple[str | None, int]]) -> None:
        self._void.update(events)
        if self._loop:
            # An error of this call also fails the next `flush`.
            asyncio.run_coroutine_threadsafe(self._restart(), self._loop)
        else:
            next(self._restart().__await__(), None)

    async def _restart(self) -> None:
        # The lock keeps other threads from emitting a token that `kept` lacks.
        with self._lock:
            if self._void:
                void, self._void = self._void, set()
                kept = [event for place, event in _numbered(self._run.output) if place not in void]
                await result(self._run.resume(kept))


def _numbered(output: Iterable[RunEvent]) -> list[tuple[tuple[str | None, int], RunEvent]]:
    counts: dict[str | None, int] = {}
    numbered = []
    for event in output:
        counts[event.step] = counts.get(event.step, 0) + 1
        numbered.append(((event.step, counts[event.step]), event))
    return numbered
