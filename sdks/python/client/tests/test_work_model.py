"""Goal: every acknowledged version of a task is handled, or replaced by a later one that is.

Method: workers on a real node follow a random plan of results, failures, lost leases and cancellations, while producers
write the tasks before, during and after their runs. The last revision of each task must succeed, or be abandoned after
a failure of its own.
"""

import asyncio
import os
import random
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from nodes import until

import agentstate

SEED = int(os.environ.get("SEED", "1"))
IDS = [" a", "b ", ".", "..", *(f"task-{at}" for at in range(40))]
OPEN = {"tags": {"status": "open"}}
DONE = {"tags": {"status": "done"}}
SUCCESSES = ["delete", "patch", "batch delete", "json patch", "batch put", "own delete", "own patch"]
FAILURES = ["fail", "crash", "cancel itself"]
OUTCOMES = [*SUCCESSES, *FAILURES, "fail", "again", "again", "stop"]
STEPS = ["nothing", "nothing", "progress", "put", "patch"]
OPTIONS = {"filter": OPEN, "max_attempts": 3, "retry_delay": 0.001, "ttl_seconds": 5, "on_error": lambda *_: None}


class Model:
    """The plan of each task's runs, and what has happened to it."""

    def __init__(self, queue):
        self.queue = queue
        self.random = random.Random(SEED)
        self.plans = {id_: self.plan() for id_ in IDS}
        self.runs = {id_: [] for id_ in IDS}
        self.revisions = dict.fromkeys(IDS, 0)
        self.writing = {id_: threading.Lock() for id_ in IDS}
        self.is_over = False
        self.stop = threading.Event()

    def plan(self):
        runs = [(self.random.choices(STEPS, k=2), self.random.choice(OUTCOMES)) for _ in range(6)]
        return [([], "fail")] * self.random.choice([0, 0, 0, 3]) + runs

    def produce(self, id_, how):
        with self.writing[id_]:
            self.revisions[id_] += 1
            version = {"body": {"revision": self.revisions[id_]}, **OPEN}
            if how == "patch":
                self.queue.patch(id_, {**version, "not_before": None})
            else:
                self.queue.put({"id": id_, **version})

    def run(self, task, work):
        """Yields the calls of a handler, for either client. The last value is its result."""
        steps, outcome = self.plans[task.id].pop(0) if self.plans[task.id] else ([], "patch")
        self.runs[task.id].append((task.body["revision"], outcome))
        for step in steps:
            if step == "progress":
                yield work.view.patch(task.id, {"body": {"progress": 1}})
            elif step != "nothing":
                self.produce(task.id, step)
        if outcome == "fail":
            raise RuntimeError("planned")
        if outcome == "cancel itself":
            raise asyncio.CancelledError
        if outcome == "stop":
            self.stop.set()
        if outcome == "crash":
            yield work.lease.release()
        if outcome == "own delete":
            yield work.view.delete(task.id)
        if outcome == "own patch":
            yield work.view.patch(task.id, DONE)
        other = {"op": "put", "id": f"result/{task.id}"}
        done = [{"op": "replace", "path": "/tags/status", "value": "done"}]
        yield {
            "patch": DONE,
            "batch delete": [other, {"op": "delete", "id": task.id}],
            "batch put": [other, {"op": "put", "id": task.id, "body": task.body, **DONE}],
            "json patch": [other, {"op": "patch", "id": task.id, "patch": done}],
            "own patch": [other],
            "again": {"not_before": "2001-01-01T00:00:00Z"},
            "stop": {"not_before": "2001-01-01T00:00:00Z"},
        }.get(outcome)

    def is_settled(self):
        return all((task.not_before or "").startswith("9999") for task in self.queue.query(OPEN))

    def lost(self):
        for id_, stored in zip(IDS, self.queue.get_many(IDS), strict=True):
            outcomes = [outcome for revision, outcome in self.runs[id_] if revision == self.revisions[id_]]
            is_abandoned = stored is not None and stored.tags["status"] == "open"
            if not outcomes or outcomes[-1] not in (FAILURES if is_abandoned else SUCCESSES):
                yield id_, self.revisions[id_], self.runs[id_]


def work_blocking(model, url):
    """As in a rolling update, the next workers start while the last ones stop."""
    workers = []
    with ThreadPoolExecutor(200) as pool:
        while not model.is_over:
            args = (lambda task, work: list(model.run(task, work))[-1], model.stop)
            workers += [pool.submit(model.queue.work, *args, **OPTIONS) for _ in range(3)]
            model.stop.wait()
            model.stop = threading.Event()
    for worker in workers:
        worker.result()


def work_async(model, url):
    async def handler(task, work):
        for value in model.run(task, work):
            if asyncio.iscoroutine(value):
                await value
        return value

    async def main():
        async with agentstate.AsyncClient(url, token=False) as client:
            workers = []
            while not model.is_over:
                workers.append(asyncio.ensure_future(client.work(model.queue.name, handler, 3, **OPTIONS)))
                await asyncio.to_thread(model.stop.wait)
                model.stop = threading.Event()
                assert workers[-1].cancel(), "the worker has ended without a cancellation"
            await asyncio.wait(workers)
            assert all(worker.cancelled() for worker in workers)

    asyncio.run(main())


@pytest.mark.parametrize("work", [work_blocking, work_async], ids=lambda work: f"{work.__name__}, SEED={SEED}")
def test_the_last_version_of_every_task_is_handled(url, work):
    with agentstate.Client(url, token=False) as client, ThreadPoolExecutor(1) as pool:
        model = Model(client.namespace(work.__name__))
        working = pool.submit(work, model, url)
        try:
            for ids in [IDS, *(model.random.sample(IDS, len(IDS) // 2) for _ in range(2))]:
                for id_ in ids + ids[::3]:
                    model.produce(id_, "put")
                until("all tasks to end", lambda: working.done() or model.is_settled())
                assert not working.done(), working.exception()
                assert list(model.lost()) == []
        finally:
            model.is_over = True
            until("the workers to stop", lambda: model.stop.set() or working.done())
        working.result()
    assert {outcome for runs in model.runs.values() for _, outcome in runs} == set(OUTCOMES)
