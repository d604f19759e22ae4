"""Each turn adds a message to a task that requires input."""

from typing import Any

from a2a.server.cluster import TaskVersion
from a2a.server.context import ServerCallContext
from a2a.types.a2a_pb2 import Message, Part, Role, Task, TaskState, TaskStatus
from agentstate_a2a import AgentStateTaskStore

CONTEXT = ServerCallContext()


async def say(options: dict[str, Any], name: str, text: str) -> None:
    store = AgentStateTaskStore(**options)
    stored = await store.get(name, CONTEXT)
    task = stored.task if stored else Task(id=name, status=TaskStatus(state=TaskState.TASK_STATE_INPUT_REQUIRED))
    task.history.append(Message(role=Role.ROLE_USER, parts=[Part(text=text)]))
    await store.save(task, prev_version=stored.version if stored else TaskVersion.MISSING, context=CONTEXT)


async def read(options: dict[str, Any], name: str) -> object:
    task = (await AgentStateTaskStore(**options).get(name, CONTEXT)).task
    return [task.status.state, [message.parts[0].text for message in task.history]]


async def erase(options: dict[str, Any], name: str) -> str:
    return (await AgentStateTaskStore(**options).erase(name, CONTEXT)).id
