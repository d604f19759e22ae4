"""Serves the runs of AgentState with a graph."""

from collections.abc import Callable, Sequence
from typing import Any

from agentstate import AsyncRunContext, RunContext
from langchain_core.runnables import RunnableConfig

from ..saver import AgentStateSaver


def run_graph(
    graph: Any,
    config: RunnableConfig | Callable[[Any], Any] | None = None,
    *,
    context: Any = None,
    stream_mode: str | Sequence[str] = (),
) -> Callable[[Any], Any]:
    """Returns a handler for ``runs.serve`` of either client. The run's input is that of the graph.

    The graph needs an ``AgentStateSaver`` on the namespace of the runs. The handler emits the model's tokens, turns
    ``interrupt`` into questions, and returns the text of the last message, or the graph's output if that has no
    ``messages``. ``config`` and ``context`` are values, or functions of the run that each attempt calls. Each chunk of
    a mode in ``stream_mode`` becomes the output ``{"mode": ..., "data": ...}``.

    In a pool, give the checkpointer and an ``AgentStateStore`` the pattern of the runs. One graph then serves all
    tenants. The handler wraps the node caches of the graph and its subgraphs, so that each tenant has its own entries.
    """
    # The saver and the store work without the package langgraph.
    from .attempt import Attempt

    if not isinstance(getattr(graph, "checkpointer", None), AgentStateSaver):
        raise ValueError("the graph has no AgentStateSaver; use builder.compile(checkpointer=AgentStateSaver(client))")
    modes = {stream_mode} if isinstance(stream_mode, str) else set(stream_mode)

    def handle(run: RunContext | AsyncRunContext) -> Any:
        work = Attempt(graph, run, modes).advance(config, context)
        if isinstance(run, AsyncRunContext):
            return work
        try:
            work.send(None)
        except StopIteration as end:
            return end.value
        raise AssertionError("a call to the synchronous client was suspended")

    return handle
