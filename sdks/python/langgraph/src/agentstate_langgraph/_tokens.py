"""Emits the text of a graph's models as the output of a run."""

from collections.abc import Mapping
from functools import partial
from typing import Any
from uuid import UUID

from agentstate import AsyncRunContext, RunContext
from langchain_core.callbacks import BaseCallbackHandler
from langchain_core.outputs import LLMResult

from ._connection import T


def step_of(metadata: Mapping[str, Any] | None) -> str | None:
    """Names the current task by the number of its step, and its path through the subgraphs."""
    path = metadata and metadata.get("langgraph_checkpoint_ns")
    return f"{metadata['langgraph_step']} {path}" if metadata and path else None


class Tokens(BaseCallbackHandler):
    """Unlike the stream of a graph, callbacks receive all tokens of a task before it ends."""

    run_inline = True
    raise_error = True

    def __init__(self, run: RunContext | AsyncRunContext) -> None:
        # A callback can't await, and a synchronous node calls it from another thread.
        self._buffer = run.emit_nowait if isinstance(run, AsyncRunContext) else partial(run.emit, wait=False)
        self._steps: dict[UUID, str | None] = {}
        self._streamed: set[UUID] = set()

    def tap_output_iter(self, run_id: UUID, output: T) -> T:
        """With both tap methods, models stream. The stream mode "messages" does that too, but handles each token."""
        return output

    tap_output_aiter = tap_output_iter

    def on_chat_model_start(self, *_: Any, run_id: UUID, **fields: Any) -> None:
        if "nostream" not in (fields.get("tags") or ()):
            self._steps[run_id] = step_of(fields.get("metadata"))

    def on_llm_new_token(self, token: Any, *, run_id: UUID, chunk: Any = None, **_: Any) -> None:
        self._streamed.add(run_id)
        self._emit(run_id, token if chunk is None else chunk.text)

    def on_llm_end(self, response: LLMResult, *, run_id: UUID, **_: Any) -> None:
        if run_id not in self._streamed and response.generations and response.generations[0]:
            self._emit(run_id, response.generations[0][0].text)

    def _emit(self, call: UUID, text: str) -> None:
        if text and call in self._steps:
            self._buffer(str(text), step=self._steps[call])
