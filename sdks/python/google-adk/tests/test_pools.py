"""Goal: the services serve the tenants of a pool, each with its own data. Method: they use the same ids."""

from agentstate import AsyncClient
from agentstate_google_adk import AgentStateMemoryService, AgentStateSessionService
from google.adk.events import Event
from google.genai.types import Content, Part
from pools import Pool


async def test_sessions_and_memories_stay_with_their_run_in_any_context():
    async with AsyncClient() as client:
        pool, user = Pool(), {"app_name": "app", "user_id": "ada"}
        all_sessions = AgentStateSessionService(client, namespace=pool.pattern)
        all_memory = AgentStateMemoryService(client, namespace=pool.pattern)

        async def handle(run):
            sessions, memory = all_sessions.for_run(run), all_memory.for_run(run)
            session = await sessions.get_session(**user, session_id=run.thread)
            session = session or await sessions.create_session(**user, session_id=run.thread)
            content = Content(role="user", parts=[Part(text=f"note {run.input}")])
            await sessions.append_event(session, Event(author="user", content=content))
            await memory.add_session_to_memory(session)
            found = await memory.search_memory(**user, query="note")
            return sorted(entry.content.parts[0].text for entry in found.memories)

        async with pool.serving(client, pool.behind_shared_task(handle)):
            assert await pool.outputs() == [["note a1", "note a2"], ["note b1", "note b2"]]
