"""Stores conversations for the adapters of agent frameworks, and lists and searches them.

Applications need only ``list_sessions``, ``search_sessions`` and ``label_session``. See sdks/session-log/FORMAT.md
for the stored objects.
"""

from ._backfill import backfill_logs
from ._listing import SessionMatch, SessionSummary, active_at, list_sessions, search_sessions
from ._log import CallOrder, SessionLog, SessionLogs, label_session
from ._objects import Objects, Result
from ._scoped_logs import ScopedLogs
from ._texts import Message, SessionStatus, json_text, segment, text_of

__all__ = [
    "CallOrder",
    "Message",
    "Objects",
    "Result",
    "ScopedLogs",
    "SessionLog",
    "SessionLogs",
    "SessionMatch",
    "SessionStatus",
    "SessionSummary",
    "active_at",
    "backfill_logs",
    "json_text",
    "label_session",
    "list_sessions",
    "search_sessions",
    "segment",
    "text_of",
]
