"""Goal: the requests of triggers and of batches that send. Method: a scripted server checks them."""

from __future__ import annotations

import asyncio
import json
from datetime import timedelta

import pytest
from blocking import either

import agentstate

both_clients = pytest.mark.parametrize("kind", ["Client", "AsyncClient"])
DAILY = {"id": "daily", "cron": "0 7 * * *", "time_zone": "Asia/Tokyo", "agent": None, "state": "active"}


@both_clients
def test_a_definition_omits_none_and_gets_the_retention_of_its_runs(server, kind):
    bodies = [
        {"cron": "0 7 * * *", "time_zone": "Asia/Tokyo", "paused": True},
        {"every_seconds": 120, "retention_seconds": 60},
        {"every_seconds": 5, "retention_seconds": 9},
    ]
    puts = [{"request": "PUT /v1/a/triggers/daily", "json": body, "answer": {"json": DAILY}} for body in bodies]
    script = server.play({"steps": [{"request": "GET /v1/a/triggers/daily", "answer": {"json": DAILY}}, *puts]})
    with either(kind, script.urls) as client:
        triggers = client.runs("a").triggers
        triggers.put("daily", **triggers.get("daily").definition(paused=True))
        triggers = client.runs("a", retention_seconds=60).triggers
        triggers.put("daily", every_seconds=timedelta(minutes=2))
        triggers.put("daily", every_seconds=5, retention_seconds=9)
    assert script.close()["problems"] == []


@both_clients
def test_a_list_follows_the_cursor_up_to_its_limit(server, kind):
    def page(id, **query):
        answer = {"json": [{**DAILY, "id": id}], "headers": {"x-next-cursor": id}}
        return {"query": {"prefix": "u", **query}, "answer": answer}

    script = server.play({"steps": [page("u1", limit="2"), page("u2", limit="1", cursor="u1")]})
    with either(kind, script.urls) as client:
        assert [trigger.id for trigger in client.runs("a").triggers.list(prefix="u", limit=2)] == ["u1", "u2"]
    assert script.close()["problems"] == []


@both_clients
def test_errors_name_their_cause(server, kind):
    script = server.play({"steps": [{"answer": {"status": 404, "code": "unknown_route"}}]})
    with either(kind, script.urls) as client:
        triggers = client.runs("a").triggers
        with pytest.raises(agentstate.ConfigurationError, match='"prefix" is None'):
            triggers.put("all", changes={"prefix": None})
        with pytest.raises(TypeError, match="timezone"):
            triggers.put("daily", cron="0 7 * * *", timezone="Asia/Tokyo")
        with pytest.raises(agentstate.ConfigurationError, match="is a pattern"):
            client.runs("t/*").triggers.list()
        with pytest.raises(agentstate.UnknownRouteError, match="has no triggers; upgrade it"):
            triggers.delete("daily")
    assert script.close()["problems"] == []


def test_batches_that_send_share_no_request_and_their_runs_get_ids_unless_the_caller_chose_a_key(server):
    step = {"request": "POST /v1/a/batch", "answer": {"json": {"commit_seq": 1, "results": []}}}
    script, send = server.play({"steps": [step] * 5}), {"op": "send", "thread": "t"}

    async def main():
        async with agentstate.AsyncClient(script.urls) as client:
            await asyncio.gather(*(client.batch("a", [send]) for _ in range(3)))
            await client.batch("a", [{**send, "id": "mine"}])
            await client.batch("a", [send], idempotency_key="key")

    asyncio.run(main())
    report = script.close()
    ids = [json.loads(request["body"])["ops"][0].get("id") for request in report["requests"]]
    assert (report["problems"], len({*ids}), ids[3:]) == ([], 5, ["mine", None])
