"""Describes the entries of one append for lists and searches."""

from collections.abc import Mapping, Sequence

from agentstate.session_log import Message, SessionStatus, text_of

Entries = Sequence[Mapping[str, object]]


def messages_of(entries: Entries) -> list[Message]:
    messages = (entry.get("message") for entry in entries)
    return [Message(str(one.get("role")), text_of(one.get("content"))) for one in messages if isinstance(one, dict)]


def status_of(entries: Entries, before: SessionStatus) -> SessionStatus:
    """A hook that defers a tool call ends the run, which leaves an attachment after the last message."""
    for entry in reversed(entries):
        attachment = entry.get("attachment")
        if isinstance(attachment, dict) and attachment.get("type") == "hook_deferred_tool":
            return "waiting"
        if entry.get("type") in ("user", "assistant"):
            return "failed" if entry.get("isApiErrorMessage") is True else "idle"
    return before
