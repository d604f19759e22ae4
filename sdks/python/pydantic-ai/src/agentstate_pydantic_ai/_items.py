"""Converts entries and records to the items of a session log, and back. See sdks/session-log/FORMAT.md."""

import json
from collections.abc import Mapping, Sequence
from typing import Any

from agentstate.session_log import Message, SessionLog, SessionStatus, json_text, text_of
from pydantic import TypeAdapter
from pydantic_ai.conversation_store import ConversationEntry, ConversationRecord
from pydantic_ai.messages import ModelMessagesTypeAdapter

Item = dict[str, Any]
"""An entry as JSON: ``id``, ``parent_id`` and ``message``."""

_RECORD = TypeAdapter(ConversationRecord)
# A larger record is the last item of the log, because a head must fit into a request together with a chunk.
_HEAD_RECORD_CHARACTERS = 32_768
_ROLES = {"user-prompt": "user", "text": "assistant", "tool-return": "tool"}


def items_of(entries: Sequence[ConversationEntry]) -> list[Item]:
    messages = ModelMessagesTypeAdapter.dump_python([entry.message for entry in entries], mode="json")
    return [
        {"id": entry.id, "parent_id": entry.parent_id, "message": message}
        for entry, message in zip(entries, messages, strict=True)
    ]


def entries_of(items: Sequence[Item]) -> list[ConversationEntry]:
    messages = ModelMessagesTypeAdapter.validate_python([item["message"] for item in items])
    return [
        ConversationEntry(id=item["id"], parent_id=item["parent_id"], message=message)
        for item, message in zip(items, messages, strict=True)
    ]


async def read_items(log: SessionLog, start: int = 0) -> dict[str, Item]:
    """Returns the entries of the chunks from this index to the end, by their ids."""
    return {item["id"]: item for text in await log.read(start) for item in json.loads(text) if "id" in item}


def chain(items: Mapping[str, Item], last: str | None, limit: int | None = None) -> list[Item]:
    """Returns an entry with its ancestors, oldest first. Raises ``KeyError`` if one is missing."""
    found: dict[str, Item] = {}
    while last is not None and last not in found and (limit is None or len(found) < limit):
        found[last] = items[last]
        last = items[last]["parent_id"]
    return list(reversed(found.values()))


def place_record(record: ConversationRecord, items: Sequence[Item]) -> tuple[str | None, dict[str, Any]]:
    """Returns the chunk and the fields of the head that store a record and new entries."""
    value = _RECORD.dump_python(record, mode="json")
    fields: dict[str, Any] = {"updated_at": record.updated_at.timestamp(), "record": json_text(value)}
    if len(fields["record"]) > _HEAD_RECORD_CHARACTERS:
        return json_text([*items, {"record": value}]), {**fields, "record": None}
    return json_text(items) if items else None, fields


async def read_record(log: SessionLog) -> ConversationRecord | None:
    if "record" not in log.fields:
        return None
    if text := log.fields["record"]:
        return _RECORD.validate_python(json.loads(text))
    [text] = await log.read(log.length - 1)
    return _RECORD.validate_python(json.loads(text)[-1]["record"])


def messages_of(items: Sequence[Item]) -> list[Message]:
    parts = (part for item in items for part in item["message"]["parts"])
    return [Message(role, text_of(part["content"])) for part in parts if (role := _ROLES.get(part["part_kind"]))]


def status_of(record: ConversationRecord, last: Item | None) -> SessionStatus:
    if (requests := record.deferred_tool_requests) and (requests.approvals or requests.calls):
        return "waiting"
    return "failed" if last and last["message"].get("state") == "interrupted" else "idle"
