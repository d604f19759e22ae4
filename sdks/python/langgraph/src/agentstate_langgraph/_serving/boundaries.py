"""Decides between which steps of a graph a message can join the conversation."""

from collections.abc import Mapping, Sequence
from typing import Any

from langchain_core.messages import BaseMessage
from langgraph.checkpoint.serde.types import TASKS
from langgraph.constants import START
from langgraph.pregel import Pregel

# These nodes of the prebuilt agents are followed by the end of the graph, or expect the model's response last.
_NODES_AFTER_MODEL = (".after_model", ".after_agent", "post_model_hook", "generate_structured_response")
_NODES_BEFORE_MODEL = (".before_model", "pre_model_hook")


class Boundaries:
    def __init__(self, graph: Any) -> None:
        self._root = graph
        self._only_nodes: dict[tuple[str, ...], str | None] = {}
        """By the paths of graphs: the node of their current step, unless that has several tasks."""

    def reach(self, checkpoint_ns: str, values: Mapping[str, Any]) -> Any:
        """Notes a checkpoint, after that of its parent. Returns its graph if messages may precede the next step."""
        path = tuple(part.partition(":")[0] for part in checkpoint_ns.split("|") if part)
        if (graph := self._graph_at(path)) is None:
            return None
        # A `Send` has its own input, which would lack the messages.
        nodes = [] if values.get(TASKS) else _next_nodes(graph, values)
        self._only_nodes[path] = nodes[0] if len(nodes) == 1 else None
        return graph if nodes and all(_accepts_messages(graph, name) for name in nodes) else None

    def _graph_at(self, path: tuple[str, ...]) -> Any:
        """A subgraph can pause only if it is itself the node, and the only one. Otherwise other work would repeat."""
        graph = self._root
        for depth, name in enumerate(path):
            if self._only_nodes.get(path[:depth]) != name or not _accepts_messages(graph, name):
                return None
            graph = graph.nodes[name].bound
            if not isinstance(graph, Pregel) or "messages" not in graph.output_channels:
                return None
        return graph


def has_open_calls(messages: Sequence[Any]) -> bool:
    """Whether the model's last message has a tool call without a result. A state can also hold plain dictionaries."""
    answered = set()
    for message in reversed(messages):
        fields = vars(message) if isinstance(message, BaseMessage) else message if isinstance(message, Mapping) else {}
        if "tool_call_id" not in fields:
            blocks = content if isinstance(content := fields.get("content"), list) else []
            calls = [block for block in blocks if isinstance(block, Mapping) and block.get("type") == "tool_use"]
            calls += [*(fields.get("tool_calls") or ()), *(fields.get("invalid_tool_calls") or ())]
            return any(call.get("id") not in answered for call in calls)
        answered.add(fields["tool_call_id"])
    return False


def _next_nodes(graph: Any, values: Mapping[str, Any]) -> list[str]:
    def is_triggered(channel: str) -> bool:
        return channel in values and bool(graph.channels[channel].from_checkpoint(values[channel]).is_available())

    return [name for name, node in graph.nodes.items() if any(map(is_triggered, node.triggers))]


def _accepts_messages(graph: Any, name: str) -> bool:
    is_breakpoint = graph.interrupt_before_nodes == "*" or name in graph.interrupt_before_nodes
    has_opted_out = (graph.nodes[name].metadata or {}).get("steering") is False
    if name == START or is_breakpoint or has_opted_out or name.endswith(_NODES_AFTER_MODEL):
        return False
    # A message must pass all hooks before the model, because they may check or redact it.
    first_hook = next((node for node in graph.nodes if node.endswith(_NODES_BEFORE_MODEL)), name)
    return first_hook == name and not name.endswith(".before_agent")
