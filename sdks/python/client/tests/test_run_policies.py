"""Goal: passing errors pass, and no error is lost. Method: both clients on a real node, with and without replays."""

from __future__ import annotations

import asyncio
import threading
import uuid
from contextlib import suppress
from datetime import timedelta

import pytest
from nodes import until
from serving import DEADLINE, ENDS, finished, pool

import agentstate
from agentstate import StepRetry
from agentstate._concurrency.runtimes import complete, result_of

QUICK = StepRetry(delay_seconds=timedelta(milliseconds=10), attempts=3)
ASYNC_ONLY = pytest.mark.parametrize("worker", [("AsyncClient", 600)], indirect=True, ids=str)


class Worker:
    """Serves one handler, and records its effects and its errors."""

    def __init__(self, kind, stay, url, client):
        self.kind, self.stay, self.url, self.namespace = kind, stay, url, uuid.uuid4().hex
        self.runs = client.runs(self.namespace)
        self.calls, self.reported = [], []

    def serving(self, handle, **options):
        options = {"suspend_after_seconds": self.stay, "version": "1", "retry_delay": 0, **options}
        return pool(self.kind, self.url, self.namespace, {None: handle}, on_error=self.report, **options)

    def report(self, error, id):
        self.reported.append(error)

    def effect(self, name, failures=0, error=None):
        def function(key):
            self.calls.append(name)
            if self.calls.count(name) <= failures:
                raise error or ConnectionError(f"{name} got 503")
            return name

        return function

    def ended(self, run):
        return until("the end", lambda: (now := self.runs.get(run.id)).status in ENDS and now)

    def finish(self, handle, **options):
        with self.serving(handle, **options):
            return self.ended(self.runs.send("thread", None))


@pytest.fixture(params=[("Client", 600), ("Client", 0), ("AsyncClient", 600), ("AsyncClient", 0)], ids=str)
def worker(request, url):
    with agentstate.Client(url) as client:
        yield Worker(*request.param, url, client)


def with_clean_up(worker, **options):
    async def handle(run):
        await result_of(run.once("reserve", worker.effect("reserve")))
        try:
            return await result_of(run.once("charge", worker.effect("charge", 1), **options))
        finally:
            await result_of(run.once("release", worker.effect("release")))

    return handle


def test_a_policy_repeats_a_step_before_its_clean_up(worker):
    run = worker.finish(with_clean_up(worker, retry=QUICK))
    assert (run.output, run.attempts, len(worker.reported)) == ("charge", 1, 1)
    assert worker.calls == ["reserve", "charge", "charge", "release"]


def test_a_stored_error_fails_the_run_at_once_and_needs_a_retry_from_its_step(worker):
    with worker.serving(with_clean_up(worker)):
        failed = worker.ended(worker.runs.send("thread", None))
        with pytest.raises(agentstate.ConflictError, match='from_step "charge"'):
            worker.runs.retry(failed.id)
        successor = worker.ended(worker.runs.retry(failed.id, from_step="charge"))
    assert (failed.attempts, successor.output) == (1, "charge")
    assert worker.calls == ["reserve", "charge", "release", "charge", "release"]


def test_a_policy_that_gives_up_fails_the_run_and_has_all_tries_in_a_successor(worker):
    async def handle(run):
        return await result_of(run.once("charge", worker.effect("charge", 5)))

    with worker.serving(handle, retry=QUICK):
        failed = worker.ended(worker.runs.send("thread", None))
        assert (failed.status, len(worker.calls)) == ("failed", 3)
        assert worker.ended(worker.runs.retry(failed.id)).output == "charge"


def test_a_policy_also_gives_up_on_the_error_of_an_inner_effect(worker):
    async def handle(run):
        await result_of(run.once("outer", lambda key: run.once("inner", worker.effect("inner", 99)), retry=QUICK))

    run = worker.finish(handle)
    assert (run.status, run.attempts, len(worker.calls)) == ("failed", 1, 3)


def test_a_policy_passes_on_the_error_of_an_inner_effect_that_must_not_repeat(worker):
    async def handle(run):
        charge = worker.effect("charge", 1)
        await result_of(run.once("order", lambda key: run.once("charge", charge, repeat=False), retry=QUICK))

    run = worker.finish(handle)
    assert (run.status, run.attempts, len(worker.calls), len(worker.reported)) == ("failed", 2, 1, 2)


@pytest.mark.parametrize(
    ("options", "error", "times"),
    [
        ({"retry": StepRetry(when=lambda error: False)}, None, 1),
        ({"retry": StepRetry(delay_seconds=3_600, when=lambda error: 0.01)}, None, 2),
        ({"retry": StepRetry(delay_seconds=3_600)}, agentstate.RetryLater(0.01), 2),
        ({}, agentstate.RunFailed("no"), 1),
        ({"repeat": False}, None, 1),
    ],
)
def test_the_error_and_the_options_decide_about_another_try(worker, options, error, times):
    async def handle(run):
        try:
            await result_of(run.once("charge", worker.effect("charge", 1, error), **options))
        except (ConnectionError, agentstate.RunFailed):
            return

    assert (worker.finish(handle, retry=QUICK).status, len(worker.calls)) == ("done", times)


def test_the_error_of_a_spawned_branch_fails_the_attempt(worker):
    async def handle(run):
        run.spawn(lambda: run.once("remind", worker.effect("remind", 99)))
        await result_of(run.ask("never"))

    run = worker.finish(handle, max_attempts=2)
    assert run.status == "failed"
    assert "remind got 503" in run.error


def test_bytes_are_returned_as_bytes(worker):
    async def handle(run):
        result = await result_of(run.once("read", lambda key: {"file": "é".encode()}))
        await result_of(run.sleep("pause", timedelta(milliseconds=10)))
        return result["file"].hex()

    assert worker.finish(handle).output == "c3a9"


def test_a_version_starts_no_effect_before_the_stored_ones_even_if_it_has_failed_before(url):
    async def handle(run):
        if run.attempt != 2:
            return await run.once("ship", lambda key: 1 / (run.attempt - 1))
        await run.once("refund", lambda key: None)
        raise ConnectionError

    run, _ = finished(url, handle, version="1")
    assert run.status == "failed"
    assert "ship" in run.error
    assert "refund" in run.error


def test_the_output_of_a_failed_call_counts_only_until_a_loop_repeats_it(url):
    tries = []

    async def handle(run):
        async def generate(key):
            tries.append(key)
            await run.emit(f"try {len(tries)}")
            if len(tries) == 1:
                raise ConnectionError

        try:
            await run.once("generate", generate)
        except ConnectionError:
            await run.once("generate", generate)
        await run.ask("approve")

    assert finished(url, handle, suspend_after_seconds=0)[1] == ["try 2"]


def test_the_error_of_a_function_whose_caller_was_cancelled_is_reported(url):
    has_started, is_cancelled = threading.Event(), threading.Event()

    def mail(key):
        has_started.set()
        is_cancelled.wait(DEADLINE)
        raise ConnectionError

    async def handle(run):
        task = asyncio.ensure_future(run.once("mail", mail, thread=True))
        await asyncio.to_thread(has_started.wait, DEADLINE)
        task.cancel()
        await asyncio.wait([task])
        is_cancelled.set()

    with agentstate.Client(url) as client:
        worker = Worker("AsyncClient", 600, url, client)
        assert worker.finish(handle, retry_delay=timedelta(0), ttl_seconds=timedelta(minutes=5)).status == "done"
    assert len(worker.reported) == 1


def test_the_error_of_a_task_that_nobody_awaits_is_reported(url):
    with agentstate.Client(url) as client:
        worker = Worker("AsyncClient", 600, url, client)

        async def handle(run):
            task = asyncio.ensure_future(run.once("audit", worker.effect("audit", 99)))
            await asyncio.wait([task])

        assert worker.finish(handle).status == "done"
    assert len(worker.reported) == 1


def test_a_policy_applies_to_an_error_on_which_an_earlier_effect_has_given_up(worker):
    shared = ConnectionError("the circuit is open")

    async def handle(run):
        with suppress(ConnectionError):
            await result_of(run.once("a", worker.effect("a", 9, shared), retry=StepRetry(attempts=1)))
        return await result_of(run.once("b", worker.effect("b", 1, shared), retry=QUICK))

    assert worker.finish(handle).output == "b"


def test_a_policy_gives_up_if_when_raises_and_loses_neither_error(worker):
    faulty = StepRetry(when=lambda error: error.response)
    run = worker.finish(lambda run: result_of(run.once("a", worker.effect("a", 1), retry=faulty)))
    assert (run.status, "a got 503" in run.error, type(worker.reported[0])) == ("failed", True, AttributeError)


def test_a_try_does_not_ship_an_order_that_an_earlier_try_has_refunded(worker):
    async def handle(run):
        async def order(key):
            if worker.calls:
                return await result_of(run.once("ship", worker.effect("ship")))
            await result_of(run.once("refund", worker.effect("refund")))
            raise ConnectionError("out of stock")

        function = order if worker.kind == "AsyncClient" else lambda key: complete(order(key))
        return await result_of(run.once("order", function, retry=QUICK))

    assert (worker.finish(handle).status, worker.calls) == ("failed", ["refund"])


def test_the_timeout_of_a_question_is_replayed_after_its_repetition_was_answered(worker):
    async def handle(run):
        path = "on time"
        try:
            await result_of(run.ask("approve", timeout_seconds=0.05))
        except agentstate.QuestionTimeoutError:
            await result_of(run.ask("approve"))
            path = "late"
        await result_of(run.sleep("a replay follows", 0.01))
        return path

    with worker.serving(handle):
        run = worker.runs.send("thread", None)
        until("the repetition", lambda: [asked.id for asked in worker.runs.get(run.id).questions] == ["approve.2"])
        worker.runs.answer(run.id, "approve.2", True)
        assert worker.ended(run).output == "late"


def test_spawn_is_refused_within_an_effect(worker):
    run = worker.finish(lambda run: result_of(run.once("order", lambda key: run.spawn(print))))
    assert "spawn is called within" in run.error


@ASYNC_ONLY
def test_an_error_in_a_race_that_nothing_awaits_is_reported(worker):
    tasks = []

    async def handle(run):
        tasks.append(asyncio.create_task(run.race(run.once("remind", worker.effect("remind", 9)))))
        await asyncio.to_thread(until, "the end of the race", tasks[0].done)

    assert (worker.finish(handle).status, [*map(str, worker.reported)]) == ("done", ["remind got 503"])


@ASYNC_ONLY
def test_no_try_follows_the_cancellation_of_its_caller(worker):
    async def handle(run):
        loop = asyncio.get_running_loop()

        def cancel_soon(error):
            loop.call_soon_threadsafe(call.cancel)
            return 0.2

        call = asyncio.create_task(run.once("charge", worker.effect("charge", 1), retry=StepRetry(when=cancel_soon)))
        await asyncio.wait({call})
        await asyncio.sleep(1)

    assert (worker.finish(handle).status, worker.calls) == ("done", ["charge"])


@ASYNC_ONLY
def test_an_error_with_many_frames_keeps_its_first_cause(worker):
    def descend(depth):
        if depth == 0:
            raise RuntimeError("the payment has failed") from agentstate.RunFailed("the card is stolen")
        # Python abbreviates only repetitions of one line.
        if depth % 2:
            return descend(depth - 1)
        return descend(depth - 1)

    async def handle(run):
        descend(200)

    error = worker.finish(handle).error
    assert "the card is stolen" in error and "the payment has failed" in error
