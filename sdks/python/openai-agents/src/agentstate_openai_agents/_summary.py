"""Describes the items of one append for lists and searches."""

from typing import Any

from agentstate.session_log import Message, SessionStatus, text_of

# The items that can need an approval. Other calls, such as web searches, contain their results.
_REQUESTS = ("function_call", "custom_tool_call", "shell_call", "apply_patch_call", "mcp_approval_request")


def messages_of(items: list[Any]) -> list[Message]:
    return [
        Message(str(item.get("role", "tool" if "output" in item else "assistant")), text)
        for item in items
        if isinstance(item, dict) and (text := text_of(item.get("content", item.get("output"))))
    ]


def status_of(items: list[Any]) -> SessionStatus:
    """The SDK appends a call together with its result, unless the run stops for an approval."""
    pending: set[str] = set()
    for item in items:
        if isinstance(item, dict):
            id = str(item.get("call_id") or item.get("approval_request_id") or item.get("id"))
            (pending.add if item.get("type") in _REQUESTS else pending.discard)(id)
    return "waiting" if pending else "idle"
