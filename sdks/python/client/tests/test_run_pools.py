"""Goal: one worker serves all namespaces of a pattern. Method: both clients on a real node, with disturbed requests."""

from __future__ import annotations

import asyncio
import gc
import itertools
import json
import logging
import threading
import time
import uuid
from datetime import datetime, timedelta, timezone

import pytest
from nodes import cluster_of, until
from serving import DEADLINE, block, ended, pool

import agentstate
from agentstate._calls import Positions
from agentstate._concurrency.runtimes import result_of
from agentstate.runs._protocol.outbox import Outbox

both_clients = pytest.mark.parametrize("kind", ["Client", "AsyncClient"])


@pytest.fixture
def client(url):
    with agentstate.Client(url) as client:
        yield client


@pytest.fixture
def prefix():
    return f"{uuid.uuid4().hex}/"


def asked(client, namespace):
    runs = client.runs(namespace)
    run = runs.wait(runs.send("thread", None, id="same").id, timeout_seconds=DEADLINE)
    assert run.status == "waiting"
    return run


async def ask(run):
    return [run.namespace, await result_of(run.ask("ok?"))]


@both_clients
@pytest.mark.parametrize("name", ["*", "a"])
def test_each_agent_gets_its_handler_in_the_namespace_of_its_run(kind, name, url, client, prefix):
    def handler(label):
        async def handle(run):
            await result_of(run.emit(label))
            return [label, run.namespace, run.first_id]

        return handle

    tenants = ["a", "b"] if name == "*" else ["a"]
    with pool(kind, url, prefix + name, {"chat": handler("chat"), None: handler(None)}):
        other = client.runs(prefix + "a").send("other", None, agent="other")
        for namespace in (prefix + tenant for tenant in tenants):
            for agent in ("chat", None):
                run = ended(client, client.runs(namespace).send("thread", None, agent=agent))
                assert run.output == [agent, namespace, run.id]
    assert client.runs(other.namespace).get(other.id).status == "queued"


@both_clients
def test_answers_and_stops_reach_only_their_tenant(kind, url, client, prefix):
    with pool(kind, url, prefix + "*", {None: ask}):
        answered, stopped, removed = (asked(client, prefix + tenant) for tenant in "abc")
        client.runs(removed.namespace).terminate("thread")
        client.runs(stopped.namespace).stop("same")
        assert ended(client, stopped).status == "stopped"
        client.runs(answered.namespace).answer("same", "ok?", 1)
        assert ended(client, answered).output == [answered.namespace, 1]


@both_clients
def test_the_objects_of_a_namespace_end_with_its_last_run(kind, url, client, prefix):
    async def handle(run):
        await result_of(run.emit("hello"))

    def count_outboxes():
        gc.collect()
        return sum(type(one) is Outbox and one.routes.ns.name.startswith(prefix) for one in gc.get_objects())

    with pool(kind, url, prefix + "*", {None: handle}):
        for at in range(20):
            ended(client, client.runs(f"{prefix}{at}").send("thread", None))
        # A socket of asyncio keeps the context of the handler that has opened it.
        until("the release of the outboxes", lambda: count_outboxes() <= 5)


@both_clients
def test_missed_news_are_caught_up_although_one_tenant_fails(kind, url, client, prefix, caplog):
    async def disturb(request, send):
        if "broken" in request.path and request.path.endswith("/query"):
            raise agentstate.PermissionDeniedError({"status": 403, "code": "namespace_denied"})
        response = await send()
        if request.path.endswith("/news") and (news := json.loads(response.content))["objects"]:
            return response._replace(content=json.dumps({**news, "objects": [], "missed": True}).encode())
        return response

    with pool(kind, url, prefix + "*", {None: ask}, disturb):
        broken, answered, stopped = (asked(client, prefix + tenant) for tenant in ("broken", "a", "b"))
        client.runs(answered.namespace).answer("same", "ok?", 1)
        client.runs(stopped.namespace).stop("same")
        assert [ended(client, run).status for run in (answered, stopped)] == ["done", "stopped"]
        until("the warning", lambda: f"worker of {broken.namespace!r}: a read" in caplog.text)


@both_clients
def test_a_stop_that_overtakes_its_claim_ends_the_handler(kind, url, client, prefix):
    has_news, is_overtaken = threading.Event(), threading.Event()
    runs, polls = client.runs(prefix + "a"), []

    async def disturb(request, send):
        if request.path.endswith("/news"):
            polls.append(request)
            if has_news.is_set():
                is_overtaken.set()
        response = await send()
        if request.path.endswith("/news") and json.loads(response.content)["objects"]:
            if runs.get("same").status == "running" and client.get(prefix + "a", "runs/run/same").tags.get("stopping"):
                has_news.set()
        if request.path.endswith("/claim") and response.status == 200:
            runs.stop("same")
            await block(kind, is_overtaken)
        return response

    async def handle(run):
        while True:
            run.raise_if_interrupted()
            await result_of(threading.Event().wait(0.01) if kind == "Client" else asyncio.sleep(0.01))

    with pool(kind, url, prefix + "*", {None: handle}, disturb):
        until("the first news", lambda: len(polls) > 1)
        assert ended(client, runs.send("thread", None, id="same")).status == "stopped"


@both_clients
def test_the_runs_of_a_namespace_that_has_left_are_handed_over(kind, url, client, prefix):
    calls, has_left = [], threading.Event()

    async def disturb(request, send):
        response = await send()
        if request.path.endswith("/news") and len(calls) == 1 and has_left.is_set():
            has_left.clear()
            news = {**json.loads(response.content), "elsewhere": [prefix + "a"]}
            return response._replace(content=json.dumps(news).encode())
        return response

    async def handle(run):
        calls.append(run.attempt)
        return await ask(run)

    with pool(kind, url, prefix + "*", {None: handle}, disturb):
        asked(client, prefix + "a")
        has_left.set()
        until("the replay", lambda: calls == [1, 1])


@both_clients
def test_slow_tenants_hold_up_no_reports_of_others(kind, url, client, prefix):
    is_healed, held = threading.Event(), []

    async def disturb(request, send):
        if "slow" in request.path and request.path.endswith("/reports"):
            held.append(request)
            while not is_healed.is_set():
                await result_of(is_healed.wait(DEADLINE) if kind == "Client" else asyncio.sleep(0.05))
        return await send()

    async def handle(run):
        return run.namespace

    with pool(kind, url, prefix + "*", {None: handle}, disturb, concurrency=20):
        try:
            slow = [client.runs(f"{prefix}slow-{at}").send("thread", None) for at in range(12)]
            until("the slow reports", lambda: len(held) == len(slow))
            assert ended(client, client.runs(prefix + "a").send("thread", None)).status == "done"
        finally:
            is_healed.set()
        assert {ended(client, run).status for run in slow} == {"done"}


@both_clients
@pytest.mark.parametrize("name", ["*", "a"])
def test_max_running_holds_a_waking_handler_back(kind, name, url, client, prefix):
    runs, steps = client.runs(prefix + "a"), []
    may_end, refusals = threading.Event(), []
    client.set_settings(prefix + "a", {"max_running": 1})
    assert client.get_settings(prefix + "a").max_running == 1

    async def disturb(request, send):
        response = await send()
        if b'"held_back":true' in response.content or b'"hand_over"' in (request.content or b""):
            refusals.append(request)
        return response

    async def parent(run):
        await result_of(run.call("child", agent="child"))
        await result_of(run.ask("ok?"))
        await result_of(run.once("pay", lambda key: steps.append("paid")))

    async def child(run):
        if run.input == "blocks":
            steps.append("began")
            await block(kind, may_end)
            steps.append("ended")

    with pool(kind, url, prefix + name, {None: parent, "child": child}, disturb, concurrency=4):
        waiting = asked(client, prefix + "a")
        runs.send("other", "blocks", agent="child")
        until("the other run", lambda: steps)
        runs.answer("same", "ok?", True)
        until("a second wake, or the handover", lambda: len(refusals) > 1)
        may_end.set()
        assert (ended(client, waiting).attempts, steps) == (1, ["began", "ended", "paid"])


def test_a_list_finds_the_runs_of_all_tenants(client, prefix):
    sent = [client.runs(prefix + tenant).send("thread", None, id=f"{at}") for at, tenant in enumerate("bab")]
    client.runs(prefix + "b").stop("0")
    every, later = client.runs(prefix + "*"), datetime.now(timezone(timedelta(hours=2))) + timedelta(days=1)
    assert [(run.namespace, run.id) for run in every.list(until=later)] == [(run.namespace, run.id) for run in sent]
    assert every.list(since=later) == every.list(until=sent[0].created_at) == []
    assert every.list(limit=1) == every.list(status="stopped") == [client.runs(prefix + "b").get("0")]


@pytest.mark.parametrize(
    ("call", "advice"),
    [
        (lambda runs: runs.send("thread", None), r"client.runs\(run.namespace\)"),
        (lambda runs: runs.retry("id"), r"client.runs\(run.namespace\)"),
        (lambda runs: runs.list(thread="thread"), r"client.runs\(run.namespace\)"),
        (lambda runs: runs.list(since=datetime(2030, 1, 1)), "with a time zone"),
        (lambda runs: runs.serve({"chat": print}, agent="chat"), "remove the option agent"),
        (lambda runs: runs.serve({}), "use 1 to 64"),
    ],
)
def test_a_wrong_call_names_its_fix(client, call, advice):
    with pytest.raises(agentstate.ConfigurationError, match=advice):
        call(client.runs("t/*"))


def test_a_session_keeps_only_its_latest_namespaces():
    positions = Positions()
    for at in range(20_000):
        positions.saw(f"{at}", 1)
        positions.saw("busy", 1)
    assert [positions.get(name) for name in ("0", "19999", "busy")] == [None, 1, 1]


def test_a_pool_raises_the_error_that_refuses_both_its_claim_and_its_news(url):
    async def serve():
        async with agentstate.AsyncClient(url) as client:
            await client.runs("admin://*").serve(ask)

    for _ in range(10):
        with pytest.raises(agentstate.ApiError, match="reserved"):
            asyncio.run(serve())


@both_clients
def test_another_tenant_gets_a_slot_although_waking_handlers_always_need_it(kind, url, client, prefix):
    started, is_over = set(), threading.Event()

    async def handle(run):
        started.add(run.id)
        for step in itertools.takewhile(lambda _: run.input and not is_over.is_set(), itertools.count()):
            await result_of(run.sleep(f"pause {step}", 0.001))
            await result_of(run.once(f"work {step}", lambda: (time if kind == "Client" else asyncio).sleep(0.2)))

    for thread in "1234":
        client.runs(prefix + "big").send(thread, "loop")
    with pool(kind, url, prefix + "*", {None: handle}):
        until("several loops", lambda: len(started) >= 3)
        for name in "abc":
            assert ended(client, client.runs(prefix + name).send("thread", None)).status == "done"
        is_over.set()


def test_a_worker_at_the_limit_of_watchers_warns_once(caplog):
    with cluster_of(1, MAX_WATCHERS="1") as cluster, agentstate.Client(url := cluster.nodes[0].url) as client:
        with client.watch("other", bookmarks=True) as watch:
            next(watch)
            with pool("Client", url, "single", {None: ask}), pool("AsyncClient", url, "a/*", {None: ask}):
                with pool("Client", url, "b/*", {None: ask}):
                    starts = ["'single': the watch of stops", "*': the request for news", "*': a claim"]
                    until("the warnings", lambda: all(start in caplog.text for start in starts))
    assert caplog.text.count(starts[0]) == 1
    assert "too_many_watchers" in caplog.text
    assert {record.levelno for record in caplog.records} == {logging.WARNING}


@both_clients
def test_warnings_name_the_pattern_or_the_namespace(kind, url, client, prefix, caplog):
    async def disturb(request, send):
        response = await send()
        return response._replace(headers={**response.headers, "run-warning": "Group 2 is unavailable."})

    async def handle(run):
        raise agentstate.RunFailed("as planned")

    with pool(kind, url, prefix + "*", {None: handle}, disturb):
        for id in "12":
            ended(client, client.runs(prefix + "a").send("thread", None, id=id))
    assert caplog.messages == [
        f"worker of '{prefix}*': a claim has failed, so runs may stay queued; retrying: Group 2 is unavailable.",
        *(f"run '{id}' in '{prefix}a': attempt 1 failed" for id in "12"),
    ]


def test_a_send_needs_its_lease_and_the_tenancy_outlasts_the_run(client, prefix):
    runs, contexts, stop = client.runs(prefix + "a"), [], threading.Event()

    def handle(run):
        contexts.append(run)
        runs.send("next", None, agent="none", lease=run.lease)

    worker = threading.Thread(target=client.runs(prefix + "*").serve, args=[handle], kwargs={"stop": stop})
    worker.start()
    try:
        assert runs.wait(runs.send("thread", None).id, timeout_seconds=DEADLINE).status == "done"
    finally:
        stop.set()
        worker.join()
    [run] = contexts
    with pytest.raises(agentstate.LeaseLostError):
        runs.send("next", None, lease=run.lease)
    runs.send("next", None, lease=run.tenancy)
    client.remove_namespace(prefix + "a", wait=True)
    with pytest.raises(agentstate.FenceStaleError):
        runs.send("next", None, lease=run.tenancy)
