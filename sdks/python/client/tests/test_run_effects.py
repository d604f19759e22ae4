"""Goal: ordinary tasks and threads keep the rules of effects. Method: a worker in this process, on a real node."""

from __future__ import annotations

import asyncio
import sqlite3
import threading
import uuid

import pytest

import agentstate


def finished(url, handle, **options):
    """Serves one run, and answers its questions with ``False``."""

    async def main():
        async with agentstate.AsyncClient(url) as client:
            runs = client.runs(uuid.uuid4().hex)
            serving = asyncio.create_task(runs.serve(handle, retry_delay=0, on_error=lambda *_: None, **options))
            id = (await runs.send("thread", None)).id
            while (run := await runs.wait(id)).status == "waiting":
                await runs.answer(id, run.questions[0].id, False)
            output = agentstate.valid_output([event async for event in runs.events(id)])
            serving.cancel()
            await asyncio.wait({serving})
            return run, [event.data for event in output]

    return asyncio.run(main())


def test_a_plain_tool_in_a_thread_blocks(url):
    def tool():
        run = agentstate.current_run()
        run.emit("checking")
        return [run.once("look", lambda key: asyncio.sleep(0, "found")), run.ask("approve")]

    run, output = finished(url, lambda run: asyncio.to_thread(tool))
    assert (run.output, output) == (["found", False], ["checking"])


@pytest.mark.parametrize("use", [lambda run: bool(run.ask("approve")), lambda run: [run.once("pay", print)][1:]])
def test_a_call_without_await_fails_the_run(url, use):
    async def handle(run):
        return use(run)

    run, _ = finished(url, handle)
    assert run.status == "failed" and "await it" in run.error


def test_a_plain_function_leaves_the_event_loop_free_unless_it_needs_that(url):
    async def handle(run):
        loop, ran, database = asyncio.get_running_loop(), threading.Event(), sqlite3.connect(":memory:")
        return [
            await run.once("blocks", lambda key: loop.call_soon_threadsafe(ran.set) and ran.wait(30)),
            await run.once("needs the loop", lambda key: asyncio.get_running_loop() is loop),
            await run.once("queries", lambda key: database.execute("select 1").fetchone()),
        ]

    assert finished(url, handle)[0].output == [True, True, [1]]


def test_a_value_is_captured_at_its_call(url):
    async def handle(run):
        progress = {"done": 0}
        await asyncio.gather(*[progress.update(done=done) or run.emit(progress) for done in (1, 2)])

    assert finished(url, handle)[1] == [{"done": 1}, {"done": 2}]


def test_an_effect_survives_the_cancellation_of_its_caller_by_a_failure(url):
    calls = []

    async def mail(key):
        calls.append(key)
        await asyncio.sleep(0.1)

    async def handle(run):
        sending = asyncio.ensure_future(run.once("mail", mail))
        await run.emit("started")
        if run.attempt == 1:
            sending.cancel()
            raise TimeoutError
        await sending

    assert (finished(url, handle)[0].status, len(calls)) == ("done", 1)


def test_a_timeout_around_once_cancels_the_function_and_recurs_in_a_replay(url):
    calls = []

    async def card(key):
        calls.append(key)
        await asyncio.sleep(600 if len(calls) == 1 else 0)
        return "card"

    async def handle(run):
        try:
            paid = await asyncio.wait_for(run.once("card", card), 0.05)
        except asyncio.TimeoutError:
            paid = await run.once("wallet", lambda key: "wallet")
        return [paid, await run.ask("gift wrap")]

    assert (finished(url, handle)[0].output, len(calls)) == (["wallet", False], 1)


class Declined(ValueError):
    def __init__(self, *, code):
        super().__init__(f"declined with {code}")
        self.code, self.response = code, object()


@pytest.mark.parametrize("error", [Declined(code=402), FileNotFoundError(2, "missing", "a.txt"), KeyError("a")])
def test_a_handled_error_is_rebuilt(url, error):
    async def card(key):
        raise error from TimeoutError("slow")

    async def handle(run):
        try:
            await run.once("card", card)
        except type(error) as caught:
            await run.ask("wallet")
            return [caught is error, str(caught), getattr(caught, "code", None), repr(caught.__cause__)]

    assert finished(url, handle)[0].output == [False, str(error), getattr(error, "code", None), "TimeoutError('slow')"]


def test_an_error_whose_class_is_ambiguous_fails_the_run(url):
    classes = []

    async def handle(run):
        class Local(Exception):
            pass

        async def card(key):
            raise Local

        classes.append(Local)
        try:
            await run.once("card", card)
        except Local:
            await run.ask("wallet")

    run, _ = finished(url, handle)
    assert (run.status, run.attempts) == ("failed", 1) and "can't be rebuilt" in run.error


def test_a_hung_effect_delays_a_question_only_for_the_time_limit(url):
    async def handle(run):
        return await asyncio.gather(
            run.once("hung", lambda key: asyncio.sleep(0 if run.answers else 600)), run.ask("ok")
        )

    assert finished(url, handle, drain_seconds=0.1)[0].output == [None, False]
