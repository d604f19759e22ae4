"""Stores the conversations of Pydantic AI in AgentState."""

from ._copy import copy_conversations
from ._store import AgentStateConversationStore

__all__ = ["AgentStateConversationStore", "copy_conversations"]
