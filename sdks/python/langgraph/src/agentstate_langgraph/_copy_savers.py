"""Gives a copy the same access to each kind of saver."""

import copy
import json
from collections.abc import Iterator, Sequence
from typing import Any

from agentstate import StoredObject
from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.base import BaseCheckpointSaver, CheckpointTuple

from ._changes import Change, Changes, Rebuild
from ._checkpoints import Checkpoints, RecentCheckpoints, part_ids, scope_of
from ._connection import Connection
from ._copy_internals import has_task_paths
from ._copy_sql import Row, Sql, is_a
from ._ids import Scope, thread_prefix
from ._readable_fields import updated
from ._summaries import CHECKPOINT, Summaries
from ._thread_objects import Operation, Streams, ThreadObjects
from .saver import AgentStateSaver

_PAGE_THREADS = 500
_PARTS_PER_REQUEST = 100
_BUFFER_BYTES = 4 * 1024 * 1024


def config_of(scope: Scope, checkpoint_id: str | None) -> RunnableConfig:
    return {"configurable": {**scope._asdict(), **({"checkpoint_id": checkpoint_id} if checkpoint_id else {})}}


class Threads:
    """Any saver, through its public methods."""

    def __init__(self, saver: BaseCheckpointSaver[Any]) -> None:
        self.saver = saver

    def thread_ids(self) -> Iterator[str]:
        return iter(dict.fromkeys(one.config["configurable"]["thread_id"] for one in self.saver.list(None)))

    def addresses(self, thread_id: str) -> list[tuple[str, str]]:
        """Returns the ``checkpoint_ns`` and ``checkpoint_id`` of each checkpoint."""
        found = self.saver.list({"configurable": {"thread_id": thread_id}})
        return [(scope_of(one.config["configurable"]).checkpoint_ns, one.checkpoint["id"]) for one in found]

    def load(self, scope: Scope, ids: Sequence[str]) -> dict[str, CheckpointTuple]:
        """Returns those checkpoints that exist. The ids are in ascending order."""
        return {id: found for id in ids if (found := self.saver.get_tuple(config_of(scope, id)))}

    def task_paths(self, scope: Scope, checkpoint_id: str) -> dict[str, str]:
        """Returns the paths of the tasks of a checkpoint that was just loaded. They decide the order of writes."""
        return {}

    def flush(self) -> None:
        """Completes the writes to ``saver``."""


class _MemoryThreads(Threads):
    saver: Any

    def task_paths(self, scope: Scope, checkpoint_id: str) -> dict[str, str]:
        return {write[0]: write[3] for write in self.saver.writes.get((*scope, checkpoint_id), {}).values()}


class _SqlThreads(Threads):
    def __init__(self, saver: BaseCheckpointSaver[Any], sql: Sql) -> None:
        super().__init__(saver)
        self._sql = sql
        self._loaded: Sequence[str] = ()
        self._paths: dict[str, dict[str, str]] | None = None

    def thread_ids(self) -> Iterator[str]:
        select = f"SELECT DISTINCT thread_id FROM checkpoints {{}} ORDER BY thread_id LIMIT {_PAGE_THREADS}"
        rows = self._sql.run(select.format(""))
        while rows:
            yield from (row[0] for row in rows)
            rows = self._sql.run(select.format("WHERE thread_id > ?"), rows[-1][0])

    def addresses(self, thread_id: str) -> list[tuple[str, str]]:
        return self._sql.run("SELECT checkpoint_ns, checkpoint_id FROM checkpoints WHERE thread_id = ?", str(thread_id))

    def load(self, scope: Scope, ids: Sequence[str]) -> dict[str, CheckpointTuple]:
        self._loaded, self._paths = ids, None
        present = {row[0] for row in self._select("checkpoint_id", "checkpoints", scope)}
        found = {}
        if len(present) > 1:
            # One query returns most of them.
            listed = self.saver.list(config_of(scope, None), before=config_of(scope, max(present)), limit=len(present))
            found = {id: one for one in listed if (id := one.checkpoint["id"]) in present}
        return {**found, **super().load(scope, sorted(present - found.keys()))}

    def task_paths(self, scope: Scope, checkpoint_id: str) -> dict[str, str]:
        if self._paths is None:
            self._paths = {}
            table = "checkpoint_writes" if self._sql.is_postgres else "writes"
            path = "task_path" if has_task_paths(self.saver, self._sql.is_postgres) else "''"
            for id, task_id, task_path in self._select(f"checkpoint_id, task_id, {path}", table, scope):
                self._paths.setdefault(id, {})[task_id] = task_path
        return self._paths.get(checkpoint_id, {})

    def _select(self, columns: str, table: str, scope: Scope) -> list[Row]:
        """Returns the rows of the checkpoints that were loaded last."""
        where = f"thread_id = ? AND checkpoint_ns = ? AND checkpoint_id IN ({', '.join('?' * len(self._loaded))})"
        return self._sql.run(f"SELECT {columns} FROM {table} WHERE {where}", *scope, *self._loaded)


class _BufferedChanges(Changes):
    """Joins many changes into few requests, in their order.

    It omits the check that a parent still exists. The copy reads each checkpoint back, which finds a missing part.
    """

    def __init__(self, direct: Changes) -> None:
        super().__init__(direct.summaries)
        self._puts: dict[str, Operation] = {}
        self._streams: Streams = {}
        self._summary_fields: dict[str, Any] = {}
        self._bytes = 0
        self._scope = Scope("", "")

    async def store(self, change: Change, rebuild: Rebuild | None = None) -> int:
        if change.task and not change.streams:
            # Commit positions order the writes of a task, so each call needs its own.
            return await super().store(change, rebuild)
        puts = {one["id"]: one for one in [*change.prerequisites, *change.operations] if one["op"] == "put"}
        self._puts.update(puts)
        self._streams.update(change.streams)
        updated(self._summary_fields, [change.summary_fields])
        self._bytes += len(json.dumps(puts)) + sum(map(len, change.streams.values()))
        self._scope = change.scope
        if self._bytes > _BUFFER_BYTES:
            await self.flush()
        return 0

    async def flush(self) -> None:
        puts = list(self._puts.values())
        change = Change(self._scope, puts[-1:], puts[:-1], self._streams, self._summary_fields)
        self._puts, self._streams, self._summary_fields, self._bytes = {}, {}, {}, 0
        if puts:
            await super().store(change)


class _Prefetched(Connection):
    """Returns the parts of values that were read in advance. Neighbouring checkpoints share most of them."""

    def __init__(self, connection: Connection, parts: dict[str, StoredObject | None]) -> None:
        vars(self).update(vars(connection))
        self._parts = parts

    async def get(self, ids: Sequence[str]) -> Sequence[StoredObject | None]:
        return [self._parts[id] for id in ids]


class _AgentStateThreads(Threads):
    def __init__(self, saver: AgentStateSaver) -> None:
        self._original = saver
        self._connection = saver._connection
        self._buffer = _BufferedChanges(saver._checkpoints.changes)
        self._paths: dict[str, dict[str, str]] = {}
        super().__init__(self._view(self._buffer))

    def _view(self, changes: Changes) -> AgentStateSaver:
        saver = copy.copy(self._original)
        saver._checkpoints = Checkpoints(changes, RecentCheckpoints())
        saver._keep_last = None
        return saver

    def thread_ids(self) -> Iterator[str]:
        query: dict[str, object] = {"prefix": "thread/", "type": CHECKPOINT, "fields": ["thread_id"], "order": "id"}
        while found := self._connection.run(self._connection.query(query, 1)):
            thread_id = found[0].body["thread_id"]
            if not found[0].expires_at or self._connection.run(self._buffer.summaries.is_live(thread_id)):
                yield thread_id
            query["id"] = {"gt": f"{thread_prefix(thread_id)}~"}

    def addresses(self, thread_id: str) -> list[tuple[str, str]]:
        found = self._connection.run(self._original._checkpoints.addresses(prefix=f"{thread_prefix(thread_id)}c/"))
        return [(scope.checkpoint_ns, id) for id, scope in found]

    def load(self, scope: Scope, ids: Sequence[str]) -> dict[str, CheckpointTuple]:
        return self._connection.run(self._load(scope, ids))

    async def _load(self, scope: Scope, ids: Sequence[str]) -> dict[str, CheckpointTuple]:
        wanted = {scope.checkpoints(id) for id in ids}
        lowest, found = min(wanted), []
        async for one in self._original._checkpoints.scan(scope, below=f"{max(wanted)}~"):
            if one.id in wanted:
                found.append(one)
            if one.id <= lowest:
                break
        needed = sorted({id for one in found for id in part_ids(scope, one.body)})
        parts: dict[str, StoredObject | None] = {}
        for start in range(0, len(needed), _PARTS_PER_REQUEST):
            some = needed[start : start + _PARTS_PER_REQUEST]
            parts.update(zip(some, await self._connection.get(some), strict=True))
        prefetched = ThreadObjects(_Prefetched(self._connection, parts))
        shared = self._buffer.summaries
        reader = self._view(Changes(Summaries(prefetched, shared.expiry, shared.own_type)))
        self._paths = {
            one.body["checkpoint_id"]: {write.body["task_id"]: write.body["task_path"] for write in one.writes}
            for one in found
        }
        return {one.body["checkpoint_id"]: loaded for one in found if (loaded := await reader._tuple_of(one, {}))}

    def task_paths(self, scope: Scope, checkpoint_id: str) -> dict[str, str]:
        return self._paths[checkpoint_id]

    def flush(self) -> None:
        self._connection.run(self._buffer.flush())
        # A new view drops the cached values, which would otherwise grow with the number of threads.
        self.saver = self._view(self._buffer)


def threads_of(saver: BaseCheckpointSaver[Any]) -> Threads:
    if not isinstance(saver, BaseCheckpointSaver):
        raise TypeError(f"expected a checkpointer, but got {type(saver).__name__}; open it with a `with` statement")
    if isinstance(saver, AgentStateSaver):
        return _AgentStateThreads(saver)
    if sql := Sql.of(saver, "Saver"):
        return _SqlThreads(saver, sql)
    return _MemoryThreads(saver) if is_a(saver, "InMemorySaver") else Threads(saver)
