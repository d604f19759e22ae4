"""The asynchronous client."""

from __future__ import annotations

import asyncio
import builtins
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from types import TracebackType
from typing import Any

import httpx2
from typing_extensions import Self, Unpack

from . import _admin_calls, _calls
from ._answers import Answer, Request
from ._calls import Page, Positions
from ._concurrency.write_order import turn_of
from ._tasks.version import single, write_async
from ._tasks.worker import WorkResult, work_async
from ._transport import AsyncTransport
from .erasure import Erasure
from .errors import ConfigurationError, NotFoundError, PayloadTooLargeError
from .forks import Difference, DiffOptions, Fork, ForkOptions, Merge, MergeOptions, Rewind, RewindOptions, Timeline
from .lease import AsyncClaimed, AsyncLease, acquire_async, claim_async
from .mirror import AsyncMirror
from .models import (
    BatchResult,
    Deleted,
    Deletion,
    Filter,
    LeaseRecord,
    NamespaceTotals,
    Patch,
    PutObject,
    Query,
    StoredObject,
    Version,
)
from .namespace_settings import NamespaceSettings, StoredSettings
from .options import (
    AnyWriteOptions,
    BatchOptions,
    CallOptions,
    ClaimOptions,
    Endpoints,
    Fence,
    FilterOptions,
    GetOptions,
    LeaseOptions,
    ListOptions,
    NamespacesOptions,
    PageOptions,
    PrefixOptions,
    QueryOptions,
    ReadOptions,
    Retry,
    Token,
    WatchOptions,
    WorkOptions,
    WriteOptions,
    settings_of,
)
from .pages import AsyncPages
from .runs import AsyncRuns
from .search import AsyncEmbed, Embedder, SearchHit, SearchOptions, VectorSettings
from .streams import AsyncStream
from .tokens import ParentToken, TokenLimits, derive_token
from .watch import AsyncWatch


class AsyncNamespace:
    """A view of one namespace. Created by ``client.namespace(ns)``."""

    def __init__(self, transport: AsyncTransport, name: str, fence: Fence | None = None, embedder: Embedder = Embedder()) -> None:
        self._transport = transport
        self.name = name
        """The namespace."""
        self._fence = fence
        self._embedder = embedder

    async def put(self, object: PutObject | Mapping[str, Any], **options: Unpack[WriteOptions]) -> StoredObject:
        """Creates or replaces an object and returns once the write is durable on a quorum.

        If the token does not grant ``GET``, every write returns only ``id``, ``ns`` and ``commit_seq``.
        """
        with turn_of((self._transport, self.name), [object]) as turn:
            [object] = await self._embedder.complete_async([object])
            described = single("put", object.get("id"), self._fenced(options), lambda all: _calls.put(self.name, object, all))
            return await write_async(self._transport, self.name, *described, turn)

    async def get(self, id: str, **options: Unpack[GetOptions]) -> StoredObject:
        """Returns the current version of an object, or an earlier one. Raises ``NotFoundError`` if there is none."""
        return await self._transport.run(_calls.get(self.name, id, options, self._transport.session))

    async def get_many(self, ids: Sequence[str], **options: Unpack[ReadOptions]) -> Sequence[StoredObject | None]:
        """Returns the objects with these ids, in the same order, and ``None`` for each id without an object.

        Sends several requests if there are many ids, or if the objects are large.
        """
        found: list[StoredObject | None] = []
        parts = _calls.id_parts(ids)
        while parts:
            part = parts.pop()
            try:
                found += await self._transport.run(_calls.get_many(self.name, part, options, self._transport.session))
            except PayloadTooLargeError as error:
                parts += _calls.id_halves(part, error)
        return found

    async def at(self, moment: int | datetime | str, id: str, **options: Unpack[ReadOptions]) -> StoredObject:
        """Returns an object as of a commit position or a time."""
        return await self._transport.run(_calls.get(self.name, id, {**options, **_calls.at(moment)}, self._transport.session))

    async def patch(self, id: str, patch: Patch, **options: Unpack[WriteOptions]) -> StoredObject:
        """Applies a merge patch or, given a list, a JSON patch. Raises ``NotFoundError`` if there is no such object."""
        with turn_of((self._transport, self.name), [{"id": id}]) as turn:
            [patch] = await self._embedder.complete_async([patch])
            described = single("patch", id, self._fenced(options), lambda all: _calls.patch(self.name, id, patch, all))
            return await write_async(self._transport, self.name, *described, turn)

    async def delete(self, id: str, **options: Unpack[WriteOptions]) -> Deleted:
        """Deletes an object. Raises ``NotFoundError`` if there is no such object."""
        described = single("delete", id, self._fenced(options), lambda all: _calls.delete(self.name, id, all))
        with turn_of((self._transport, self.name), [{"id": id}]) as turn:
            return await write_async(self._transport, self.name, *described, turn)

    async def delete_matching(self, filter: Filter, **options: Unpack[BatchOptions]) -> Deletion:
        """Deletes the objects that match a filter: at most 10,000, all at one commit position.

        If more match, the result says so.
        """
        call = _calls.delete_matching(self.name, filter, self._fenced(options))
        with turn_of((self._transport, self.name), prefix=filter.get("prefix", "")) as turn:
            return await self._transport.run(call, turn)

    async def erase(
        self, filter: Filter, *, wait: bool = False, runs_of: str | None = None, **options: Unpack[CallOptions]
    ) -> Erasure:
        """Erases every matching version, and all earlier versions of the same object, from the files of every node.

        With ``wait``, it waits for the receipt, which needs every node to be up. ``runs_of`` names a thread whose runs
        are erased too, with their descendants and the conversations of those.
        """
        call = _calls.erase(self.name, filter, runs_of, options)
        with turn_of((self._transport, self.name), prefix=filter.get("prefix", "")) as turn:
            started = await self._transport.run(call, turn)
        return await self.erasure(started.id, wait=True, **options) if wait else started

    async def erasure(self, id: str, *, wait: bool = False, **options: Unpack[CallOptions]) -> Erasure:
        """Returns the progress of an erasure and, once it is done, its receipt.

        With ``wait``, it waits for the receipt, which needs every node to be up.
        """
        while True:
            erasure = await self._transport.run(_calls.erasure(self.name, id, options))
            if not wait or erasure.state == "done":
                return erasure
            await asyncio.sleep(_calls.ERASURE_POLL_SECONDS)

    async def delete_all(self, **options: Unpack[BatchOptions]) -> Deletion:
        """Deletes all objects of the namespace. Their history stays readable until its retention ends."""
        deleted = number = 0
        while True:
            number += 1
            with turn_of((self._transport, self.name), prefix="") as turn:
                part = await self._transport.run(_calls.delete_all(self.name, self._fenced(options), number), turn)
            deleted += part.deleted
            if not part.more:
                return part.model_copy(update={"deleted": deleted})

    async def search(self, text: str | None = None, **options: Unpack[SearchOptions]) -> builtins.list[SearchHit]:
        """Returns the objects that best match a text, a vector or both, the best first."""
        if options.get("vector") is None:
            options["vector"] = await self._embedder.vector_of_async(text)
        return await self._transport.run(_calls.search_objects(self.name, text, options, self._transport.session))

    async def count(self, filter: Filter | None = None, **options: Unpack[GetOptions]) -> int:
        """Returns the number of objects that match a filter."""
        return await self._transport.run(_calls.count(self.name, filter or {}, options, self._transport.session))

    async def batch(self, operations: Sequence[Mapping[str, Any]], **options: Unpack[BatchOptions]) -> BatchResult:
        """Applies up to 128 operations atomically, at one commit position.

        Up to 64 of them can send a run, with the fields of the HTTP API: ``{"op": "send", "thread": "a", "input": 1}``.
        """
        with turn_of((self._transport, self.name), operations := [*operations]) as turn:
            operations = await self._embedder.complete_async(operations)
            fenced = self._fenced(options)
            return await write_async(
                self._transport, self.name, operations, fenced, lambda all: _calls.batch(self.name, all, fenced), turn
            )

    async def lease_holder(self, key: str, **options: Unpack[CallOptions]) -> LeaseRecord:
        """Returns the holder of a lease. Raises ``NotFoundError`` if no client holds it."""
        return await self._transport.run(_calls.lease_holder(self.name, key, options))

    def list(self, **options: Unpack[ListOptions]) -> AsyncPages[StoredObject]:
        """Lists objects in order of their ids."""

        def fetch(limit: int, cursor: str | None) -> Awaitable[Page[StoredObject]]:
            return self._transport.run(_calls.list_page(self.name, options.get("prefix"), limit, cursor, options, self._transport.session))

        return AsyncPages(fetch, options)

    def query(self, query: Query, **options: Unpack[QueryOptions]) -> AsyncPages[StoredObject]:
        """Returns the objects that match all conditions of a query."""

        def fetch(limit: int, cursor: str | None) -> Awaitable[Page[StoredObject]]:
            return self._transport.run(_calls.query_page(self.name, query, limit, cursor, options, self._transport.session))

        return AsyncPages(fetch, options)

    def prefixes(self, **options: Unpack[PrefixOptions]) -> AsyncPages[str]:
        """Lists the distinct next segments of ids: the text between ``prefix`` and the next ``delimiter``.

        With the ids ``a/1``, ``a/2`` and ``b``, it yields ``a`` and ``b``.
        """
        search: dict[str, str] = {name: options[name] for name in ("prefix", "delimiter") if name in options}

        async def fetch(limit: int, cursor: str | None) -> Page[str]:
            return await self._transport.run(_calls.prefixes_page(self.name, search, limit, cursor, options, self._transport.session))

        return AsyncPages(fetch, options)

    def history(self, id: str, **options: Unpack[PageOptions]) -> AsyncPages[Version]:
        """Lists the versions of an object, newest first."""

        def fetch(limit: int, cursor: str | None) -> Awaitable[Page[Version]]:
            return self._transport.run(_calls.history_page(self.name, id, limit, cursor, options, self._transport.session))

        return AsyncPages(fetch, options)

    async def timeline(self, **options: Unpack[GetOptions]) -> Timeline:
        """Returns the oldest and the newest moment that can be read, and the origin of a fork."""
        return await self._transport.run(_calls.timeline(self.name, options, self._transport.session))

    def diff(self, **options: Unpack[DiffOptions]) -> AsyncPages[Difference]:
        """Lists the objects that differ between two moments, or between this namespace and another."""

        def fetch(limit: int, cursor: str | None) -> Awaitable[Page[Difference]]:
            return self._transport.run(_calls.diff_page(self.name, limit, cursor, options, self._transport.session))

        return AsyncPages(fetch, options)

    async def fork(self, to: str, **options: Unpack[ForkOptions]) -> Fork:
        """Copies this namespace, as it is now or was at a moment, into the empty namespace ``to``."""
        return await self._transport.run(_calls.fork(self.name, to, options, self._transport.session))

    async def merge(self, from_: str, **options: Unpack[MergeOptions]) -> Merge:
        """Applies the changes of a fork since its creation or last merge. Raises ``MergeConflictError`` on conflicts."""
        return await self._transport.run(_calls.merge(self.name, from_, options.get("on_conflict"), self._fenced(options)))

    async def rewind(self, **options: Unpack[RewindOptions]) -> Rewind:
        """Returns the objects to a moment of the history by new commits, and stops the unfinished runs.

        Streams and the ids below ``runs/`` don't return. Raises ``CompactedError`` if the history no longer has that
        moment.
        """
        call = _calls.rewind(self.name, options)
        with turn_of((self._transport, self.name), prefix="") as turn:
            return await self._transport.run(call, turn)

    def watch(self, **options: Unpack[WatchOptions]) -> AsyncWatch:
        """Yields every change once and in order, and reconnects as needed, until the loop ends."""
        return AsyncWatch(self._transport, self.name, options)

    def mirror(self, prefix: str | None = None, **filter: Unpack[FilterOptions]) -> AsyncMirror:
        """Keeps an up-to-date copy of the namespace, or of the result of a query, in memory."""
        return AsyncMirror(self._transport, self.name, prefix, filter)

    def stream(self, id: str, *, lease: Fence | None = None) -> AsyncStream:
        """Returns an object that writes and reads a stream. With a lease, it appends only while that is held."""
        return AsyncStream(self._transport, self.name, id, lease)

    async def lease(self, key: str, **options: Unpack[LeaseOptions]) -> AsyncLease:
        """Acquires a lease and renews it until it is released: ``async with await ns.lease(…) as lease``."""
        return await acquire_async(self._transport, self.name, key, options)

    async def claim(self, **options: Unpack[ClaimOptions]) -> builtins.list[AsyncClaimed]:
        """Claims the first objects that match, are due and are not leased, in order of their ids.

        Each has a lease whose key is its id. Returns an empty list if there is none in time.
        """
        return await claim_async(self._transport, self.name, options)

    async def work(self, handler: AsyncWorkHandler, concurrency: int = 1, **options: Unpack[WorkOptions]) -> None:
        """Processes tasks until it is cancelled: claims them, renews their leases, writes the results, and retries failed ones.

        The handler returns a merge patch, after which the task must no longer match the filter; a list of batch
        operations, applied atomically; or ``None``, which deletes the task. The result is only written while the lease
        is held. If the handler raises, the task is retried with increasing delays. After ``max_attempts`` consecutive
        failures, it gets the tags ``work: failed`` and ``error``, and waits until it is restarted.
        If the lease is lost or the worker is cancelled, the handler is cancelled, and again every 2 seconds until it
        ends. ``concurrency`` tasks are processed at the same time.
        """

        def run(task: StoredObject, lease: AsyncLease) -> Awaitable[WorkResult]:
            return handler(task, AsyncWork(lease, self.fenced_by(lease)))

        await work_async(self, run, concurrency, options)

    def fenced_by(self, lease: Fence) -> AsyncNamespace:
        """Returns a view of this namespace whose writes succeed only while the lease is held."""
        return AsyncNamespace(self._transport, self.name, lease, self._embedder)

    def _fenced(self, options: AnyWriteOptions) -> AnyWriteOptions:
        return options if self._fence is None else {**options, "lease": options.get("lease") or self._fence}


@dataclass(frozen=True)
class AsyncWork:
    """The context of a task that a handler processes."""

    lease: AsyncLease
    """The lease on the task. If it is lost, the handler is cancelled."""
    view: AsyncNamespace
    """The namespace. Writes through it succeed only while the lease is held. Use it for every write to the task."""


AsyncWorkHandler = Callable[[StoredObject, AsyncWork], Awaitable[WorkResult]]
"""Processes one task. If it raises an error, the task is retried later."""


class AsyncClient:
    """A client of AgentState for asyncio. Several tasks and event loops can share it.

    ```python
    import asyncio
    import agentstate

    async def main() -> None:
        async with agentstate.AsyncClient("http://127.0.0.1:8080") as client:
            await client.put("agent://demo", {"id": "task-1", "body": {"status": "running"}})
            async for event in client.watch("agent://demo", initial=True):
                print(event.type, event.id)

    asyncio.run(main())
    # PUT task-1
    ```
    """

    def __init__(
        self,
        endpoints: Endpoints | None = None,
        *,
        region: str | None = None,
        token: Token = None,
        actor: str | None = None,
        session: bool = False,
        timeout: float = 15.0,
        retry: Retry | None = None,
        follow_leader: bool = True,
        share_requests: bool | None = None,
        max_response_bytes: int = 256 * 1024 * 1024,
        http: httpx2.AsyncClient | Callable[[], httpx2.AsyncClient] | None = None,
    ) -> None:
        """Creates a client. It connects on first use.

        - ``endpoints``: the nodes to use, in order of preference. Default: ``AGENTSTATE_ENDPOINT`` (separated by
          commas) or ``http://127.0.0.1:8080``.
        - ``region``: prefers nodes in this region.
        - ``token``: the capability token, or a function that returns a valid one before each request. ``False`` sends
          none. Default: ``AGENTSTATE_TOKEN`` or ``AGENTSTATE_API_KEY``.
        - ``actor``: the author that a server without keys records as ``by``. Default: ``AGENTSTATE_ACTOR``.
        - ``session``: lets the nearest replica serve reads, which always reflect this client's earlier reads and
          writes.
        - ``timeout``: the timeout of one attempt, in seconds.
        - ``retry``: retry limits and delays.
        - ``follow_leader``: sends writes directly to the leader of their namespace, if it is reachable.
        - ``share_requests``: sends concurrent calls of a namespace in one request. Each keeps its own result. Default:
          on, unless ``http`` is set, whose hooks may add headers for each call.
        - ``max_response_bytes``: the maximum size of a response.
        - ``http``: an httpx2 client with its own proxies, certificates or transport. The caller closes it. It serves one
          event loop at a time; for more, pass a function that creates one for each.
        """
        settings = settings_of(
            endpoints,
            region=region,
            token=token,
            actor=actor,
            timeout=timeout,
            retry=retry,
            follow_leader=follow_leader,
            share_requests=http is None if share_requests is None else share_requests,
            max_response_bytes=max_response_bytes,
        )
        self._http = http
        self._parent = ParentToken()
        self._transport = AsyncTransport(settings, Positions() if session else None, http)

    def namespace(
        self, ns: str, *, embed: AsyncEmbed | None = None, text_field: str = "text", vector_field: str = "embedding"
    ) -> AsyncNamespace:
        """Returns a view of one namespace.

        ``embed`` adds a vector to each put, merge patch and search that has a text but no vector. The operations of a
        batch share a call of it. ``text_field`` and ``vector_field`` are keys of the body.
        """
        if embed is None:
            return AsyncNamespace(self._transport, ns)
        return AsyncNamespace(self._transport, ns, None, Embedder(embed, text_field, vector_field))

    def session(self) -> Self:
        """Creates a client with the same options and ``session=True``. Close it separately."""
        client = type(self).__new__(type(self))
        client._http = self._http
        client._parent = self._parent
        client._transport = AsyncTransport(self._transport.settings, Positions(), self._http)
        return client

    def position(self, ns: str) -> int | None:
        """Returns the newest commit position that this session has seen. Another program can pass it to ``saw``."""
        return None if self._transport.session is None else self._transport.session.get(ns)

    def saw(self, ns: str, position: int) -> None:
        """Makes all later reads of this session reflect at least this commit position."""
        if self._transport.session is None:
            raise ConfigurationError("this client has no session; create one with client.session()")
        self._transport.session.saw(ns, position)

    async def put(self, ns: str, object: PutObject | Mapping[str, Any], **options: Unpack[WriteOptions]) -> StoredObject:
        """Creates or replaces an object and returns once the write is durable on a quorum.

        If the token does not grant ``GET``, every write returns only ``id``, ``ns`` and ``commit_seq``.
        """
        if "lease" in options:
            return await self.namespace(ns).put(object, **options)
        # Without a lease, a put needs none of the view's work for tasks and embeddings.
        with turn_of((self._transport, ns), [object]) as turn:
            return await self._transport.run(_calls.put(ns, object, options), turn)

    async def get(self, ns: str, id: str, **options: Unpack[GetOptions]) -> StoredObject:
        """Returns the current version of an object, or an earlier one. Raises ``NotFoundError`` if there is none."""
        return await self._transport.run(_calls.get(ns, id, options, self._transport.session))

    async def get_many(self, ns: str, ids: Sequence[str], **options: Unpack[ReadOptions]) -> Sequence[StoredObject | None]:
        """Returns the objects with these ids, in the same order, and ``None`` for each id without an object."""
        return await self.namespace(ns).get_many(ids, **options)

    async def at(self, ns: str, moment: int | datetime | str, id: str, **options: Unpack[ReadOptions]) -> StoredObject:
        """Returns an object as of a commit position or a time."""
        return await self._transport.run(_calls.get(ns, id, {**options, **_calls.at(moment)}, self._transport.session))

    async def patch(self, ns: str, id: str, patch: Patch, **options: Unpack[WriteOptions]) -> StoredObject:
        """Applies a merge patch or, given a list, a JSON patch. Raises ``NotFoundError`` if there is no such object."""
        return await self.namespace(ns).patch(id, patch, **options)

    async def delete(self, ns: str, id: str, **options: Unpack[WriteOptions]) -> Deleted:
        """Deletes an object. Raises ``NotFoundError`` if there is no such object."""
        return await self.namespace(ns).delete(id, **options)

    async def delete_matching(self, ns: str, filter: Filter, **options: Unpack[BatchOptions]) -> Deletion:
        """Deletes the objects that match a filter: at most 10,000, all at one commit position."""
        return await self.namespace(ns).delete_matching(filter, **options)

    async def erase(
        self, ns: str, filter: Filter, *, wait: bool = False, runs_of: str | None = None, **options: Unpack[CallOptions]
    ) -> Erasure:
        """Erases every matching version, and all earlier versions of the same object, from the files of every node."""
        return await self.namespace(ns).erase(filter, wait=wait, runs_of=runs_of, **options)

    async def erasure(self, ns: str, id: str, *, wait: bool = False, **options: Unpack[CallOptions]) -> Erasure:
        """Returns the progress of an erasure and, once it is done, its receipt."""
        return await self.namespace(ns).erasure(id, wait=wait, **options)

    async def delete_all(self, ns: str, **options: Unpack[BatchOptions]) -> Deletion:
        """Deletes all objects of a namespace. Their history stays readable until its retention ends."""
        return await self.namespace(ns).delete_all(**options)

    async def search(self, ns: str, text: str | None = None, **options: Unpack[SearchOptions]) -> builtins.list[SearchHit]:
        """Returns the objects that best match a text, a vector or both, the best first."""
        return await self.namespace(ns).search(text, **options)

    async def configure_search(self, ns: str, *, text: Sequence[str] | None = None, vector: VectorSettings | None = None) -> None:
        """Sets the searchable fields of a namespace, and keeps its other settings. Needs a token with ``ADMIN``.

        ``text`` lists JSON paths, each of which covers all strings at or below it. Default: the whole body.
        """
        await self._transport.run(_calls.configure_search(ns, text, vector))

    async def count(self, ns: str, filter: Filter | None = None, **options: Unpack[GetOptions]) -> int:
        """Returns the number of objects that match a filter."""
        return await self.namespace(ns).count(filter, **options)

    def prefixes(self, ns: str, **options: Unpack[PrefixOptions]) -> AsyncPages[str]:
        """Lists the distinct next segments of ids: the text between ``prefix`` and the next ``delimiter``."""
        return self.namespace(ns).prefixes(**options)

    def namespaces(self, **options: Unpack[NamespacesOptions]) -> AsyncPages[NamespaceTotals]:
        """Lists the namespaces with objects that the token may read, by name."""

        async def fetch(limit: int, cursor: str | None) -> Page[NamespaceTotals]:
            return await self._transport.run(_calls.namespaces_page(options.get("prefix"), limit, cursor, options))

        return AsyncPages(fetch, options)

    async def batch(self, ns: str, operations: Sequence[Mapping[str, Any]], **options: Unpack[BatchOptions]) -> BatchResult:
        """Applies up to 128 operations atomically, at one commit position."""
        return await self.namespace(ns).batch(operations, **options)

    async def lease_holder(self, ns: str, key: str, **options: Unpack[CallOptions]) -> LeaseRecord:
        """Returns the holder of a lease. Raises ``NotFoundError`` if no client holds it."""
        return await self._transport.run(_calls.lease_holder(ns, key, options))

    def list(self, ns: str, **options: Unpack[ListOptions]) -> AsyncPages[StoredObject]:
        """Lists objects in order of their ids."""
        return self.namespace(ns).list(**options)

    def query(self, ns: str, query: Query, **options: Unpack[QueryOptions]) -> AsyncPages[StoredObject]:
        """Returns the objects that match all conditions of a query."""
        return self.namespace(ns).query(query, **options)

    def history(self, ns: str, id: str, **options: Unpack[PageOptions]) -> AsyncPages[Version]:
        """Lists the versions of an object, newest first."""
        return self.namespace(ns).history(id, **options)

    async def timeline(self, ns: str, **options: Unpack[GetOptions]) -> Timeline:
        """Returns the oldest and the newest moment that can be read, and the origin of a fork."""
        return await self.namespace(ns).timeline(**options)

    def diff(self, ns: str, **options: Unpack[DiffOptions]) -> AsyncPages[Difference]:
        """Lists the objects that differ between two moments or namespaces."""
        return self.namespace(ns).diff(**options)

    async def fork(self, ns: str, to: str, **options: Unpack[ForkOptions]) -> Fork:
        """Copies a namespace at one moment into the empty namespace ``to``."""
        return await self.namespace(ns).fork(to, **options)

    async def merge(self, ns: str, from_: str, **options: Unpack[MergeOptions]) -> Merge:
        """Applies the changes of the fork ``from_`` to its origin ``ns``."""
        return await self.namespace(ns).merge(from_, **options)

    async def rewind(self, ns: str, **options: Unpack[RewindOptions]) -> Rewind:
        """Returns the objects of a namespace to a moment of its history, and stops its unfinished runs."""
        return await self.namespace(ns).rewind(**options)

    def watch(self, ns: str, **options: Unpack[WatchOptions]) -> AsyncWatch:
        """Yields every change once and in order, and reconnects as needed, until the loop ends."""
        return AsyncWatch(self._transport, ns, options)

    def mirror(self, ns: str, prefix: str | None = None, **filter: Unpack[FilterOptions]) -> AsyncMirror:
        """Keeps an up-to-date copy of a namespace, or of the result of a query, in memory."""
        return AsyncMirror(self._transport, ns, prefix, filter)

    def stream(self, ns: str, id: str, *, lease: Fence | None = None) -> AsyncStream:
        """Returns an object that writes and reads a stream. With a lease, it appends only while that is held."""
        return AsyncStream(self._transport, ns, id, lease)

    def runs(self, ns: str, *, retention_seconds: int = 7 * 86_400) -> AsyncRuns:
        """Returns the runs of a namespace. Those that it sends expire ``retention_seconds`` after their end.

        A pattern, such as ``t/eu/*``, has ``serve`` and ``list`` for all matching namespaces.
        """
        return AsyncRuns(self._transport, self.namespace(ns), retention_seconds)

    async def lease(self, ns: str, key: str, **options: Unpack[LeaseOptions]) -> AsyncLease:
        """Acquires a lease and renews it until it is released: ``async with await client.lease(…) as lease``."""
        return await acquire_async(self._transport, ns, key, options)

    async def claim(self, ns: str, **options: Unpack[ClaimOptions]) -> builtins.list[AsyncClaimed]:
        """Claims free objects: see ``AsyncNamespace.claim``."""
        return await claim_async(self._transport, ns, options)

    async def work(
        self, ns: str, handler: AsyncWorkHandler, concurrency: int = 1, **options: Unpack[WorkOptions]
    ) -> None:
        """Processes tasks: see ``AsyncNamespace.work``."""
        await self.namespace(ns).work(handler, concurrency, **options)

    async def list_settings(self, **options: Unpack[CallOptions]) -> builtins.list[StoredSettings]:
        """Lists the namespaces and patterns that have settings of their own. Needs a token with ``ADMIN``."""
        page = await self._transport.run(_admin_calls.list_settings(options))
        return page.items

    async def get_settings(self, ns: str, *, wait: bool = False, **options: Unpack[CallOptions]) -> StoredSettings:
        """Returns the own settings of a namespace or a pattern, or raises ``NotFoundError``. Needs ``ADMIN``.

        With ``wait``, it waits for the state ``active``, which needs the nodes of the old and the new regions to be up.
        """
        while True:
            stored = await self._transport.run(_admin_calls.get_settings(ns, options))
            if not wait or stored.state == "active":
                return stored
            await asyncio.sleep(_admin_calls.POLL_SECONDS)

    async def set_settings(
        self, ns: str, settings: NamespaceSettings, *, wait: bool = False, **options: Unpack[CallOptions]
    ) -> StoredSettings:
        """Replaces all settings of a namespace, or of a pattern such as ``t/eu/*``. Needs a token with ``ADMIN``.

        Raises ``ConflictError`` if a region is outside the pin of an enclosing pattern. With ``wait``, it waits for the
        state ``active``.
        """
        stored = await self._transport.run(_admin_calls.set_settings(ns, settings, options))
        return await self.get_settings(ns, wait=True, **options) if wait and stored.state != "active" else stored

    async def delete_settings(self, ns: str, *, confirm: bool = False, **options: Unpack[CallOptions]) -> None:
        """Deletes the settings of a namespace or a pattern, if it has any. Needs a token with ``ADMIN``.

        The data and the history stay, and can move to other regions; ``remove_namespace`` erases them. ``confirm``
        allows the deletion of a pattern to lift its pin.
        """
        try:
            await self._transport.run(_admin_calls.delete_settings(ns, confirm, options))
        except NotFoundError as error:
            # The retry after a lost response finds no settings.
            if error.code != "not_found":
                raise

    async def remove_namespace(self, ns: str, *, wait: bool = False, **options: Unpack[CallOptions]) -> Erasure:
        """Erases everything of a namespace from the files of every node, and then deletes its own settings.

        Its writes fail until the receipt. With ``wait``, it waits for that, which needs every node to be up. Needs a
        token with ``ADMIN``.
        """
        started = await self._transport.run(_admin_calls.remove(ns, options))
        return await self.removal(ns, wait=True, **options) if wait and started.state != "done" else started

    async def removal(self, ns: str, *, wait: bool = False, **options: Unpack[CallOptions]) -> Erasure:
        """Returns the progress or the receipt of a namespace's last removal, or raises ``NotFoundError``.

        With ``wait``, it waits for the receipt. Needs a token with ``ADMIN``.
        """
        while True:
            removal = await self._transport.run(_admin_calls.removal(ns, options))
            if not wait or removal.state == "done":
                return removal
            await asyncio.sleep(_admin_calls.POLL_SECONDS)

    async def derive_token(self, **limits: Unpack[TokenLimits]) -> str:
        """Derives a token with fewer permissions from this client's token, for instance for a sub-agent.

        Sends no request, except once for each token of an identity provider.
        """
        token = self._transport.settings.token()
        parent = self._parent.derivable(token) or self._parent.keep(token, await self.request("POST", "/v1/token/seal"))
        return derive_token(parent, **limits)

    async def request(
        self, method: str, path: str, *, content: bytes | None = None, headers: Mapping[str, str] | None = None
    ) -> Answer:
        """Sends any other request, for instance to ``/admin``, with this client's endpoints, token and errors.

        It is retried like all requests, so it must be idempotent or carry an idempotency key.
        """
        named = {name.lower(): value for name, value in (headers or {}).items()}
        response = await self._transport.send(Request(method, path, named, content))
        return response._replace(headers=httpx2.Headers(response.headers, encoding="utf-8"))

    async def aclose(self) -> None:
        """Closes the client's connections."""
        await self._transport.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self.aclose()
