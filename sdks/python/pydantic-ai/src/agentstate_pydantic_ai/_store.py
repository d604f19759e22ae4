"""A ``ConversationStore`` that keeps each conversation in one session log."""

import heapq
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import datetime

from agentstate import AsyncClient, Client, Erasure, Query, StoredObject
from agentstate.adapters import ScopedStore
from agentstate.session_log import Result, ScopedLogs, SessionLog, segment
from pydantic_ai.conversation_store import (
    ConversationConflict,
    ConversationDetails,
    ConversationEntry,
    ConversationRecord,
    ConversationStore,
)
from pydantic_ai.exceptions import UserError

from ._internals import override_reads
from ._items import Item, chain, entries_of, items_of, messages_of, place_record, read_items, read_record, status_of

_FRAMEWORK = "pydantic-ai"
# The most by which the clock of a writer may be ahead of the server's, for the order of a limited list.
_CLOCK_SECONDS = 1
_SPARE_HEADS = 50


class AgentStateConversationStore(ScopedStore, ConversationStore):
    """Stores conversations, so that any worker can continue them. Needs asyncio.

    A fork gets a copy of its entries, with the same ids. Deleting a conversation therefore deletes all its messages,
    and no other conversation depends on them.
    """

    def __init__(
        self,
        client: Client | AsyncClient,
        namespace: str = "pydantic-ai",
        *,
        ttl_minutes: float | None = None,
        shared: bool = False,
    ) -> None:
        """Opens a store. A ``Client`` sends its requests from threads, and works with any number of event loops.

        A conversation expires with all its branches ``ttl_minutes`` after its last write; by default, it never does.

        With a pattern as ``namespace``, such as ``t/*``, serve it with ``run_agent``, or use the result of ``for_run``.
        In a pool, a fixed namespace other than the run's fails the run, unless ``shared`` lets all tenants use it.
        """
        self._tenants: ScopedLogs = ScopedLogs(
            client, namespace, framework=_FRAMEWORK, ttl_minutes=ttl_minutes, shared=shared
        )

    async def read_record(self, conversation_id: str) -> ConversationRecord | None:
        return await self._transact(conversation_id, read_record)

    async def read_records(self, *, scope: str | None = None, limit: int | None = None) -> Sequence[ConversationRecord]:
        if limit == 0:
            return []
        tags = {} if scope is None else {"scope": segment(scope)}
        heads = await (self._tenants.objects.query(_heads(tags)) if limit is None else self._newest(tags, limit))
        heads.sort(key=lambda head: head.body["updated_at"], reverse=True)
        records = [await self._tenants.logs.transact(_prefix(head), read_record, head=head) for head in heads[:limit]]
        return [record for record in records if record and scope in (None, record.scope)]

    async def write_record(
        self,
        record: ConversationRecord,
        *,
        new_entries: Sequence[ConversationEntry] = (),
        expected_revision: str | None,
    ) -> None:
        """Checks the revision, and stores the record and entries of any size, all in one commit."""
        added = items_of(new_entries)

        async def write(log: SessionLog) -> None:
            stored = await _expect(log, record.conversation_id, expected_revision)
            kept = replace(record, title=stored.title, metadata=stored.metadata) if stored else record
            is_append = bool(added) and added[-1]["id"] == record.head_id
            needed = {record.head_id, *record.branches, *(item["parent_id"] for item in added)}
            needed -= {None, *(item["id"] for item in added), *([stored.head_id, *stored.branches] if stored else [])}
            own = await read_items(log) if needed or not is_append else {}
            items = [*await self._borrowed(record, needed - own.keys(), own), *added]
            known = own | {item["id"]: item for item in items}
            await _commit(log, kept, items, known.get(record.head_id or ""))

        await self._write(record.conversation_id, write)

    async def write_details(
        self,
        conversation_id: str,
        details: ConversationDetails,
        *,
        expected_revision: str,
        expected: ConversationDetails | None = None,
    ) -> ConversationRecord:
        if unknown := {*details, *(expected or ())} - {"title", "metadata"}:
            raise NotImplementedError(f"the store has no details named {sorted(unknown)}; upgrade the adapter")

        async def write(log: SessionLog) -> ConversationRecord:
            stored = await _expect(log, conversation_id, expected_revision)
            if stored is None or any(getattr(stored, name) != value for name, value in (expected or {}).items()):
                raise ConversationConflict(conversation_id)
            record = replace(stored, **details)
            await _commit(log, record, [], next(iter(await _history(log, record.head_id, 1)), None))
            return record

        return await self._write(conversation_id, write)

    async def delete_record(self, conversation_id: str, *, expected_revision: str) -> None:
        """Deletes a conversation with all its entries, and ends the runs whose thread is its id."""

        async def delete(log: SessionLog) -> None:
            await _expect(log, conversation_id, expected_revision)
            if await self._tenants.objects.end_runs(conversation_id):
                await self._delete_taken_messages(conversation_id)
            await log.delete()

        await self._write(conversation_id, delete)

    async def erase(self, conversation_id: str, *, wait: bool = False) -> Erasure:
        """Deletes a conversation, and erases its history and its runs from the files of every node.

        Its forks keep their copies. With ``wait``, it waits for the receipt, which needs every node to be up.
        """
        prefix = f"{segment(conversation_id)}/"
        async with self._tenants.order.lock(conversation_id):
            runs_of = await self._tenants.objects.end_runs(conversation_id)
            await self._tenants.logs.delete(prefix)
        return await self._tenants.logs.erase(prefix, wait=wait, runs_of=runs_of)

    async def read_entry(self, entry_id: str) -> ConversationEntry:
        """See ``read_history``."""
        return (await self.read_history(entry_id, limit=1))[0]

    async def read_history(self, head_id: str | None, *, limit: int | None = None) -> list[ConversationEntry]:
        """Reads all conversations, unless the entry is the newest of one. ``load_entries`` reads only one."""
        return [] if head_id is None else entries_of(chain(await self._items_around(head_id), head_id, limit))

    async def _read_conversation(
        self, conversation_id: str, *, limit: int | None = None, scope: str | None = None
    ) -> tuple[ConversationRecord, list[ConversationEntry]] | None:
        if limit is not None and limit < 0:
            raise UserError("`limit` must not be negative.")

        async def read(log: SessionLog) -> tuple[ConversationRecord, list[ConversationEntry]] | None:
            record = await read_record(log)
            if record is None or scope not in (None, record.scope):
                return None
            return record, entries_of(await _history(log, record.head_id, limit))

        return await self._transact(conversation_id, read, load=limit is None)

    async def _read_branch(
        self, record: ConversationRecord, *, limit: int | None = None, up_to: str | None = None
    ) -> list[ConversationEntry] | None:
        async def read(log: SessionLog) -> list[ConversationEntry] | None:
            current = await read_record(log)
            if current is None or current.revision != record.revision:
                return None
            return entries_of(await _history(log, record.head_id if up_to is None else up_to, limit))

        return await self._transact(record.conversation_id, read, load=limit is None)

    async def _delete_taken_messages(self, thread: str) -> None:
        """Steering would add them to the next conversation with this id. Protected runs need a whole thread."""
        async for _ in self._tenants.objects.scan(
            {"type": "runs.run", "tags": {"thread": thread, "runs.message": "taken"}}, 1
        ):
            return await self._tenants.objects.delete_matching({"prefix": "runs/", "tags": {"thread": thread}})

    async def _newest(self, tags: dict[str, str], limit: int) -> list[StoredObject]:
        """Returns at least the heads that were saved last. An update or a copy is committed later than it was saved."""
        heads: dict[str, StoredObject] = {}
        newest: list[float] = []
        async for head in self._tenants.objects.scan({**_heads(tags), "order": "-commit_seq"}, limit + _SPARE_HEADS):
            if len(newest) == limit and datetime.fromisoformat(head.ts).timestamp() + _CLOCK_SECONDS < newest[0]:
                break
            if heads.setdefault(head.id, head) is head:
                (heapq.heappush if len(newest) < limit else heapq.heappushpop)(newest, head.body["updated_at"])
        return list(heads.values())

    async def _borrowed(self, record: ConversationRecord, ids: set[str | None], own: dict[str, Item]) -> list[Item]:
        """Returns the entries that a record needs from other conversations, usually from the source of a fork."""
        found: dict[str, Item] = {}
        for id in filter(None, ids):
            if record.forked_from is not None and id == record.forked_at:
                items = await self._transact(record.forked_from, read_items, load=True)
            else:
                items = await self._items_around(id)
            if id not in items:
                raise ConversationConflict(record.conversation_id)
            found |= {item["id"]: item for item in chain(items, id) if item["id"] not in own}
        return list(found.values())

    async def _items_around(self, entry_id: str) -> dict[str, Item]:
        """Returns the entries of a conversation that has this one, or none."""
        for tags in ({"entry": segment(entry_id)}, {}):
            async for head in self._tenants.objects.scan(_heads(tags)):
                if entry_id in (items := await self._tenants.logs.transact(_prefix(head), read_items, load=True)):
                    return items
        return {}

    async def _write(self, conversation_id: str, work: Callable[[SessionLog], Awaitable[Result]]) -> Result:
        async with self._tenants.order.lock(conversation_id):
            return await self._transact(conversation_id, work)

    async def _transact(
        self, conversation_id: str, work: Callable[[SessionLog], Awaitable[Result]], load: bool = False
    ) -> Result:
        return await self._tenants.logs.transact(f"{segment(conversation_id)}/", work, load=load)


async def _expect(log: SessionLog, conversation_id: str, revision: str | None) -> ConversationRecord | None:
    stored = await read_record(log)
    if (stored.revision if stored else None) != revision:
        raise ConversationConflict(conversation_id)
    return stored


async def _history(log: SessionLog, last: str | None, limit: int | None) -> list[Item]:
    if last is None:
        return []
    # The last chunks are enough, unless they belong to another branch.
    if limit is not None and limit < log.length:
        with suppress(KeyError):
            return chain(await read_items(log, log.length - limit), last, limit)
    return chain(await read_items(log), last, limit)


async def _commit(log: SessionLog, record: ConversationRecord, items: list[Item], last: Item | None) -> None:
    text, fields = place_record(record, items)
    tags = {"scope": record.scope, "entry": record.head_id}
    await log.commit(
        text,
        name=record.conversation_id,
        messages=messages_of(items or ([last] if last else [])),
        status=status_of(record, last),
        owner=record.scope or "",
        fields=fields,
        tags={name: segment(value) for name, value in tags.items() if value is not None},
    )


def _heads(tags: dict[str, str]) -> Query:
    return {"type": "session.head", "tags": {"framework": _FRAMEWORK, **tags}}


def _prefix(head: StoredObject) -> str:
    return head.id.removesuffix("head")


override_reads(
    AgentStateConversationStore,
    AgentStateConversationStore._read_conversation,
    AgentStateConversationStore._read_branch,
)
