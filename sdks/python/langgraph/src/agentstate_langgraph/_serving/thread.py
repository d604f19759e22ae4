"""Reads the checkpoints of a run's thread, and finds out whose they are."""

from collections.abc import Coroutine, Mapping
from contextlib import suppress
from typing import Any, cast

from agentstate import AgentStateError, AsyncRunContext, NotFoundError, RunContext, RunFailed
from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.base import CheckpointTuple
from langgraph.types import StateSnapshot

from .._connection import T, result
from .._ids import thread_prefix
from ..saver import AgentStateSaver
from .steps import RUN, TURN


class UnreadableState(RunFailed):
    """A reducer or a schema of the graph refuses the stored state."""


def complete(work: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine that calls only the synchronous client."""
    try:
        work.send(None)
    except StopIteration as end:
        return cast(T, end.value)
    raise AssertionError("a call to the synchronous client was suspended")


class Thread:
    def __init__(self, graph: Any, run: RunContext | AsyncRunContext) -> None:
        self.graph = graph
        self.saver: AgentStateSaver = graph.checkpointer
        self.run = run
        self.config = self.config_of("")
        self._is_async = isinstance(run, AsyncRunContext)

    def config_of(self, checkpoint_ns: str) -> RunnableConfig:
        return {"configurable": {"thread_id": self.run.thread, "checkpoint_ns": checkpoint_ns}}

    def call(self, target: Any, method: str, *args: Any, **options: Any) -> Any:
        return getattr(target, f"a{method}" if self._is_async else method)(*args, **options)

    async def next_of(self, source: Any) -> Any:
        return await anext(source, None) if self._is_async else next(source, None)

    async def read(self, config: RunnableConfig | None) -> CheckpointTuple | None:
        found: CheckpointTuple | None = await result(self.call(self.saver, "get_tuple", config)) if config else None
        return found

    async def state(self, config: RunnableConfig | None = None) -> StateSnapshot:
        """Without a checkpoint in ``config``, the values include the writes of the current step's finished tasks."""
        try:
            state: StateSnapshot = await result(self.call(self.graph, "get_state", config or self.config))
        except AgentStateError:
            raise
        except Exception as error:
            raise UnreadableState(f"{type(error).__name__}: {error}") from error
        return state

    async def update(self, config: RunnableConfig, as_node: str) -> StateSnapshot:
        """``__end__`` drops the unfinished tasks. ``__copy__`` makes a checkpoint the latest, without its writes."""
        await result(self.call(self.graph, "update_state", config, None, as_node))
        return await self.state()

    async def roll_back(self) -> StateSnapshot:
        """Returns to the last state that the graph accepts, unless this run has written the refused one."""
        found = await self.read(self.config)
        if found and self.is_own(found.metadata):
            found = None
        while found:
            try:
                await self.state(found.config)
            except UnreadableState:
                found = await self.read(found.parent_config)
            else:
                return await self.update(found.config, "__copy__")
        return await self.state()

    def is_own(self, metadata: Mapping[str, Any] | None) -> bool:
        return metadata is not None and metadata.get(RUN) == self.run.key

    async def retries(self, metadata: Mapping[str, Any] | None) -> bool:
        """Whether this run repeats the one that wrote a checkpoint, or a successor of it, with the same input."""
        writer = (metadata or {}).get(TURN, {}).get("run")
        runs, id, seen = self.saver._connection.client.runs(self.run.namespace), self.run.id, set[str]()
        with suppress(NotFoundError):
            while writer and id and id not in seen:
                run: Any = await result(runs.get(id))
                if run.input != self.run.input:
                    break
                if seen and id == writer:
                    return True
                seen.add(id)
                id = run.continues or run.retry_of
        return False

    async def latest_checkpoints(self) -> dict[str, CheckpointTuple]:
        latest: dict[str, CheckpointTuple] = {}
        # The checkpoints of running subgraphs are newer than that of the root graph.
        for _, scope in await self._addresses():
            if (ns := scope.checkpoint_ns) not in latest and (found := await self.read(self.config_of(ns))):
                latest[ns] = found
            if not ns:
                break
        return latest

    async def _addresses(self) -> Any:
        work = self.saver._checkpoints.addresses(prefix=f"{thread_prefix(self.run.thread)}c/")
        return await work if self._is_async else self.saver._connection.run(work)
