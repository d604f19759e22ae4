"""Goal: both clients manage triggers, and send runs in batches. Method: a real node."""

from __future__ import annotations

import threading
import uuid

import pytest
from blocking import either
from nodes import until

import agentstate


@pytest.fixture(params=["Client", "AsyncClient"])
def client(request, url):
    with either(request.param, url) as opened:
        yield opened


def test_triggers_are_put_paused_listed_and_deleted(client):
    triggers = client.runs(f"t/{uuid.uuid4().hex}").triggers
    daily = triggers.put("user/é 1", cron="0 7 * * *", time_zone="Asia/Tokyo", input={"text": "Hello"})
    assert (daily.state, daily.last_run, daily.next_at[10:19]) == ("active", None, "T22:00:00")
    assert triggers.put(daily.id, **daily.definition()) == daily
    triggers.put(daily.id, **daily.definition(paused=True))
    assert triggers.get(daily.id).definition() == daily.definition(paused=True)

    triggers.put("..", every_seconds=3_600)
    assert [trigger.id for trigger in triggers.list()] == ["..", daily.id]
    assert [trigger.state for trigger in triggers.list(prefix="user/é ")] == ["paused"]
    triggers.delete("..")
    with pytest.raises(agentstate.NotFoundError):
        triggers.get("..")


def test_a_filter_resumes_from_its_response_and_sends_a_run(client):
    runs = client.runs(ns := uuid.uuid4().hex)
    paused = runs.triggers.put("triage", changes={"where": {"$.status": "open"}}, paused=True)
    runs.triggers.put("triage", **paused.definition(paused=False))
    client.put(ns, {"id": "tickets/1", "body": {"status": "open"}})
    until("the firing", lambda: runs.triggers.get("triage").last_run)
    assert [run.trigger["object_id"] for run in runs.list()] == ["tickets/1"]


def test_a_batch_sends_with_its_writes_or_not_at_all_and_once_for_a_key(client):
    ns = uuid.uuid4().hex
    operations = [{"op": "put", "id": "order", "if_none_match": "*"}, {"op": "send", "thread": "t", "input": "ship"}]
    first = client.batch(ns, operations, idempotency_key="key")
    assert client.batch(ns, operations, idempotency_key="key") == first
    with pytest.raises(agentstate.PreconditionFailedError):
        client.batch(ns, operations)
    assert [(run.id, run.input) for run in client.runs(ns).list()] == [(first.results[1]["id"], "ship")]


def test_the_handler_of_a_task_sends_a_run_with_the_id_of_that_task(url):
    stop = threading.Event()

    def handle(task, work):
        stop.set()
        return [{"op": "send", "id": task.id, "thread": "t"}, {"op": "delete", "id": task.id}]

    with agentstate.Client(url) as client:
        tasks = client.namespace(uuid.uuid4().hex)
        tasks.put({"id": "order", "type": "task"})
        tasks.work(handle, stop, filter={"type": "task"})
        assert ([run.id for run in client.runs(tasks.name).list()], tasks.count({"type": "task"})) == (["order"], 0)
