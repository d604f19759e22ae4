"""Corrects two faults of LangGraph that its public API can't avoid. The differential test has a graph for each."""

from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.base import CheckpointTuple

from .._opening import Done
from .._readable_fields import has_next_nodes


class _NoWrite(Done):
    def result(self) -> None:
        pass


def allow_stateless_subgraphs() -> None:
    """A subgraph without a checkpointer inherits ``durability="sync"``, and waits for a write that it never began."""
    try:
        from langgraph.pregel._loop import PregelLoop
    except ImportError:
        return
    if not hasattr(PregelLoop, "_put_checkpoint_fut"):
        PregelLoop._put_checkpoint_fut = _NoWrite()  # type: ignore[assignment]


def start_idle_subgraph(config: RunnableConfig, latest: CheckpointTuple, *, is_own: bool) -> None:
    """A resumed graph also resumes its subgraphs, even one with ``checkpointer=True`` that this step has not started.

    That subgraph would ignore its input, and return the state of its previous call.
    """
    fields, parents = config["configurable"], latest.metadata.get("parents", {})
    is_of_this_step = all(parents.get(ns) == id for ns, id in fields.get("checkpoint_map", {}).items())
    if not is_of_this_step and not (is_own and has_next_nodes(latest.checkpoint["channel_values"])):
        fields.pop("__pregel_resuming", None)
