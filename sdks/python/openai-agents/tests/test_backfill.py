"""Goal: earlier sessions join lists and searches, and concurrent changes win. Method: store their untyped objects."""

import json
from contextlib import suppress
from uuid import uuid4

import httpx2
import pytest
from agentstate import AsyncClient, Client
from agentstate.session_log import list_sessions, search_sessions, segment
from agentstate_openai_agents import AgentStateSession, backfill_sessions

ITEMS = [{"role": "user", "content": "kettle"}, {"type": "function_call", "call_id": "1"}]


def earlier(client: Client, *names: str) -> str:
    ns = str(uuid4())
    bodies = {f"log/g/chunk/{at}": {"text": json.dumps([item])} for at, item in enumerate(ITEMS)}
    bodies["head"] = {"format": 1, "generation": "g", "length": 2}
    for name in names:
        client.batch(ns, [{"op": "put", "id": f"{segment(name)}/{id}", "body": body} for id, body in bodies.items()])
    return ns


async def test_earlier_sessions_are_listed_and_found(caplog: pytest.LogCaptureFixture) -> None:
    with Client() as client:
        ns = earlier(client, "corrupt", "a b", "old", "continued")
        client.patch(ns, "corrupt/log/g/chunk/0", {"body": {"text": "["}})
        await AgentStateSession(client, "continued", namespace=ns).add_items([{"role": "user", "content": "pot"}])
        assert [await backfill_sessions(client, ns, session_ids=ids) for ids in ([], ["a b"], [])] == [2, 1, 0]
        assert "pass the id in session_ids" in caplog.text
        [latest] = await list_sessions(client, ns, limit=1)
        others = await list_sessions(client, ns, status="waiting", active_before=latest.updated_at)
        assert {one.session_id: one.last_message.text for one in others} == {"old": "kettle", "a b": "kettle"}
        assert len(await search_sessions(client, ns, "kettle")) == 3
        assert await AgentStateSession(client, "old", namespace=ns).get_items() == ITEMS


@pytest.mark.parametrize("write", [b'"words"', b'"active_at"'])
@pytest.mark.parametrize("other", ["delete", "pop", "crash"])
async def test_a_call_before_a_write(other: str, write: bytes) -> None:
    with Client() as client:
        ns = earlier(client, "s")
        session = AgentStateSession(client, "s", namespace=ns, ttl_minutes=5)
        pending = [{"delete": session.clear_session, "pop": session.pop_item, "crash": lambda: 1 / 0}[other]]
        stored = []

        async def before(request: httpx2.Request) -> None:
            if pending and write in request.content:
                await pending.pop()()
                stored.extend(client.list(ns))

        async with httpx2.AsyncClient(event_hooks={"request": [before]}, trust_env=False) as http:
            with suppress(ZeroDivisionError):
                assert (await backfill_sessions(AsyncClient(http=http), ns), list(client.list(ns))) == (0, stored)
        assert await backfill_sessions(client, ns) == (other == "crash")
