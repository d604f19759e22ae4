"""Stores the tasks of an A2A agent in AgentState, and pushes their events to all replicas."""

from ._copy import copy_tasks
from ._event_stream import AgentStateEventStream
from ._task_store import AgentStateTaskStore

__all__ = ["AgentStateEventStream", "AgentStateTaskStore", "copy_tasks"]
