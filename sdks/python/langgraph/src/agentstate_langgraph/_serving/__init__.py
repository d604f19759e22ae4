"""Serves the runs of AgentState with a graph."""

from collections.abc import Callable, Sequence
from typing import Any, Literal

from agentstate import AsyncRunContext, RunContext
from langchain_core.runnables import RunnableConfig

from ..saver import AgentStateSaver


def run_graph(
    graph: Any,
    config: RunnableConfig | Callable[[Any], Any] | None = None,
    *,
    context: Any = None,
    stream_mode: str | Sequence[str] = (),
    steering: bool | Literal["decline"] = False,
) -> Callable[[Any], Any]:
    """Returns a handler for ``runs.serve`` of either client. The run's input is that of the graph.

    The graph needs an ``AgentStateSaver`` on the namespace of the runs. The handler emits the model's tokens, turns
    ``interrupt`` into questions, and returns the text of the last message, or the graph's output if that has no
    ``messages``. ``config`` and ``context`` are values, or functions of the run that each attempt calls. Each chunk of
    a mode in ``stream_mode`` becomes the output ``{"mode": ..., "data": ...}``.

    With ``steering``, the run takes the messages that were sent with ``if_busy="join"``, and adds them to ``messages``
    before the model's next call. During an ``interrupt`` they wait; with ``"decline"``, they end that turn instead.

    In a pool, give the checkpointer and an ``AgentStateStore`` the pattern of the runs. One graph then serves all
    tenants. The handler wraps the node caches of the graph and its subgraphs, so that each tenant has its own entries.
    """
    # The saver and the store work without the package langgraph.
    from .attempt import Attempt
    from .thread import complete

    if not isinstance(getattr(graph, "checkpointer", None), AgentStateSaver):
        raise ValueError("the graph has no AgentStateSaver; use builder.compile(checkpointer=AgentStateSaver(client))")
    if steering not in (False, True, "decline"):
        raise ValueError(f"steering is {steering!r}; use True, False or 'decline'")
    if steering and "messages" not in graph.channels:
        raise ValueError("steering needs a graph whose state has the key 'messages'; add it, or use run.receive")
    modes = {stream_mode} if isinstance(stream_mode, str) else set(stream_mode)

    def handle(run: RunContext | AsyncRunContext) -> Any:
        work = Attempt(graph, run, modes, steering).advance(config, context)
        return work if isinstance(run, AsyncRunContext) else complete(work)

    return handle
