"""Writes and reads checkpoints without a graph."""

from collections.abc import Callable
from json import loads
from typing import Any
from urllib.parse import quote

import httpx2
from agentstate import Client
from agentstate_langgraph import AgentStateSaver
from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.base import empty_checkpoint


def thread(id: str = "t") -> RunnableConfig:
    return {"configurable": {"thread_id": id, "checkpoint_ns": ""}}


def put(saver: AgentStateSaver, parent: RunnableConfig, **values: object) -> RunnableConfig:
    """All values have version 1, as in branches that collide."""
    checkpoint = empty_checkpoint()
    checkpoint.update({"channel_values": values, "channel_versions": dict.fromkeys(values, 1)})
    return saver.put(parent, checkpoint, {}, checkpoint["channel_versions"])


def values(saver: AgentStateSaver, config: RunnableConfig) -> dict[str, Any]:
    checkpoint = saver.get(config)
    assert checkpoint
    return checkpoint["channel_values"]


def written(saver: AgentStateSaver, config: RunnableConfig) -> list[object]:
    found = saver.get_tuple(config)
    assert found
    return [value for _, _, value in found.pending_writes or []]


def interleaved(ns: str, other: Callable[[httpx2.Request], object], **options: Any) -> AgentStateSaver:
    """Returns a saver that calls a function before each of its requests."""
    return AgentStateSaver(Client(http=httpx2.Client(event_hooks={"request": [other]})), ns, **options)


def streams_in(client: Client, ns: str) -> list[str]:
    return [one["id"] for one in loads(client.request("GET", f"/v1/{quote(ns, safe='')}/streams").content)]


def history(saver: AgentStateSaver) -> list[RunnableConfig]:
    return [one.config for one in saver.list(thread())]
