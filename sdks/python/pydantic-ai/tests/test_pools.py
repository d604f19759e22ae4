"""Goal: one agent serves the tenants of a pool, each with its own conversations. Method: they use the same ids."""

from agentstate import AsyncClient
from agentstate_pydantic_ai import AgentStateConversationStore, run_agent
from pools import Pool
from pydantic_ai import Agent
from pydantic_ai.models.function import FunctionModel


async def echo(messages, info):
    yield " ".join(part.content for message in messages for part in message.parts if part.part_kind == "user-prompt")


async def test_a_store_follows_the_run_or_fails_it():
    async with AsyncClient() as client:
        pool, agent = Pool(), Agent(FunctionModel(stream_function=echo))
        async with pool.serving(client, run_agent(agent, AgentStateConversationStore(client, pool.pattern))):
            assert await pool.outputs() == ["a1 a2", "b1 b2"]
        assert await AgentStateConversationStore(client, pool.prefix + "a").read_record("chat")
        async with pool.serving(client, run_agent(agent, AgentStateConversationStore(client))):
            assert f"pass namespace={pool.pattern!r}" in (await pool.turn("a", "a3")).error
