"""The task store."""

from __future__ import annotations

import asyncio
from copy import deepcopy

from a2a.helpers import get_artifact_text, get_message_text
from a2a.server.cluster import ConcurrentTaskModificationError, StoredTask, TaskVersion, VersionedTaskStore
from a2a.server.context import ServerCallContext
from a2a.server.events import Event
from a2a.server.owner_resolver import OwnerResolver, resolve_user_scope
from a2a.types.a2a_pb2 import ListTasksRequest, ListTasksResponse, Role, Task, TaskState
from a2a.utils.constants import DEFAULT_LIST_TASKS_PAGE_SIZE, TERMINAL_TASK_STATES
from a2a.utils.errors import InvalidParamsError
from agentstate import AsyncClient, Client, Erasure
from agentstate.session_log import CallOrder, Message, SessionLog, SessionLogs, SessionStatus

from ._listing import find_page, position_of, tags_of
from ._records import FRAMEWORK, Record, digest_of, prefix_of, replay

# A snapshot is stored when the events after the last one exceed the size of the task by this much.
_REPLAY_CHARACTERS = 65_536
_STATUSES: dict[int, SessionStatus] = {
    TaskState.TASK_STATE_INPUT_REQUIRED: "waiting",
    TaskState.TASK_STATE_AUTH_REQUIRED: "waiting",
    TaskState.TASK_STATE_FAILED: "failed",
    TaskState.TASK_STATE_REJECTED: "failed",
}


class AgentStateTaskStore(VersionedTaskStore):
    """Stores each version of a task and its event in one commit.

    ``owner_resolver`` returns the owner of a call, which only sees its own tasks. With ``ttl_minutes``, a task expires
    after that time without a write.
    """

    def __init__(
        self,
        client: Client | AsyncClient,
        *,
        namespace: str = FRAMEWORK,
        owner_resolver: OwnerResolver = resolve_user_scope,
        ttl_minutes: float | None = None,
    ) -> None:
        self._logs = SessionLogs(client, namespace, framework=FRAMEWORK, ttl_minutes=ttl_minutes)
        self._owner_of = owner_resolver
        self._order = CallOrder()

    async def save(
        self,
        task: Task,
        *,
        event: Event | None = None,
        prev: Task | None = None,
        prev_version: TaskVersion,
        context: ServerCallContext,
    ) -> TaskVersion:
        """Raises ``ConcurrentTaskModificationError`` if ``prev_version`` is stale.

        A cancellation overwrites any version of a task that has not ended.
        """
        owner = self._owner_of(context)
        # Other coroutines may change the arguments while this call waits.
        task, event = deepcopy(task), deepcopy(event)
        state, max_tail = task.status.state, task.ByteSize() + _REPLAY_CHARACTERS
        change = Record(event, None).encode()
        is_whole = isinstance(event, Task) and event == task
        # Callers also change `prev` in place, so it must match the stored digest.
        follows = prev is not None and replay([Record(None, prev), Record(event, None)]) == task
        base_digest = digest_of(prev) if prev is not None and follows else None

        async def write(log: SessionLog) -> TaskVersion:
            if state == TaskState.TASK_STATE_CANCELED:
                is_allowed = log.length > 0 and not log.fields["ended"]
            else:
                is_allowed = prev_version == TaskVersion(log.length)
            if not is_allowed:
                raise ConcurrentTaskModificationError(task.id)
            version, tail = log.length + 1, log.fields.get("tail", 0) + len(change)
            is_change = bool(log.length) and log.fields["digest"] == base_digest and tail <= max_tail
            await log.commit(
                change if is_change or is_whole else Record(event, task).encode(),
                name=task.id,
                messages=_readable(task, is_streaming=is_change and state == TaskState.TASK_STATE_WORKING),
                status=_STATUSES.get(state, "idle"),
                tags=tags_of(owner, task.context_id, state),
                fields={
                    "base": log.fields["base"] if is_change else log.length,
                    "tail": tail if is_change else 0,
                    "digest": digest_of(task),
                    "ended": state in TERMINAL_TASK_STATES,
                    "position": position_of(task),
                },
            )
            return TaskVersion(version)

        async with self._order.lock(prefix := prefix_of(owner, task.id)):
            return await self._logs.transact(prefix, write)

    async def get(self, task_id: str, context: ServerCallContext) -> StoredTask | None:
        async def read(log: SessionLog) -> StoredTask | None:
            if not log.length:
                return None
            return StoredTask(replay(map(Record.decode, await log.read(log.fields["base"]))), TaskVersion(log.length))

        return await self._logs.transact(prefix_of(self._owner_of(context), task_id), read)

    async def list(self, params: ListTasksRequest, context: ServerCallContext) -> ListTasksResponse:
        size = params.page_size or DEFAULT_LIST_TASKS_PAGE_SIZE
        if size < 0:
            raise InvalidParamsError(f"page_size is {size}; pass a positive number")
        page = await find_page(self._logs.objects, self._owner_of(context), params, size)
        found = await asyncio.gather(*(self.get(task_id, context) for task_id in page.task_ids))
        # A task can be deleted, or change its state, after the page was found.
        tasks = [one.task for one in found if one and params.status in (0, one.task.status.state)]
        return ListTasksResponse(tasks=tasks, next_page_token=page.next_token, page_size=size, total_size=page.total)

    async def delete(self, task_id: str, context: ServerCallContext) -> None:
        """Deletes a task with its events, and ends its subscriptions."""
        async with self._order.lock(prefix := prefix_of(self._owner_of(context), task_id)):
            await self._logs.delete(prefix)

    async def erase(self, task_id: str, context: ServerCallContext, *, wait: bool = False) -> Erasure:
        """Like ``delete``, and also erases the history from the files of every node.

        With ``wait``, it waits for the receipt, which needs every node to be up.
        """
        await self.delete(task_id, context)
        return await self._logs.erase(prefix_of(self._owner_of(context), task_id), wait=wait)


def _readable(task: Task, is_streaming: bool) -> list[Message]:
    """Returns the text for the console's list and search. Streamed artifacts are added when the agent stops."""
    found = []
    if not is_streaming:
        for message in task.history:
            found.append(Message("user" if message.role == Role.ROLE_USER else "assistant", get_message_text(message)))
        found += [Message("assistant", get_artifact_text(artifact, "")) for artifact in task.artifacts]
    found.append(Message("assistant", get_message_text(task.status.message)))
    return [message for message in found if message.text]
