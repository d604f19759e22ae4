"""Goal: a replay keeps the tokens of finished steps without reading them. Method: count the parsed tokens."""

from __future__ import annotations

from contextlib import suppress

import pytest
from serving import finished

import agentstate
from agentstate.runs._attempt.output import event_log
from agentstate.runs._protocol import routes

STEPS = "abc"


def tokens_of(step):
    """Together, they need two pages of the journal."""
    return [f"token {step}{at}".ljust(8_000) for at in range(50)]


SHOWN = [data for step in STEPS for data in (step, *tokens_of(step))]


async def steps(run):
    for step in STEPS:

        async def stream(key, step=step):
            for token in tokens_of(step):
                await run.emit(token, wait=False)

        await run.emit(step)
        await run.once(step, stream)


@pytest.fixture
def replayed(url, monkeypatch):
    """Returns the run, its output, and the number of tokens that its last attempt has parsed."""
    parsed = []
    event_of = event_log._event_of

    def counting(message, offset):
        parsed.append(str(message["data"]).startswith("token "))
        return event_of(message, offset)

    def load(log, items, load=event_log.EventLog.load):
        if log.count == 0:
            parsed.clear()
        load(log, items)

    monkeypatch.setattr(event_log, "_event_of", counting)
    monkeypatch.setattr(event_log.EventLog, "load", load)
    return lambda handle: (*finished(url, handle, suspend_after_seconds=0), sum(parsed))


@pytest.mark.parametrize("attempts", [1, 2])
def test_a_wake_up_parses_no_token(replayed, attempts):
    async def handle(run):
        await steps(run)
        if run.attempt < attempts:
            raise ValueError("the next attempt appends the tokens again")
        await run.ask("go")
        await run.emit("a")

    run, shown, parsed = replayed(handle)
    assert (run.status, run.attempts, parsed) == ("done", attempts, 0)
    assert shown == [*SHOWN, "a"]


def test_skipped_tokens_count_as_the_output_of_the_step_around_them(replayed):
    async def handle(run):
        async def outer(key):
            await steps(run)
            await run.ask("inner")

        await run.once("outer", outer)
        await run.emit("b")
        await run.ask("go")
        await run.emit("c")

    run, shown, parsed = replayed(handle)
    assert (run.status, parsed) == ("done", 0)
    assert shown == [*SHOWN, "b", "c"]


@pytest.mark.parametrize("preference", ["output=packed", "ignored-as-by-0.3"])
def test_a_handler_gets_all_earlier_output(replayed, monkeypatch, preference):
    monkeypatch.setattr(routes, "_PACKED_OUTPUT", preference)

    async def handle(run):
        await steps(run)
        await run.ask("go")
        return [event.offset for event, data in zip(run.output, SHOWN, strict=True) if event.data == data]

    run, shown, _ = replayed(handle)
    assert run.output == [*range(1, len(SHOWN) + 1)]
    assert shown == SHOWN


def test_a_refused_event_has_no_offset(replayed):
    async def handle(run):
        async def stream(key):
            await run.emit("token 1")
            with suppress(agentstate.ApiError):
                await run.emit("x" * 1_100_000)
            await run.emit("token 2")

        await run.once("stream", stream)
        await run.ask("go")
        await run.emit("token 2")

    assert replayed(handle)[1:] == (["token 1", "token 2", "token 2"], 0)
