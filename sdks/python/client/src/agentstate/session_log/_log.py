"""A list of texts of any size, with atomic changes at its end. See sdks/session-log/FORMAT.md."""

from __future__ import annotations

import asyncio
import copy
import json
import random
import uuid
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from typing import Any, NamedTuple, cast
from weakref import WeakValueDictionary

from ..async_client import AsyncClient
from ..client import Client
from ..options import Fence
from ..erasure import Erasure
from ..errors import AgentStateError, IntegrityError, NotFoundError, PreconditionFailedError, StorageFullError
from ..models import StoredObject
from ._expiry import EXPIRING_FORMAT, Expiry, Renewal, expiring
from ._objects import Objects, Operation, Result, unchanged
from ._texts import Message, SessionStatus, json_text, preview_of, readable, segment, words_of

HEAD = "session.head"
CHUNK = "session.chunk"
# The tag of a head and its chunks. Adapters have their own tags with the name "owner".
OWNER = "owned_by"
_UNLISTED_HEAD = "session.log"
_LASTING_FORMAT = 1
# Fits into a request of 1 MiB together with a head, even at four bytes per character.
_PART_CHARACTERS = 131_072
_NAME_CHARACTERS = 16_384
_PARTS_PER_READ = 8
# Even the largest chunks fit into one commit.
_CHUNKS_PER_PATCH = 8
_MAX_BACKOFF_SECONDS = 0.5


class _Conflict(Exception):
    """Another writer has changed the log, or an object that a commit depends on."""


class _Missing(_Conflict):
    """An object of the snapshot was replaced or deleted."""


class _Prepared(Exception):
    """The log was changed in preparation of a commit, which needs a new snapshot."""


class _Staged(NamedTuple):
    """A large text that is stored but not committed. Retries reuse it, or small writes would always be faster."""

    text: str
    chunk: dict[str, Any]
    prefix: str


class SessionLogs:
    """The logs of one framework in a namespace."""

    def __init__(
        self, client: Client | AsyncClient, namespace: str, *, framework: str, ttl_minutes: float | None = None
    ) -> None:
        """``framework`` tags the heads and is the default author. A session expires ``ttl_minutes`` after a commit."""
        self.objects = Objects(client, namespace, framework)
        """The namespace, for objects outside the logs."""
        self._framework = framework
        self._expiry = Expiry(ttl_minutes)

    def fenced_by(self, lease: Fence) -> SessionLogs:
        """Returns a copy whose commits need this lease, instead of that of the current run."""
        logs = copy.copy(self)
        logs.objects = self.objects.fenced_by(lease)
        return logs

    async def transact(
        self,
        prefix: str,
        work: Callable[[SessionLog], Awaitable[Result]],
        *,
        load: bool = False,
        head: StoredObject | None = None,
        main: str | None = None,
    ) -> Result:
        """Runs ``work`` on the current snapshot of a log, and again after each failed condition of its commit.

        - ``prefix``: the beginning of the log's ids, with a final slash.
        - ``load``: reads all chunks in the same request as the head.
        - ``head``: the head, if the caller has already read it. It can save the first request.
        - ``main``: for a session with several logs, the prefix of its main log. ``a/main/`` and ``a/other/`` expire
          together if the calls for both pass ``a/main/``.
        """
        log = SessionLog(self, prefix, main)
        await self.objects.settle(log._session_prefix)
        if head and head.ttl_seconds is None and not (load or main or self._expiry.head):
            log._open({head.id: head})
        else:
            await log._refresh(load)
        backoff_seconds = 0.01
        while True:
            try:
                result = await work(log)
            except _Prepared:
                await log._refresh(load)
            except _Conflict as conflict:
                await asyncio.sleep(random.uniform(0, backoff_seconds))
                backoff_seconds = min(2 * backoff_seconds, _MAX_BACKOFF_SECONDS)
                stale = log.head
                await log._refresh(load)
                if isinstance(conflict, _Missing) and stale == log.head:
                    raise IntegrityError(
                        f"objects with the prefix {prefix} in {self.objects.name} were changed without the adapter; "
                        "delete the session"
                    ) from None
            except AgentStateError:
                raise
            except Exception:
                await log._unstage()
                raise
            else:
                await log._unstage()
                return result

    async def delete(self, prefix: str) -> None:
        """Deletes a log."""
        await self.objects.settle(prefix)
        with suppress(NotFoundError):
            await self.objects.batch({"op": "delete", "id": f"{prefix}head"})
        await self._sweep(prefix)

    async def erase(self, prefix: str, *, wait: bool = False, runs_of: str | None = None) -> Erasure:
        """Erases a deleted session from the files of every node. ``prefix`` covers all its logs.

        ``runs_of`` is the result of ``Objects.end_runs``. Raises ``IntegrityError`` if an object has the prefix,
        because it belongs to another writer.
        """
        async for other in self.objects.scan({"prefix": prefix, "fields": []}, 1):
            raise IntegrityError(
                f"the session was deleted, but not erased: that would also erase {other.id}; "
                "stop its writer, or delete it"
            )
        return await self.objects.call(lambda ns: ns.erase({"prefix": prefix}, wait=wait, runs_of=runs_of))

    async def unexpired(self, heads: Sequence[StoredObject], main: str) -> list[StoredObject]:
        """Removes the heads of other logs that have expired with the main log, and that the server still has."""
        if not any("main" in head.body for head in heads):
            return list(heads)
        [main_head] = await self.objects.get([f"{main}head"])
        return [head for head in heads if not _has_expired(head, main_head)]

    async def _sweep(self, prefix: str) -> None:
        """A deletion by prefix skips objects that change while it runs, so it is only safe without their head."""
        generations = await self.objects.segments(f"{prefix}log/")
        head, marker = await self.objects.get([f"{prefix}head", f"{prefix}renewal"])
        check_format(head)
        for generation in generations:
            if head is None or generation != head.body["generation"]:
                await self.objects.delete_prefix(f"{prefix}log/{generation}/")
        if marker and head is None:
            with suppress(NotFoundError, PreconditionFailedError):
                await self.objects.batch({"op": "delete", **unchanged(marker.id, marker)})


class SessionLog:
    """A snapshot of one log, which can commit one change. Created by ``SessionLogs.transact``."""

    head: StoredObject | None
    """The head, or ``None`` if the log doesn't exist. A renewal of the time to live changes its ``commit_seq``."""

    def __init__(self, logs: SessionLogs, prefix: str, main: str | None) -> None:
        self._logs = logs
        self._objects = logs.objects
        self._expiry = logs._expiry
        self._prefix = prefix
        self._session_prefix = main[: main.rindex("/", 0, -1) + 1] if main else prefix
        self._main_prefix = main or prefix
        self._head_id, self._main_id = f"{prefix}head", f"{self._main_prefix}head"
        self._marker_id = f"{self._main_prefix}renewal"
        self._is_main = self._main_prefix == prefix
        self._staged: _Staged | None = None
        self._open({})

    @property
    def fields(self) -> Mapping[str, Any]:
        """The body of the head; empty if the log doesn't exist."""
        return self.head.body if self.head else {}

    @property
    def length(self) -> int:
        """The number of chunks."""
        return int(self.fields.get("length", 0))

    @property
    def generation(self) -> str:
        """A random id, which changes when the log is deleted and created again."""
        return str(self.fields.get("generation", self._new_generation))

    @property
    def status(self) -> SessionStatus:
        """The status that the last commit has set."""
        return cast(SessionStatus, self.head.tags.get("status", "idle")) if self.head else "idle"

    def id_of(self, path: str) -> str:
        """Returns the id of an object that is deleted with the log, and expires with it."""
        return f"{self._prefix}log/{self.generation}/{path}"

    async def read(self, start: int = 0) -> list[str]:
        """Returns the texts of the chunks from this index to the end."""
        return [await self._text_of(chunk.body) for chunk in await self._get("chunk", start, self.length)]

    async def commit(
        self,
        text: str | None,
        *,
        name: str | None = None,
        keep: int | None = None,
        messages: Sequence[Message] = (),
        status: SessionStatus = "idle",
        owner: str | None = None,
        title: str | None = None,
        fields: Mapping[str, Any] | None = None,
        tags: Mapping[str, str] | None = None,
        operations: Sequence[Operation] = (),
    ) -> int:
        """Keeps ``keep`` chunks, by default all, and appends ``text``, if the snapshot is still current.

        - ``name``, ``status``: describe the session in lists, which skip a log without a name.
        - ``owner``, ``title``: do so too. ``None`` keeps the stored value, and ``""`` removes it.
        - ``messages``: the readable form of ``text``, for searches. Lists show the last one.
        - ``fields``, ``tags``: replace those of the head.
        - ``operations``: up to 120 further operations of the same commit.

        Returns the commit position.
        """
        await self._prepare()
        keep = self.length if keep is None else keep
        length = keep if text is None else keep + 1
        removed = await self._get("chunk", keep, self.length)
        stored_tag = self.head.tags.get(OWNER) if self.head else None
        owner_tag = stored_tag if owner is None else segment(owner) if owner else None
        if owner_tag != stored_tag:
            await self._tag_chunks(keep, owner_tag)
        owned = {OWNER: owner_tag} if owner_tag else {}
        title = readable(self.fields.get("title", "") if title is None else title)
        body = {
            **(fields or {}),
            **({"title": title, "words": title} if title else {}),
            "generation": self.generation,
            "length": length,
            "message": preview_of(messages) or (self.fields.get("message") if keep == self.length else None),
            "steps": length,
            "size": await self._size_without(removed) + len((text or "").encode()),
            "owner": self.fields.get("owner") if owner is None else readable(owner) or None,
            **({} if name is None else {"name": json_text(name[:_NAME_CHARACTERS])}),
        }
        head = {
            "type": HEAD if name is not None and self._is_main else _UNLISTED_HEAD,
            "tags": {**(tags or {}), **owned, "framework": self._logs._framework, "status": status},
        }
        if text is not None:
            chunk = await self._stage(text) if len(text) > _PART_CHARACTERS else {"text": text}
            chunk = {**chunk, "words": words} if (words := words_of(messages)) else chunk
            put = {"op": "put", "id": self.id_of(f"chunk/{keep}"), "type": CHUNK, "tags": owned, "body": chunk}
            operations = [*operations, put]
        # After any failure but a conflict, the parts may belong to a chunk.
        staged = self._staged
        if staged and staged.text == text:
            self._staged = None
        try:
            position = await self._write(*self._head_operations(head, body), *map(self._with_ttl, operations))
        except _Conflict:
            self._staged = staged
            raise
        # A committed change must not be reported as failed. Reads ignore the objects that remain.
        for old in removed:
            if "upload" in old.body:
                await self._discard(self._parts_of(old.body))
        for old in removed[length - keep :]:
            with suppress(AgentStateError):
                await self._objects.batch({"op": "delete", **unchanged(old.id, old)})
        return position

    async def delete(self) -> None:
        """Deletes the log, if the snapshot is still current."""
        if self.head:
            await self._write({"op": "delete", **unchanged(self._head_id, self.head)})
        await self._logs._sweep(self._prefix)

    async def _refresh(self, load: bool) -> None:
        if load and self._is_main:
            found: Sequence[StoredObject | None] = await self._objects.query({"prefix": self._prefix})
        else:
            found = await self._objects.get(list({self._head_id, self._main_id, self._marker_id}))
        self._open({stored.id: stored for stored in found if stored})

    def _open(self, snapshot: Mapping[str, StoredObject]) -> None:
        self._snapshot = snapshot
        self._new_generation = str(uuid.uuid4())
        self._main, self._marker, head = map(snapshot.get, (self._main_id, self._marker_id, self._head_id))
        check_format(head)
        check_format(self._main)
        self.head = None if head is None or _has_expired(head, self._main) else head

    async def _prepare(self) -> None:
        """Ensures that a commit can set the time to live of the main head."""
        main, ttl = self._main, self._expiry.head
        if main is None:
            if ttl and not self._is_main:
                await SessionLog(self._logs, self._main_prefix, None).commit(None)
                raise _Prepared
        # An adapter without expiry can have added this log since the last renewal.
        elif not self._expiry.allows_commit(main, self._marker) or (ttl and self.head and not self.head.ttl_seconds):
            renewal = Renewal(self._objects, self._expiry, self._session_prefix, main)
            try:
                await renewal.advance(self._marker_id, self._marker)
            except PreconditionFailedError as error:
                raise _Conflict from error
            raise _Prepared

    async def _tag_chunks(self, count: int, owner: str | None) -> None:
        """A search filters chunks by their own tags."""
        check = {"op": "check", **unchanged(self._head_id, self.head)}
        patch = {"op": "patch", "patch": {"tags": {OWNER: owner}}}
        for start in range(0, count, _CHUNKS_PER_PATCH):
            indexes = range(start, min(start + _CHUNKS_PER_PATCH, count))
            await self._write(check, *({**patch, "id": self.id_of(f"chunk/{index}")} for index in indexes))

    def _head_operations(self, head: Operation, body: dict[str, Any]) -> list[Operation]:
        main, ttl = self._main, self._expiry.head
        put = {**head, "op": "put", **unchanged(self._head_id, self._snapshot.get(self._head_id))}
        if not ttl and (main is None or main.body["format"] == _LASTING_FORMAT):
            return [{**put, "body": {**body, "format": _LASTING_FORMAT}}]
        body = {**body, "format": EXPIRING_FORMAT}
        if main is None:
            marker = self._expiry.marker(self._marker_id)
            return [expiring({**put, "body": {**body, "period": marker["body"]["period"]}}, ttl), marker]
        checks = [{"op": "check", **unchanged(self._marker_id, self._marker)}] if ttl else []
        if self._is_main:
            return [expiring({**put, "body": {**body, "period": main.body.get("period")}}, ttl), *checks]
        activity = {"op": "patch", **unchanged(self._main_id, main), "patch": {"ttl_seconds": ttl}}
        own = expiring({**put, "body": {**body, "main": main.body["generation"]}}, self._expiry.objects)
        return [own, activity, *checks]

    def _with_ttl(self, operation: Operation) -> Operation:
        is_own = operation["op"] == "put" and operation["id"].startswith(self.id_of(""))
        return expiring(operation, self._expiry.objects) if is_own else operation

    async def _write(self, *operations: Operation) -> int:
        try:
            return await self._objects.batch(*operations)
        except PreconditionFailedError as error:
            raise _Conflict from error

    async def _size_without(self, removed: Sequence[StoredObject]) -> int:
        if "size" in self.fields:
            return int(self.fields["size"]) - await self._size_of(removed)
        return await self._size_of(await self._get("chunk", 0, self.length - len(removed)))

    async def _size_of(self, chunks: Sequence[StoredObject]) -> int:
        return sum([one.body.get("size") or len((await self._text_of(one.body)).encode()) for one in chunks])

    async def _get(self, folder: str, start: int, end: int) -> list[StoredObject]:
        if self.head is None or start >= end:
            return []
        ids = [self.id_of(f"{folder}/{index}") for index in range(start, end)]
        is_loaded = all(id in self._snapshot for id in ids)
        found = [self._snapshot[id] for id in ids] if is_loaded else await self._objects.get(ids)
        present = [stored for stored in found if stored]
        if len(present) < len(found):
            raise _Missing
        # After a renewal, or in a copy of a namespace, chunks can be newer than their head.
        is_newer = any(stored.commit_seq > self.head.commit_seq for stored in present)
        if is_newer and (await self._objects.get([self._head_id]))[0] != self.head:
            raise _Conflict
        return present

    async def _text_of(self, chunk: dict[str, Any]) -> str:
        if "text" in chunk:
            return str(chunk["text"])
        parts: list[StoredObject] = []
        for start in range(0, chunk["parts"], _PARTS_PER_READ):
            parts += await self._get(f"part/{chunk['upload']}", start, min(start + _PARTS_PER_READ, chunk["parts"]))
        return "".join(part.body["text"] for part in parts)

    async def _stage(self, text: str) -> dict[str, Any]:
        if self.head is None:
            # A deletion would take the parts of a generation without a head for leftovers.
            await self.commit(None)
            raise _Prepared
        if (staged := self._staged) and staged.text == text and staged.prefix == self._parts_of(staged.chunk):
            # The parts of a stalled writer can expire, and the first one is the oldest.
            if not self._expiry.head or all(await self._objects.get([f"{staged.prefix}0"])):
                return staged.chunk
        await self._unstage()
        starts = range(0, len(text), _PART_CHARACTERS)
        chunk = {"upload": str(uuid.uuid4()), "parts": len(starts), "size": len(text.encode())}
        for index, start in enumerate(starts):
            body = {"text": text[start : start + _PART_CHARACTERS]}
            part = {"op": "put", "id": f"{self._parts_of(chunk)}{index}", "body": body}
            try:
                await self._objects.batch(self._with_ttl(part))
            except StorageFullError:
                # The earlier parts would keep the storage full.
                await self._discard(self._parts_of(chunk))
                raise
        self._staged = _Staged(text, chunk, self._parts_of(chunk))
        return chunk

    async def _unstage(self) -> None:
        if staged := self._staged:
            self._staged = None
            await self._discard(staged.prefix)

    async def _discard(self, prefix: str) -> None:
        with suppress(AgentStateError):
            await self._objects.delete_prefix(prefix)

    def _parts_of(self, chunk: dict[str, Any]) -> str:
        return self.id_of(f"part/{chunk['upload']}/")


async def label_session(
    client: Client | AsyncClient, namespace: str, prefix: str, *, owner: str | None = None, title: str | None = None
) -> None:
    """Sets the owner or the title of a stored session; ``""`` removes it. This counts as a write to the session.

    ``prefix`` is that of its ``SessionSummary``.
    """
    missing = ValueError(f"no session has the prefix {prefix!r}; pass that of its summary")

    async def label(log: SessionLog) -> None:
        if log.head is None:
            raise missing
        fields = {key: value for key, value in log.fields.items() if key not in ("title", "words")}
        tags = {key: value for key, value in log.head.tags.items() if key != OWNER}
        name = json.loads(fields["name"])
        await log.commit(None, name=name, status=log.status, owner=owner, title=title, fields=fields, tags=tags)

    [head] = await Objects(client, namespace).get([f"{prefix}head"])
    if head is None or head.type != HEAD:
        raise missing
    ttl_minutes = head.ttl_seconds / 60 if head.ttl_seconds else None
    logs = SessionLogs(client, namespace, framework=head.tags["framework"], ttl_minutes=ttl_minutes)
    # The other logs of the session are renewed with it.
    await logs.transact(prefix, label, main=prefix if prefix.endswith("/main/") and prefix.count("/") > 2 else None)


def check_format(head: StoredObject | None) -> None:
    if head and not (isinstance(head.body, dict) and head.body.get("format") in (_LASTING_FORMAT, EXPIRING_FORMAT)):
        raise IntegrityError(
            f"{head.id} in {head.ns} has an unknown format; upgrade the adapter or use another namespace"
        )


def _has_expired(head: StoredObject, main: StoredObject | None) -> bool:
    return "main" in head.body and (main is None or main.body["generation"] != head.body["main"])


class CallOrder:
    """Runs the calls of an event loop that have the same key one after another, in the order in which they started."""

    def __init__(self) -> None:
        self._locks: WeakValueDictionary[tuple[asyncio.AbstractEventLoop, str], asyncio.Lock] = WeakValueDictionary()

    def lock(self, key: str) -> asyncio.Lock:
        """Returns the lock that a call holds while it runs."""
        return self._locks.setdefault((asyncio.get_running_loop(), key), asyncio.Lock())
