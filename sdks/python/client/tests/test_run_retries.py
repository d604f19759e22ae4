"""Goal: the successor of a failed run continues its work. Method: workers that outlive the failure, on a real node."""

from __future__ import annotations

import asyncio
import threading
import uuid
from contextlib import suppress
from urllib.parse import quote

import httpx2
import pytest
from nodes import until
from serving import DEADLINE, block, ended, pool

import agentstate
from agentstate._concurrency.runtimes import result_of


@pytest.fixture
def client(url):
    with agentstate.Client(url) as client:
        yield client


@pytest.fixture
def runs(client, namespace):
    return client.runs(namespace)


@pytest.fixture
def namespace():
    return f"{uuid.uuid4().hex}/a"


async def call_child(run):
    return await result_of(run.call("child", agent="child"))


def fail_first_run(run):
    if run.id == run.first_id:
        raise agentstate.RunFailed("outage")


@pytest.mark.parametrize("kind", ["Client", "AsyncClient"])
@pytest.mark.parametrize("suffix", ["", "*"])
@pytest.mark.parametrize("stay", [600, 0])
def test_a_successor_continues_the_child_that_has_failed_it(kind, suffix, stay, url, client, runs, namespace):
    effects = []

    async def child(run):
        await result_of(run.once("pay", lambda key: effects.append("pay")))
        fail_first_run(run)
        return "paid"

    # The children have their own worker, so that one claim stays open from the failure until the retry.
    with pool(kind, url, namespace + suffix, {None: call_child}, suspend_after_seconds=stay):
        with pool(kind, url, namespace + suffix, {"child": child}):
            failed = ended(client, runs.send("thread", None))
            successor = ended(client, runs.retry(failed.id))
    assert (failed.status, successor.error, successor.output, effects) == ("failed", None, "paid", ["pay"])
    assert (successor.continues, runs.get(failed.id).successor) == (failed.id, successor.id)
    assert (failed.first_id, successor.first_id) == (failed.id, failed.id)


def test_a_slow_read_of_a_pool_brings_no_outcome_of_the_failed_run(url, client, runs, namespace):
    contexts, has_read, has_continued, has_returned = [], threading.Event(), threading.Event(), threading.Event()

    async def delay_outcome(request, send):
        response = await send()
        if b"runs/result/" in (request.content or b"") and not has_read.is_set():
            has_read.set()
            await block("Client", has_continued)
            has_returned.set()
        return response

    async def parent(run):
        contexts.append(run)
        return await call_child(run)

    async def child(run):
        fail_first_run(run)
        has_continued.set()
        await block("Client", has_returned)
        return "paid"

    with pool("Client", url, namespace + "*", {None: parent, "child": child}, delay_outcome, concurrency=2):
        run = runs.send("thread", None)
        assert has_read.wait(DEADLINE)
        # The next attempt gets the outcome with its claim.
        contexts[0].lease.release()
        successor = ended(client, runs.retry(ended(client, run).id))
    assert (successor.error, successor.output) == (None, "paid")


def test_a_successor_repeats_a_failed_effect_whose_error_a_parallel_branch_has_stored(url, client, runs, namespace):
    async def handle(run):
        has_failed, has_logged = asyncio.Event(), asyncio.Event()

        async def charge(key):
            if run.id == run.first_id:
                raise ConnectionError("outage")
            return "paid"

        async def pay():
            try:
                return await run.once("pay", charge)
            except ConnectionError as error:
                has_failed.set()
                await has_logged.wait()
                raise agentstate.RunFailed("no payment") from error
            finally:
                has_failed.set()

        async def log():
            await has_failed.wait()
            await run.once("log", lambda key: None)
            has_logged.set()

        return (await asyncio.gather(pay(), log()))[0]

    with pool("AsyncClient", url, namespace, {None: handle}):
        successor = ended(client, runs.retry(ended(client, runs.send("thread", None)).id))
    assert (successor.error, successor.output) == (None, "paid")


def test_a_run_fails_although_a_quota_refuses_its_notes(url, client, runs, namespace):
    async def handle(run):
        settings = {"quota": {"objects": 1}}
        httpx2.put(f"{url}/admin/namespaces/{quote(namespace, safe='')}", json=settings).raise_for_status()
        with suppress(ZeroDivisionError):
            await result_of(run.once("divide", lambda key: 1 / 0))
        raise agentstate.RunFailed("no result")

    with pool("Client", url, namespace, {None: handle}):
        assert "RunFailed: no result" in ended(client, runs.send("thread", None)).error


@pytest.mark.parametrize("suffix", ["", "*"])
def test_a_stopped_child_keeps_the_result_of_its_running_effect(suffix, url, client, runs, namespace):
    payments, has_failed = [], threading.Event()

    async def pay(key):
        payments.append(key)
        await block("AsyncClient", has_failed)
        # Lets the worker learn of the stop.
        await asyncio.sleep(0.2)

    async def child(run):
        await run.once("pay", pay)

    async def parent(run):
        called = asyncio.ensure_future(call_child(run))
        with run.hold():
            await asyncio.to_thread(until, "the payment", lambda: payments)
        fail_first_run(run)
        await called

    with pool("AsyncClient", url, namespace + suffix, {None: parent, "child": child}, concurrency=2):
        failed = ended(client, runs.send("thread", None))
        has_failed.set()
        ended(client, runs.list(agent="child")[0])
        assert ended(client, runs.retry(failed.id)).status == "done"
    assert len(payments) == 1


def test_a_requested_retry_is_logged_without_a_traceback(url, client, runs, namespace, caplog):
    async def handle(run):
        if run.attempt == 1:
            raise agentstate.RetryLater(0) from ConnectionError("429")

    with pool("AsyncClient", url, namespace, {None: handle}):
        ended(client, runs.send("thread", None))
    assert "attempt 1 failed: the handler has requested a retry after 0 s (ConnectionError: 429)" in caplog.text
    assert "Traceback" not in caplog.text
