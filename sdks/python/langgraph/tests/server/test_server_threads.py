"""Threads, crons and the refusals of the API."""

import asyncio
import secrets
from datetime import datetime, timezone

import agentstate
import nodes
import pytest
from agentstate_langgraph import AgentStateSaver
from agentstate_langgraph.server._resources import thread_search
from served_project import connect, new_thread, refusal, say, serving, texts, until

EVERY_SECOND = "* * * * * *"


async def test_a_search_is_ordered_across_pages(api, monkeypatch):
    monkeypatch.setattr(thread_search, "_PAGE_THREADS", 2)
    ids = [await new_thread(api, metadata={"shop": "a"}) for _ in range(7)]
    for id in reversed(ids[:4]):
        await api.threads.update(id, metadata={"seen": None})

    async def found(**options):
        return [ids.index(one["thread_id"]) for one in await api.threads.search(metadata={"shop": "a"}, **options)]

    assert await found(limit=3) == [0, 1, 2]
    assert await found(limit=2, offset=1, sort_by="created_at") == [5, 4]
    assert await found(limit=2, sort_order="asc") == [4, 5]
    assert await found(ids=[ids[6], ids[0]], select=["thread_id"]) == [0, 6]


async def test_threads_are_found_by_status_and_values(api, shop):
    threads = {status: await new_thread(api) for status in ("idle", "interrupted", "error", "busy")}
    for status, action in (("idle", "nothing"), ("interrupted", "interrupt"), ("error", "fail")):
        await api.runs.wait(threads[status], "script", input={"actions": [action]}, raise_error=False)
    await api.runs.create(threads["busy"], "script", input={"actions": ["gate"]})
    for status, id in threads.items():
        assert [(one["thread_id"], one["status"]) for one in await api.threads.search(status=status)] == [(id, status)]
    assert (await api.threads.get(threads["error"]))["error"] == {"error": "ValueError", "message": "out of tea"}
    assert await api.threads.count(values={"actions": ["fail"]}) == 1


async def test_a_factory_a_context_class_and_an_output_schema(api, thread):
    context = {"room": "pantry", "cook": "ada"}
    await api.runs.wait(thread, "furnished", input={}, context=context)
    unbuildable = await new_thread(api, graph_id="furnished")
    assert {one["thread_id"]: one["status"] for one in await api.threads.search()} == {
        thread: "interrupted",
        unbuildable: "error",
    }
    result = await api.runs.wait(thread, "furnished", command={"resume": "yes"}, config={"configurable": context})
    [run, _] = await api.runs.list(thread)
    assert result == await api.runs.join(thread, run["run_id"]) == {"offer": ["yes", "ada", "/wBh", None]}


async def test_a_thread_can_begin_with_steps(api):
    steps = [{"updates": [{"values": say("earlier"), "as_node": "model"}]}]
    thread = await api.threads.create(graph_id="chat", supersteps=steps)
    assert texts(await api.runs.wait(thread["thread_id"], "chat", input=say("now")))[-1] == "earlier now "


async def test_the_saver_lists_and_erases_a_served_thread(api, thread, ns):
    await api.runs.wait(thread, "chat", input=say("hello"))
    await api.crons.create_for_thread(thread, "chat", schedule="0 0 1 1 *", input=say("hello"))
    async with agentstate.AsyncClient() as client:
        saver = AgentStateSaver(client, ns)
        assert [one.thread_id for one in await saver.alist_threads()] == [thread]
        await saver.aerase_thread(thread)
        assert await client.list(ns).all() == []


async def test_the_objects_of_a_run_without_a_thread_expire(api, client, ns):
    await api.runs.wait(None, "script", input={"actions": ["pay"]})
    assert {bool(one.expires_at) for one in client.list(ns, prefix="thread/")} == {True}


async def test_a_cron_without_a_thread_creates_one_for_each_run_until_its_end(api):
    cron = await api.crons.create("chat", schedule=EVERY_SECOND, input=say("tick"), on_run_completed="keep")
    [thread, *_] = await until(lambda: api.threads.search(metadata={"cron_id": cron["cron_id"]}, status="idle"))
    assert texts(thread["values"]) == ["tick", "tick "]
    await api.crons.update(cron["cron_id"], end_time=datetime(2020, 1, 1, tzinfo=timezone.utc))

    async def has_ended():
        return await api.crons.count() == 0

    await until(has_ended)


async def test_a_cron_is_paused_and_deleted_with_its_thread(api, thread):
    cron = await api.crons.create_for_thread(thread, "chat", schedule="30 7 * * * 15", timezone="Asia/Tokyo")
    assert cron["next_run_date"][11:19] == "22:30:15"
    assert (await api.crons.update(cron["cron_id"], enabled=False))["next_run_date"] is None
    assert [await api.crons.count(thread_id=thread), len(await api.crons.search(enabled=True))] == [1, 0]
    await api.threads.delete(thread)
    assert await api.crons.count() == 0


async def test_refusals(api, thread):
    calls = [
        (422, api.threads.get("chat-1")),
        (422, api.threads.update(thread, metadata={f"key{number}": number for number in range(61)})),
        (422, api.runs.create(thread, "unknown")),
        (422, api.crons.create("chat", schedule="often")),
        (422, api.store.put_item([], "key", {})),
        (400, api.threads.update_state(thread, {})),
        (413, api.runs.create(thread, "chat", input=say("a" * 2_000_000))),
        (501, api.runs.create(thread, "chat", webhook="https://shop.example")),
        (501, api.threads.create(ttl=5)),
        (501, api.assistants.create("chat")),
    ]
    assert [await refusal(call) for _, call in calls] == [status for status, _ in calls]
    with pytest.raises(Exception, match="^LookupError: the thread has no checkpoint"):
        await api.runs.wait(thread, "chat", input=say("a"), checkpoint_id=thread)


async def test_a_run_without_a_thread_can_be_read_and_cancelled(api, shop):
    run = await api.runs.create(None, "script", input={"actions": ["gate"]})
    ids = run["thread_id"], run["run_id"]
    await shop.reaches_gate()
    assert (await api.runs.get(*ids))["status"] == "running"
    await api.runs.cancel(*ids, wait=True)
    assert (await api.runs.get(*ids))["status"] == "interrupted"


async def test_a_rollback_keeps_a_protected_run_and_undoes_its_steps(ns, shop, monkeypatch):
    key = secrets.token_urlsafe(32)
    with nodes.cluster_of(1, CAP_KEY_ACTIVE=key, DEV_MODE="false") as cluster:

        def token(*ops):
            return agentstate.mint_token(key, ns=[ns, "admin://global"], ops=ops, ttl_seconds=3_600)

        monkeypatch.setenv("AGENTSTATE_ENDPOINT", cluster.nodes[0].url)
        monkeypatch.setenv("AGENTSTATE_TOKEN", token("GET", "PUT", "DELETE", "WATCH", "LEASE"))
        with agentstate.Client(token=token("ADMIN")) as operator:
            operator.set_settings(ns, {"runs": "protected"})
        async with serving("langgraph.json", ns) as url, connect(url) as api:
            thread = await new_thread(api)
            run = (await api.runs.create(thread, "chat", input=say("gate")))["run_id"]
            await shop.reaches_gate()
            await api.runs.cancel(thread, run, action="rollback", wait=True)
            assert texts(await api.runs.wait(thread, "chat", input=say("next"))) == ["next", "next "]
            assert (await api.runs.get(thread, run))["status"] == "interrupted"
            assert await refusal(api.runs.delete(thread, run)) == 403
            await api.threads.delete(thread)
            assert await refusal(api.threads.get(thread)) == 404
        # Trying again doesn't help against a token that lacks an operation.
        monkeypatch.setenv("AGENTSTATE_TOKEN", token("GET"))
        async with serving("langgraph.json", ns) as url, connect(url) as api:
            assert await refusal(api.threads.create()) == 500


@pytest.mark.parametrize("loss", ["rewound", "deleted"])
async def test_a_run_that_is_taken_away_is_no_success(api, thread, shop, client, ns, loss):
    before = client.put(ns, {"id": "note", "type": "note", "body": {}}).commit_seq
    waiting = asyncio.create_task(
        api.runs.wait(
            thread,
            "chat",
            input=say("gate"),
        )
    )
    await shop.reaches_gate()
    if loss == "rewound":
        client.rewind(ns, at_seq=before)
    else:
        [run] = await api.runs.list(thread)
        client.delete(ns, f"runs/run/{run['run_id']}")
    with pytest.raises(Exception, match=f"RunRemoved: .* {loss}"):
        await waiting
