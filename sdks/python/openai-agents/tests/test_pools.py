"""Goal: one agent serves the tenants of a pool, each with its own sessions. Method: they use the same ids."""

import asyncio

import agents
import pytest
from agentstate import AsyncClient, ConflictError, FenceStaleError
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


async def test_a_session_stays_with_its_run_in_any_context():
    async with AsyncClient() as client:
        pool = Pool()
        notes = AgentStateSession(client, "notes", namespace=pool.pattern)

        async def handle(run):
            session = notes.for_run(run)
            await session.add_items([{"role": "user", "content": run.input}])
            return [item["content"] for item in await session.get_items()]

        async with pool.serving(client, pool.behind_shared_task(handle)):
            assert await pool.outputs() == [["a1", "a2"], ["b1", "b2"]]


async def test_a_session_that_could_mix_tenants_fails_the_run():
    async with AsyncClient() as client:
        pool = Pool()

        async def handle(run):
            await AgentStateSession(client, "notes", namespace=run.input).add_items([{"role": "user", "content": "hi"}])

        async with pool.serving(client, handle):
            assert f"pass namespace={pool.pattern!r}" in (await pool.turn("a", "fixed")).error
            assert "for_run(run)" in (await pool.turn("a", pool.pattern)).error


async def test_a_bound_session_takes_items_after_its_run_until_the_tenant_is_removed():
    async with AsyncClient() as client:
        pool, sessions, items = Pool(), [], [{"role": "user", "content": "hi"}]

        async def handle(run):
            sessions.append(AgentStateSession(client, "notes", namespace=pool.pattern).for_run(run))

        async with pool.serving(client, handle):
            await pool.turn("a", None)
        await sessions[0].add_items(items)
        await client.remove_namespace(pool.prefix + "a", wait=True)
        with pytest.raises(FenceStaleError):
            await sessions[0].add_items(items)


async def test_the_handler_of_a_terminated_run_does_not_restore_an_erased_session():
    async with AsyncClient() as client:
        pool, sessions = Pool(), asyncio.Queue()

        async def handle(run):
            sessions.put_nowait(AgentStateSession(client, run.thread, namespace=pool.pattern).for_run(run))
            await asyncio.Event().wait()

        async with pool.serving(client, handle):
            await client.runs(pool.prefix + "a").send("chat", None)
            session = await sessions.get()
            await AgentStateSession(client, "chat", namespace=pool.prefix + "a").clear_session()
            with pytest.raises(ConflictError):
                await session.add_items([{"role": "user", "content": "hi"}])


async def session_of_done_run(client, pool):
    sessions = []

    async def handle(run):
        sessions.append(AgentStateSession(client, run.thread, namespace=pool.pattern).for_run(run))

    async with pool.serving(client, handle):
        await pool.turn("a", None)
    return sessions[0]


async def test_the_session_of_a_done_run_erases_that_run_and_then_refuses_items():
    async with AsyncClient() as client:
        pool = Pool()
        session = await session_of_done_run(client, pool)
        runs = client.runs(pool.prefix + "a")
        await session.erase()
        while await runs.list():  # noqa: ASYNC110 - The erasure has no event.
            await asyncio.sleep(0.02)
        with pytest.raises(FenceStaleError):
            await session.add_items([{"role": "user", "content": "hi"}])


async def test_a_session_from_before_a_removal_stops_no_later_run():
    async with AsyncClient() as client:
        pool = Pool()
        session = await session_of_done_run(client, pool)
        await client.remove_namespace(pool.prefix + "a", wait=True)
        runs = client.runs(pool.prefix + "a")
        later = await runs.send(session.session_id, None)
        with pytest.raises(FenceStaleError):
            await session.clear_session()
        assert (await runs.get(later.id)).status == "queued"
