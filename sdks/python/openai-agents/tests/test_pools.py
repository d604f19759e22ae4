"""Goal: one agent serves the tenants of a pool, each with its own sessions. Method: they use the same ids."""

import agents
from agentstate import AsyncClient
from agentstate_openai_agents import AgentStateSession, run_agent
from openai.types import responses
from pools import Pool

agents.set_tracing_disabled(True)


class Echo(agents.Model):
    """Repeats all messages of the user."""

    async def get_response(self, *args, **options):
        raise NotImplementedError

    async def stream_response(self, system_instructions, input, *args, **options):
        text = " ".join(item["content"] for item in input if item.get("role") == "user")
        content = [responses.ResponseOutputText(type="output_text", text=text, annotations=[])]
        message = responses.ResponseOutputMessage(
            id=text, type="message", role="assistant", status="completed", content=content
        )
        response = responses.Response.model_construct(id=text, output=[message], usage=None, status="completed")
        yield responses.ResponseCompletedEvent(type="response.completed", response=response, sequence_number=0)


async def test_a_served_agent_has_the_session_of_its_tenant():
    async with AsyncClient() as client:
        pool = Pool()
        async with pool.serving(client, run_agent(agents.Agent(name="echo", model=Echo()), client)):
            assert await pool.outputs() == ["a1 a2", "b1 b2"]


async def test_a_session_follows_the_run_or_fails_it():
    async with AsyncClient() as client:
        pool = Pool()
        following = AgentStateSession(client, "notes", namespace=pool.pattern)

        async def handle(run):
            session = following if run.input else AgentStateSession(client, "notes")
            await session.add_items([{"role": "user", "content": run.input}])
            return [item["content"] for item in await session.get_items()]

        async with pool.serving(client, handle):
            assert await pool.outputs() == [["a1", "a2"], ["b1", "b2"]]
            assert f"pass namespace={pool.pattern!r}" in (await pool.turn("a", "")).error
