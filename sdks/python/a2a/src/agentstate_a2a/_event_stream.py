"""The event stream."""

import asyncio
from collections.abc import AsyncGenerator
from concurrent.futures import ThreadPoolExecutor
from contextlib import aclosing

from a2a.server.cluster import TaskEventStream, TaskVersion, VersionedEvent
from a2a.server.context import ServerCallContext
from a2a.server.owner_resolver import OwnerResolver, resolve_user_scope
from a2a.utils.errors import TaskNotFoundError
from agentstate import AsyncClient, BookmarkEvent, Client, PutEvent, WatchEvent, WatchOptions
from agentstate.session_log import SessionLog, SessionLogs

from ._records import FRAMEWORK, Record, prefix_of


class AgentStateEventStream(TaskEventStream):
    """Pushes the events that an ``AgentStateTaskStore`` saves. Both need the same namespace and owner resolver."""

    def __init__(
        self,
        client: Client | AsyncClient,
        *,
        namespace: str = FRAMEWORK,
        owner_resolver: OwnerResolver = resolve_user_scope,
    ) -> None:
        self._client = client
        self._namespace = namespace
        self._logs = SessionLogs(client, namespace, framework=FRAMEWORK)
        self._owner_of = owner_resolver

    async def publish(self, task_id: str, event: VersionedEvent, context: ServerCallContext | None = None) -> None:
        """Does nothing, because the store has saved the event together with the task."""

    async def destroy(self, task_id: str, context: ServerCallContext | None = None) -> None:
        """Does nothing, because events are deleted with their task, and slow subscribers still need them."""

    async def subscribe(
        self, task_id: str, *, after: TaskVersion, context: ServerCallContext | None = None
    ) -> AsyncGenerator[VersionedEvent, None]:
        """Yields each event after this version once and in order, also across restarts of the server.

        Raises ``TaskNotFoundError`` if the task is deleted or expires. After ``TaskVersion.MISSING``, it waits for a
        task that doesn't exist yet.
        """
        prefix = prefix_of(self._owner_of(context or ServerCallContext()), task_id)
        version = after._value
        if not isinstance(version, int):
            raise TypeError(f"{after!r} belongs to another store; use AgentStateTaskStore with this stream")
        cursor = _Cursor(task_id, version)
        options: WatchOptions = {"prefix": prefix, "type": "session.chunk", "bookmarks": True, "resync": "continue"}
        async with aclosing(self._watch(options)) as changes:
            async for change in changes:
                texts = cursor.texts_in(change)
                for text in await self._logs.transact(prefix, cursor.read) if texts is None else texts:
                    cursor.version += 1
                    if (event := Record.decode(text).event) is not None:
                        yield VersionedEvent(event, TaskVersion(cursor.version))

    async def _watch(self, options: WatchOptions) -> AsyncGenerator[WatchEvent, None]:
        if isinstance(self._client, AsyncClient):
            async with self._client.watch(self._namespace, **options) as changes:
                async for change in changes:
                    yield change
            return
        # Waiting subscribers would occupy all the threads that the store needs.
        thread = ThreadPoolExecutor(1, "agentstate-a2a")
        try:
            with self._client.watch(self._namespace, **options) as watch:
                while received := await asyncio.get_running_loop().run_in_executor(thread, next, watch, None):
                    yield received
        finally:
            thread.shutdown(wait=False)


class _Cursor:
    """The position of a subscriber in the log of a task."""

    def __init__(self, task_id: str, version: int) -> None:
        self.version = version
        self._task_id = task_id
        self._chunks: str | None = None
        self._read_at: int | None = None

    def texts_in(self, change: WatchEvent) -> list[str] | None:
        """Returns the new records in a change, or ``None`` if the log must be read.

        The first change is a bookmark. The log is read after it, so no record falls between the read and the watch.
        """
        if self._read_at is None:
            return None
        if isinstance(change, BookmarkEvent) or (isinstance(change, PutEvent) and change.commit_seq <= self._read_at):
            return []
        if isinstance(change, PutEvent) and change.id == f"{self._chunks}{self.version}" and "text" in change.body:
            return [change.body["text"]]
        return None

    async def read(self, log: SessionLog) -> list[str]:
        chunks = log.id_of("chunk/") if log.length else None
        if log.length < self.version or self._chunks not in (None, chunks):
            raise TaskNotFoundError(
                f"Task {self._task_id} was deleted, or the event stream has another namespace or owner than the store"
            )
        texts = await log.read(self.version)
        self._chunks, self._read_at = chunks, log.head.commit_seq if log.head else 0
        return texts
