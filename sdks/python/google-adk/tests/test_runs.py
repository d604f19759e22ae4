"""Goal: real runs work, also when the server is killed. Method: ADK's runner and command with a scripted model."""

import asyncio
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

from agentstate import AsyncClient
from agentstate_google_adk import AgentStateMemoryService, AgentStateSessionService
from google.adk.agents import Agent
from google.adk.apps import App
from google.adk.errors import StaleSessionError
from google.adk.plugins import BasePlugin
from google.adk.runners import Runner
from google.adk.tools import FunctionTool, load_memory
from google.genai.types import FunctionResponse, Part, UserContent
from nodes import cluster_of
from scripted import ScriptedModel, order

TESTS = Path(__file__).parent
PAGE = TESTS.parents[3] / "docs/frameworks/google-adk.md"


async def ask(client, text, session_id="s", user_id="ada", **callbacks):
    """Runs one turn on a new worker."""
    runner = Runner(
        app_name="shop",
        agent=Agent(name="shop", model=ScriptedModel(), tools=[order, load_memory], **callbacks),
        session_service=AgentStateSessionService(client),
        memory_service=AgentStateMemoryService(client),
        auto_create_session=True,
    )
    events = runner.run_async(user_id=user_id, session_id=session_id, new_message=UserContent(text))
    return [event async for event in events][-1].content.parts[0].text


async def test_a_run_survives_a_killed_server():
    with cluster_of(1) as cluster:
        [node], restarts = cluster.nodes, []

        def kill(**_):
            node.kill()
            restarts.append(asyncio.create_task(asyncio.to_thread(node.start)))

        async def remember(callback_context):
            await callback_context.add_session_to_memory()

        async with AsyncClient(node.url) as client:
            assert await ask(client, "order tea", after_agent_callback=remember) == "result: {'result': 1}"
            assert await ask(client, "order milk", after_tool_callback=kill) == "result: {'result': 2}"
            await restarts[0]
            assert await ask(client, "and?") == "order tea | order milk | and?"
            session = await AgentStateSessionService(client).get_session(app_name="shop", user_id="ada", session_id="s")
            assert (len(session.events), session.state) == (10, {"cart": ["tea", "milk"], "user:orders": 2})
            assert "order tea" in await ask(client, "load_memory tea", session_id="new")
            assert "order tea" not in await ask(client, "load_memory tea", user_id="bob")


async def test_two_runs_overlap_in_one_session(client, namespace):
    await ask(client, "first", namespace)
    barrier = asyncio.Barrier(2)

    async def meet(**_):
        await barrier.wait()

    async with asyncio.timeout(60):
        await asyncio.gather(*(ask(client, text, namespace, before_model_callback=meet) for text in "ab"))
    assert await ask(client, "last", namespace) in ("first | a | b | last", "first | b | a | last")


async def test_an_approval_that_reaches_two_workers_runs_the_tool_once(ours):
    refunds, barrier = [], asyncio.Barrier(2)

    def refund(query: str) -> None:
        refunds.append(query)

    class AfterBothHaveLoaded(BasePlugin):
        async def on_user_message_callback(self, **_):
            await barrier.wait()

    async def send(message, *plugins):
        agent = Agent(name="shop", model=ScriptedModel(), tools=[FunctionTool(refund, require_confirmation=True)])
        app = App(name="shop", root_agent=agent, plugins=list(plugins))
        runner = Runner(app=app, session_service=ours(), auto_create_session=True)
        return [one async for one in runner.run_async(user_id="ada", session_id="s", new_message=UserContent(message))]

    [request] = [event.get_function_calls()[0] for event in await send("refund tea") if event.long_running_tool_ids]
    approval = Part(function_response=FunctionResponse(id=request.id, name=request.name, response={"confirmed": True}))
    async with asyncio.timeout(60):
        runs = (send(approval, AfterBothHaveLoaded("wait")) for _ in range(2))
        results = await asyncio.gather(*runs, return_exceptions=True)
    assert {type(result) for result in results} == {list, StaleSessionError}
    assert refunds == ["tea"]


async def test_adk_run_selects_the_services_as_the_page_shows(client, tmp_path):
    folder, page = tmp_path / "my_agent", PAGE.read_text()
    folder.mkdir()
    shutil.copy(TESTS / "scripted.py", folder / "agent.py")
    (folder / "services.py").write_text(re.search(r"```py\n(# my_agent/services.py.*?)```", page, re.DOTALL)[1])
    arguments = re.search(r"^adk (run .*)", page, re.MULTILINE)[1].split()
    # With an empty home folder, ADK has no consent to send usage data, and no credentials.
    environment = {
        "HOME": str(tmp_path),
        "TMPDIR": str(tmp_path),
        "AGENTSTATE_ENDPOINT": os.environ["AGENTSTATE_ENDPOINT"],
    }
    command = [sys.executable, "-m", "google.adk.cli", *arguments]
    await asyncio.to_thread(
        subprocess.run, command, input=b"order tea\nexit\n", cwd=tmp_path, env=environment, check=True, timeout=120
    )
    sessions = (await AgentStateSessionService(client).list_sessions(app_name="my_agent")).sessions
    assert sessions[-1].state["cart"] == ["tea"]
