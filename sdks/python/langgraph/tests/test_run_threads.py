"""Goal: whatever happens to a run's thread or graph, the run does its work or fails, and the thread stays usable."""

import operator
from typing import Annotated, TypedDict

import agentstate
import pydantic
import pytest
from agentstate_langgraph import AgentStateSaver, run_graph
from langchain_core.messages import AIMessage
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.types import Command, Send, interrupt
from serving import HELLO, THREAD, WITH_CLIENTS, approve, chain, finish, release, says, serving, text_of, until, working

pytestmark = WITH_CLIENTS


async def texts(history):
    return [message.text for message in await history()]


def endless(text, before=lambda: None):
    def node(state):
        run = agentstate.current_run()
        before()
        for token in text:
            run.emit(token)
        until(lambda: run.is_stopped)
        run.raise_if_interrupted()

    return node


async def stop_after(runs, count, input=HELLO):
    run = await runs.send("t", input)
    async for event in runs.events(run.id):
        if event.offset == count:
            await runs.stop(run.id)
    return run


@pytest.mark.parametrize("keep_last", [None, 1])
async def test_an_edit_of_a_waiting_thread_is_kept_and_repeats_no_node(either, ns, keep_last):
    drafts = []
    builder = chain(says("draft ", lambda: drafts.append(1)), says("paid", lambda: interrupt("pay?")))
    graph = builder.compile(AgentStateSaver(either, ns, keep_last=keep_last))
    async with working(either, ns, run_graph(graph)) as (runs, _):
        run = await runs.wait((await runs.send("t", HELLO)).id)
        await graph.aupdate_state(THREAD, {"messages": ["corrected"]})
        assert (await approve(runs, run)).output == "paid"
    messages = (await graph.aget_state(THREAD)).values["messages"]
    assert ([one.text for one in messages], drafts) == (["hello", "draft ", "corrected", "paid"], [1])


async def test_an_edit_voids_the_output_of_the_node_that_runs_again(either, ns):
    builder = chain(says("one "), says("two", after=lambda: interrupt("sure?")))
    async with serving(either, ns, builder) as (runs, _):
        run = await runs.wait((await runs.send("t", HELLO)).id)
        await builder.compile(AgentStateSaver(either, ns)).aupdate_state(THREAD, {"messages": ["corrected"]})
        assert await text_of(runs, await approve(runs, run)) == "one two"


async def test_a_run_fails_if_a_direct_call_has_resumed_its_graph(either, ns):
    builder = chain(says("paid", lambda: interrupt("pay?")))
    async with serving(either, ns, builder) as (runs, history):
        run = await runs.wait((await runs.send("t", HELLO)).id)
        await builder.compile(AgentStateSaver(either, ns)).ainvoke(Command(resume=True), THREAD)
        assert "outside the run" in (await approve(runs, run)).error
        assert await texts(history) == ["hello", "paid"]


@pytest.mark.parametrize("place", ["edge", "send", "subgraph"])
async def test_a_run_fails_if_a_deploy_has_renamed_its_next_node(either, ns, place):
    def version(name):
        builder = StateGraph(MessagesState).add_node(name, says("paid", lambda: interrupt("pay?")))
        builder.add_conditional_edges(START, lambda state: Send(name, state) if place == "send" else name)
        return serving(either, ns, chain(builder.compile()) if place == "subgraph" else builder, is_graceful=True)

    async with version("pay") as (runs, _):
        run = await runs.wait((await runs.send("t", HELLO)).id)
    async with version("refund") as (runs, _):
        run = await approve(runs, run)
        assert run.attempts == 1 and "'pay', which the graph no longer has" in run.error
        assert (await finish(runs)).output == "paid"


class Order(pydantic.BaseModel):
    messages: Annotated[list, operator.add] = []
    count: int = 0


@pytest.mark.parametrize(
    ("schema", "bad"),
    [
        (MessagesState, {"messages": [{"role": "customer", "content": "hello"}]}),
        (Order, {"count": 10}),
        (Order, {"count": "many"}),
    ],
    ids=["reducer", "two writes of a key", "schema"],
)
async def test_a_refused_state_fails_its_run_at_once_and_not_the_next_one(either, ns, schema, bad):
    builder = chain(lambda _: {"messages": [AIMessage("ok")]}, schema=schema)
    for name in "left", "right":
        builder.add_node(name, lambda state: {"count": 9} if getattr(state, "count", 0) > 9 else {})
        builder.add_edge(START, name)
    good = {"messages": ["hello"], "count": 1}
    async with serving(either, ns, builder) as (runs, history):
        ends = [await finish(runs, input) for input in (good, bad, good)]
        assert [(run.status, run.attempts) for run in ends] == [("done", 1), ("failed", 1), ("done", 1)]
        assert len(await history()) == 4


@pytest.mark.parametrize("fails_every", [100, 3])
async def test_the_recursion_limit_bounds_all_attempts_together(either, ns, fails_every):
    calls = []

    def node(state):
        calls.append(len(state["messages"]))
        if len(calls) % fails_every == 0:
            raise ConnectionError("scripted")
        return {"messages": ["more"]}

    async with serving(either, ns, chain(node).add_edge("node0", "node0"), {"recursion_limit": 20}) as (runs, _):
        assert "Recursion limit of 20" in (await finish(runs)).error
    assert max(calls) == 20


@pytest.mark.parametrize("reducer", [None, lambda old, new: new], ids=["none", "replacing"])
async def test_a_stop_keeps_a_history_that_each_write_replaces(either, ns, reducer):
    schema = TypedDict("State", {"messages": Annotated[list, reducer] if reducer else list})  # noqa: UP013
    builder = chain(lambda _: {"messages": [AIMessage("earlier")]}, endless("ab"), schema=schema)
    async with serving(either, ns, builder) as (runs, history):
        await stop_after(runs, 2)
        assert await texts(history) == ["earlier", "ab"]


async def test_a_stop_keeps_what_subgraphs_and_parallel_nodes_have_said_and_calls_no_edge(either, ns):
    def count():
        return len(agentstate.current_run().output)

    def first(state):
        agentstate.current_run().emit("a")
        return endless("a", lambda: until(lambda: count() == 3))(state)

    inner = chain(says("paid"), first).add_node("second", endless("b", lambda: until(lambda: count() == 2)))
    builder = chain(inner.add_edge("node0", "second").compile()).add_conditional_edges("node0", lambda _: 1 / 0)
    async with serving(either, ns, builder) as (runs, history):
        await stop_after(runs, 4)
        assert await texts(history) == ["hello", "paid", "aa\n\nb"]


@pytest.mark.parametrize("end", ["failed", "stopped"])
async def test_a_retry_of_a_run_continues_its_turn(either, ns, end):
    def check(state):
        if agentstate.current_run().id not in ("a", "b"):
            return says("done", after=lambda: interrupt("sure?"))
        if end == "failed":
            raise agentstate.RunFailed("scripted")
        endless("x")(state)

    calls = []
    async with serving(either, ns, chain(says("paid", lambda: calls.append(1)), check)) as (runs, history):
        for id, earlier in ("a", None), ("b", "a"):
            await runs.send("t", HELLO, id=id, retry_of=earlier)
            async for event in runs.events(id):
                if event.data == "x":
                    await runs.stop(id)
        assert await text_of(runs, await finish(runs, retry_of="b")) == "done"
        assert (await texts(history), calls) == (["hello", "paid", "done"], [1])


async def test_an_answer_never_reaches_the_next_interrupt_of_a_subgraph(either, ns):
    class Dying(AgentStateSaver):
        async def _put_writes(self, config, writes, **task):
            run = agentstate.current_run()
            if run.answers and run.attempt == 1 and not config["configurable"]["checkpoint_ns"]:
                await release(run)
            await super()._put_writes(config, writes, **task)

    graph = chain(chain(says("paid", lambda: (interrupt("look?"), interrupt("pay?")))).compile())
    async with working(either, ns, run_graph(graph.compile(Dying(either, ns)))) as (runs, _):
        run = await finish(runs)
        assert ([one.data for one in run.answers], run.attempts) == (["look?", "pay?"], 2)
