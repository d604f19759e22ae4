"""Keeps every object of a thread alive for at least as long as its summary; see FORMAT.md of the TypeScript package."""

from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime

from agentstate import NotFoundError, PayloadTooLargeError, StoredObject

from ._ids import renewal_id, stream_prefix, summary_id, thread_prefix
from ._ranks import rank_of
from ._thread_objects import BATCH_OPERATIONS, STREAM, Operation, Streams, ThreadObjects, pack, stream_markers

UPLOAD = "langgraph.upload"
_RENEWAL = "langgraph.renewal"
_MIN_PERIOD_SECONDS = 2
_REMOVAL_SECONDS = 3_600
# The server accepts 100 years, and objects live longer than their thread.
_MAX_MINUTES = 50 * 365 * 24 * 60


class Expiry:
    """The times to live of a saver, in seconds. They are ``None`` if its threads don't expire."""

    def __init__(self, minutes: float | None) -> None:
        if minutes is not None and (isinstance(minutes, bool) or not 0 < minutes <= _MAX_MINUTES):
            raise ValueError(f"ttl_minutes must be above 0 and at most 50 years, but is {minutes!r}")
        self.summary = None if minutes is None else max(1, round(minutes * 60))
        self.period = max(self.summary // 2, _MIN_PERIOD_SECONDS) if self.summary else _REMOVAL_SECONDS
        self.objects = self.summary and self.summary + self.period

    def marker(self, thread_id: str) -> Operation:
        """Returns the put that starts a period. Writes may extend the life of the summary until this object expires."""
        body = {"ttl_seconds": self.summary}
        return {"op": "put", "id": renewal_id(thread_id), "type": _RENEWAL, "body": body, "ttl_seconds": self.period}

    def applied_to(self, operations: Sequence[Operation]) -> Sequence[Operation]:
        if not (ttl := self.objects):
            return operations
        return [{**one, "ttl_seconds": ttl} if one["op"] == "put" else one for one in operations]


class Renewal:
    """Gives the objects of a thread a new time to live, or removes it."""

    def __init__(self, objects: ThreadObjects, expiry: Expiry, summary: StoredObject) -> None:
        self._objects = objects
        self._expiry = expiry
        self._summary = summary
        self._thread_id: str = summary.body["thread_id"]

    async def advance(self, marker: StoredObject | None) -> None:
        """Takes the next step. The caller reads both objects again, until the summary names the marker."""
        expiry, summary, write = self._expiry, self._summary, self._objects.write
        unchanged = {"id": summary.id, "if_match": summary.commit_seq}
        if marker is None or marker.body["ttl_seconds"] != expiry.summary:
            condition = {"if_match": marker.commit_seq} if marker else {"if_none_match": True}
            await write(
                self._thread_id, [{"op": "check", **unchanged}, {**expiry.marker(self._thread_id), **condition}]
            )
            return
        check = {"op": "check", "id": marker.id, "if_match": marker.commit_seq}
        renewed = None
        if not self._outlives_objects(marker):
            await self._renew_objects(marker, check)
            renewed, check = (marker.commit_seq, check) if expiry.summary else (None, {**check, "op": "delete"})
        patch = {"ttl_seconds": expiry.summary, "body": {"renewed": renewed}}
        await write(self._thread_id, [check, {"op": "patch", **unchanged, "patch": patch}])

    def _outlives_objects(self, marker: StoredObject) -> bool:
        """Whether the life of the summary must be shortened first."""
        ttl, end = self._expiry.objects, self._summary.expires_at
        return ttl is not None and (end is None or (time_of(end) - time_of(marker.ts)).total_seconds() > ttl)

    async def _renew_objects(self, marker: StoredObject, check: Operation) -> None:
        objects, thread_id, ttl = self._objects, self._thread_id, self._expiry.objects
        # After an interruption, a checkpoint that doesn't expire has no part that does.
        query = {"prefix": thread_prefix(thread_id), "fields": ["stream", "rank"], "order": "id" if ttl else "-id"}
        operations, replaced = [], []
        found = await objects.connection.query(query)
        for one in found:
            has_ttl = one.ttl_seconds == ttl
            if one.id in (summary_id(thread_id), marker.id) or (has_ttl and one.commit_seq > marker.commit_seq):
                continue
            if one.type == STREAM and not has_ttl:
                replaced.append(one.id.removeprefix(stream_prefix(thread_id)))
            else:
                operations.append(await self._operation_for(one, check))
        for start in range(0, len(operations), BATCH_OPERATIONS):
            await self._apply(operations[start : start + BATCH_OPERATIONS], check)
        users = {one.body["stream"]: one.id for one in found if "stream" in (one.body or ())}
        for stream in replaced:
            if stream in users:
                await self._delete_replaced(stream, users[stream])
            else:
                await objects.delete_stream(thread_id, stream, marker.id, marker.commit_seq)

    async def _delete_replaced(self, stream: str, user_id: str) -> None:
        """A rewind can give the stream back to its former user, before or after this read."""
        [user] = await self._objects.connection.get([user_id])
        if user is None or user.body.get("stream") != stream:
            await self._objects.delete_stream(self._thread_id, stream, user_id, user.commit_seq if user else 0)

    async def _operation_for(self, one: StoredObject, check: Operation) -> Operation:
        ttl = self._expiry.objects
        unchanged = {"id": one.id, "if_match": one.commit_seq}
        if one.type == UPLOAD:
            return {"op": "delete", **unchanged}
        # The patch changes the commit position, which orders the writes of a task.
        body: dict[str, float | str | None] = {"rank": rank_of(one)} if one.type == "langgraph.writes" else {}
        if "stream" in (one.body or ()):
            with suppress(NotFoundError):
                body.update(await self._renew_stream(one, check))
        return {"op": "patch", **unchanged, "patch": {"ttl_seconds": ttl, **({"body": body} if body else {})}}

    async def _renew_stream(self, one: StoredObject, check: Operation) -> dict[str, str | None]:
        """Returns a patch for the body. The time to live of a stream cannot be changed, so it may need a copy."""
        if one.ttl_seconds == self._expiry.objects:
            await self._objects.renew_stream(one.body["stream"])
            return {}
        streams: Streams = {}
        content = pack(await self._objects.unpack(one.body), streams)
        markers = self._expiry.applied_to(stream_markers(self._thread_id, streams))
        await self._objects.write(self._thread_id, [check, *markers])
        await self._objects.upload(streams, self._expiry.objects)
        return {"stream": None, **content}

    async def _apply(self, operations: Sequence[Operation], check: Operation) -> None:
        try:
            await self._objects.write(self._thread_id, [check, *operations])
        except PayloadTooLargeError:
            if not (half := len(operations) // 2):
                raise
            await self._apply(operations[:half], check)
            await self._apply(operations[half:], check)


def time_of(text: str) -> datetime:
    return datetime.fromisoformat(text.replace("Z", "+00:00"))
