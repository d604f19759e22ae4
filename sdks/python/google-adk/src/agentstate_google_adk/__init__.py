"""Stores the sessions and memories of Google's Agent Development Kit (ADK) in AgentState."""

from ._copy import copy_sessions
from ._memory import AgentStateMemoryService
from ._sessions import AgentStateSessionService

__all__ = ["AgentStateMemoryService", "AgentStateSessionService", "copy_sessions"]
