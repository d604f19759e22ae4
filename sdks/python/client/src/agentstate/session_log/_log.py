"""A list of texts of any size, with atomic changes at its end. See sdks/session-log/FORMAT.md."""

from __future__ import annotations

import asyncio
import hashlib
import json
import random
import re
import uuid
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from typing import Any, NamedTuple, TypeVar, cast
from weakref import WeakValueDictionary

from agentstate import (
    AgentStateError,
    AsyncClient,
    AsyncNamespace,
    Client,
    Deletion,
    IntegrityError,
    Namespace,
    NotFoundError,
    PreconditionFailedError,
    StoredObject,
)

_FORMAT = 1
# Fits into a request of 1 MiB together with a head, even at four bytes per character.
_PART_CHARACTERS = 131_072
_PARTS_PER_READ = 8
_MAX_BACKOFF_SECONDS = 0.5

Result = TypeVar("Result")


class Objects:
    """Asynchronous access to a namespace through either client.

    Reads include the writes of other workers, even if the client prefers the nearest replica.
    """

    def __init__(self, client: Client | AsyncClient, name: str) -> None:
        self.name = name
        self._namespace = client.namespace(name)

    async def get(self, ids: Sequence[str]) -> Sequence[StoredObject | None]:
        return await self._call(lambda ns: ns.get_many(ids, consistency="linearizable"))

    async def tagged(self, tags: dict[str, str]) -> list[StoredObject]:
        return await self._call(lambda ns: ns.query({"tags": tags}, page_size=1_000, consistency="linearizable").all())

    async def segments(self, prefix: str) -> list[str]:
        return await self._call(lambda ns: ns.prefixes(prefix=prefix, consistency="linearizable").all())

    async def batch(self, *operations: Mapping[str, Any]) -> None:
        await self._call(lambda ns: ns.batch(operations))

    async def delete_prefix(self, prefix: str) -> None:
        while True:
            deletion: Deletion = await self._call(lambda ns: ns.delete_matching({"prefix": prefix}))
            if not deletion.more:
                return

    async def _call(self, request: Callable[[Namespace | AsyncNamespace], Result | Awaitable[Result]]) -> Result:
        if isinstance(self._namespace, AsyncNamespace):
            return await cast(Awaitable[Result], request(self._namespace))
        return cast(Result, await asyncio.to_thread(request, self._namespace))


class _StaleSnapshot(Exception):
    """An object of the snapshot was replaced or deleted."""


class _Staged(NamedTuple):
    """A large text that is stored but not committed. Retries reuse it, or small writes would always be faster."""

    text: str
    chunk: dict[str, Any]
    prefix: str


class SessionLog:
    """A snapshot of one log, which can commit one change."""

    def __init__(self, objects: Objects, prefix: str) -> None:
        self._objects = objects
        self._prefix = prefix
        self._head: StoredObject | None = None
        self._new_generation = str(uuid.uuid4())
        self._staged: _Staged | None = None

    @classmethod
    async def transact(cls, objects: Objects, prefix: str, work: Callable[[SessionLog], Awaitable[Result]]) -> Result:
        """Runs ``work`` on the current snapshot of a log, and again after each conflict with another writer."""
        log = cls(objects, prefix)
        log._head = await log._read_head()
        backoff_seconds = 0.01
        while True:
            with suppress(_StaleSnapshot):
                result = await work(log)
                if log._staged:
                    await log._discard(log._staged.prefix)
                return result
            await asyncio.sleep(random.uniform(0, backoff_seconds))
            backoff_seconds = min(2 * backoff_seconds, _MAX_BACKOFF_SECONDS)
            stale, log._head = log._head, await log._read_head()
            log._new_generation = str(uuid.uuid4())
            if stale is not None and stale == log._head:
                raise IntegrityError(
                    f"objects with the prefix {prefix} in {objects.name} were changed without the adapter; "
                    "delete the session"
                )

    @classmethod
    async def delete(cls, objects: Objects, prefix: str) -> None:
        """Deletes a log.

        A deletion by prefix skips objects that change while it runs, so it is only safe for generations without a head.
        """
        with suppress(NotFoundError):
            await objects.batch({"op": "delete", "id": f"{prefix}head"})
        generations = await objects.segments(f"{prefix}log/")
        head = await cls(objects, prefix)._read_head()
        for generation in generations:
            if head is None or generation != head.body["generation"]:
                await objects.delete_prefix(f"{prefix}log/{generation}/")

    @property
    def length(self) -> int:
        """The number of chunks."""
        return int(self._head.body["length"]) if self._head else 0

    @property
    def generation(self) -> str:
        """A random id, which changes when the log is deleted and created again."""
        return str(self._head.body["generation"]) if self._head else self._new_generation

    async def read(self, start: int) -> list[str]:
        """Returns the texts of the chunks from this index to the end."""
        chunks = [chunk.body for chunk in await self._get("chunk", start, self.length)]
        return [chunk["text"] if "text" in chunk else await self._download(chunk) for chunk in chunks]

    async def commit(
        self,
        text: str | None,
        *,
        keep: int | None = None,
        fields: dict[str, str] | None = None,
        tags: dict[str, str] | None = None,
    ) -> None:
        """Keeps ``keep`` chunks, by default all, and appends ``text``, if the snapshot is still current.

        ``fields`` and ``tags`` are stored in the head.
        """
        keep = self.length if keep is None else keep
        length = keep if text is None else keep + 1
        removed = await self._get("chunk", keep, self.length)
        body = {"format": _FORMAT, "generation": self.generation, "length": length, **(fields or {})}
        condition: dict[str, Any] = {"if_match": self._head.commit_seq} if self._head else {"if_none_match": "*"}
        batch = [{"op": "put", "id": f"{self._prefix}head", "body": body, "tags": tags or {}, **condition}]
        if text is not None:
            chunk = await self._stage(text) if len(text) > _PART_CHARACTERS else {"text": text}
            batch.append({"op": "put", "id": self._id_of(f"chunk/{keep}"), "body": chunk})
        try:
            await self._objects.batch(*batch)
        except PreconditionFailedError as error:
            raise _StaleSnapshot from error
        if self._staged and self._staged.text == text:
            self._staged = None
        # A committed change must not be reported as failed. Reads ignore the objects that remain.
        for old in removed:
            if "upload" in old.body:
                await self._discard(self._parts_of(old.body))
        for old in removed[length - keep :]:
            with suppress(AgentStateError):
                await self._objects.batch({"op": "delete", "id": old.id, "if_match": old.commit_seq})

    async def _read_head(self) -> StoredObject | None:
        [head] = await self._objects.get([f"{self._prefix}head"])
        if head and not (isinstance(head.body, dict) and head.body.get("format") == _FORMAT):
            raise IntegrityError(
                f"{head.id} in {head.ns} has an unknown format; upgrade the adapter or use another namespace"
            )
        return head

    async def _get(self, folder: str, start: int, end: int) -> list[StoredObject]:
        if self._head is None or start >= end:
            return []
        found = await self._objects.get([self._id_of(f"{folder}/{index}") for index in range(start, end)])
        present = [stored for stored in found if stored]
        # In a copy of a namespace, chunks can be newer than their head.
        is_newer = any(stored.commit_seq > self._head.commit_seq for stored in present)
        if len(present) < len(found) or (is_newer and await self._read_head() != self._head):
            raise _StaleSnapshot
        return present

    async def _download(self, chunk: dict[str, Any]) -> str:
        parts: list[StoredObject] = []
        for start in range(0, chunk["parts"], _PARTS_PER_READ):
            parts += await self._get(f"part/{chunk['upload']}", start, min(start + _PARTS_PER_READ, chunk["parts"]))
        return "".join(part.body["text"] for part in parts)

    async def _stage(self, text: str) -> dict[str, Any]:
        if self._head is None:
            # A deletion would take the parts of a generation without a head for leftovers.
            await self.commit(None)
            raise _StaleSnapshot
        if staged := self._staged:
            if staged.text == text and staged.prefix == self._parts_of(staged.chunk):
                return staged.chunk
            await self._discard(staged.prefix)
        starts = range(0, len(text), _PART_CHARACTERS)
        chunk = {"upload": str(uuid.uuid4()), "parts": len(starts)}
        for index, start in enumerate(starts):
            body = {"text": text[start : start + _PART_CHARACTERS]}
            await self._objects.batch({"op": "put", "id": f"{self._parts_of(chunk)}{index}", "body": body})
        self._staged = _Staged(text, chunk, self._parts_of(chunk))
        return chunk

    async def _discard(self, prefix: str) -> None:
        with suppress(AgentStateError):
            await self._objects.delete_prefix(prefix)

    def _parts_of(self, chunk: dict[str, Any]) -> str:
        return self._id_of(f"part/{chunk['upload']}/")

    def _id_of(self, path: str) -> str:
        return f"{self._prefix}log/{self.generation}/{path}"


def segment(name: str) -> str:
    """Turns any name into a distinct segment of an id. Short, plain names stay readable."""
    if not isinstance(name, str):
        raise TypeError(f"a session id or project key is {name!r}; pass a string")
    if re.fullmatch(r"[\w.:@-]{1,120}", name, re.ASCII):
        return name
    return "~" + hashlib.sha256(name.encode("utf-16-le", "surrogatepass")).hexdigest()


def json_text(value: object) -> str:
    """Returns compact JSON. Escapes lone surrogates, which the server rejects."""
    return json.dumps(value, ensure_ascii=False, separators=(",", ":")).encode("utf-8", "backslashreplace").decode()


class CallOrder:
    """Runs the calls of an event loop that have the same key one after another, in the order in which they started."""

    def __init__(self) -> None:
        self._locks: WeakValueDictionary[tuple[asyncio.AbstractEventLoop, str], asyncio.Lock] = WeakValueDictionary()

    def lock(self, key: str) -> asyncio.Lock:
        return self._locks.setdefault((asyncio.get_running_loop(), key), asyncio.Lock())
