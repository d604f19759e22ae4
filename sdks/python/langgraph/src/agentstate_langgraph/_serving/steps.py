"""Follows the steps that a graph stores, and stops the graph between two of them when its attempt must end."""

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from agentstate import AsyncRunContext, RunContext, RunFailed
from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.base import CheckpointTuple
from langgraph.checkpoint.serde.types import INTERRUPT
from langgraph.runtime import RunControl
from langgraph.types import Interrupt

from .internals import RETURN, start_idle_subgraph

# The metadata of a checkpoint has the key of the run that wrote it, and `{"run": first_id, "first_step": number}`.
RUN = "agentstate_run"
TURN = "agentstate_turn"


class Steps:
    def __init__(self, run: RunContext | AsyncRunContext) -> None:
        self.control = RunControl()
        self.number = -1
        """The number of the root graph's current step."""
        self.on_interrupts: Callable[[Sequence[Interrupt]], None] = lambda _: None
        self._run = run
        self._first: int | None = None
        self._exceeded_limit: int | None = None
        self._is_pausing = False

    def begin(self, first_step: int | None) -> None:
        """LangGraph counts towards ``recursion_limit`` from each call. This class counts from ``first_step``."""
        self._first = first_step

    def pause(self) -> None:
        """Stops the graph before its next step, without ending the attempt."""
        self._is_pausing = True
        self.control.request_drain()

    def end_pause(self) -> bool:
        """Returns whether the graph has stopped only because of ``pause``. It can then be called again."""
        if not self._is_pausing or self._run.is_ending:
            return False
        self._is_pausing, self.control = False, RunControl()
        return True

    def raise_if_exhausted(self) -> None:
        if limit := self._exceeded_limit:
            raise RunFailed(f"Recursion limit of {limit} reached; end the graph earlier, or raise recursion_limit")

    def on_load(self, config: RunnableConfig, found: CheckpointTuple) -> None:
        if config["configurable"].get("checkpoint_ns"):
            start_idle_subgraph(config, found, is_own=found.metadata.get(RUN) == self._run.key)
        else:
            self.number = found.metadata["step"] + 1

    def on_checkpoint(self, config: RunnableConfig, metadata: Mapping[str, Any]) -> Any:
        """Returns more metadata. The graph waits for the write of the checkpoint before it continues."""
        if metadata.get(RUN) != self._run.key or config["configurable"].get("checkpoint_ns"):
            return {}
        self.number = metadata["step"] + 1
        if self._first is None:
            self._first = metadata["step"]
        if self.number > self._first + config["recursion_limit"] + 1:
            self._exceeded_limit = config["recursion_limit"]
        return {TURN: {"run": self._run.first_id, "first_step": self._first}}

    def on_checkpoint_stored(self, metadata: Mapping[str, Any]) -> None:
        if metadata.get("source") == "loop":
            self._run.progressed()
            if self._run.is_ending or self._exceeded_limit:
                self.control.request_drain()

    def on_writes_stored(self, writes: Sequence[tuple[str, Any]]) -> None:
        # All tasks of an entrypoint belong to one step.
        if any(channel == RETURN for channel, _ in writes):
            self._run.progressed()
        if interrupts := dict(writes).get(INTERRUPT):
            self.on_interrupts(interrupts)
