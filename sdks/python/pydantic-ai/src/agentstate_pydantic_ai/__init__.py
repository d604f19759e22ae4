"""Stores the conversations of Pydantic AI in AgentState, and serves its agents."""

from ._copy import copy_conversations
from ._runs import run_agent
from ._store import AgentStateConversationStore

__all__ = ["AgentStateConversationStore", "copy_conversations", "run_agent"]
