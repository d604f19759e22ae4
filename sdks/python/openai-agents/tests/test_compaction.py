"""Goal: a session with a limit works inside the SDK's compaction like SQLiteSession.

Method: real runs. The model and the API for compactions are scripted.
"""

import os
from collections.abc import AsyncIterator
from contextlib import closing
from types import SimpleNamespace
from typing import Any
from uuid import uuid4

import pytest
from agents import (
    Agent,
    Model,
    ModelResponse,
    OpenAIResponsesCompactionSession,
    RunConfig,
    Runner,
    Session,
    SQLiteSession,
    Usage,
)
from agentstate import AsyncClient
from agentstate_openai_agents import AgentStateSession
from openai.types.responses import ResponseOutputMessage, ResponseOutputText

TURN: list[Any] = [
    {"role": "user", "content": "weather?"},
    {"type": "function_call", "call_id": "1", "name": "weather", "arguments": "{}"},
    {"type": "function_call_output", "call_id": "1", "output": "sun"},
    {"role": "assistant", "content": "sunny"},
]
SUMMARY = {"type": "compaction", "encrypted_content": "summary"}


class Scripted(Model):
    async def get_response(self, system_instructions, input, *args, **options):
        self.input = input
        text = ResponseOutputText(type="output_text", text="ok", annotations=[])
        reply = ResponseOutputMessage(id="m", role="assistant", status="completed", type="message", content=[text])
        return ModelResponse([reply], Usage(), "response")

    def stream_response(self, *args, **options):
        raise NotImplementedError


@pytest.fixture
async def client() -> AsyncIterator[AsyncClient]:
    async with AsyncClient() as opened:
        yield opened


async def run(store: Session, is_overtaken: bool) -> tuple[list[Any], list[Any]]:
    """Returns the input of the model, and the items after the run."""

    async def compact(**_) -> object:
        if is_overtaken:
            await store.add_items(TURN[:1])
        return SimpleNamespace(output=[SUMMARY], usage=None)

    api, model = SimpleNamespace(responses=SimpleNamespace(compact=compact)), Scripted()
    session = OpenAIResponsesCompactionSession("s", store, client=api, should_trigger_compaction=lambda _: True)
    await store.add_items([{"role": "user", "content": "hello"}])
    await store.add_items([{"role": "assistant", "content": "hi"}, *TURN])
    await Runner.run(Agent("a", model=model), "next", session=session, run_config=RunConfig(tracing_disabled=True))
    return model.input, await store.get_items(100)


@pytest.mark.parametrize("is_overtaken", [False, True])
@pytest.mark.parametrize("limit", [2, 4, 100])
async def test_a_run_has_the_same_input_and_result(client: AsyncClient, limit: int, is_overtaken: bool) -> None:
    with closing(SQLiteSession("s", session_settings={"limit": limit})) as official:
        expected = await run(official, is_overtaken)
    assert (SUMMARY in expected[1]) != is_overtaken
    assert await run(AgentStateSession(client, session_settings={"limit": limit}), is_overtaken) == expected


async def test_close_keeps_the_items_and_a_given_client(client: AsyncClient) -> None:
    id = str(uuid4())
    with closing(AgentStateSession(os.environ["AGENTSTATE_ENDPOINT"], id)) as own:
        await own.add_items(TURN)
    with pytest.raises(RuntimeError, match="closed"):
        await own.get_items()
    await AgentStateSession(client, id).close()
    assert await AgentStateSession(client, id).get_items() == TURN
