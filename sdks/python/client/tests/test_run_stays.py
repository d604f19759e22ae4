"""Goal: a wait is an ordinary await, in memory and in a replay. Method: a worker in this process, on a real node."""

from __future__ import annotations

import asyncio
import gc
import threading
import time
import uuid
from concurrent import futures
from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import contextmanager, suppress
from unittest import mock

import pytest
from nodes import until
from serving import finished, pool, serving

import agentstate
from agentstate._concurrency.runtimes import result_of
from agentstate.runs._attempt.calls.waits import Waits
from agentstate.runs._attempt.journal import Journal
from agentstate.runs._worker.turn import Turn

DAY = 86_400


@pytest.fixture(params=[600, 0], ids=["staying", "replayed"])
def stay(request, monkeypatch):
    monkeypatch.setenv("AGENTSTATE_SUSPEND_AFTER_SECONDS", str(request.param))
    return request.param


async def read_until(runs, id, condition):
    for _ in range(3_000):
        if condition(run := await runs.get(id)):
            return run
        await asyncio.sleep(0.01)
    raise AssertionError(run)


def test_a_handler_starts_again_only_after_a_suspension(url, stay):
    starts = []

    async def handle(run):
        if run.parent:
            return "child"
        starts.append(run.attempt)
        await run.emit("before")
        return [await run.ask("ok"), await run.sleep("past", -5), await run.call("child"), run.answers]

    run, output = finished(url, handle)
    assert (run.output, output) == ([False, None, "child", {"ok": False}], ["before"])
    assert set(starts) == {1} and (len(starts) == 1) is bool(stay)


def test_cleanup_follows_the_effects_and_the_fence_and_can_await(url):
    log = []

    async def handle(run):
        async def pay(key):
            for _ in range(3):
                await run.emit("paying")
            log.append("paid")

        try:
            await asyncio.gather(run.once("pay", pay), run.ask("ok"))
        except agentstate.RunInterrupted:
            async with agentstate.AsyncClient(url) as client:
                with pytest.raises(agentstate.ConflictError):
                    await client.put(run.namespace, {"id": "late"}, lease=run.lease)
            with pytest.raises(agentstate.RunInterrupted):
                await run.once("late", log.append)
            log.append("closed")
            return "ignored"

    assert (finished(url, handle, suspend_after_seconds=0)[0].output, log) == (None, ["paid", "closed"])


def test_an_interruption_of_unawaited_tasks_logs_no_error(url, caplog):
    async def handle(run):
        async def remind():
            await asyncio.gather(run.sleep("reminder", DAY))

        tasks = [asyncio.ensure_future(remind()), asyncio.gather(run.sleep("other", DAY))]
        gc.collect()
        return [await run.ask("ok"), len(tasks)]

    assert finished(url, handle, suspend_after_seconds=0)[0].status == "done"
    gc.collect()
    assert caplog.records == []


def test_a_branch_continues_through_nested_combinators_before_a_suspension(url):
    async def handle(run):
        async def nested(depth):
            return await (asyncio.wait_for(asyncio.gather(nested(depth - 1)), 600) if depth else run.once("a", len))

        async def steps():
            await nested(3)
            return await run.once("mail", lambda key: len(run.answers))

        return await asyncio.gather(run.ask("ok"), steps())

    assert finished(url, handle, suspend_after_seconds=0)[0].output == [False, 0]


@pytest.mark.parametrize("in_thread", [False, True])
def test_a_race_closes_its_losers_and_keeps_its_winner(url, stay, in_thread):
    async def handle(run):
        branches = [lambda: run.ask("cancel"), lambda: run.sleep("late", DAY), lambda: run.once("export", len)]
        winner = await (asyncio.to_thread(run.race, *branches) if in_thread else run.race(*branches))
        await run.ask("received")
        return winner

    async def main():
        async with serving(url, handle) as runs:
            id = (await runs.send("thread", None)).id
            await read_until(runs, id, lambda run: [wait.name for wait in run.waits_for] == ["received"])
            await runs.answer(id, "received", True)
            return await runs.wait(id)

    assert asyncio.run(main()).output == 32


def test_a_deadline_that_has_lost_does_not_park_the_run(url):
    async def handle(run):
        waits = [asyncio.ensure_future(wait) for wait in (run.ask("ok"), run.sleep("deadline", DAY))]
        await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
        async with agentstate.AsyncClient(url) as client:
            await read_until(client.runs(run.namespace), run.id, lambda stored: stored.status == "queued")

    assert finished(url, handle)[0].status == "done"


def test_a_repeated_sleep_waits_again(url, stay):
    async def handle(run):
        for seconds in (0, 0, DAY):
            await run.sleep("poll", seconds)

    async def main():
        async with serving(url, handle) as runs:
            id = (await runs.send("thread", None, delay_seconds=-1)).id
            await read_until(runs, id, lambda run: [wait.name for wait in run.waits_for] == ["poll (round 3)"])

    asyncio.run(main())


def test_a_replay_does_not_wait_for_the_rounds_that_a_worker_of_0_3_has_passed(url):
    passed = []

    async def handle(run):
        for seconds in (0, DAY, DAY) if run.answers else (0,):
            await run.sleep("poll", seconds)
        await run.ask("first")
        passed.append(await run.sleep("other", 0))
        await run.sleep("poll", DAY)

    async def main():
        async with serving(url, handle, suspend_after_seconds=0) as runs:
            # Such a worker stores only the first round, and no notes.
            with mock.patch.object(Journal, "add_note"):
                id = (await runs.wait((await runs.send("thread", None)).id)).id
            await runs.answer(id, "first", True)
            await read_until(runs, id, lambda run: [wait.name for wait in run.waits_for] == ["poll (round 2)"])

    asyncio.run(main())
    assert passed


async def with_cleanup(run, work):
    try:
        return await work
    finally:
        await run.once("unlock", len)


TIMEOUTS = {
    "cleanup": lambda run, limited: with_cleanup(run, limited(run.ask("ok"))),
    "inner cleanup": lambda run, limited: limited(with_cleanup(run, run.ask("ok"))),
    "wait": lambda run, limited: limited(run.ask("ok")),
    "around once": lambda run, limited: limited(run.once("step", lambda key: run.ask("ok"), thread=False)),
    "within once": lambda run, limited: run.once("step", lambda key: limited(run.ask("ok")), thread=False),
    "thread": lambda run, limited: limited(asyncio.to_thread(run.ask, "ok")),
}


@pytest.mark.parametrize("shape", TIMEOUTS)
def test_an_uncaught_timeout_leaves_its_question_open(url, shape):
    async def main():
        contexts = []

        async def handle(run):
            async def limited(call):
                if run.answers:
                    return await call
                task = asyncio.ensure_future(call)
                await runs.wait(run.id)
                return await asyncio.wait_for(task, 0)

            contexts.append(run)
            return await TIMEOUTS[shape](run, limited)

        async with serving(url, handle, max_attempts=1) as runs:
            id = (await runs.send("thread", None)).id
            await read_until(runs, id, lambda _: contexts and not contexts[0].lease.is_held)
            await runs.answer(id, "ok", "yes")
            return await runs.wait(id)

    assert asyncio.run(main()).output == "yes"


def test_a_replay_that_takes_another_path_after_an_error_fails_the_run(url):
    effects = []

    async def handle(run):
        with suppress(ZeroDivisionError):
            await run.once("card", lambda key: 1 / 0)
        if not run.answers:
            await run.once("wallet", effects.append)
        await run.ask("ok")

    run, _ = finished(url, handle, suspend_after_seconds=0)
    assert (run.status, len(effects)) == ("failed", 1) and 'once "wallet"' in run.error


def test_a_nested_once_with_the_same_name_fails_the_run(url):
    run, _ = finished(url, lambda run: run.once("pay", lambda key: run.once("pay", len)))
    assert "within its own function" in run.error


def test_a_thread_without_the_context_can_wait_within_an_effect_and_cuts_off_no_other(url, stay):
    payments = []

    async def handle(run):
        async def approve(key):
            return await asyncio.get_running_loop().run_in_executor(None, run.ask, "ok")

        async def pay(key):
            payments.append(key)
            await asyncio.to_thread(until, "the end of the wait", lambda: run.is_ending or run.answers)

        return await asyncio.gather(run.once("pay", pay), run.once("approve", approve))

    assert (finished(url, handle, drain_seconds=600)[0].output, len(payments)) == ([None, False], 1)


def test_a_waiting_thread_can_occupy_the_default_executor(url):
    async def main():
        asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(1))
        async with serving(url.replace("127.0.0.1", "localhost"), lambda run: asyncio.to_thread(run.ask, "ok")) as runs:
            run = await runs.wait((await runs.send("thread", None)).id)
            await runs.answer(run.id, "ok", "yes")
            return await runs.wait(run.id, timeout_seconds=40)

    assert asyncio.run(main()).output == "yes"


def test_the_hook_surrounds_waits_and_the_approvals_of_a_framework_need_a_replay(url):
    log = []

    @contextmanager
    def around_wait():
        try:
            yield
            log.append("answered")
        except agentstate.RunInterrupted:
            log.append("interrupted")
            raise

    async def handle(run):
        run.adapt(lambda: agentstate.RunTask("tool", is_tool=True), around_wait)
        return await run.ask_many({"a": 1, "b": 2}, suspend=True)

    assert (finished(url, handle)[0].output, sorted(log)) == ({"a": False, "b": False}, ["answered", "interrupted"])


def test_the_end_of_the_event_loop_cancels_no_wait(url):
    namespace = uuid.uuid4().hex

    async def handle(run):
        return await asyncio.gather(*map(run.ask, "abc"))

    async def first():
        runs = agentstate.AsyncClient(url).runs(namespace)
        worker = asyncio.create_task(runs.serve(handle))
        await runs.wait((await runs.send("thread", None, id="run")).id)
        assert not worker.done()

    async def second():
        async with serving(url, handle, namespace, max_attempts=1) as runs:
            for id in "abc":
                await runs.answer("run", id, id)
            return await runs.wait("run")

    asyncio.run(first())
    assert asyncio.run(second()).output == ["a", "b", "c"]


def test_waiting_handlers_share_one_slot_and_the_oldest_makes_room(url):
    evicted = []
    stop = threading.Event()

    def handle(run):
        try:
            return run.ask("ok")
        except agentstate.RunInterrupted:
            evicted.append(run.id)
            raise

    with agentstate.Client(url) as client, ThreadPoolExecutor(1) as pool:
        runs = client.runs(uuid.uuid4().hex)
        pool.submit(runs.serve, handle, stop=stop, max_staying=2)
        try:
            for id in "abc":
                runs.wait(runs.send(id, None, id=id).id)
            until("an eviction", lambda: evicted)
            for id in "abc":
                runs.answer(id, "ok", id)
            assert ([runs.wait(id).output for id in "abc"], evicted[0]) == (["a", "b", "c"], "a")
        finally:
            stop.set()


def test_a_hold_during_a_shutdown_closes_no_resource_of_a_running_effect(url):
    log = []

    async def main():
        paying, entered = asyncio.Event(), asyncio.Event()

        async def pay(key):
            paying.set()
            await entered.wait()
            log.append("paid")

        async def handle(run):
            payment = asyncio.ensure_future(run.once("pay", pay))
            try:
                await asyncio.to_thread(until, "the shutdown", lambda: run.is_ending)
                with run.hold():
                    entered.set()
                await payment
            finally:
                log.append("closed")

        async with serving(url, handle) as runs:
            await runs.send("thread", None)
            await paying.wait()

    asyncio.run(main())
    assert log == ["paid", "closed"]


def test_a_timeout_between_a_delivery_and_its_task_recurs_in_a_replay(url):
    async def handle(run):
        card = asyncio.ensure_future(run.once("card", len))
        await asyncio.wait({card}, timeout=0.1 if run.answers else 0)
        # Only the driver shows that iteration of the loop.
        while run._attempt.driver.pending and not run.answers:  # noqa: ASYNC110
            await asyncio.sleep(0)
        was_late = card.cancel()
        await asyncio.wait({card})
        return [was_late, await run.ask("ok")]

    assert finished(url, handle, suspend_after_seconds=0)[0].output == [True, False]


def test_an_effect_can_answer_the_question_that_was_asked_before_it(url, stay):
    async def handle(run):
        async def answer(key):
            await runs.answer(run.id, "ok", "yes")

        async with agentstate.AsyncClient(url) as client:
            runs = client.runs(run.namespace)
            return await asyncio.gather(run.ask("ok"), run.once("mail", answer))

    assert finished(url, handle, max_attempts=1)[0].output == ["yes", None]


def test_an_error_is_retried_although_it_has_released_a_semaphore(url):
    async def handle(run):
        limit = asyncio.Semaphore()

        async def step(name):
            async with limit:
                return await run.once(name, lambda key: 1 / (run.attempt - (name == "a")))

        return await asyncio.gather(step("a"), step("b"))

    run, _ = finished(url, handle)
    assert (run.status, run.attempts) == ("done", 2)


def test_a_handler_that_fails_after_a_race_makes_no_progress(url):
    async def handle(run):
        await run.race(run.sleep("deadline", DAY), run.ask("cancel"), run.once("work", len))
        raise ValueError

    assert finished(url, handle, max_attempts=2)[0].status == "failed"


def test_a_stopped_blocking_worker_does_not_claim_its_staying_run_again(url):
    stop = threading.Event()
    with (
        agentstate.Client(url) as client,
        mock.patch.object(Turn, "take", autospec=True, side_effect=Turn.take) as take,
    ):
        runs = client.runs(uuid.uuid4().hex)
        with ThreadPoolExecutor(1) as pool:
            pool.submit(runs.serve, lambda run: run.ask("ok"), stop=stop, concurrency=2)
            run = runs.wait(runs.send("thread", None).id)
            stop.set()
        assert (runs.get(run.id).status, take.call_count) == ("waiting", 1)


def test_the_first_result_of_a_pool_is_the_same_in_a_replay(url):
    def steps(run):
        decided, called = threading.Event(), threading.Barrier(4)

        def step(name):
            def work(key):
                called.wait()
                return name if name == "d" else decided.wait()

            return run.once(name, work)

        with ThreadPoolExecutor(4) as pool:
            first = next(as_completed([pool.submit(step, name) for name in "abcd"])).result()
            decided.set()
        return [first, run.ask("ok")]

    assert finished(url, lambda run: asyncio.to_thread(steps, run), suspend_after_seconds=0)[0].output == ["d", False]


def test_a_replay_that_finishes_a_cancelled_hold_fails_the_run(url):
    async def handle(run):
        async def read():
            with run.hold():
                await asyncio.sleep(0 if run.answers else 600)

        try:
            await asyncio.wait_for(read(), 600 if run.answers else 0.01)
        except asyncio.TimeoutError:
            await run.once("fallback", len)
        await run.ask("ok")

    assert 'once "fallback"' in finished(url, handle, suspend_after_seconds=0)[0].error


def test_a_question_that_an_error_has_cancelled_is_open_until_the_retry(url):
    async def main():
        async def handle(run):
            asking = asyncio.ensure_future(run.ask("ok"))
            await runs.wait(run.id)
            asking.cancel()
            await read_until(runs, run.id, lambda stored: not stored.questions)
            raise ConnectionError

        async with serving(url, handle, retry_delay=300) as runs:
            run = await read_until(runs, (await runs.send("thread", None)).id, lambda stored: stored.error)
            await runs.answer(run.id, "ok", True)

    asyncio.run(main())


def test_more_threads_can_wait_than_the_default_executor_has(url):
    async def main():
        asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(2))
        async with serving(url, lambda run: asyncio.to_thread(run.ask, "ok")) as runs:
            for thread in "abc":
                await runs.wait((await runs.send(thread, None)).id, timeout_seconds=40)

    asyncio.run(main())


def test_the_output_of_a_branch_is_shown_once_although_its_replays_are_slower_than_the_last_wait(url):
    # The order in which the steps of two branches reach the context.
    attempts = [
        ["slow 1", "slow 2", "first?"],
        ["first?", "approved", "slow 1", "shipped", "second?", "slow 2"],
        ["first?", "approved", "shipped", "second?", "rated", "slow 1", "slow 2"],
    ]

    async def handle(run):
        for step in attempts[run.attempt - 1]:
            await (asyncio.ensure_future(run.ask(step)) if step.endswith("?") else run.emit(step))
        if run.attempt < len(attempts):
            raise ConnectionError

    assert finished(url, handle)[1] == ["slow 1", "slow 2", "approved", "shipped", "rated"]


@pytest.mark.parametrize(("sign", "later"), [("same task", "ab"), ("only a part", "a"), ("is_replaying", "ab")])
def test_new_output_can_equal_skipped_output(url, sign, later):
    async def handle(run):
        skips = run.is_replaying if sign == "is_replaying" else run.answers
        for data in "" if skips else "ab":
            await run.emit(data)
        await (run.ask("ok") if sign == "same task" else asyncio.ensure_future(run.ask("ok")))
        for data in later:
            await run.emit(data)

    assert finished(url, handle, suspend_after_seconds=0)[1] == ["a", "b", *later]


def test_a_timeout_of_a_future_has_the_same_winner_in_a_replay(url):
    booked = []

    def steps(run):
        with ThreadPoolExecutor(1) as pool:
            done, _ = futures.wait([pool.submit(run.once, "search", lambda key: time.sleep(0.5))], timeout=0.2)
        winner = "flight" if done else "train"
        run.once("log", len)
        run.once(winner, lambda key: booked.append(winner))
        return [run.ask("first"), run.ask("second")]

    run, _ = finished(url, lambda run: asyncio.to_thread(steps, run), suspend_after_seconds=0)
    assert (run.status, run.attempts, booked) == ("done", 1, ["train"])


@pytest.mark.parametrize("kind", ["Client", "AsyncClient"])
def test_the_end_of_a_sleep_is_reported_early_and_a_late_outcome_lets_the_handler_rest_again(kind, url):
    receive, withheld, continued = Waits.receive, [], []

    def withhold(waits, outcomes):
        if outcomes.results:
            withheld.append((waits, outcomes))
        else:
            receive(waits, outcomes)

    async def handle(run):
        await result_of(run.sleep("nap", 0.05))
        continued.append(run.attempt)

    def is_past_attempt(item):
        return item.type == "attempt" and item.end is not None

    name = uuid.uuid4().hex
    with (
        agentstate.Client(url) as client,
        mock.patch.object(Waits, "receive", withhold),
        pool(kind, url, name, {None: handle}),
    ):
        runs = client.runs(name)
        id = runs.send("thread", None).id
        waits, outcomes = until("the outcome", lambda: withheld)[0]
        until("the wake and the rest", lambda: sum(is_past_attempt(item) for item in runs.timeline(id)) == 2)
        assert continued == []
        with waits._parts.lock:
            receive(waits, outcomes)
        assert (runs.wait(id).status, continued) == ("done", [1])
