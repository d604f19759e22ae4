"""Goal: runs behave as in every other SDK. Method: the shared cases on a real node, with workers of both languages."""

from __future__ import annotations

import asyncio
import os
import subprocess
import sys
import uuid
from itertools import islice

import httpx2
import pytest
import yaml
from blocking import either
from nodes import ROOT, until

import agentstate
from agentstate.session_log import SessionLogs

RUNS = ROOT / "sdks/runs"
CASES = yaml.safe_load((RUNS / "cases.yaml").read_text("utf-8"))


class Worker:
    def __init__(self, url, name, suspend_after_seconds):
        self.suspend_after_seconds = suspend_after_seconds
        self.ns = uuid.uuid4().hex
        program = ["node", RUNS / "worker.mjs"] if name == "typescript" else [sys.executable, RUNS / "worker.py"]
        self.command = [*program, url, self.ns, name, "600", "5"]
        self.start()

    def start(self):
        environment = {**os.environ, "PYTHONPATH": os.path.dirname(agentstate.__path__[0])}
        environment["AGENTSTATE_SUSPEND_AFTER_SECONDS"] = str(self.suspend_after_seconds)
        self.process = subprocess.Popen(self.command, env=environment, stdout=subprocess.DEVNULL)

    def replace(self):
        self.process.terminate()
        assert self.process.wait(60) == 0
        self.start()


@pytest.fixture(scope="module")
def worker(request, url):
    running = Worker(url, *request.param)
    yield running
    running.process.kill()
    running.process.wait()


def given_part(actual, expected):
    """Returns the fields of a value that the expectation has."""
    if isinstance(expected, list) and isinstance(actual, list) and len(actual) == len(expected):
        return [given_part(*pair) for pair in zip(actual, expected, strict=True)]
    if isinstance(expected, dict):
        fields = actual._asdict() if isinstance(actual, tuple) else dict(actual)
        return {name: given_part(fields.get(name), value) for name, value in expected.items()}
    return actual


def perform(client, worker, thread, call):
    runs, (name, first) = client.runs(worker.ns), next(iter(call.items()))
    if name == "send":
        names = ("if_busy", "topic", "retry_of", "agent", "metadata", "delay_seconds", "timeout_seconds")
        options = {option: call[option] for option in names if option in call}
        return runs.send(call.get("thread", thread), call["input"], id=first, **options)
    if name == "events":
        return list(islice(runs.events(first, after=call.get("after")), call.get("take")))
    if name == "objects":
        query = client.query(worker.ns, {"tags": {"thread": thread}})
        return until(f"the objects {first}", lambda: given_part(query.all(), first) == first)
    if name == "until":
        read = (lambda: [*runs.list(agent=call["agent"]), {}][0]) if "agent" in call else lambda: runs.get(first)
        until(call["result"], lambda: given_part(read(), call["result"]) == call["result"])
        return call["result"]
    if name == "approve":
        while (run := runs.wait(first)).status == "waiting":
            runs.answer(first, run.questions[0].id, True)
        return run
    return {
        "children": lambda: runs.list(parent=first),
        "wait": lambda: runs.wait(first, timeout_seconds=call.get("timeout_seconds", 120)),
        "answer": lambda: runs.answer(first, call["question"], call["value"]),
        "stop": lambda: runs.stop(first),
        "terminate": lambda: runs.terminate(thread),
        "list": lambda: runs.list(thread=thread, status=first, agent=call.get("agent")),
        "replace_worker": worker.replace,
    }[name]()


@pytest.mark.parametrize(
    "worker, case",
    [
        pytest.param(worker, case, id=f"{worker[0]}-{worker[1]}-{case['name']}")
        for worker in [("typescript", 0), ("sync", 0), ("sync", 600)]
        for case in CASES
        if worker[1] == 0 or not case.get("needs_suspension")
    ],
    indirect=["worker"],
    scope="module",
)
def test_case(url, worker, case):
    kind = "AsyncClient" if "sync" in worker.command else "Client"
    for call in case["calls"]:
        with either(kind, url, actor=call.get("actor")) as client:
            if "error" in call:
                with pytest.raises(getattr(agentstate, call["error"]), match=call.get("message")):
                    perform(client, worker, case["name"], call)
                continue
            result = perform(client, worker, case["name"], call)
        if "result" in call:
            assert given_part(result, call["result"]) == call["result"], call
        if "message" in call:
            assert call["message"] in result.error


def test_concurrent_calls_keep_their_order_and_call_a_function_once(url):
    calls = []

    async def pay(key):
        calls.append(key)
        return key

    async def handle(run):
        await asyncio.gather(*(run.emit(number) for number in range(20)))
        return await asyncio.gather(run.once("pay", pay), run.once("pay", pay))

    async def main():
        async with agentstate.AsyncClient(url) as client:
            runs = client.runs("concurrent")
            sent = await asyncio.gather(*(runs.send("thread", number) for number in range(5)))
            serving = asyncio.create_task(runs.serve(handle, concurrency=2))
            assert [event.data async for event in runs.events(sent[-1].id)][:-1] == list(range(20))
            serving.cancel()
            await asyncio.wait({serving})
            return await runs.list()

    finished = asyncio.run(main())
    assert [(run.input, run.output) for run in finished] == [(at, [key, key]) for at, key in enumerate(calls)]
    assert len(set(calls)) == 5 and agentstate.current_run() is None


def test_a_worker_reports_bad_options(url):
    with agentstate.Client(url) as client:
        with pytest.raises(agentstate.ConfigurationError, match="concurrency is 0"):
            client.runs("options").serve(print, concurrency=0)
        with pytest.raises(agentstate.InvalidRequestError, match="ttl"):
            client.runs("options").serve(print, ttl_seconds=0)


def test_a_run_fences_the_sessions_of_its_namespace(url):
    async def main():
        async with agentstate.AsyncClient(url) as client:
            runs, logs = client.runs("sessions"), SessionLogs(client, "sessions", framework="test")

            async def handle(run):
                if run.attempt == 1:
                    await run.lease.release()
                await logs.transact("s/", lambda log: log.commit(text=f"[{run.attempt}]"))

            serving = asyncio.create_task(runs.serve(handle, on_error=lambda *_: None))
            await runs.wait((await runs.send("thread", None)).id)
            serving.cancel()
            await asyncio.wait({serving})
            return await logs.transact("s/", lambda log: log.read(), load=True)

    assert asyncio.run(main()) == ["[2]"]


def test_a_wait_for_a_run_that_was_just_sent_needs_no_first_request(url, monkeypatch):
    monkeypatch.setattr("agentstate.runs._protocol.routes._JUST_SENT_SECONDS", 600)
    requests = []
    http = httpx2.Client(event_hooks={"request": [lambda request: requests.append(request.url.query)]})
    with http, agentstate.Client(url, http=http) as client:
        runs = client.runs(uuid.uuid4().hex)
        sent = [runs.send("thread", number) for number in range(3)]
        runs.terminate("thread")
        requests.clear()
        assert runs.wait(sent[0].id).status == "stopped"
        assert runs.wait(sent[1].id, timeout_seconds=0).status == "stopped"
        monkeypatch.setattr("agentstate.runs._protocol.routes._JUST_SENT_SECONDS", 0)
        assert runs.wait(sent[2].id).status == "stopped"
    assert [b"wait_seconds" in query for query in requests] == [True, False, False]
