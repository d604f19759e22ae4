"""The hooks through which a run follows the checkpoints of its graph."""

from collections.abc import Mapping, Sequence
from typing import Any, Protocol

from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.base import CheckpointTuple


class Observer(Protocol):
    def on_load(self, config: RunnableConfig, found: CheckpointTuple) -> None: ...

    def on_checkpoint(self, config: RunnableConfig, metadata: Mapping[str, Any]) -> Any:
        """Returns more metadata."""

    def on_checkpoint_stored(self, metadata: Mapping[str, Any]) -> None: ...

    def on_writes_stored(self, writes: Sequence[tuple[str, Any]]) -> None: ...
