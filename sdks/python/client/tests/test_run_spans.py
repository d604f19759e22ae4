"""Goal: a worker emits one span for each attempt, try and wait. Method: the OpenTelemetry SDK, and a real node."""

from __future__ import annotations

import asyncio
import time
import uuid
from contextlib import suppress

import pytest
from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from serving import DEADLINE, ended, finished, pool

import agentstate
from agentstate._concurrency.runtimes import result_of

both_clients = pytest.mark.parametrize("kind", ["Client", "AsyncClient"])
staying_or_not = pytest.mark.parametrize("stay", [600, 0])


@pytest.fixture
def spans(monkeypatch):
    """The global provider can be set only once, and would remain for other tests."""
    exporter = InMemorySpanExporter()
    provider = TracerProvider(shutdown_on_exit=False)
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    monkeypatch.setattr(trace, "get_tracer_provider", lambda: provider)
    return exporter.get_finished_spans


@pytest.fixture
def client(url):
    with agentstate.Client(url) as client:
        yield client


def outcomes(spans):
    return [f"{span.name}: {span.attributes['agentstate.outcome']}" for span in spans if span.name != "attempt"]


@both_clients
@staying_or_not
def test_each_try_and_each_wait_has_one_span_although_the_handler_is_replayed(kind, stay, url, client, spans):
    namespace = uuid.uuid4().hex
    outages = [ConnectionError("429")]

    def model(key):
        if outages:
            raise outages.pop()
        return "secret"

    async def handle(run):
        if run.parent:
            return "secret"
        await result_of(run.once("model", model, retry=agentstate.StepRetry(delay_seconds=0.01)))
        await result_of(run.sleep("pause", 0.01))
        await result_of(run.call("helper", "secret"))
        await result_of(run.receive("news", timeout_seconds=0.01))
        with suppress(agentstate.QuestionTimeoutError):
            await result_of(run.ask("never", "secret", timeout_seconds=0.01))
        if run.attempt == 1:
            raise RuntimeError("outage")
        return "secret"

    with pool(kind, url, namespace, {None: handle}, suspend_after_seconds=stay, retry_delay=0):
        assert ended(client, client.runs(namespace).send("thread", "secret")).status == "done"
    assert outcomes(spans()) == [
        "effect model: failed",
        "sleep model (retry 1): done",
        "effect model: done",
        "sleep pause: done",
        "child helper: done",
        "receive news: done",
        "question never: failed",
    ]
    assert [(span.name, span.status.description, len(span.events)) for span in spans() if not span.status.is_ok] == [
        ("effect model", "ConnectionError: 429", 1),
        ("question never", "the question has failed or timed out", 0),
        ("attempt", "RuntimeError: outage", 1),
    ]
    assert not any("secret" in span.to_json() for span in spans())


@both_clients
@staying_or_not
def test_a_wait_keeps_its_start_when_another_worker_ends_it_in_the_trace_of_the_sender(kind, stay, url, client, spans):
    namespace = uuid.uuid4().hex
    runs = client.runs(namespace)
    tracer = trace.get_tracer("test")

    async def handle(run):
        await result_of(run.ask("approve", None))
        await result_of(run.once("tool", lambda key: tracer.start_span("library").end()))

    with tracer.start_as_current_span("sender"):
        run = runs.send("thread", None, agent="chat")
    with pool(kind, url, namespace, {"chat": handle}, suspend_after_seconds=stay):
        runs.wait(run.id, timeout_seconds=DEADLINE)
    left_ns = time.time_ns()
    runs.answer(run.id, "approve", True)
    with pool(kind, url, namespace, {"chat": handle}):
        ended(client, run)
    names = {span.context.span_id: span.name for span in spans()}
    assert [(span.name, span.parent and names[span.parent.span_id]) for span in spans()] == [
        ("sender", None),
        ("attempt chat", "sender"),
        ("question approve", "attempt chat"),
        ("library", "effect tool"),
        ("effect tool", "attempt chat"),
        ("attempt chat", "sender"),
    ]
    assert spans()[2].start_time < left_ns
    assert spans()[-1].attributes == {
        "agentstate.run.id": run.id,
        "agentstate.namespace": namespace,
        "agentstate.agent": "chat",
        "agentstate.attempt": 1,
        "agentstate.outcome": "done",
    }


@staying_or_not
def test_the_losers_of_a_race_have_one_span_each(stay, url, spans):
    async def handle(run):
        await run.race(run.sleep("early", 0.05), run.sleep("late", 600), run.call("absent", agent="absent"))
        if run.attempt == 1:
            raise RuntimeError("outage")
        await run.sleep("pause", 0.01)

    assert finished(url, handle, suspend_after_seconds=stay)[0].status == "done"
    expected = ["child absent: cancelled", "sleep early: done", "sleep late: cancelled", "sleep pause: done"]
    assert sorted(outcomes(spans())) == expected


def test_a_wait_that_the_error_of_an_attempt_has_cancelled_continues_its_span(url, spans):
    async def handle(run):
        def fail_once(key):
            if run.attempt == 1:
                raise RuntimeError("outage")

        pause = asyncio.create_task(run.sleep("pause", 1))
        try:
            await run.once("tool", fail_once)
            await pause
        finally:
            pause.cancel()
            await asyncio.wait({pause})

    assert finished(url, handle)[0].status == "done"
    assert sorted(outcomes(spans())) == ["effect tool: done", "effect tool: failed", "sleep pause: done"]


def test_without_a_provider_the_handler_continues_the_trace_of_the_sender(url):
    sender = trace.SpanContext(trace_id=7, span_id=8, is_remote=False)

    async def handle(run):
        return await run.once("tool", lambda key: trace.get_current_span().get_span_context().trace_id)

    with trace.use_span(trace.NonRecordingSpan(sender)):
        assert finished(url, handle)[0].output == 7


def test_a_checkpoint_has_no_span(url, spans):
    async def handle(run):
        await run.once("state", lambda key: 1, checkpoint=True)
        await run.once("tool", lambda key: None)

    finished(url, handle)
    assert outcomes(spans()) == ["effect tool: done"]


def test_a_run_that_was_sent_without_a_span_does_not_join_the_trace_around_its_worker(url, client, spans):
    namespace = uuid.uuid4().hex
    run = client.runs(namespace).send("thread", None)

    async def main():
        async with agentstate.AsyncClient(url) as serving:
            runs = serving.runs(namespace)
            worker = asyncio.create_task(runs.serve(lambda run: None))
            await runs.wait(run.id, timeout_seconds=DEADLINE)
            worker.cancel()
            await asyncio.wait({worker})

    with trace.get_tracer("test").start_as_current_span("startup"):
        asyncio.run(main())
    assert [span.parent for span in spans() if span.name == "attempt"] == [None]


def test_an_answered_question_has_one_span_although_no_replay_reaches_it(url, spans):
    async def handle(run):
        if "approve" not in run.answers:
            await run.ask("approve", None)
        await run.sleep("pause", 0.01)

    assert finished(url, handle, suspend_after_seconds=0)[0].status == "done"
    assert sorted(outcomes(spans())) == ["question approve: done", "sleep pause: done"]


def test_the_span_of_an_attempt_has_the_error_with_which_the_server_fails_its_run(url, spans):
    async def handle(run):
        await asyncio.Event().wait()

    run, _ = finished(url, handle, timeout_seconds=1)
    assert run.status == "failed"
    assert [span.status.description for span in spans()] == [run.error]
