"""Goal: one agent serves the tenants of a pool, each with its own sessions. Method: they use the same ids."""

import asyncio
from contextlib import suppress
from contextvars import copy_context

import agents
import httpx2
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


def add_in(context, session):
    return context.run(asyncio.ensure_future, session.add_items([{"role": "user", "content": "hi"}]))


@pytest.mark.parametrize("lender", ["a", "b"])
async def test_a_named_session_follows_its_own_run_in_the_task_of_an_earlier_one(lender):
    async with AsyncClient() as client:
        pool, contexts, sessions = Pool(), [], []
        tenant = pool.prefix + "a"

        async def handle(run):
            contexts.append(copy_context())
            sessions.append(AgentStateSession(client, run.thread, namespace=run.namespace))

        async with pool.serving(client, handle):
            await pool.turn(lender, None)
            mark = await client.put(pool.prefix + lender, {"id": "mark", "body": 1})
            await client.rewind(pool.prefix + lender, at_seq=mark.commit_seq)
            await pool.turn("a", None)
        await add_in(contexts[0], sessions[1])
        await client.remove_namespace(tenant, wait=True)
        with pytest.raises(FenceStaleError):
            await add_in(contexts[0], sessions[1])


async def test_the_named_session_of_a_terminated_run_is_refused_in_the_context_of_another_tenant():
    async with AsyncClient() as client:
        pool, started, release = Pool(), asyncio.Queue(), asyncio.Event()

        async def handle(run):
            started.put_nowait((copy_context(), AgentStateSession(client, run.thread, namespace=run.namespace)))
            while not release.is_set():
                with suppress(asyncio.CancelledError):
                    await release.wait()

        async with pool.serving(client, handle):
            try:
                await client.runs(pool.prefix + "b").send("chat", None)
                context, _ = await started.get()
                await client.runs(pool.prefix + "a").send("chat", None)
                _, session = await started.get()
                await add_in(context, session)
                await client.runs(pool.prefix + "a").terminate("chat")
                with pytest.raises(ConflictError):
                    await add_in(context, session)
            finally:
                release.set()


async def test_an_erasure_just_before_a_late_write_refuses_it():
    pool, erased = Pool(), []

    async def erase(request):
        if not erased and request.url.path.endswith("/batch"):
            erased.append(await AgentStateSession(client, "chat", namespace=pool.prefix + "a").erase())

    hooked = AsyncClient(http=lambda: httpx2.AsyncClient(event_hooks={"request": [erase]}))
    async with AsyncClient() as client, hooked:
        session = await session_of_done_run(hooked, pool)
        with pytest.raises(FenceStaleError):
            await session.add_items([{"role": "user", "content": "hi"}])
        assert erased
        assert await session.get_items() == []
