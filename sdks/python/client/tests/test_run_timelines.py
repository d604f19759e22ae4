"""Goal: the timeline has each try of an effect, which causes no request and no failure. Method: a real node."""

from __future__ import annotations

import asyncio
import uuid
from contextlib import suppress

import pytest
from serving import ended, pool

import agentstate
from agentstate._concurrency.runtimes import result_of

both_clients = pytest.mark.parametrize("kind", ["Client", "AsyncClient"])


def served(kind, url, handle, disturb=None, **options):
    """Returns the status of a run, and the names and errors of the effects in its timeline."""
    namespace = uuid.uuid4().hex
    with agentstate.Client(url) as client, pool(kind, url, namespace, {None: handle}, disturb, **options):
        run = ended(client, client.runs(namespace).send("thread", None))
        items = client.runs(namespace).timeline(run.id)
    return run.status, sorted((item.name, item.error or "") for item in items if item.type == "effect")


def failing_once(error):
    errors = [error]

    def call(key):
        if errors:
            raise errors.pop()

    return call


@both_clients
@pytest.mark.parametrize("stay", [600, 0])
def test_each_try_is_listed_once(kind, stay, url):
    model = failing_once(ConnectionError("429 from the model"))
    tool = failing_once(KeyError())

    async def handle(run):
        await result_of(run.once("model", model, retry=agentstate.StepRetry(delay_seconds=0.01)))
        await result_of(run.once("outer", lambda key: run.once("inner", lambda key: None)))
        await result_of(run.once("tool", tool))

    assert served(kind, url, handle, suspend_after_seconds=stay, retry_delay=0)[1] == [
        ("inner", ""),
        ("model", ""),
        ("model", "ConnectionError: 429 from the model"),
        ("outer", ""),
        ("tool", ""),
        ("tool", "KeyError"),
    ]


@pytest.mark.parametrize("has_timelines", [True, False])
def test_tries_cause_no_report_and_a_server_without_timelines_gets_none(has_timelines, url):
    reports = []

    async def observe(request, send):
        if request.path.endswith("/reports"):
            reports.append(b'"tries"' in request.content)
        response = await send()
        older = response._replace(content=response.content.replace(b'"timeline":true,', b""))
        return response if has_timelines else older

    async def handle(run):
        for name in "ab":
            await run.once(name, lambda key: None)

    served("AsyncClient", url, handle, observe)
    assert reports == [has_timelines, has_timelines, False]


def test_a_run_continues_if_the_server_refuses_its_tries(url, monkeypatch):
    monkeypatch.setattr("agentstate.runs._protocol.try_log._ms", lambda seconds: -1)
    reports = []

    def observe(request, send):
        if request.path.endswith("/reports"):
            reports.append(b'"tries"' in request.content)
        return send()

    async def handle(run):
        await run.once("a", lambda key: None)

    assert served("AsyncClient", url, handle, observe)[0] == "done"
    assert reports == [True, False, False]


def test_more_failed_tries_than_a_report_can_hold_keep_their_errors(url, monkeypatch):
    monkeypatch.setattr("agentstate.runs._protocol.try_log._REPORT_BYTES", 100)
    names = "abcdefgh"

    async def handle(run):
        together = asyncio.Event()
        keys = []

        async def fail(key):
            keys.append(key)
            if len(keys) == len(names):
                together.set()
            await together.wait()
            raise OSError("429")

        await asyncio.gather(*(run.once(name, fail) for name in names), return_exceptions=True)

    assert served("AsyncClient", url, handle) == ("done", [(name, "OSError: 429") for name in names])
    monkeypatch.setattr("agentstate.runs._protocol.try_log._ms", lambda seconds: -1)
    assert served("AsyncClient", url, handle)[0] == "done"


@both_clients
def test_a_checkpoint_is_not_listed(kind, url):
    async def handle(run):
        with suppress(LookupError):
            await result_of(run.once("state", failing_once(LookupError()), checkpoint=True))
        await result_of(run.once("state", lambda key: 1, checkpoint=True))
        await result_of(run.once("tool", lambda key: None))

    assert served(kind, url, handle) == ("done", [("tool", "")])


def test_a_try_is_listed_although_its_result_is_refused(url):
    async def handle(run):
        await run.once("large", lambda key: "x" * 1_100_000)

    assert served("AsyncClient", url, handle) == ("failed", [("large", "")])


def test_a_cancelled_try_is_listed(url):
    async def handle(run):
        has_begun = asyncio.Event()

        async def endless(key):
            has_begun.set()
            await asyncio.Event().wait()

        call = asyncio.ensure_future(run.once("endless", endless))
        await has_begun.wait()
        call.cancel()
        await asyncio.wait({call})

    assert served("AsyncClient", url, handle) == ("done", [("endless", "CancelledError")])


class Mute(Exception):
    def __str__(self):
        raise ValueError("no text")


@both_clients
def test_any_error_becomes_a_short_text(kind, url):
    async def handle(run):
        for name, error in {"long": OSError("\ud83d" + "é" * 100_000), "mute": Mute()}.items():
            with suppress(OSError, Mute):
                await result_of(run.once(name, failing_once(error)))

    expected = [("long", "OSError: \ufffd" + "é" * 94), ("mute", "Mute: an error without a text")]
    assert served(kind, url, handle) == ("done", expected)


def test_the_asynchronous_client_reads_an_open_timeline(url):
    async def main():
        async with agentstate.AsyncClient(url) as client:
            runs = client.runs(uuid.uuid4().hex)
            with pytest.raises(agentstate.NotFoundError):
                await runs.timeline("none")
            return await runs.timeline((await runs.send("thread", None)).id)

    assert [(item.type, item.reason, item.end) for item in asyncio.run(main())] == [("queue", "no_worker", None)]
