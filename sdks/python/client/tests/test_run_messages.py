"""Goal: ``receive`` neither loses nor repeats a message. Method: workers of both clients, on a real node."""

from __future__ import annotations

import asyncio
import os
import random
import subprocess
import sys
import threading
import uuid
from collections import Counter
from contextlib import contextmanager
from unittest import mock

import pytest
from nodes import ROOT, until
from serving import DEADLINE, ended, pool

import agentstate
from agentstate._concurrency.runtimes import complete, result_of
from agentstate.runs._jobs import Flag
from agentstate.runs._protocol.outbox import Reports
from agentstate.runs._protocol.routes import ClaimedRun, Routes

DAY = 86_400
either = pytest.mark.parametrize("kind", ["AsyncClient", "Client"])
staying_or_replayed = pytest.mark.parametrize("stay", [600, 0], ids=["staying", "replayed"])


class Chat:
    """A thread with one run, which gets the messages."""

    def __init__(self, url, client):
        self.url = url
        self.client = client
        self.name = uuid.uuid4().hex
        self.runs = client.runs(self.name)
        self.run = self.runs.send("chat", "first")
        self.errors = []

    def say(self, input, **options):
        return self.runs.send("chat", input, if_busy="join", **options)

    @contextmanager
    def served(self, handle, kind="AsyncClient", stay=600, **options):
        async def first_only(run):
            return await handle(run) if run.input == "first" else "own run"

        options = {"retry_delay": 0, "on_error": lambda error, _: self.errors.append(error), **options}
        with pool(kind, self.url, self.name, {None: first_only}, suspend_after_seconds=stay, **options):
            yield

    def until_waiting_for(self, name):
        until(name, lambda: name in [wait.name for wait in self.runs.get(self.run.id).waits_for])

    def approve(self):
        self.until_waiting_for("ok")
        self.runs.answer(self.run.id, "ok", True)

    def output(self, run=None):
        run = ended(self.client, run or self.run)
        assert run.status == "done", run.error
        return run.output


@pytest.fixture
def chat(url):
    with agentstate.Client(url) as client:
        yield Chat(url, client)


class SlowTake:
    """Holds back the response to the first take."""

    def __init__(self):
        self.committed = Flag()
        self.released = Flag()

    async def cancel(self, call):
        task = asyncio.ensure_future(call)
        # A replay sends no take, and cancels the call before its outcome.
        await (asyncio.sleep(0) if self.committed.is_set else self.committed.wait(True))
        task.cancel()
        await asyncio.wait({task})
        assert task.cancelled()
        self.released.set()


@pytest.fixture
def slow_take(monkeypatch):
    slow = SlowTake()
    report = Routes.report

    async def delayed(routes, reports):
        responses = await report(routes, reports)
        if any("messages" in response for response in responses):
            slow.committed.set()
            await slow.released.wait(routes.is_async, DEADLINE)
        return responses

    monkeypatch.setattr(Routes, "report", delayed)
    return slow


async def inputs(run, name, **options):
    return [message.input for message in await result_of(run.receive(name, **options))]


def plain(kind, function):
    return function if kind == "AsyncClient" else lambda *values: complete(function(*values))


@either
def test_a_message_has_its_fields_and_lists_find_it(chat, kind):
    mail = chat.say("yes", topic="mail", metadata={"to": "ada"})
    other = chat.say("later", topic="other")
    topics = []

    async def handle(run):
        topics.append((run.topic, run.trigger, run.can_receive))
        return [dict(message) for message in await result_of(run.receive("reply", topic="mail", timeout_seconds=-1))]

    with pool(kind, chat.url, chat.name, {None: handle}):
        assert chat.output() == [{"id": mail.id, "input": "yes", "metadata": {"to": "ada"}, "by": None}]
        assert chat.output(other) == []
    assert topics == [(None, None, True), ("other", None, True)]
    for found in (chat.runs.list(taken_by=chat.run.id), chat.runs.list(thread="chat", taken=True)):
        assert [(run.id, run.topic, run.taken_by) for run in found] == [(mail.id, "mail", chat.run.id)]
    assert chat.runs.list(trigger="none") == []


def test_invalid_options_are_refused(chat):
    client = chat.client
    runs = chat.runs
    for call, text in [
        (lambda: runs.send("chat", 1, topic="mail"), "add if_busy='join'"),
        (lambda: runs.send("chat", 1, if_busy="join", topic=""), "not a valid topic"),
        (lambda: runs.send("chat", 1, lease=None), '"lease" is None'),
        (lambda: client.runs("ns/*").list(taken=True), "needs a single namespace"),
        (lambda: client.runs("ns/*").list(taken_by="run"), "needs a single namespace"),
    ]:
        with pytest.raises(agentstate.ConfigurationError, match=text):
            call()


def test_receive_is_unavailable_during_an_upgrade(chat, monkeypatch):
    monkeypatch.setattr(ClaimedRun, "can_receive", False)
    message = chat.say("early")

    async def handle(run):
        with pytest.raises(agentstate.UnavailableError) as caught:
            await run.receive("steer")
        return [run.can_receive, caught.value.code]

    with chat.served(handle):
        assert (chat.output(), chat.output(message)) == ([False, "not_ready"], "own run")


@either
@staying_or_replayed
def test_a_waiting_handler_of_a_pool_frees_its_slot(url, kind, stay):
    async def handle(run):
        return await inputs(run, "next") + await inputs(run, "next") if run.input else "passed"

    root = uuid.uuid4().hex
    with agentstate.Client(url) as client, pool(kind, url, f"{root}/*", {None: handle}, suspend_after_seconds=stay):
        runs = client.runs(f"{root}/ada")
        run = runs.send("chat", True)
        for name in ("next", "next (round 2)"):
            until(name, lambda name=name: [wait.name for wait in runs.get(run.id).waits_for] == [name])
            assert ended(client, runs.send("other", False)).output == "passed"
            runs.send("chat", name, if_busy="join")
        assert ended(client, run).output == ["next", "next (round 2)"]


@either
@staying_or_replayed
def test_the_loser_of_a_race_takes_nothing_and_can_wait_again(chat, kind, stay):
    async def handle(run):
        receive = plain(kind, lambda: inputs(run, "next"))
        first = await result_of(run.race(receive, lambda: run.sleep("patience", 0.05)))
        await result_of(run.ask("ok"))
        return [first, await result_of(run.race(receive, lambda: run.sleep("patience", DAY)))]

    with chat.served(handle, kind, stay):
        chat.until_waiting_for("ok")
        message = chat.say("late")
        assert chat.runs.get(message.id).taken_by is None
        chat.approve()
        assert chat.output() == [None, ["late"]]


@either
@pytest.mark.parametrize("is_removed", [False, True], ids=["late", "removed"])
def test_a_replay_lets_a_late_loser_make_its_call(chat, kind, is_removed):
    is_async = kind == "AsyncClient"

    async def handle(run):
        is_replay = run.attempt > 1
        decided = Flag()

        async def loser():
            if is_replay:
                await decided.wait(is_async, 0.3)
            return await inputs(run, "early" if is_removed else "next")

        async def winner():
            while not is_replay and not chat.runs.get(run.id).waits_for:
                await decided.wait(is_async, 0.01)
            return await result_of(run.once("work", lambda key: "won"))

        branches = [winner] if is_replay and is_removed else [loser, winner]
        first = await result_of(run.race(*(plain(kind, branch) for branch in branches)))
        decided.set()
        await result_of(run.once("note", lambda key: first))
        if not is_replay:
            raise ConnectionError("the model is down")
        chat.say("late")
        return [first, await inputs(run, "next")]

    with chat.served(handle, kind):
        assert chat.output() == ["won", ["late"]]
    assert len(chat.errors) == 1


@either
def test_a_race_is_not_lost_during_a_take(chat, kind, slow_take):
    chat.say("mine")
    is_async = kind == "AsyncClient"

    async def handle(run):
        async def timer():
            await slow_take.committed.wait(is_async)
            # The race gets this result long before the response.
            threading.Timer(0.2, slow_take.released.set).start()
            return "timer"

        return await result_of(run.race(plain(kind, timer), plain(kind, lambda: inputs(run, "next"))))

    with chat.served(handle, kind):
        assert chat.output() == ["mine"]


@either
def test_no_outcome_overtakes_a_take(chat, kind, slow_take):
    async def handle(run):
        return await result_of(run.race(lambda: run.ask("ok"), plain(kind, lambda: inputs(run, "next"))))

    with chat.served(handle, kind):
        chat.until_waiting_for("ok")
        chat.say("mine")
        assert complete(slow_take.committed.wait(False, DEADLINE))
        chat.runs.answer(chat.run.id, "ok", True)
        threading.Timer(0.2, slow_take.released.set).start()
        assert chat.output() == ["mine"]


@staying_or_replayed
def test_a_call_that_is_cancelled_while_it_waits_takes_nothing(chat, stay):
    async def handle(run):
        waiting = asyncio.ensure_future(run.receive("next"))
        await run.once("work", lambda key: None)
        waiting.cancel()
        return await run.ask("ok")

    with chat.served(handle, stay=stay):
        chat.until_waiting_for("ok")
        message = chat.say("late")
        chat.approve()
        assert (chat.output(), chat.output(message)) == (True, "own run")


@staying_or_replayed
@pytest.mark.parametrize("name", ["first", "second"])
@pytest.mark.parametrize("inside", [None, "cancelled", "heir"])
def test_the_next_call_inherits_the_messages_of_a_cancelled_take(chat, slow_take, stay, name, inside):
    chat.say("one", topic="mail")

    async def handle(run):
        def part(label, function):
            return run.once(label, function, thread=False) if inside == label else function(None)

        await part("cancelled", lambda _: slow_take.cancel(run.receive("first", topic="mail")))
        await run.sleep("before", 0.01)
        other = await inputs(run, name, timeout_seconds=0)
        heir = await part("heir", lambda _: inputs(run, name, topic="mail"))
        await run.ask("ok")
        return [other, heir, await inputs(run, "first", topic="mail")]

    with chat.served(handle, stay=stay):
        chat.until_waiting_for("ok")
        chat.say("two", topic="mail")
        chat.approve()
        assert chat.output() == [[], ["one"], ["two"]]
    assert chat.errors == []


@staying_or_replayed
def test_a_call_directly_after_the_cancellation_inherits_its_messages(chat, slow_take, stay):
    chat.say("mine")

    async def handle(run):
        task = asyncio.ensure_future(run.receive("first"))
        await (asyncio.sleep(0) if slow_take.committed.is_set else slow_take.committed.wait(True))
        task.cancel()
        slow_take.released.set()
        return [await inputs(run, "second", timeout_seconds=2), await run.ask("ok")]

    with chat.served(handle, stay=stay):
        chat.approve()
        assert chat.output() == [["mine"], True]


@staying_or_replayed
@pytest.mark.parametrize("moment", ["before", "during"])
def test_the_next_attempt_gets_the_messages_after_an_uncaught_timeout(chat, slow_take, stay, moment):
    chat.say("mine")

    async def handle(run):
        if run.attempt > 1:
            return await inputs(run, "next", timeout_seconds=0) + await inputs(run, "next", timeout_seconds=0)
        if moment == "before":
            slow_take.committed.set()
        await slow_take.cancel(run.receive("next", timeout_seconds=0))
        raise asyncio.TimeoutError

    with chat.served(handle, stay=stay):
        assert chat.output() == ["mine"]


def test_a_handler_that_returns_after_a_cancelled_take_is_replayed(chat, slow_take):
    chat.say("mine")

    async def handle(run):
        if slow_take.committed.is_set:
            return await inputs(run, "next")
        await slow_take.cancel(run.receive("next"))
        return "timeout"

    with chat.served(handle):
        assert chat.output() == ["mine"]
    assert (chat.runs.get(chat.run.id).attempts, chat.errors) == (1, [])


def test_messages_that_no_call_inherits_become_runs(chat, slow_take):
    message = chat.say("mine")

    async def handle(run):
        await slow_take.cancel(run.receive("next"))
        return await run.once("remind", lambda key: "reminded")

    with chat.served(handle):
        assert chat.output() == "reminded"
        assert chat.output(message) == "own run"


@staying_or_replayed
def test_a_call_with_another_timeout_does_not_keep_the_deadline_of_a_loser(chat, stay):
    async def handle(run):
        await run.race(run.receive("next"), run.sleep("nap", 0.05))
        first = await inputs(run, "next", timeout_seconds=0.05)
        await run.ask("ok")
        return [first, await inputs(run, "next")]

    with chat.served(handle, stay=stay):
        chat.approve()
        chat.say("late")
        assert chat.output() == [[], ["late"]]


def test_random_timeouts_lose_no_message(chat):
    seed = random.randrange(2**32)
    print("seed", seed)
    dice = random.Random(seed)

    async def handle(run):
        seen = []
        while "last" not in seen:
            task = asyncio.ensure_future(inputs(run, dice.choice("ab"), timeout_seconds=dice.choice([0, None])))
            await asyncio.wait({task}, timeout=dice.uniform(0, 0.02))
            task.cancel()
            await asyncio.wait({task})
            seen += [] if task.cancelled() else task.result()
        return seen

    with chat.served(handle):
        for input in [*range(100), "last"]:
            chat.say(input)
        assert chat.output() == [*range(100), "last"]


@either
@staying_or_replayed
def test_parallel_calls_and_sleeps_with_one_name_have_their_own_rounds(chat, kind, stay):
    async def handle(run):
        seen = []

        async def branch():
            seen.extend(await inputs(run, "next"))

        await result_of(run.sleep("next", 0))
        for _ in range(2):
            run.spawn(plain(kind, branch))
        await result_of(run.ask("ok"))
        await result_of(run.sleep("next", 0))
        return sorted(seen)

    with chat.served(handle, kind, stay):
        for input in ("one", "two"):
            chat.until_waiting_for("ok")
            ended(chat.client, chat.say(input))
        chat.approve()
        assert chat.output() == ["one", "two"]


@either
@staying_or_replayed
def test_another_try_of_a_step_gets_the_same_messages(chat, kind, stay):
    chat.say("one")
    tries = []

    async def handle(run):
        async def step(key):
            tries.append(await inputs(run, "next"))
            if len(tries) == 1:
                chat.say("two")
                raise ConnectionError("the model is down")
            return tries[-1]

        retry = agentstate.StepRetry(attempts=3, delay_seconds=0.01)
        first = await result_of(run.once("step", plain(kind, step), retry=retry))
        await result_of(run.ask("ok"))
        return [first, await inputs(run, "next")]

    with chat.served(handle, kind, stay, version="1"):
        chat.approve()
        assert chat.output() == [["one"], ["two"]]


def test_a_plain_function_of_an_asynchronous_handler_receives_in_its_thread(chat):
    async def handle(run):
        return await asyncio.to_thread(lambda: [message.input for message in run.receive("next")])

    with chat.served(handle):
        chat.until_waiting_for("next")
        chat.say("one")
        assert chat.output() == ["one"]


@either
def test_a_replay_without_time_left_repeats_the_rounds(chat, kind):
    async def handle(run):
        seconds = 0 if run.attempt > 1 else DAY
        first = await inputs(run, "next", topic="none", timeout_seconds=min(seconds, 0.01))
        await result_of(run.ask("ok"))
        second = await inputs(run, "next", timeout_seconds=seconds)
        if run.attempt == 1:
            chat.say("late", topic="none")
            raise ConnectionError("the model is down")
        return [first, second]

    take_messages = Reports.take_messages
    withdrawn = chat.say("withdrawn")

    def take_after_stop(reports, take):
        with agentstate.Client(chat.url) as client:
            client.runs(chat.name).stop(withdrawn.id)
        return take_messages(reports, take)

    with mock.patch.object(Reports, "take_messages", take_after_stop), chat.served(handle, kind):
        chat.approve()
        chat.until_waiting_for("next (round 3)")
        chat.say("kept")
        assert chat.output() == [[], ["kept"]]


@either
def test_a_stop_ends_the_wait_and_leaves_later_messages(chat, kind):
    with chat.served(lambda run: inputs(run, "next"), kind):
        chat.until_waiting_for("next")
        chat.runs.stop(chat.run.id)
        assert chat.output(chat.say("late")) == "own run"
    assert chat.runs.get(chat.run.id).status == "stopped"


def test_killed_workers_of_both_languages_continue_each_other(chat):
    chat.runs.stop(chat.run.id)
    names = ["async", "typescript", "sync", "async"]
    step = {"effect": {"name": "step $", "steps": [{"receive": "next"}]}}
    poll = {"receive": "next", "topic": "none", "timeout_seconds": 0}
    run = chat.runs.send("chat", [{"loop": [len(names), [{"receive": "next"}, poll, step]]}])
    environment = {**os.environ, "PYTHONPATH": os.path.dirname(agentstate.__path__[0])}
    for at, name in enumerate(names):
        program = ["node", "worker.mjs"] if name == "typescript" else [sys.executable, "worker.py"]
        command = [*program, chat.url, chat.name, name, "2", "10"]
        with subprocess.Popen(command, cwd=ROOT / "sdks/runs", env=environment, stdout=subprocess.DEVNULL) as worker:
            try:
                for input in (2 * at, 2 * at + 1):
                    assert ended(chat.client, chat.say(input)).taken_by == run.id
                if at == len(names) - 1:
                    output = chat.output(run)
            finally:
                worker.kill()
    assert output == [[[[2 * at], [], [f"step {at}", [2 * at + 1]]] for at in range(len(names))]]


def test_a_retry_from_a_step_keeps_the_messages(chat):
    chat.say("one")

    async def handle(run):
        await run.once("plan", lambda key: None)
        seen = await inputs(run, "next") + await inputs(run, "next", timeout_seconds=0)
        if run.id == run.first_id:
            raise agentstate.RunFailed("a bad plan")
        return seen

    with chat.served(handle):
        assert ended(chat.client, chat.run).status == "failed"
        assert chat.output(chat.runs.retry(chat.run.id, from_step="plan")) == ["one"]


@either
def test_each_round_of_a_long_loop_and_of_its_replay_has_the_same_cost(chat, kind):
    rounds = 400
    costs = []

    async def handle(run):
        lines = Counter()
        part = 0

        def count(frame, event, argument):
            lines[part] += 1
            return count if "/runs/" in frame.f_code.co_filename else None

        seen = []
        for at in range(rounds):
            part = at // 50
            sys.settrace(count if part in (1, 7) else None)
            seen += await inputs(run, "next", timeout_seconds=0)
        sys.settrace(None)
        costs.append(lines[7] / lines[1])
        if run.attempt == 1:
            raise ConnectionError("the model is down")
        return seen

    chat.say("one")
    with chat.served(handle, kind):
        assert chat.output() == ["one"]
    assert len(costs) == 2 and max(costs) < 1.2
