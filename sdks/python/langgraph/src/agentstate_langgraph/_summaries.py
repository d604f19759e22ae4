"""The summary of a thread, which FORMAT.md of the TypeScript package calls its head.

Every commit replaces it on condition that it is unchanged. That orders the commit with deletions and expiry.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple

from agentstate import StoredObject

from ._deletion import DELETION, delete_thread, finish_deletion
from ._expiry import Expiry, Renewal
from ._ids import Scope, record_id, renewal_id, summary_id, thread_prefix
from ._readable_fields import tags_of, updated
from ._thread_objects import CONFLICTS, Operation, ThreadObjects

FORMAT = 2
THREAD = "langgraph.thread"
CHECKPOINT = "langgraph.checkpoint"
BACKFILLED = {"backfilled": "true"}
_KNOWN_SUMMARIES = 4_096


class Summary(NamedTuple):
    commit_seq: int
    """0 if the thread has no summary."""
    body: dict[str, Any]

    @staticmethod
    def stored(commit_seq: int, body: dict[str, Any]) -> "Summary":
        """A marker that was written together with its summary is recorded as position 0."""
        return Summary(commit_seq, {**body, "renewed": commit_seq} if body.get("renewed") == 0 else body)


def check_format(one: StoredObject) -> None:
    if (format := one.body["format"]) not in (1, FORMAT):
        raise ValueError(f"{one.id} has format {format}; upgrade agentstate-langgraph")


def active_at(one: StoredObject) -> str:
    """Returns the time of an object's last write, apart from backfills."""
    return one.tags.get("active_at", one.ts)


def summary_put(thread_id: str, summary: Summary, fields: Sequence[Mapping[str, Any]]) -> Operation:
    """Returns the put that adds fields to a summary, on condition that it is unchanged."""
    body = updated({**summary.body, "format": FORMAT, "thread_id": thread_id}, fields)
    condition = {"if_match": summary.commit_seq} if summary.commit_seq else {"if_none_match": True}
    return {"op": "put", "id": summary_id(thread_id), "type": THREAD, "body": body, "tags": tags_of(body), **condition}


class Summaries:
    def __init__(self, objects: ThreadObjects, expiry: Expiry, own_type: Callable[[], str]) -> None:
        """``own_type`` returns the type that the saver's serializer gives a checkpoint."""
        self.objects = objects
        self.expiry = expiry
        self.own_type = own_type
        # Saves a read before each commit. An outdated entry fails the commit's condition.
        self._known: dict[str, Summary] = {}

    def saw(self, thread_id: str, summary: StoredObject) -> None:
        check_format(summary)
        if summary.ttl_seconds == self.expiry.summary and (summary.ttl_seconds is None or "renewed" in summary.body):
            self._remember(thread_id, Summary.stored(summary.commit_seq, summary.body))

    def is_foreign(self, checkpoint: Mapping[str, Any]) -> bool:
        """Whether a body is from TypeScript, which stores JSON, and could not read what this saver stores."""
        return str(checkpoint["type"]).startswith("json") and not self.own_type().startswith("json")

    def saw_checkpoint(self, thread_id: str, checkpoint: StoredObject) -> None:
        """Without a known summary, the next commit checks the language of the thread."""
        if self.is_foreign(checkpoint.body):
            self._known.pop(thread_id, None)

    async def _check_language(self, thread_id: str) -> None:
        query = {"prefix": Scope(thread_id, "").checkpoints(), "type": CHECKPOINT, "order": "-id", "fields": ["type"]}
        if any(self.is_foreign(latest.body) for latest in await self.objects.connection.query(query, 1)):
            raise ValueError(
                f"thread {thread_id!r} is stored as JSON, as TypeScript does, and would become unreadable there; "
                "continue it with the language and serializer that wrote it, or use another thread id"
            )

    def _remember(self, thread_id: str, summary: Summary) -> None:
        if len(self._known) >= _KNOWN_SUMMARIES and thread_id not in self._known:
            self._known.clear()
        self._known[thread_id] = summary

    async def is_live(self, thread_id: str) -> bool:
        [summary] = await self.objects.connection.get([summary_id(thread_id)])
        return summary is not None and summary.type == THREAD

    async def commit(
        self, thread_id: str, operations: Sequence[Operation], fields: Sequence[Mapping[str, Any]]
    ) -> int | None:
        """Makes one attempt to apply operations together with new fields of the summary, and returns their position.

        Returns ``None`` if the summary was outdated or not ready: the caller then repeats the call.
        """
        summary = self._known.get(thread_id) or await self._read_unknown(thread_id)
        if summary is None:
            return None
        try:
            return await self._commit_on(summary, thread_id, operations, fields)
        except CONFLICTS:
            self._known.pop(thread_id, None)
            current = await self._read(thread_id)
            if current and current.commit_seq == summary.commit_seq:
                raise
            return None

    async def _commit_on(
        self, summary: Summary, thread_id: str, operations: Sequence[Operation], fields: Sequence[Mapping[str, Any]]
    ) -> int:
        put = summary_put(thread_id, summary, fields)
        body = put["body"]
        body["owner"] = self.objects.ownership and self.objects.ownership.name
        batch = [*self.expiry.applied_to(operations), put]
        if self.expiry.summary:
            put["ttl_seconds"] = self.expiry.summary
            renewed = body.setdefault("renewed", 0)
            check = {"op": "check", "id": renewal_id(thread_id), "if_match": renewed}
            batch.append(check if renewed else self.expiry.marker(thread_id))
        commit_seq = await self.objects.write(thread_id, batch)
        self._remember(thread_id, Summary.stored(commit_seq, body))
        return commit_seq

    async def _read_unknown(self, thread_id: str) -> Summary | None:
        """Most threads that a saver writes without having read their summary are new."""
        return await self._read(thread_id) if await self._first_object(thread_id) else Summary(0, {})

    async def _read(self, thread_id: str) -> Summary | None:
        """Returns the summary if a commit can follow it. Otherwise takes one step towards that state."""
        try:
            return await self._prepare(thread_id)
        except CONFLICTS:  # Another client has taken the step.
            return None

    async def _prepare(self, thread_id: str) -> Summary | None:
        objects, ttl = self.objects, self.expiry.summary
        stored, marker = await objects.connection.get([summary_id(thread_id), renewal_id(thread_id)])
        if stored is None:
            first = await self._first_object(thread_id)
            if first and first.expires_at:
                await delete_thread(objects, thread_id, if_none_match=True)
                return None
            await self._check_language(thread_id)
            if first and ttl:
                # A thread of format 1 needs a summary before it can get a time to live.
                body = {"format": FORMAT, "thread_id": thread_id}
                put = {"op": "put", "id": summary_id(thread_id), "type": THREAD, "body": body, "if_none_match": True}
                await objects.write(thread_id, [put])
            else:
                return Summary(0, {})
        elif stored.type == DELETION:
            await finish_deletion(objects, thread_id, stored.commit_seq)
        else:
            check_format(stored)
            await self._check_language(thread_id)
            summary = Summary.stored(stored.commit_seq, stored.body)
            is_renewed = not ttl or (marker and marker.commit_seq == summary.body.get("renewed"))
            if stored.ttl_seconds == ttl and is_renewed:
                self._remember(thread_id, summary)
                return summary
            await Renewal(objects, self.expiry, stored).advance(marker)
        return None

    async def _first_object(self, thread_id: str) -> StoredObject | None:
        """The server's record precedes the first checkpoint, so it is no remainder of an expired thread."""
        found = await self.objects.connection.query({"prefix": thread_prefix(thread_id), "fields": []}, 1)
        return found[0] if found and found[0].id != record_id(thread_id) else None
