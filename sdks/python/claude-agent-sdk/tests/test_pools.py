"""Goal: one store serves the tenants of a pool, each with its own transcripts. Method: they use the same ids."""

from agentstate import AsyncClient
from agentstate_claude_agent_sdk import AgentStateSessionStore
from pools import Pool


async def test_a_store_stays_with_its_run_in_any_context():
    async with AsyncClient() as client:
        pool, key = Pool(), {"project_key": "project", "session_id": "session"}
        store = AgentStateSessionStore(client, pool.pattern)

        async def handle(run):
            await store.for_run(run).append(key, [{"type": "note", "uuid": run.input[-1], "text": run.input}])
            return [entry["text"] for entry in await store.for_run(run).load(key)]

        async with pool.serving(client, pool.behind_shared_task(handle)):
            assert await pool.outputs() == [["a1", "a2"], ["b1", "b2"]]


async def test_a_store_forgets_the_entries_that_a_rewind_has_removed():
    async with AsyncClient() as client:
        pool, key = Pool(), {"project_key": "project", "session_id": "session"}
        store, tenant = AgentStateSessionStore(client, pool.pattern), pool.prefix + "a"
        other = AgentStateSessionStore(client, tenant)

        async def handle(run):
            await store.for_run(run).append(key, [{"type": "note", "uuid": run.input}])

        async with pool.serving(client, handle):
            await pool.turn("a", "first")
            moment = (await client.put(tenant, {"id": "mark", "body": 1})).commit_seq
            await pool.turn("a", "repeated")
            await client.rewind(tenant, at_seq=moment)
            await other.append(key, [{"type": "note", "uuid": "other"}])
            await pool.turn("a", "repeated")
        assert [entry["uuid"] for entry in await other.load(key)] == ["first", "other", "repeated"]
