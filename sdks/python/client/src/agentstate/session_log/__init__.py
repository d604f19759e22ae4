"""Stores conversations for the adapters of agent frameworks. See sdks/session-log/FORMAT.md."""

from ._log import CallOrder, Objects, Result, SessionLog, json_text, segment

__all__ = ["CallOrder", "Objects", "Result", "SessionLog", "json_text", "segment"]
