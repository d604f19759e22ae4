"""Goal: the services serve the tenants of a pool, each with its own data. Method: they use the same ids."""

from agentstate import AsyncClient
from agentstate_google_adk import AgentStateMemoryService, AgentStateSessionService
from google.adk.events import Event
from google.genai.types import Content, Part
from pools import Pool


async def test_sessions_and_memories_follow_the_run():
    async with AsyncClient() as client:
        pool, user = Pool(), {"app_name": "app", "user_id": "ada"}
        sessions = AgentStateSessionService(client, namespace=pool.pattern)
        memory = AgentStateMemoryService(client, namespace=pool.pattern)

        async def handle(run):
            session = await sessions.get_session(**user, session_id=run.thread)
            session = session or await sessions.create_session(**user, session_id=run.thread)
            content = Content(role="user", parts=[Part(text=f"note {run.input}")])
            await sessions.append_event(session, Event(author="user", content=content))
            await memory.add_session_to_memory(session)
            found = await memory.search_memory(**user, query="note")
            return sorted(entry.content.parts[0].text for entry in found.memories)

        async with pool.serving(client, handle):
            assert await pool.outputs() == [["note a1", "note a2"], ["note b1", "note b2"]]
