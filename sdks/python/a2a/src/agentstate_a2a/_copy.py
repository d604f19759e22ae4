"""Copies tasks between any two stores of the A2A SDK."""

from a2a.server.cluster import LegacyTaskStoreAdapter, TaskVersion, VersionedTaskStore
from a2a.server.context import ServerCallContext
from a2a.server.tasks import TaskStore
from a2a.types.a2a_pb2 import ListTasksRequest, Task, TaskState, TaskStatus
from a2a.utils.constants import TERMINAL_TASK_STATES


async def copy_tasks(
    source: TaskStore | VersionedTaskStore,
    target: TaskStore | VersionedTaskStore,
    context: ServerCallContext | None = None,
) -> int:
    """Copies the tasks of one owner, by default the anonymous one, and returns the number of written tasks.

    A task in the target is kept if it is equal, has ended, or has a later status, so the call can be repeated. Past
    events are not copied.
    """
    context = context or ServerCallContext()
    store = target if isinstance(target, VersionedTaskStore) else LegacyTaskStoreAdapter(target)
    request, written = ListTasksRequest(include_artifacts=True), 0
    while True:
        page = await source.list(request, context)
        for task in page.tasks:
            written += await _copy(task, store, context)
        if not page.next_page_token:
            return written
        request.page_token = page.next_page_token


async def _copy(task: Task, target: VersionedTaskStore, context: ServerCallContext) -> bool:
    old = await target.get(task.id, context)
    if old and not _replaces(task, old.task):
        return False
    version = old.version if old else TaskVersion.MISSING
    if old is None and task.status.state == TaskState.TASK_STATE_CANCELED:
        # A versioned store only cancels a task that exists.
        empty = Task(id=task.id, context_id=task.context_id, status=TaskStatus(timestamp=task.status.timestamp))
        version = await target.save(empty, event=None, prev=None, prev_version=version, context=context)
    await target.save(task, event=None, prev=None, prev_version=version, context=context)
    return True


def _replaces(new: Task, old: Task) -> bool:
    is_older = new.status.timestamp.ToNanoseconds() < old.status.timestamp.ToNanoseconds()
    return new != old and not is_older and old.status.state not in TERMINAL_TASK_STATES
