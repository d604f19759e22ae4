"""A replica of a scripted agent in its own process, which stores its tasks in AgentState or in a database.

The agent follows its standard input: `done` completes the task, and any other line is added to an artifact.
"""

import asyncio
import socket
import subprocess
import sys
from contextlib import asynccontextmanager

import httpx
import uvicorn
from a2a.client import ClientConfig, ClientFactory
from a2a.helpers import new_task_from_user_message, new_text_message
from a2a.server.agent_execution import AgentExecutor
from a2a.server.cluster import DatabaseTaskEventStream, VersionedDatabaseTaskStore
from a2a.server.request_handlers import DefaultRequestHandler
from a2a.server.routes import create_jsonrpc_routes
from a2a.server.tasks import TaskUpdater
from a2a.types import AgentCard, Part, Role, SendMessageRequest
from agentstate import AsyncClient, Retry
from agentstate_a2a import AgentStateEventStream, AgentStateTaskStore
from sqlalchemy.ext.asyncio import create_async_engine
from starlette.applications import Starlette


class ScriptedAgent(AgentExecutor):
    async def execute(self, context, event_queue):
        task = context.current_task or new_task_from_user_message(context.message)
        if context.current_task is None:
            await event_queue.enqueue_event(task)
        updater, append = TaskUpdater(event_queue, task.id, task.context_id), bool(task.artifacts)
        await updater.start_work()
        while (line := (await asyncio.to_thread(sys.stdin.readline)).strip()) not in ("done", ""):
            await updater.add_artifact([Part(text=line)], "text", append=append)
            append = True
        await updater.complete()

    async def cancel(self, context, event_queue):
        await TaskUpdater(event_queue, context.task_id, context.context_id).cancel()


def card_of(listener):
    interface = {"url": f"http://127.0.0.1:{listener.getsockname()[1]}/", "protocol_binding": "JSONRPC"}
    return AgentCard(
        name="Scripted",
        description="Follows its standard input.",
        version="1",
        supported_interfaces=[{**interface, "protocol_version": "1.0"}],
        capabilities={"streaming": True},
        default_input_modes=["text/plain"],
        default_output_modes=["text/plain"],
        skills=[{"id": "write", "name": "Write", "description": "Writes lines.", "tags": ["text"]}],
    )


class Replica:
    def __init__(self, process, card, http):
        self.process = process
        self.client = ClientFactory(ClientConfig(httpx_client=http)).create(card)
        self._sender = ClientFactory(ClientConfig(httpx_client=http, streaming=False)).create(card)

    def script(self, line):
        print(line, file=self.process.stdin, flush=True)

    def kill(self):
        self.process.kill()
        self.process.wait()

    async def send(self, text, task_id=None):
        """Returns the id of the task, without waiting for the agent."""
        message = new_text_message(text, role=Role.ROLE_USER, task_id=task_id)
        request = SendMessageRequest(message=message, configuration={"return_immediately": True})
        [response] = [one async for one in self._sender.send_message(request)]
        return response.task.id


@asynccontextmanager
async def replica(store_url):
    """Requests wait until the process is ready, because its socket already listens."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        # Accepted connections inherit it. Otherwise, small events wait for delayed acknowledgements.
        listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        command, card = [sys.executable, __file__, store_url, str(listener.fileno())], card_of(listener)
        process = subprocess.Popen(command, stdin=subprocess.PIPE, text=True, pass_fds=[listener.fileno()])  # noqa: ASYNC220
    with process:
        try:
            async with httpx.AsyncClient(timeout=120) as http:
                yield Replica(process, card, http)
        finally:
            process.kill()


def serve(store_url, listener):
    if store_url.startswith("http"):
        client = AsyncClient(store_url, retry=Retry(max_retries=600, max_delay=0.2))
        store, stream = AgentStateTaskStore(client), AgentStateEventStream(client)
    else:
        engine = create_async_engine(store_url)
        store, stream = VersionedDatabaseTaskStore(engine), DatabaseTaskEventStream(engine)
    handler = DefaultRequestHandler(ScriptedAgent(), store, card_of(listener), event_stream=stream)
    app = Starlette(routes=create_jsonrpc_routes(handler, "/"))
    uvicorn.Server(uvicorn.Config(app, log_level="warning")).run([listener])


if __name__ == "__main__":
    serve(sys.argv[1], socket.socket(fileno=int(sys.argv[2])))
