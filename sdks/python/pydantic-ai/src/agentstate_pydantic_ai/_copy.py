"""Copies conversations between two stores."""

from pydantic_ai.conversation_store import ConversationEntry, ConversationRecord, ConversationStore

from ._internals import history_of
from ._store import AgentStateConversationStore


async def copy_conversations(source: ConversationStore, target: ConversationStore, *, scope: str | None = None) -> int:
    """Copies all conversations, or those of a scope, between any two stores, and returns their verified number.

    Keeps branches, revisions and the ids of entries. After a failure, call it again. Raises ``ValueError`` if the
    target has another version of a conversation.
    """
    records = await source.list_conversations(scope=scope)
    for record in reversed(records):
        id, histories = record.conversation_id, await _histories(source, record)
        if await target.read_record(id) is None:
            entries = {entry.id: entry for history in histories for entry in await _missing(target, history)}
            await target.write_record(record, new_entries=list(entries.values()), expected_revision=None)
        if await target.read_record(id) != record or await _histories(target, record) != histories:
            raise ValueError(f"conversation {id!r} differs in the target; delete it there, and copy it again")
    return len(records)


async def _histories(store: ConversationStore, record: ConversationRecord) -> list[list[ConversationEntry]]:
    histories = []
    for last in [*record.branches, record.head_id]:
        if (history := await history_of(store, record, last)) is None:
            raise ValueError(f"conversation {record.conversation_id!r} has changed; stop its writers, and copy again")
        histories.append(history)
    return histories


async def _missing(target: ConversationStore, history: list[ConversationEntry]) -> list[ConversationEntry]:
    """Other stores share entries between forks, and refuse to store one twice."""
    if isinstance(target, AgentStateConversationStore):
        return history
    for index, entry in enumerate(history):
        try:
            await target.read_entry(entry.id)
        except LookupError:
            return history[index:]
    return []
