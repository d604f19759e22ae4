"""Builds tasks and events, and saves them as the request handler does."""

import asyncio
from dataclasses import dataclass

from a2a.auth.user import User
from a2a.server.context import ServerCallContext
from a2a.server.tasks import TaskManager
from a2a.types import Artifact, Part, Task, TaskArtifactUpdateEvent, TaskState, TaskStatus

ANONYMOUS = ServerCallContext()
WORKING = TaskState.TASK_STATE_WORKING
# Only ends a test that hangs.
DEADLINE_SECONDS = 120


@dataclass
class Named(User):
    user_name: str = ""
    is_authenticated: bool = True


def context_of(owner):
    return ServerCallContext(user=Named(owner))


async def started(store, task_id="t", context=ANONYMOUS):
    """Saves version 1 of a task, and returns the manager that applies further events."""
    manager = TaskManager(store, context, task_id, "c", None)
    await manager.process(Task(id=task_id, context_id="c", status=TaskStatus(state=WORKING)))
    return manager


def chunk(text, append=False, task_id="t"):
    artifact = Artifact(artifact_id="a", parts=[Part(text=text)])
    return TaskArtifactUpdateEvent(task_id=task_id, context_id="c", artifact=artifact, append=append)


async def receive(events):
    return await asyncio.wait_for(anext(events), DEADLINE_SECONDS)
