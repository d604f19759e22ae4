"""Goal: ordinary tasks and threads keep the rules of effects. Method: a worker in this process, on a real node."""

from __future__ import annotations

import asyncio
import sqlite3
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from types import SimpleNamespace

import pydantic
import pytest
from serving import finished

import agentstate


@pytest.fixture(autouse=True)
def replay_after_every_wait(clean_environment, monkeypatch):
    monkeypatch.setenv("AGENTSTATE_SUSPEND_AFTER_SECONDS", "0")


def test_a_plain_tool_in_a_thread_blocks(url):
    def tool():
        run = agentstate.current_run()
        run.emit("checking")
        return [run.once("look", lambda key: asyncio.sleep(0, "found")), run.ask("approve")]

    run, output = finished(url, lambda run: asyncio.to_thread(tool))
    assert (run.output, output) == (["found", False], ["checking"])


@pytest.mark.parametrize(
    "use",
    [lambda run: bool(run.ask("ok")), lambda run: run.ask("ok") != "no", lambda run: [run.once("pay", print)][1:]],
)
def test_a_call_without_await_fails_the_run(url, use):
    async def handle(run):
        return use(run)

    run, _ = finished(url, handle)
    assert run.status == "failed" and "await it" in run.error


def test_a_plain_function_leaves_the_event_loop_free_unless_it_needs_that(url):
    calls = []

    async def handle(run):
        loop, ran = asyncio.get_running_loop(), threading.Event()
        return [
            await run.once("blocks", lambda key: loop.call_soon_threadsafe(ran.set) and ran.wait(30)),
            await run.once("needs the loop", lambda key: calls.append(key) or asyncio.get_running_loop() is loop),
            await run.once("queries", lambda key: database.execute("select 1").fetchone()),
        ]

    with closing(sqlite3.connect(":memory:")) as database:
        assert finished(url, handle)[0].output == [True, True, [1]] and len(calls) == 1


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
        self.code, self.response = code, SimpleNamespace(status=code, text="no")


@pytest.mark.parametrize(
    "error",
    [Declined(code=402), FileNotFoundError(2, "missing", "a.txt"), UnicodeDecodeError("utf-8", b"\xff", 0, 1, "bad")],
)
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


@pytest.mark.parametrize(
    "is_listed, has_effect, expected",
    [(True, True, ("done", 1)), (False, True, ("failed", 1)), (False, False, ("done", 2))],
)
def test_an_error_of_a_local_class_needs_the_option_unless_no_effect_has_followed(url, is_listed, has_effect, expected):
    classes, keys = [], []

    async def handle(run):
        class Local(Exception):
            pass

        async def card(key):
            keys.append(key)
            raise Local

        classes.append(Local)
        try:
            await run.once("card", card, errors=[Local] if is_listed else [])
        except Local:
            if has_effect:
                await run.once("wallet", len)
            await run.ask("ok")

    run, _ = finished(url, handle)
    assert (run.status, len(keys)) == expected and len(set(keys)) == 1
    assert run.status == "done" or "option errors" in run.error


def test_a_hung_effect_delays_the_end_only_for_the_time_limit(url):
    async def handle(run):
        return await run.race(run.once("hung", lambda key: asyncio.sleep(600)), run.once("quick", len))

    assert finished(url, handle, drain_seconds=0.1)[0].output == 32


@pytest.mark.parametrize("member, status", [("status", "done"), ("text", "failed")])
def test_a_replayed_error_has_the_numbers_of_its_response_and_fails_for_the_rest(url, member, status):
    async def card(key):
        raise Declined(code=402)

    async def handle(run):
        try:
            await run.once("parse", lambda key: pydantic.TypeAdapter(int).validate_python("x"))
        except pydantic.ValidationError as invalid:
            assert invalid.errors()[0]["type"] == "int_parsing"
        try:
            await run.once("card", card, repeat=False)
        except Declined as error:
            return [getattr(error.response, member, None), await run.ask("wallet")]

    run, _ = finished(url, handle)
    assert run.status == status and (run.output == [402, False] or "response.text" in run.error)


def test_a_race_has_the_same_winner_in_a_replay(url):
    async def handle(run):
        if run.parent:
            return await run.sleep("slow", 2)
        racers = [asyncio.ensure_future(one) for one in (run.call("child"), run.sleep("deadline", 0.1))]
        done, _ = await asyncio.wait(racers, return_when=asyncio.FIRST_COMPLETED)
        await run.emit([racer in done for racer in racers])
        await asyncio.gather(*racers)

    run, output = finished(url, handle, concurrency=2)
    assert (run.status, len(output)) == ("done", 1)


def test_an_error_that_fails_the_attempt_is_retried_although_a_parallel_branch_went_on(url):
    calls = []

    def step(name):
        calls.append(name)
        if calls == ["a"]:
            raise ConnectionError

    def steps(run):
        with ThreadPoolExecutor(1) as pool:
            futures = [pool.submit(run.once, name, lambda key, name=name: step(name)) for name in "ab"]
        return [future.result() for future in futures]

    assert (finished(url, lambda run: asyncio.to_thread(steps, run))[0].status, calls) == ("done", ["a", "b", "a"])


def test_a_running_effect_can_use_an_executor_beside_a_question(url):
    calls = []

    async def handle(run):
        async def pay(key):
            calls.append(key)
            await asyncio.get_running_loop().run_in_executor(None, run.once, "nested", lambda key: run.emit("paid"))

        await asyncio.gather(run.once("pay", pay), run.ask("ok"))

    run, output = finished(url, handle)
    assert (run.status, output, len(calls)) == ("done", ["paid"], 1)


def test_an_interruption_that_is_taken_for_a_failure_asks_no_question(url):
    async def handle(run):
        if not run.parent and isinstance(
            (await asyncio.gather(run.call("a"), return_exceptions=True))[0], BaseException
        ):
            await run.ask("the child has failed")

    assert finished(url, handle)[0].answers == []
