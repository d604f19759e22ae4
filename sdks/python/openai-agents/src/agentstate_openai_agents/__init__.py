"""Stores the sessions of the OpenAI Agents SDK in AgentState, and serves its agents."""

from ._copy import copy_session
from ._runs import run_agent
from ._session import AgentStateSession, backfill_sessions

__all__ = ["AgentStateSession", "backfill_sessions", "copy_session", "run_agent"]
