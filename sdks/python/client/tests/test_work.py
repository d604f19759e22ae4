"""Goal: workers count, abandon and stop as documented. Method: one task for each rule, on a real node."""

import asyncio
import threading
import uuid
from concurrent.futures import ThreadPoolExecutor

import pytest
from nodes import until

import agentstate

OPEN = {"tags": {"status": "open"}}
DONE = {"tags": {"status": "done"}}


@pytest.fixture
def tasks(url):
    with agentstate.Client(url, token=False) as client:
        namespace = client.namespace(uuid.uuid4().hex)
        namespace.put({"id": "a", **OPEN})
        yield namespace


def runs(tasks, handler, **options):
    """Works until the task is finished or abandoned, and returns the attempts of its runs."""
    attempts, stop = [], threading.Event()

    def counting(task, work):
        attempts.append(task.attempts)
        return handler(task, work)

    with ThreadPoolExecutor(1) as pool:
        options = {"filter": OPEN, "max_attempts": 2, "retry_delay": 0.001, **options}
        working = pool.submit(tasks.work, counting, stop, **options)
        try:
            until("the end", lambda: all((one.not_before or "").startswith("9999") for one in tasks.query(OPEN)))
        finally:
            stop.set()
            # This ends the wait of the worker, which gives the task back.
            tasks.put({"id": "last", **OPEN})
        working.result()
    tasks.delete("last")
    return attempts


def raising(error):
    def handler(task, work):
        raise error

    return handler


def test_only_consecutive_failures_count(tasks):
    again = {"not_before": "2001-01-01T00:00:00Z"}
    results = [again, [{"op": "put", "id": "log"}], [{"op": "patch", "id": "a", "patch": []}], DONE]
    assert runs(tasks, lambda task, work: results.pop(0) if task.attempts == 2 else 1 / 0) == [1, 2] * 4


def test_a_task_that_is_put_again_after_it_was_abandoned_gets_all_attempts(tasks):
    assert runs(tasks, raising(ValueError())) == [1, 2]
    tasks.put({"id": "a", **OPEN})
    assert runs(tasks, raising(ValueError())) == [1, 2]


def test_a_task_whose_workers_die_is_abandoned_also_if_they_write_it(tasks):
    assert runs(tasks, lambda task, work: work.lease.release()) == [1, 2]
    tasks.put({"id": "a", "attempts": 0, **OPEN})

    def write_and_die(task, work):
        tasks.patch("a", {"body": task.attempts}, lease=work.lease)
        work.lease.release()

    assert runs(tasks, write_and_die) == [1, 2, 3, 4]


def test_a_later_run_repeats_a_write_with_the_same_idempotency_key(tasks):
    def handler(task, work):
        work.view.patch("a", {"body": "started"}, idempotency_key="start")
        return DONE if task.attempts == 2 else 1 / 0

    assert runs(tasks, handler) == [1, 2]
    assert tasks.get("a").tags == DONE["tags"]


@pytest.mark.parametrize(
    ("text", "kept"),
    [("." * 253 + "🚧", "." * 253), ("cut \ud83d", "cut \ufffd"), ("x" * 100_000, "x" * 256), ("", "ValueError")],
    ids=["emoji at the limit", "half of an emoji", "long", "empty"],
)
def test_an_abandoned_task_keeps_the_beginning_of_its_error(tasks, text, kept):
    runs(tasks, raising(ValueError(text)), max_attempts=1, on_error=lambda *_: None)
    assert tasks.get("a").tags["error"] == kept


def test_a_result_that_cannot_be_written_is_logged_and_fails_the_run(tasks, caplog):
    assert runs(tasks, lambda task, work: {"ttl_seconds": -1}) == [1, 2]
    assert caplog.text.count("task 'a': the result was not written") == 2


def test_the_error_of_a_handler_is_logged_with_its_traceback_unless_the_program_takes_it(tasks, caplog):
    error = KeyError("misspelled")
    runs(tasks, raising(error))
    assert [(one.getMessage(), one.exc_info[1]) for one in caplog.records] == [
        ("task 'a': attempt 1 failed: 'misspelled'", error),
        ("task 'a': the task is abandoned: 'misspelled'", error),
    ]
    tasks.put({"id": "a", **OPEN})
    runs(tasks, raising(error), on_error=lambda *_: None)
    assert len(caplog.records) == 2


def test_an_interrupted_worker_gives_its_task_back(tasks):
    with pytest.raises(KeyboardInterrupt):
        tasks.work(raising(KeyboardInterrupt()))
    assert runs(tasks, lambda task, work: None, max_attempts=1) == [1]


@pytest.mark.parametrize("reaction", ["raises", "returns", "continues"])
def test_one_cancellation_stops_a_worker_and_gives_its_task_back(url, tasks, reaction):
    async def main():
        started = asyncio.Event()

        async def handler(task, work):
            started.set()
            try:
                await asyncio.Event().wait()
            except asyncio.CancelledError:
                if reaction == "raises":
                    raise
                if reaction == "continues":
                    await asyncio.Event().wait()

        async with agentstate.AsyncClient(url, token=False) as client:
            worker = asyncio.ensure_future(client.work(tasks.name, handler))
            await started.wait()
            worker.cancel()
            await asyncio.wait([worker], timeout=60)
            assert worker.cancelled()

    asyncio.run(main())
    assert runs(tasks, lambda task, work: None, max_attempts=1) == [1]


def test_a_cancelled_worker_writes_the_result_that_its_handler_has_returned(url, tasks):
    async def main():
        async def handler(task, work):
            worker.cancel()
            return DONE

        async with agentstate.AsyncClient(url, token=False) as client:
            worker = asyncio.ensure_future(client.work(tasks.name, handler, filter=OPEN))
            await asyncio.wait([worker])

    asyncio.run(main())
    assert tasks.get("a").tags == DONE["tags"]
