"""Goal: buffered output is stored once and in order, or its run fails; readers resume.

Method: workers of both clients in this process, on a real node. A hook of the HTTP client observes and breaks requests.
"""

from __future__ import annotations

import asyncio
import inspect
import json
import threading
import uuid
from contextlib import contextmanager, suppress
from functools import partial

import httpx2
import pytest
from blocking import either
from nodes import cluster_of, until

import agentstate
from agentstate.adapters import Writer

LARGE = "x" * 2_000_000


async def result(value):
    return await value if inspect.isawaitable(value) else value


@pytest.fixture(params=["Client", "AsyncClient"])
def kind(request):
    return request.param


@pytest.fixture
def runs(url):
    with agentstate.Client(url) as client:
        runs = client.runs(ns := uuid.uuid4().hex)
        runs.namespace, runs.client = ns, client
        yield runs


@pytest.fixture
def serving(url, kind, runs):
    """Serves a coroutine with either client. ``on_reports`` gets the reports of each request, after the node."""

    def hook(on_reports, response):
        if response.request.url.path.endswith("/reports"):
            on_reports(json.loads(response.request.content)["reports"])

    @contextmanager
    def serve(handle, on_reports=lambda _: None, **options):
        stop, options = threading.Event(), {"retry_delay": 0, "on_error": lambda *_: None, **options}

        def with_threads():
            with httpx2.Client(event_hooks={"response": [partial(hook, on_reports)]}) as http:
                own = agentstate.Client(url, http=http).runs(runs.namespace)
                own.serve(lambda run: asyncio.run(handle(run)), stop=stop, **options)

        async def with_tasks():
            async def on_response(response):
                hook(on_reports, response)

            http = partial(httpx2.AsyncClient, event_hooks={"response": [on_response]})
            own = agentstate.AsyncClient(url, http=http).runs(runs.namespace)
            # The end of `asyncio.run` cancels all tasks at once.
            served = asyncio.create_task(own.serve(handle, **options))
            await asyncio.to_thread(stop.wait)
            assert not served.done()

        worker = threading.Thread(target=with_threads if kind == "Client" else lambda: asyncio.run(with_tasks()))
        worker.start()
        try:
            yield
        finally:
            stop.set()
            worker.join()

    return serve


def data_of(runs, run):
    return [event.data for event in runs.events(run.id) if event.type == "output"]


def test_the_tokens_of_many_runs_share_requests_and_survive_lost_responses(runs, serving):
    requests, started = [], []

    async def handle(run):
        started.append(run.id)
        for number in range(100):
            await result(run.emit(number, wait=False))
            await asyncio.sleep(0.002)

    def on_reports(reports):
        requests.append(reports)
        if len(requests) % 3 == 0:
            raise httpx2.ReadError("the response is lost")

    sent = [runs.send(f"thread-{number}", None) for number in range(5)]
    with serving(handle, on_reports, concurrency=5):
        assert [data_of(runs, run) for run in sent] == [list(range(100))] * 5
    assert len(started) == 5 and len(requests) < 250 and max(map(len, requests)) > 1


def test_output_is_stored_before_a_result_and_after_a_flush(runs, serving):
    stored = []

    async def handle(run):
        counts = []
        for store in (run.flush, partial(run.once, "pay", str)):
            for number in range(3):
                await result(run.emit(number, wait=False))
            await result(store())
            counts.append(len(stored))
        return counts

    with serving(handle, lambda reports: stored.extend(reports[0].get("events", []))):
        assert runs.wait(runs.send("thread", None).id).output == [3, 6]


def test_a_full_buffer_makes_emit_wait(runs, serving):
    stored = []

    async def handle(run):
        unsent = []
        for count in range(1, 13):
            await result(run.emit("x" * 400_000, wait=False))
            unsent.append(count - len(stored))
        return max(unsent)

    with serving(handle, lambda reports: stored.extend(reports[0].get("events", []))):
        assert runs.wait(runs.send("thread", None).id).output <= 3


@pytest.mark.parametrize("refused", [{"data": LARGE}, {"data": "c", "step": 1}], ids=["request", "report"])
def test_a_refused_token_fails_only_its_attempt_and_leaves_no_gap(runs, serving, refused):
    async def handle(run):
        with suppress(agentstate.ApiError):
            for fields in ({"data": "a"}, {"data": "b"}, refused if run.input else {"data": "c"}, {"data": "d"}):
                await result(run.emit(**fields, wait=False))
            await result(run.flush())
        with suppress(agentstate.ApiError):
            await result(run.emit("e", wait=False))

    bad, good = runs.send("bad", True), runs.send("good", False)
    with serving(handle, concurrency=2, max_attempts=1):
        assert (data_of(runs, bad), data_of(runs, good)) == (["a", "b"], ["a", "b", "c", "d", "e"])
        assert [runs.get(run.id).status for run in (bad, good)] == ["failed", "done"]


def test_a_handler_can_continue_after_a_refusal_that_it_has_waited_for(runs, serving):
    async def handle(run):
        with pytest.raises(agentstate.PayloadTooLargeError):
            await result(run.emit(LARGE))
        await result(run.emit("small"))
        return [[event.offset, event.data] for event in run.output]

    with serving(handle):
        assert runs.wait(runs.send("thread", None).id).output == [[1, "small"]]


def test_tokens_keep_half_of_a_character_and_a_replay_is_visible(runs, serving):
    replaying = []

    async def handle(run):
        for half in "\ud83d", "\ude00":
            await result(run.emit(half, wait=False))
        replaying.append(run.is_replaying)
        await result(run.ask("ok"))
        replaying.append(run.is_replaying)
        return [ascii(event.data) for event in run.output]

    with serving(handle, suspend_after_seconds=0):
        run = runs.wait(runs.send("thread", None).id)
        runs.answer(run.id, "ok", True)
        assert data_of(runs, run) == ["\ud83d", "\ude00"]
        assert (runs.get(run.id).output, replaying) == ([r"'\ud83d'", r"'\ude00'"], [False, True, False])


def test_a_retry_has_the_keys_of_the_failed_run(runs, serving):
    keys = []

    async def handle(run):
        await result(run.once("pay", keys.append))
        raise agentstate.RunFailed("no")

    with serving(handle):
        first = runs.wait(runs.send("thread", None).id)
        again = runs.wait(runs.send("thread", None, retry_of=first.id).id)
        runs.wait(runs.send("thread", None).id)
    assert (first.status, first.attempts, again.retry_of) == ("failed", 1, first.id)
    assert keys[0] == keys[1] != keys[2]


def test_a_write_that_a_quota_refuses_fails_the_run_at_once(url, runs, serving):
    httpx2.put(f"{url}/admin/namespaces/{runs.namespace}", json={"quota": {"objects": 2}}).raise_for_status()

    async def handle(run):
        runs.client.put(runs.namespace, {"id": "unfenced"})

    with serving(handle):
        run = runs.wait(runs.send("thread", None).id)
    assert (run.status, run.attempts) == ("failed", 1)


def test_a_stopped_worker_stores_its_buffer_and_hands_over(runs, serving):
    emitted = []

    async def handle(run):
        while True:
            await result(run.emit(len(emitted), wait=False))
            emitted.append(len(emitted))
            await asyncio.sleep(0.001)

    with serving(handle, ttl_seconds=600):
        run = runs.send("thread", None)
        until("output", lambda: len(emitted) > 50)
    assert runs.get(run.id).status == "queued"
    runs.stop(run.id)
    assert data_of(runs, run) == emitted


def test_a_handler_ends_the_runs_of_other_threads_but_not_its_own(runs, serving):
    async def handle(run):
        writer = Writer(runs.client, runs.namespace, None)
        if run.thread == "other":
            await result(run.ask("ok"))
        return [await writer.end_runs(thread) for thread in ("own", "other", "no\nname")]

    with serving(handle):
        other = runs.wait(runs.send("other", None).id)
        assert runs.wait(runs.send("own", None).id).output == [None, "other", None]
    assert runs.get(other.id).status == "stopped"
    runs.client.erase(runs.namespace, {"prefix": "nothing/"}, runs_of="other")
    assert [run.thread for run in runs.list()] == ["own"]


def test_an_old_server_must_be_upgraded_but_can_delete_threads():
    problem = {"status": 404, "code": "unknown_route", "detail": "This path does not exist."}
    with httpx2.Client(transport=httpx2.MockTransport(lambda _: httpx2.Response(404, json=problem))) as http:
        client = agentstate.Client("http://127.0.0.1:1", http=http)
        for call in (lambda runs: runs.send("thread", None), lambda runs: next(runs.events("id"))):
            with pytest.raises(agentstate.UnknownRouteError, match="upgrade the server"):
                call(client.runs("old"))
        assert asyncio.run(Writer(client, "old", None).end_runs("thread")) is None


@pytest.mark.parametrize("ns", ["stream", "agent://a/b"])
def test_any_namespace_and_id_reach_the_routes(url, kind, ns):
    with either(kind, url) as client:
        runs = client.runs(ns)
        for id in ("..", "claim", "a/b é", kind):
            runs.stop(runs.send("thread", None, id=id).id)
            assert ([event.type for event in runs.events(id)], runs.wait(id).id) == (["end"], id)
        assert [run.id for run in runs.list(limit=1)] == [kind]


def test_a_reader_resumes_after_a_restart_of_its_node(kind):
    with cluster_of(1) as cluster, either(kind, cluster.nodes[0].url) as client:
        [node], runs, stop = cluster.nodes, client.runs("restart"), threading.Event()

        def handle(run):
            run.emit("before")
            run.ask("ok")
            run.emit("after")

        with agentstate.Client(node.url) as own:
            worker = threading.Thread(target=partial(own.runs("restart").serve, handle, stop=stop))
            worker.start()
            try:
                events = iter(runs.events(runs.send("thread", None, id="id").id))
                assert [next(events).type, next(events).type] == ["output", "waiting"]
                node.kill()
                cluster.start()
                runs.answer("id", "ok", True)
                assert [(event.offset, event.type) for event in events] == [(3, "output"), (4, "end")]
            finally:
                stop.set()
                worker.join()


def test_a_slow_reader_gets_all_events(url, runs, serving):
    async def handle(run):
        for number in range(40):
            await result(run.emit([number, "x" * 100_000], wait=False))

    async def read(id):
        numbers = []
        async with agentstate.AsyncClient(url) as client:
            async for event in client.runs(runs.namespace).events(id):
                numbers += event.data[:1] if event.type == "output" else []
                await asyncio.sleep(0.005)
        return numbers

    with serving(handle):
        assert asyncio.run(read(runs.send("thread", None).id)) == list(range(40))
