"""The memory service. See FORMAT.md."""

import hashlib
import inspect
import json
import re
import uuid
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import datetime
from functools import partial
from typing import NamedTuple
from typing import Any

from agentstate import AsyncClient, Client, Fence, NotFoundError, PreconditionFailedError, SearchHit
from agentstate.adapters import NamespaceScope, ScopedStore, Threads, VectorEncoder
from agentstate.search import AsyncEmbed, Embedder, SearchOptions, VectorField
from agentstate.session_log import Objects, json_text, segment
from google.adk.events import Event, get_active_events
from google.adk.memory import BaseMemoryService
from google.adk.memory.base_memory_service import SearchMemoryResponse
from google.adk.memory.memory_entry import MemoryEntry
from google.adk.sessions import Session
from google.genai.types import Content, Part

from ._encoding import Json, visible_text

# Up to 8,000 characters, which embedding models accept. Ends at white space if there is any in its second half.
_PASSAGE = re.compile(r".{1,8000}\Z|.{4000,7999}\s|.{8000}", re.DOTALL)
# The server accepts 8,192 UTF-16 code units.
_QUERY_CHARACTERS = 4_000
# A batch has at most 128 operations and 1 MiB, and each put needs a check. So does the run of a late write.
_PUTS_PER_BATCH = 63
_BYTES_PER_BATCH = 900_000
# No name has one of these segments.
_NO_SESSION, _EXPLICIT, _DELETED = "~events", "~explicit", "~deleted"
# A slow model must not occupy the threads that send requests.
_VECTOR_FIELD: VectorField = {"path": "$.embedding"}
_EMBEDDING = Threads()


class _Tenant(NamedTuple):
    """The parts of the service that belong to one namespace."""

    objects: Objects
    encoder: VectorEncoder

    def fenced_by(self, lease: Fence) -> "_Tenant":
        return self._replace(objects=self.objects.fenced_by(lease))


class AgentStateMemoryService(ScopedStore, BaseMemoryService):
    """Stores the text of conversations, and finds it by words and by meaning. Pass it as ``memory_service``."""

    def __init__(
        self,
        client: Client | AsyncClient | str,
        *,
        namespace: str = "google-adk-memory",
        embed: AsyncEmbed | None = None,
        max_results: int = 10,
        shared: bool = False,
    ) -> None:
        """``client`` can be a URL.

        - ``embed``: returns a vector for each text of a list. Without it, a search compares only words.
        - ``max_results``: the number of memories that a search returns, at most 1,000.

        With a pattern as ``namespace``, such as ``t/*``, use the result of ``for_run``. In a pool, a fixed namespace
        other than the run's fails the run, unless ``shared`` lets all tenants use it.
        """
        if not 1 <= max_results <= 1_000:
            raise ValueError(f"max_results is {max_results!r}; pass a number from 1 to 1,000")
        connected = Client(client) if isinstance(client, str) else client

        def create(name: str) -> _Tenant:
            objects = Objects(connected, name, "google-adk")
            return _Tenant(objects, VectorEncoder(partial(_probe, objects)))

        self._tenants: NamespaceScope[_Tenant] = NamespaceScope(
            namespace, create, subject="memory service", client=connected, shared=shared, fenced=_Tenant.fenced_by
        )
        self._embedder = Embedder(embed and _off_loop(embed))
        self._max_results = max_results

    @property
    def _objects(self) -> Objects:
        return self._tenants.current().objects

    @property
    def _encoder(self) -> VectorEncoder:
        return self._tenants.current().encoder

    async def add_session_to_memory(self, session: Session) -> None:
        """Adds the session's new and changed events, and removes those that a rewind has undone."""
        await self.add_events_to_memory(
            app_name=session.app_name, user_id=session.user_id, session_id=session.id, events=session.events
        )

    async def add_events_to_memory(
        self,
        *,
        app_name: str,
        user_id: str,
        events: Sequence[Event],
        session_id: str | None = None,
        custom_metadata: Mapping[str, object] | None = None,
    ) -> None:
        """Adds the text of events, except thoughts and deleted memories."""
        entries = [
            MemoryEntry(
                id=event.id,
                content=event.content,
                author=event.author,
                timestamp=datetime.fromtimestamp(event.timestamp).isoformat(),
            )
            for event in get_active_events(list(events))
            if event.content and not event.partial
        ]
        folder = segment(session_id) if session_id else _NO_SESSION
        replaced = {segment(event.id) for event in events if not event.partial}
        await self._replace(_scope(app_name, user_id), folder, replaced, entries, custom_metadata)

    async def add_memory(
        self,
        *,
        app_name: str,
        user_id: str,
        memories: Sequence[MemoryEntry],
        custom_metadata: Mapping[str, object] | None = None,
    ) -> None:
        """Adds memories. A memory with an ``id`` replaces the one that this method has stored under that id."""
        if not all(visible_text(memory.content).strip() for memory in memories):
            raise ValueError("a memory has no text, so no search could find it; add a text part")
        entries = [memory.model_copy(update={"id": memory.id or str(uuid.uuid4())}) for memory in memories]
        replaced = {segment(str(entry.id)) for entry in entries}
        await self._replace(_scope(app_name, user_id), _EXPLICIT, replaced, entries, custom_metadata)

    async def search_memory(self, *, app_name: str, user_id: str, query: str) -> SearchMemoryResponse:
        """Returns the best matches among the memories of this user in this app, the best first."""
        options: SearchOptions = {
            "filter": {"prefix": _scope(app_name, user_id), "type": "memory"},
            "limit": self._max_results,
            "fields": ["text", "entry"],
            "consistency": "linearizable",
        }
        if not (text := query.strip()[:_QUERY_CHARACTERS]):
            return SearchMemoryResponse()
        if vector := await self._embedder.vector_of_async(text):
            options |= {"vector": vector, "vector_field": _VECTOR_FIELD}
        # Without the space, the last word would also match as a prefix.
        hits: list[SearchHit] = await self._objects.call(lambda ns: ns.search(f"{text} ", **options))
        return SearchMemoryResponse(memories=[_entry_of(hit.object.body) for hit in hits])

    async def delete_memory(self, *, app_name: str, user_id: str, memory_id: str | None = None) -> None:
        """Deletes a memory. Adding its event or session again does not restore it."""
        if memory_id:
            scope, memory = _scope(app_name, user_id), segment(memory_id)
            await self._objects.settle(scope)
            await self._objects.batch({"op": "put", "id": f"{scope}{_DELETED}/{memory}", "type": "deleted-memory"})
            await self._objects.delete_matching({"prefix": scope, "tags": _tags(scope, memory)})

    async def _replace(
        self,
        scope: str,
        folder: str,
        replaced: set[str],
        entries: list[MemoryEntry],
        metadata: Mapping[str, object] | None,
    ) -> None:
        """Replaces some memories of a folder. Ids contain a digest, so unchanged passages are skipped."""
        await self._objects.settle(scope)
        prefix = f"{scope}{folder}/"
        stored = {name for name in await self._objects.segments(prefix) if _memory_of(name) in replaced}
        latest = {entry.id: entry for entry in entries}.values()
        wanted = {name: body for entry in latest for name, body in _passages_of(entry, metadata or {})}
        deletions = None if folder == _EXPLICIT else f"{scope}{_DELETED}/"
        deleted = set(await self._objects.segments(deletions)) if deletions else set()
        puts = [
            {"op": "put", "id": prefix + name, "type": "memory", "tags": _tags(scope, _memory_of(name)), "body": body}
            for name, body in wanted.items()
            if name not in stored and _memory_of(name) not in deleted
        ]
        for start in range(0, len(puts), _PUTS_PER_BATCH):
            embedded = await self._embedder.complete_async(puts[start : start + _PUTS_PER_BATCH])
            for body in (put["body"] for put in embedded if put["body"].get("embedding")):
                body["embedding"] = await self._encoder.encode(body["embedding"])
            await self._put(embedded, deletions)
        for name in stored - wanted.keys():
            with suppress(NotFoundError):
                await self._objects.batch({"op": "delete", "id": prefix + name})

    async def _put(self, puts: list[Json], deletions: str | None) -> None:
        """Writes passages, except those of memories that are deleted at the same time."""
        if len(puts) == 1 or len(json_text(puts).encode()) <= _BYTES_PER_BATCH:
            memories = {_memory_of(put["id"]) for put in puts} if deletions else set()
            checks = [{"op": "check", "id": f"{deletions}{memory}", "if_none_match": "*"} for memory in memories]
            with suppress(PreconditionFailedError):
                await self._objects.batch(*checks, *puts)
                return
        if len(puts) > 1:
            await self._put(puts[: len(puts) // 2], deletions)
            await self._put(puts[len(puts) // 2 :], deletions)


async def _probe(objects: Objects, vector: str) -> None:
    """No id has this prefix, so the search needs no index."""
    options: SearchOptions = {"vector": vector, "vector_field": _VECTOR_FIELD, "filter": {"prefix": "/"}}
    await objects.call(lambda ns: ns.search(**options))


def _scope(app_name: str, user_id: str) -> str:
    """Segments contain no slash, so no scope is a prefix of another."""
    return f"{segment(app_name)}/{segment(user_id)}/"


def _tags(scope: str, memory: str) -> dict[str, str]:
    return {"memory": segment(scope + memory)}


def _memory_of(passage_id: str) -> str:
    return passage_id.rpartition("/")[2].partition("+")[0]


def _passages_of(entry: MemoryEntry, metadata: Mapping[str, object]) -> Iterator[tuple[str, Json]]:
    described = entry.model_copy(update={"custom_metadata": {**metadata, **entry.custom_metadata}})
    fields = json_text(described.model_dump(mode="json", exclude={"content": {"parts"}}))
    for text in _PASSAGE.findall(visible_text(entry.content)):
        # A search covers all strings of a body, but not its keys. Only the text may match.
        body = {"text": text, "entry": {fields: True}}
        yield f"{segment(str(entry.id))}+{hashlib.sha256(json_text(body).encode()).hexdigest()[:16]}", body


def _entry_of(body: Json) -> MemoryEntry:
    [fields] = body["entry"]
    entry = MemoryEntry.model_validate(json.loads(fields))
    entry.content = Content(role=entry.content.role, parts=[Part(text=body["text"])])
    return entry


def _off_loop(embed: AsyncEmbed) -> AsyncEmbed:
    """A synchronous function must not block the other runs of the event loop."""

    async def vectors_of(texts: list[str]) -> Any:
        vectors = await _EMBEDDING.run(embed, texts)
        return await vectors if inspect.isawaitable(vectors) else vectors

    return vectors_of
