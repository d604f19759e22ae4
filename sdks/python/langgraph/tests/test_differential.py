"""Goal: a served graph reaches the state and the result of a called one.

Method: each shape gets two messages through ``invoke`` with LangGraph's own checkpointer, and through runs that are
disturbed at every step. With ``FULL_MATRIX=1``, each shape meets each disturbance with both clients.
"""

import asyncio
import itertools
from concurrent.futures import ThreadPoolExecutor

import agentstate
import pytest
from agentstate_langgraph import AgentStateSaver, run_graph
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.types import Command
from serving import IS_FULL, THREAD, WITH_CLIENTS, release, until, working
from shapes import SHAPES, World, described

pytestmark = WITH_CLIENTS
INPUTS = [{"messages": ["kettle"]}, {"messages": ["lamp"]}]
# Without FULL_MATRIX, the shapes get these in turn.
DISTURBANCES = ["none", "last", "kill before", "deploy", "first", "kill after", "deploy", "kill after"]


def matrix(*disturbances):
    cases = itertools.product(SHAPES, disturbances) if IS_FULL else zip(SHAPES, itertools.cycle(DISTURBANCES))
    return pytest.mark.parametrize(("shape", "disturbance"), [one for one in cases if one[1] in disturbances])


@pytest.fixture(autouse=True)
async def enough_threads():
    """Stopped workers of ``Client`` and blocked nodes share the default executor."""
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(64))


def answer_to(question):
    return {"decisions": [{"type": "approve"}]} if isinstance(question, dict) else f"yes to {question}"


def call(graph, input):
    """Returns the questions, and the result in the form of a run's output."""
    questions, output = [], graph.invoke(input, THREAD)
    while interrupts := output.pop("__interrupt__", None):
        questions += [one.value for one in interrupts]
        output = graph.invoke(Command(resume={one.id: answer_to(one.value) for one in interrupts}), THREAD)
    return questions, output["messages"][-1].text if "messages" in output else output


async def send(runs, input, id):
    questions, run = [], await runs.send("t", input, id=id)
    while (run := await runs.wait(id)).status == "waiting":
        for question in run.questions:
            questions.append(question.data)
            await runs.answer(id, question.id, answer_to(question.data))
    assert run.status != "failed", run.error
    return questions, run.output


class Dying(AgentStateSaver):
    """Ends the attempt at each step as a kill does: without a report, and with nothing stored afterwards."""

    def __init__(self, client, ns, disturbance):
        super().__init__(client, ns)
        self.disturbance, self.fatal = disturbance, set()

    async def _put(self, config, checkpoint, metadata, versions):
        step = (config["configurable"]["checkpoint_ns"], metadata["step"])
        if metadata["source"] != "loop" or "kill" not in self.disturbance or step in self.fatal:
            return await super()._put(config, checkpoint, metadata, versions)
        self.fatal.add(step)
        if self.disturbance == "kill after":
            await super()._put(config, checkpoint, metadata, versions)
        await release(agentstate.current_run())
        raise agentstate.RunInterrupted("killed")


@matrix("none", "kill after", "kill before", "deploy")
async def test_a_served_graph_equals_a_called_one(shape, either, ns, disturbance):
    expected, actual = World(), World()
    called, served = shape(expected, InMemorySaver()), shape(actual, Dying(either, ns, disturbance))
    async with working(either, ns, run_graph(served), max_attempts=100) as (runs, deploy):
        if disturbance == "deploy":

            def disturb():
                if not (run := agentstate.current_run()).is_ending:
                    deploy()
                until(lambda: run.is_ending)

            actual.disturb = disturb
        tokens = []
        for id, input in zip("ab", INPUTS, strict=True):
            assert await send(runs, input, id) == call(called, input)
            assert described((await served.aget_state(THREAD)).values) == described(called.get_state(THREAD).values)
            tokens += [event.data for event in agentstate.valid_output([event async for event in runs.events(id)])]
            if "kill" not in disturbance:
                assert (await runs.get(id)).attempts == 1
    assert sorted(tokens) == sorted(expected.tokens)
    # A kill before a checkpoint can overtake the writes of its tasks, which then run again.
    counted = set if disturbance == "kill before" else sorted
    assert counted(actual.effects) == counted(expected.effects)
    assert counted(map(repr, actual.requests)) == counted(map(repr, expected.requests))


@matrix("first", "last")
async def test_after_a_stop_the_next_message_works_as_in_a_called_graph(shape, either, ns, disturbance):
    visits = []
    expected, actual, loop = World(lambda: visits.append(1)), World(), asyncio.get_running_loop()
    called, served = shape(expected, InMemorySaver()), shape(actual, AgentStateSaver(either, ns))
    call(called, INPUTS[0])
    remaining = itertools.count(0 if disturbance == "first" else len(visits) - 1, -1)

    def stop():
        if next(remaining) == 0:
            asyncio.run_coroutine_threadsafe(runs.stop("a"), loop)
            until(lambda: agentstate.current_run().is_stopped)
            raise agentstate.RunInterrupted("stopped")

    actual.disturb = stop
    async with working(either, ns, run_graph(served)) as (runs, _):
        await send(runs, INPUTS[0], "a")
        assert (await runs.get("a")).status == "stopped"
        for world in expected, actual:
            world.effects.clear()
            world.requests.clear()
        assert await send(runs, INPUTS[1], "b") == call(called, INPUTS[1])
    assert sorted(actual.effects) == sorted(expected.effects)
    assert sorted(name for name, _ in actual.requests) == sorted(name for name, _ in expected.requests)
    for _, messages in actual.requests:
        asked = [text for type, text, _ in messages if type == "human"]
        assert len(asked) == len(set(asked)) and asked[-1] == "lamp"
        for at, (_, _, calls) in enumerate(messages):
            assert [type for type, _, _ in messages[at + 1 :][: len(calls)]] == ["tool"] * len(calls)
