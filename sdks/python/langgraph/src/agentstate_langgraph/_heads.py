"""The head of a thread: its summary, which every commit replaces on condition that it is unchanged."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import Any, NamedTuple

from agentstate import StoredObject

from ._deletion import DELETION, delete_thread, finish_deletion
from ._expiry import Expiry, Renewal
from ._ids import Scope, head_id, renewal_id, thread_prefix
from ._summaries import tags_of, updated
from ._thread_objects import CONFLICTS, Operation, ThreadObjects, encode

FORMAT = 2
THREAD = "langgraph.thread"
CHECKPOINT = "langgraph.checkpoint"
_KNOWN_HEADS = 4_096


class Head(NamedTuple):
    commit_seq: int
    """0 if the thread has no head."""
    body: dict[str, Any]

    @staticmethod
    def stored(commit_seq: int, body: dict[str, Any]) -> "Head":
        """A marker that was written together with its head is recorded as position 0."""
        return Head(commit_seq, {**body, "renewed": commit_seq} if body.get("renewed") == 0 else body)


def check_format(one: StoredObject) -> None:
    if (format := one.body["format"]) not in (1, FORMAT):
        raise ValueError(f"{one.id} has format {format}; upgrade agentstate-langgraph")


class Heads:
    def __init__(self, objects: ThreadObjects, expiry: Expiry, own_type: Callable[[], str]) -> None:
        """``own_type`` returns the type that the saver's serializer gives a checkpoint."""
        self.objects = objects
        self.expiry = expiry
        self.own_type = own_type
        # Saves a read before each commit. An outdated entry fails the commit's condition.
        self._known: dict[str, Head] = {}

    def saw(self, thread_id: str, head: StoredObject) -> None:
        check_format(head)
        if head.ttl_seconds == self.expiry.head and (head.ttl_seconds is None or "renewed" in head.body):
            self._remember(thread_id, Head.stored(head.commit_seq, head.body))

    def is_foreign(self, checkpoint: Mapping[str, Any]) -> bool:
        """Whether a body is from TypeScript, which stores JSON, and could not read what this saver stores."""
        return str(checkpoint["type"]).startswith("json") and not self.own_type().startswith("json")

    def saw_checkpoint(self, thread_id: str, checkpoint: StoredObject) -> None:
        """Without a known head, the next commit checks the language of the thread."""
        if self.is_foreign(checkpoint.body):
            self._known.pop(thread_id, None)

    async def _check_language(self, thread_id: str) -> None:
        query = {"prefix": Scope(thread_id, "").checkpoints(), "type": CHECKPOINT, "order": "-id", "fields": ["type"]}
        if any(self.is_foreign(latest.body) for latest in await self.objects.connection.query(query, 1)):
            raise ValueError(
                f"thread {thread_id!r} is stored as JSON, as TypeScript does, and would become unreadable there; "
                "continue it with the language and serializer that wrote it, or use another thread id"
            )

    def _remember(self, thread_id: str, head: Head) -> None:
        if len(self._known) >= _KNOWN_HEADS and thread_id not in self._known:
            self._known.clear()
        self._known[thread_id] = head

    async def is_live(self, thread_id: str) -> bool:
        [head] = await self.objects.connection.get([head_id(thread_id)])
        return head is not None and head.type == THREAD

    def encode(self, operations: Sequence[Operation]) -> bytes:
        """Returns the JSON of operations for ``commit``, with the time to live of the thread's objects."""
        return encode(self.expiry.applied_to(operations))

    async def commit(self, thread_id: str, encoded: Sequence[bytes], news: Sequence[Mapping[str, Any]]) -> int:
        """Applies operations together with the updated head, and returns their commit position."""
        head = self._known.get(thread_id) or await self._open_unknown(thread_id)
        while True:
            try:
                return await self._commit_on(head, thread_id, encoded, news)
            except CONFLICTS:
                self._known.pop(thread_id, None)
                current = await self._open(thread_id)
                if current.commit_seq == head.commit_seq:
                    raise
                head = current

    async def _commit_on(
        self, head: Head, thread_id: str, encoded: Sequence[bytes], news: Sequence[Mapping[str, Any]]
    ) -> int:
        body = updated({**head.body, "format": FORMAT, "thread_id": thread_id}, news)
        body["owner"] = self.objects.ownership and self.objects.ownership.name
        put: Operation = {"op": "put", "id": head_id(thread_id), "type": THREAD, "body": body}
        put["tags"] = tags_of(body)
        put.update({"if_match": head.commit_seq} if head.commit_seq else {"if_none_match": True})
        batch = [put]
        if self.expiry.head:
            put["ttl_seconds"] = self.expiry.head
            renewed = body.setdefault("renewed", 0)
            check = {"op": "check", "id": renewal_id(thread_id), "if_match": renewed}
            batch.append(check if renewed else self.expiry.marker(thread_id))
        commit_seq = await self.objects.write(thread_id, batch, encoded)
        self._remember(thread_id, Head.stored(commit_seq, body))
        return commit_seq

    async def _open_unknown(self, thread_id: str) -> Head:
        """Most threads that a saver writes without having read their head are new."""
        return await self._open(thread_id) if await self._first_object(thread_id) else Head(0, {})

    async def _open(self, thread_id: str) -> Head:
        while True:
            with suppress(*CONFLICTS):
                if head := await self._prepare(thread_id):
                    return head

    async def _prepare(self, thread_id: str) -> Head | None:
        """Returns the head if a commit can follow it. Otherwise takes one step towards that state."""
        objects, ttl = self.objects, self.expiry.head
        stored, marker = await objects.connection.get([head_id(thread_id), renewal_id(thread_id)])
        if stored is None:
            first = await self._first_object(thread_id)
            if first and first.expires_at:
                await delete_thread(objects, thread_id, if_none_match=True)
                return None
            await self._check_language(thread_id)
            if first and ttl:
                # A thread of format 1 needs a head before it can get a time to live.
                body = {"format": FORMAT, "thread_id": thread_id}
                put = {"op": "put", "id": head_id(thread_id), "type": THREAD, "body": body, "if_none_match": True}
                await objects.write(thread_id, [put])
            else:
                return Head(0, {})
        elif stored.type == DELETION:
            await finish_deletion(objects, thread_id, stored.commit_seq)
        else:
            check_format(stored)
            await self._check_language(thread_id)
            head = Head.stored(stored.commit_seq, stored.body)
            if stored.ttl_seconds == ttl and (not ttl or (marker and marker.commit_seq == head.body.get("renewed"))):
                return head
            await Renewal(objects, self.expiry, stored).advance(marker)
        return None

    async def _first_object(self, thread_id: str) -> StoredObject | None:
        found = await self.objects.connection.query({"prefix": thread_prefix(thread_id), "fields": []}, 1)
        return found[0] if found else None
