"""The checkpointer."""

from __future__ import annotations

import builtins
import copy
from collections.abc import AsyncIterator, Awaitable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import datetime
from functools import partial
from typing import Any, NamedTuple, TypeVar

from agentstate import AsyncClient, AsyncRunContext, Client, Erasure, Fence, RunContext
from agentstate.adapters import NamespaceScope, ScopedStore
from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.base import (
    WRITES_IDX_MAP,
    BaseCheckpointSaver,
    ChannelVersions,
    Checkpoint,
    CheckpointMetadata,
    CheckpointTuple,
    DeltaChannelHistory,
    PendingWrite,
    get_checkpoint_id,
    get_checkpoint_metadata,
)
from langgraph.checkpoint.serde.base import SerializerProtocol
from langgraph.checkpoint.serde.jsonplus import JsonPlusSerializer

from ._backfill import Backfill, Description
from ._changes import Changes
from ._checkpoints import Base, Checkpoints, Draft, Found, RecentCheckpoints, scope_of
from ._connection import Connection, Work
from ._deletion import erase_thread, remove_thread
from ._expiry import Expiry
from ._filters import contains
from ._ids import Scope, segment, thread_prefix
from ._maintenance import copy_thread, delete_checkpoints, keep_last
from ._messages import dumps, is_standard, loads
from ._observer import Observer
from ._opening import Done, Openable
from ._ownership import Ownership, claim
from ._ranks import rank_of
from ._readable_fields import (
    WrittenMessages,
    has_next_nodes,
    joined,
    readable_summary_fields,
    replayed,
    searchable,
    summary_fields_of_writes,
    texts_of,
)
from ._summaries import Summaries
from ._thread_list import Scalar, ThreadMatch, ThreadStatus, ThreadSummary, list_threads, search_threads
from ._thread_objects import CONFLICTS, ThreadObjects
from ._values import Serialized
from ._versions import next_version, storable

_Saver = TypeVar("_Saver", bound="AgentStateSaver")


class _Token(NamedTuple):
    key: str
    token: int


class _Tenant(NamedTuple):
    """The parts of a saver that belong to one namespace."""

    connection: Connection
    checkpoints: Checkpoints
    backfill: Backfill
    written: WrittenMessages
    by_token: dict[int, Checkpoints]
    """The checkpoints of the latest tenancy. Concurrent writes must share them to share a commit."""

    def checkpoints_of(self, objects: ThreadObjects) -> Checkpoints:
        shared = self.checkpoints.changes.summaries
        return Checkpoints(Changes(Summaries(objects, shared.expiry, shared.own_type)), self.checkpoints.recent)

    def fenced_by(self, fence: Fence) -> _Tenant:
        if self.checkpoints.objects.ownership:
            return self
        if (checkpoints := self.by_token.get(fence.token)) is None:
            # The state of a run must not refer to that run, or neither is ever collected.
            plain = _Token(fence.key, fence.token)
            checkpoints = self.checkpoints_of(ThreadObjects(self.connection, fence=plain))
            self.by_token.clear()
            self.by_token[fence.token] = checkpoints
        return self._replace(checkpoints=checkpoints)


class AgentStateSaver(Openable, ScopedStore, BaseCheckpointSaver[Any]):
    """A LangGraph checkpointer. Each write is durable on a quorum when it returns.

    With a ``Client``, the asynchronous methods run in threads. With an ``AsyncClient``, the synchronous methods work
    only in other threads than that of its running event loop.
    """

    def __init__(
        self,
        client: Client | AsyncClient | str,
        namespace: str = "langgraph",
        *,
        serde: SerializerProtocol | None = None,
        ttl_minutes: float | None = None,
        keep_last: int | None = None,
        shared: bool = False,
    ) -> None:
        """Creates a checkpointer that keeps all threads in one AgentState namespace. ``client`` can be a URL.

        - ``ttl_minutes``: a thread expires as a whole after this time without a write. Default: never.
        - ``keep_last``: each put deletes all but this many checkpoints of its graph. Default: all are kept.

        With a pattern as ``namespace``, such as ``t/*``, serve it with ``run_graph``, or use the result of ``for_run``.
        In a pool, a fixed namespace other than the run's fails the run, unless ``shared`` lets all tenants use it.
        """
        if keep_last is not None and (type(keep_last) is not int or keep_last < 1):
            raise ValueError(f"keep_last must be an integer of at least 1, but is {keep_last!r}")
        self._keep_last = keep_last
        super().__init__(serde=serde)
        self._opened = Connection(client, namespace)

        def create(name: str) -> _Tenant:
            connection = self._opened.of(name)
            summaries = Summaries(ThreadObjects(connection), Expiry(ttl_minutes), lambda: self.serde.dumps_typed({})[0])
            checkpoints = Checkpoints(Changes(summaries), RecentCheckpoints())

            def describe(found: Found) -> Awaitable[Description]:
                return self._with_scope(self._tenants.bound_to(name, tenant))._describe(found)

            tenant = _Tenant(connection, checkpoints, Backfill(checkpoints, describe), WrittenMessages(), {})
            return tenant

        self._tenants: NamespaceScope[_Tenant] = NamespaceScope(
            namespace,
            create,
            subject="checkpointer",
            client=self._opened.client,
            shared=shared,
            fenced=_Tenant.fenced_by,
        )
        self._observer: Observer | None = None

    @property
    def _tenant(self) -> _Tenant:
        return self._tenants.current()

    @property
    def _connection(self) -> Connection:
        return self._tenant.connection

    @property
    def _checkpoints(self) -> Checkpoints:
        return self._tenant.checkpoints

    @_checkpoints.setter
    def _checkpoints(self, checkpoints: Checkpoints) -> None:
        """A copy with its own checkpoints stays in their namespace, in any context."""
        tenant = self._tenant._replace(checkpoints=checkpoints)
        self._tenants = self._tenants.bound_to(tenant.connection.namespace.name, tenant)

    @property
    def _is_opaque(self) -> bool:
        """Any other serializer may encrypt."""
        return type(self.serde) is not JsonPlusSerializer

    def for_run(self: _Saver, run: RunContext | AsyncRunContext) -> _Saver:
        """Returns this checkpointer for a run. With a pattern, the result uses the run's namespace, in any context.

        In that namespace, it writes only while the run's lease is held, and then raises ``StaleWriteOwnerError``.
        Raises ``RunFailed`` if the run is outside the pattern, or would share a namespace with other tenants.
        """
        saver = super().for_run(run)
        tenant = saver._tenant
        if tenant.connection.namespace.name != run.namespace or tenant.checkpoints.objects.ownership:
            return saver
        saver = copy.copy(saver)
        saver._checkpoints = tenant.checkpoints_of(ThreadObjects(tenant.connection, fence=run.lease, run=run))
        return saver

    def setup(self) -> Done:
        """Does nothing, because there are no tables to create. Code for the PostgreSQL checkpointer calls it."""
        return Done()

    def get_next_version(self, current: Any, channel: None = None) -> Any:
        """Continues integer versions with integers, and the string versions of a copied thread with strings."""
        return next_version(current)

    def claim_write_ownership(self, thread_id: str) -> AgentStateSaver:
        """Takes over a thread at once, and returns a checkpointer for it.

        Writes of earlier owners then raise ``StaleWriteOwnerError``. Ownership needs no release: it ends with the next
        claim, or after about a day without writes.
        """
        return self._owned_by(self._connection.run(claim(self._connection, thread_id)))

    async def aclaim_write_ownership(self, thread_id: str) -> AgentStateSaver:
        """Like ``claim_write_ownership``."""
        return self._owned_by(await self._connection.arun(claim(self._connection, thread_id)))

    def fenced_by(self, thread_id: str, lease: Fence) -> AgentStateSaver:
        """Returns a checkpointer that writes a thread only while a lease of the same namespace is held."""
        return self._owned_by(Ownership(thread_id, lease))

    def _owned_by(self, ownership: Ownership) -> AgentStateSaver:
        saver = copy.copy(self)
        # A run sets the `min_seq` of this copy.
        connection = copy.copy(self._connection)
        objects = ThreadObjects(connection, ownership, run=self._tenants.bound_run)
        saver._checkpoints = self._tenant.checkpoints_of(objects)
        return saver

    def check_write_ownership(self) -> None:
        """Raises ``StaleWriteOwnerError`` if this checkpointer no longer owns its thread."""
        self._connection.run(self._check_write_ownership())

    async def acheck_write_ownership(self) -> None:
        """Like ``check_write_ownership``."""
        await self._connection.arun(self._check_write_ownership())

    async def _check_write_ownership(self) -> None:
        objects = self._checkpoints.objects
        if objects.ownership is None:
            raise ValueError("this saver owns no thread; use the result of claim_write_ownership")
        await objects.check_ownership(objects.ownership.thread_id)

    def get_tuple(self, config: RunnableConfig) -> CheckpointTuple | None:
        """Returns the checkpoint with the ``checkpoint_id`` of the config, or else the latest one of the thread."""
        return self._connection.run(self._get_tuple(config))

    async def aget_tuple(self, config: RunnableConfig) -> CheckpointTuple | None:
        """Like ``get_tuple``."""
        return await self._connection.arun(self._get_tuple(config))

    async def _get_tuple(self, config: RunnableConfig) -> CheckpointTuple | None:
        while found := await self._checkpoints.find(_scope(config), get_checkpoint_id(config)):
            if loaded := await self._checkpoints.unless_deleted(found, self._tuple_of(found, {})):
                if self._observer:
                    self._observer.on_load(config, loaded)
                return loaded
        return None

    def list(
        self,
        config: RunnableConfig | None,
        *,
        filter: dict[str, Any] | None = None,
        before: RunnableConfig | None = None,
        limit: int | None = None,
    ) -> Iterator[CheckpointTuple]:
        """Yields the matching checkpoints, newest first.

        The metadata must contain ``filter``, as with PostgreSQL: nested values may have more keys or elements.
        """
        candidates, count = self._candidates(config, before), 0
        while count != limit and (loaded := self._connection.run(self._next(candidates, filter or {}))):
            count += 1
            yield loaded

    async def alist(
        self,
        config: RunnableConfig | None,
        *,
        filter: dict[str, Any] | None = None,
        before: RunnableConfig | None = None,
        limit: int | None = None,
    ) -> AsyncIterator[CheckpointTuple]:
        """Like ``list``."""
        candidates, count = self._candidates(config, before), 0
        while count != limit and (loaded := await self._connection.arun(self._next(candidates, filter or {}))):
            count += 1
            yield loaded

    async def _candidates(self, config: RunnableConfig | None, before: RunnableConfig | None) -> AsyncIterator[Found]:
        fields = (config or {}).get("configurable", {})
        thread_id, ns, wanted = fields.get("thread_id"), fields.get("checkpoint_ns"), fields.get("checkpoint_id")
        if thread_id is None and "thread_id" in fields:
            # A missing id must not list the threads of all users.
            return
        end = get_checkpoint_id(before) if before else None
        if thread_id is not None and ns is not None:
            scope = scope_of(fields)
            async for one in self._checkpoints.scan(scope, wanted, end and scope.checkpoints(end)):
                yield one
            return
        prefix = "thread/" if thread_id is None else f"{thread_prefix(thread_id)}c/"
        for id, scope in await self._checkpoints.addresses(prefix=prefix):
            matches = ns in (None, scope.checkpoint_ns) and (not wanted or id == wanted) and (not end or id < end)
            if matches and (found := await self._checkpoints.find(scope, id)):
                yield found

    async def _next(self, candidates: AsyncIterator[Found], filter: Mapping[str, Any]) -> CheckpointTuple | None:
        async for found in candidates:
            if loaded := await self._checkpoints.unless_deleted(found, self._tuple_of(found, filter)):
                return loaded
        return None

    def list_threads(
        self,
        *,
        status: ThreadStatus | None = None,
        metadata: Mapping[str, Scalar] | None = None,
        active_after: datetime | None = None,
        active_before: datetime | None = None,
        limit: int = 100,
    ) -> builtins.list[ThreadSummary]:
        """Returns the threads that match all conditions, the one with the latest write first."""
        active = (active_after, active_before)
        self._connection.run(self._tenant.backfill.ensure())
        return self._connection.run(list_threads(self._connection, status, metadata, active, limit))

    async def alist_threads(
        self,
        *,
        status: ThreadStatus | None = None,
        metadata: Mapping[str, Scalar] | None = None,
        active_after: datetime | None = None,
        active_before: datetime | None = None,
        limit: int = 100,
    ) -> builtins.list[ThreadSummary]:
        """Like ``list_threads``."""
        active = (active_after, active_before)
        await self._connection.arun(self._tenant.backfill.ensure())
        return await self._connection.arun(list_threads(self._connection, status, metadata, active, limit))

    def search_threads(self, words: str, *, limit: int = 10) -> builtins.list[ThreadMatch]:
        """Returns the threads with one of the words in their current ``messages``, the best match first."""
        self._connection.run(self._tenant.backfill.ensure())
        return self._connection.run(search_threads(self._connection, words, limit, self._current_text))

    async def asearch_threads(self, words: str, *, limit: int = 10) -> builtins.list[ThreadMatch]:
        """Like ``search_threads``."""
        await self._connection.arun(self._tenant.backfill.ensure())
        return await self._connection.arun(search_threads(self._connection, words, limit, self._current_text))

    def backfill_threads(self) -> int:
        """Adds the threads of earlier releases to lists and searches, and returns their number.

        Skips threads that this saver cannot read. Workers can keep running. After a failure, call it again.
        """
        return self._connection.run(self._tenant.backfill.run())

    async def abackfill_threads(self) -> int:
        """Like ``backfill_threads``."""
        return await self._connection.arun(self._tenant.backfill.run())

    async def _describe(self, found: Found) -> Description:
        id, (state, tails) = found.body["checkpoint_id"], await self._checkpoints.open(found)
        stored = (await self._checkpoints.load(found, tails)).values
        values = {name: loads(self.serde, (one.layout["type"], one.content)) for name, one in stored.items()}
        messages = [] if self._is_opaque else await self._all_messages(found, values.get("messages"))
        size = sum(len(one.content) for one in stored.values())
        fields = self._summary_fields(id, values, self.serde.loads_typed(state)[1], messages)
        pauses = [
            summary_fields_of_writes(id, one.body["task_id"], [(write[0], None) for write in one.body["writes"]])
            for one in sorted(found.writes, key=rank_of)
        ]
        return [{**fields, "checkpoint_id": id, "size": size}, *pauses], joined(texts_of(messages))

    def _summary_fields(
        self, checkpoint_id: str, values: Mapping[str, Any], metadata: Mapping[str, Any], messages: object
    ) -> dict[str, Any]:
        return {
            "steps": max(step, 0) if isinstance(step := metadata.get("step"), int) else 0,
            "opaque": self._is_opaque,
            "unfinished": checkpoint_id if has_next_nodes(values) else None,
            **({} if self._is_opaque else readable_summary_fields(messages, metadata)),
        }

    async def _current_text(self, thread_id: str) -> str | None:
        """Returns ``None`` for a thread of the other language."""
        while found := await self._checkpoints.find(Scope(thread_id, "")):
            if self._checkpoints.changes.summaries.is_foreign(found.body):
                return None
            if (texts := await self._checkpoints.unless_deleted(found, self._texts_of(found))) is not None:
                return "\n".join(texts)
        return ""

    async def _texts_of(self, found: Found) -> builtins.list[str]:
        return texts_of(await self._all_messages(found, self._messages_of(await self._checkpoints.load(found))))

    async def _all_messages(self, found: Found, value: object) -> builtins.list[object]:
        """``value`` is that of the channel ``messages``. A delta channel has a snapshot, or no value."""
        if value is not None:
            return value if isinstance(value, list) else replayed([value])
        config = _config(scope_of(found.body), found.body["checkpoint_id"])
        history = (await self._histories(config, {"messages"}))["messages"]
        return replayed([history.get("seed", []), *(write[2] for write in history["writes"])])

    def _messages_of(self, base: Base | None) -> object:
        value = base.values.get("messages") if base else None
        return loads(self.serde, (value.layout["type"], value.content)) if value else None

    def put(
        self,
        config: RunnableConfig,
        checkpoint: Checkpoint,
        metadata: CheckpointMetadata,
        new_versions: ChannelVersions,
    ) -> RunnableConfig:
        """Stores a checkpoint, and the parts of its values that its parent doesn't have."""
        put = partial(self._put, config, checkpoint, metadata, new_versions)
        return self._connection.write(_prefix(config), put, is_put=True)

    async def aput(
        self,
        config: RunnableConfig,
        checkpoint: Checkpoint,
        metadata: CheckpointMetadata,
        new_versions: ChannelVersions,
    ) -> RunnableConfig:
        """Like ``put``."""
        put = partial(self._put, config, checkpoint, metadata, new_versions)
        return await self._connection.awrite(_prefix(config), put, is_put=True)

    async def _put(
        self,
        config: RunnableConfig,
        checkpoint: Checkpoint,
        metadata: CheckpointMetadata,
        new_versions: ChannelVersions,
    ) -> RunnableConfig:
        checkpoint = storable(checkpoint, is_msgpack=is_standard(self.serde))
        values = checkpoint["channel_values"]

        def serialize(channel: str) -> Serialized | None:
            if channel not in values:
                return None
            type, content = dumps(self.serde, values[channel])
            # The serializer returns a bytearray as it is, and the caller may modify it later.
            return type, bytes(content)

        metadata = get_checkpoint_metadata(config, metadata)
        if self._observer:
            metadata.update(self._observer.on_checkpoint(config, metadata))
        versions = {**dict.fromkeys(values, ""), **new_versions, **checkpoint["channel_versions"]}
        scope, parent = _scope(config), get_checkpoint_id(config)
        is_readable = not self._is_opaque and not scope.checkpoint_ns
        messages = self._tenant.written.after(scope.thread_id, parent, values.get("messages"))
        texts = texts_of(messages) if is_readable and isinstance(messages, list) else None

        def fields_for_searches(base: Base | None) -> Mapping[str, Any]:
            def parent_texts() -> Sequence[str]:
                return texts_of(before) if isinstance(before := self._messages_of(base), list) else []

            said = base.said if base else None
            return {} if texts is None else searchable(texts, said, parent_texts, self._keep_last)

        draft = Draft(
            scope=scope,
            checkpoint_id=checkpoint["id"],
            parent=parent,
            tags={"run_id": segment(metadata["run_id"])} if metadata.get("run_id") else {},
            state=self.serde.dumps_typed([{**checkpoint, "channel_values": {}}, metadata]),
            versions={channel: str(version) for channel, version in versions.items()},
            changed={channel: serialize(channel) for channel in new_versions},
            serialize=serialize,
            summary_fields=self._summary_fields(checkpoint["id"], values, metadata, messages),
            searchable=fields_for_searches,
        )
        await self._checkpoints.put(draft)
        if self._keep_last:
            await keep_last(self._checkpoints.objects, scope, self._keep_last, self._needed_by)
        if self._observer:
            self._observer.on_checkpoint_stored(metadata)
        return _config(draft.scope, draft.checkpoint_id)

    def put_writes(
        self, config: RunnableConfig, writes: Sequence[tuple[str, Any]], task_id: str, task_path: str = ""
    ) -> None:
        """Stores the writes of a task atomically, before or after their checkpoint."""
        put = partial(self._put_writes, config, writes, task_id=task_id, task_path=task_path)
        self._connection.write(_prefix(config), put, is_put=True)

    async def aput_writes(
        self, config: RunnableConfig, writes: Sequence[tuple[str, Any]], task_id: str, task_path: str = ""
    ) -> None:
        """Like ``put_writes``."""
        put = partial(self._put_writes, config, writes, task_id=task_id, task_path=task_path)
        await self._connection.awrite(_prefix(config), put, is_put=True)

    async def _put_writes(self, config: RunnableConfig, writes: Sequence[tuple[str, Any]], **task: str) -> None:
        scope, checkpoint_id = _scope(config), get_checkpoint_id(config)
        if not checkpoint_id:
            raise ValueError("the config has no checkpoint_id; pass the config that put returns")
        serialized = [
            (channel, WRITES_IDX_MAP.get(channel, index), dumps(self.serde, value))
            for index, (channel, value) in enumerate(writes)
        ]
        self._tenant.written.add(scope.thread_id, checkpoint_id, task, writes)
        fields = summary_fields_of_writes(checkpoint_id, task["task_id"], writes)
        await self._checkpoints.put_writes(scope, checkpoint_id, task, serialized, fields)
        if self._observer:
            self._observer.on_writes_stored(writes)

    def delete_thread(self, thread_id: str) -> None:
        """Deletes all checkpoints, values and writes of a thread, and ends its runs. After a failure, call it again."""
        self._connection.write(thread_prefix(thread_id), partial(remove_thread, self._checkpoints.objects, thread_id))

    async def adelete_thread(self, thread_id: str) -> None:
        """Like ``delete_thread``."""
        delete = partial(remove_thread, self._checkpoints.objects, thread_id)
        await self._connection.awrite(thread_prefix(thread_id), delete)

    def erase_thread(self, thread_id: str, *, wait: bool = False) -> Erasure:
        """Deletes a thread, and erases its history, its streams and its runs from the files of every node.

        With ``wait``, it waits for the receipt, which needs every node to be up.
        """
        erase = partial(erase_thread, self._checkpoints.objects, thread_id, wait)
        return self._connection.write(thread_prefix(thread_id), erase)

    async def aerase_thread(self, thread_id: str, *, wait: bool = False) -> Erasure:
        """Like ``erase_thread``."""
        erase = partial(erase_thread, self._checkpoints.objects, thread_id, wait)
        return await self._connection.awrite(thread_prefix(thread_id), erase)

    def copy_thread(self, source_thread_id: str, target_thread_id: str) -> None:
        """Copies all checkpoints and writes to another thread. After a failure, call it again."""
        work = partial(copy_thread, self._checkpoints.changes, source_thread_id, target_thread_id)
        self._connection.write(thread_prefix(target_thread_id), work)

    async def acopy_thread(self, source_thread_id: str, target_thread_id: str) -> None:
        """Like ``copy_thread``."""
        work = partial(copy_thread, self._checkpoints.changes, source_thread_id, target_thread_id)
        await self._connection.awrite(thread_prefix(target_thread_id), work)

    def delete_for_runs(self, run_ids: Sequence[str]) -> None:
        """Deletes the checkpoints and writes of runs, even if a delta channel of a later run depends on them."""
        self._connection.write("thread/", _nothing)
        self._connection.run(self._delete_for_runs(run_ids))

    async def adelete_for_runs(self, run_ids: Sequence[str]) -> None:
        """Like ``delete_for_runs``."""
        await self._connection.awrite("thread/", _nothing)
        await self._connection.arun(self._delete_for_runs(run_ids))

    async def _delete_for_runs(self, run_ids: Sequence[str]) -> None:
        for run_id in _checked(run_ids, "run_ids"):
            for scope, ids in (await self._ids_by_scope(tags={"run_id": segment(run_id)})).items():
                await delete_checkpoints(self._checkpoints.objects, scope, ids)
                await self._keep_text(scope)

    def prune(self, thread_ids: Sequence[str], *, strategy: str = "keep_latest") -> None:
        """Deletes old checkpoints of threads or, with the strategy ``delete``, all of them.

        ``keep_latest`` keeps the latest one of each graph and subgraph, and the ancestors that its delta channels need.
        """
        for prefix, work in self._prunings(thread_ids, strategy):
            self._connection.write(prefix, work)

    async def aprune(self, thread_ids: Sequence[str], *, strategy: str = "keep_latest") -> None:
        """Like ``prune``."""
        for prefix, work in self._prunings(thread_ids, strategy):
            await self._connection.awrite(prefix, work)

    def _prunings(self, thread_ids: Sequence[str], strategy: str) -> builtins.list[tuple[str, Work[object]]]:
        if strategy not in ("keep_latest", "delete"):
            raise ValueError(f"unknown strategy {strategy!r}; use 'keep_latest' or 'delete'")
        prune = partial(remove_thread, self._checkpoints.objects) if strategy == "delete" else self._keep_latest
        return [(thread_prefix(id), partial(prune, id)) for id in _checked(thread_ids, "thread_ids")]

    async def _keep_latest(self, thread_id: str) -> None:
        for scope, ids in (await self._ids_by_scope(prefix=f"{thread_prefix(thread_id)}c/")).items():
            if old := ids - await self._needed_by(scope, max(ids)):
                await self._keep_text(scope)
            await delete_checkpoints(self._checkpoints.objects, scope, old)

    async def _keep_text(self, scope: Scope) -> None:
        """Gives the latest checkpoint the text of all its messages, which searches have found in deleted ones."""
        checkpoints = self._checkpoints
        found = None if scope.checkpoint_ns or self._is_opaque else await checkpoints.find(scope)
        if found is None or checkpoints.changes.summaries.is_foreign(found.body):
            return
        if text := joined(await checkpoints.unless_deleted(found, self._texts_of(found)) or []):
            patch = {"op": "patch", "id": found.id, "patch": {"body": {"text": text}}}
            with suppress(*CONFLICTS):
                await checkpoints.objects.write(scope.thread_id, [patch])

    async def _needed_by(self, scope: Scope, checkpoint_id: str) -> set[str]:
        """Returns a checkpoint, and the ancestors that its delta channels need."""
        latest = await self._checkpoints.find(scope, checkpoint_id)
        if latest is None:
            return {checkpoint_id}
        _, metadata = self.serde.loads_typed((await self._checkpoints.open(latest))[0])
        channels = set(metadata.get("counters_since_delta_snapshot") or ()) - _channels_of(latest)
        needed = {latest.body["checkpoint_id"]}
        ancestors = self._checkpoints.ancestors(latest)
        while channels and (found := await anext(ancestors, None)):
            needed.add(found.body["checkpoint_id"])
            channels -= _channels_of(found)
        return needed

    async def _ids_by_scope(self, **filter: object) -> dict[Scope, set[str]]:
        ids: dict[Scope, set[str]] = {}
        for id, scope in await self._checkpoints.addresses(**filter):
            ids.setdefault(scope, set()).add(id)
        return ids

    def get_delta_channel_history(
        self, *, config: RunnableConfig, channels: Sequence[str]
    ) -> Mapping[str, DeltaChannelHistory]:
        """Returns the last stored value and the later writes of delta channels. Reads many ancestors per request."""
        return self._connection.run(self._histories(config, set(channels)))

    async def aget_delta_channel_history(
        self, *, config: RunnableConfig, channels: Sequence[str]
    ) -> Mapping[str, DeltaChannelHistory]:
        """Like ``get_delta_channel_history``."""
        return await self._connection.arun(self._histories(config, set(channels)))

    async def _histories(self, config: RunnableConfig, channels: set[str]) -> Mapping[str, DeltaChannelHistory]:
        histories = {channel: DeltaChannelHistory(writes=[]) for channel in channels}
        child = await self._checkpoints.find(_scope(config), get_checkpoint_id(config))
        if child is None:
            return histories
        ancestors = self._checkpoints.ancestors(child)
        while channels and (found := await anext(ancestors, None)):
            for write in reversed(await self._writes_of(found)):
                if write[1] in channels:
                    histories[write[1]]["writes"].append(write)
            if seeded := channels & _channels_of(found):
                values = await self._values_of(found)
                for channel in seeded:
                    histories[channel]["seed"] = values[channel]
                channels -= seeded
        for history in histories.values():
            history["writes"].reverse()
        return histories

    async def _tuple_of(self, found: Found, filter: Mapping[str, Any]) -> CheckpointTuple | None:
        state, tails = await self._checkpoints.open(found)
        checkpoint, metadata = self.serde.loads_typed(state)
        if not contains(metadata, filter):
            return None
        checkpoint["channel_values"] = await self._values_of(found, tails)
        scope = scope_of(found.body)
        parent = _config(scope, found.body["parent"]) if "parent" in found.body else None
        return CheckpointTuple(
            _config(scope, checkpoint["id"]), checkpoint, metadata, parent, await self._writes_of(found)
        )

    async def _values_of(self, found: Found, tails: Sequence[bytes] | None = None) -> dict[str, Any]:
        values = (await self._checkpoints.load(found, tails)).values
        return {name: loads(self.serde, (one.layout["type"], one.content)) for name, one in values.items()}

    async def _writes_of(self, found: Found) -> builtins.list[PendingWrite]:
        writes = await self._checkpoints.writes_of(found)
        return [(task_id, channel, loads(self.serde, value)) for task_id, channel, value in writes]


async def _nothing() -> None:
    """A write that only waits for the earlier ones."""


def _checked(ids: Iterable[str], name: str) -> list[str]:
    """Checks all ids before the first deletion. A single string would count as one id for each of its characters."""
    listed = list(ids)
    if isinstance(ids, str) or any(id is None for id in listed):
        raise ValueError(f"{name} must be a list of ids without None, but is {ids!r}")
    return listed


def _scope(config: RunnableConfig) -> Scope:
    return scope_of(config.get("configurable", {}))


def _prefix(config: RunnableConfig) -> str:
    return thread_prefix(_scope(config).thread_id)


def _config(scope: Scope, checkpoint_id: str) -> RunnableConfig:
    thread_id, checkpoint_ns = scope
    return {"configurable": {"thread_id": thread_id, "checkpoint_ns": checkpoint_ns, "checkpoint_id": checkpoint_id}}


def _channels_of(found: Found) -> set[str]:
    return {layout["channel"] for layout in found.body["values"]}
