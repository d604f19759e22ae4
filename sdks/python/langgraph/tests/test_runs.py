"""Goal: a graph that serves runs neither loses nor repeats output or answers. Method: real graphs, both clients."""

import asyncio
import operator
import os
import threading
from typing import Annotated, TypedDict

import agentstate
import httpx2
import pytest
from agentstate_langgraph import AgentStateSaver, StaleWriteOwnerError, run_graph
from langchain_core.messages import AIMessage
from langchain_core.runnables import RunnableLambda
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.types import Send, interrupt
from serving import HELLO, chain, fails_once, says, serving, text_of


@pytest.mark.parametrize("is_nested", [False, True])
async def test_a_retry_repeats_only_the_unfinished_step(either, ns, is_nested):
    calls = []
    builder = chain(says("one two ", lambda: calls.append(1)), says("three four", after=fails_once()))
    async with serving(either, ns, chain(builder.compile()) if is_nested else builder) as (runs, history):
        run = await runs.send("t", HELLO)
        assert await text_of(runs, run) == "one two three four"
        assert [event.data async for event in runs.events(run.id) if event.type == "restart"] == [{"offset": 4}]
        assert [message.content for message in await history()] == ["hello", "one two ", "three four"]
        assert (calls, (await runs.get(run.id)).output) == ([1], "three four")


@pytest.mark.parametrize("is_nested", [False, True])
async def test_each_interrupt_gets_its_own_answer_although_the_node_fails_between_them(either, ns, is_nested):
    answers, fail = [], fails_once()

    def ask():
        first = interrupt("sure?")
        fail()
        answers.append([first, interrupt("sure?")])

    builder = chain(says("Well. ", after=ask))
    async with serving(either, ns, chain(builder.compile()) if is_nested else builder) as (runs, _):
        run = await runs.send("t", HELLO)
        for answer in (True, False):
            [question] = (await runs.wait(run.id)).questions
            assert question.data == "sure?"
            await runs.answer(run.id, question.id, answer)
        assert (await text_of(runs, run), answers) == ("Well. ", [[True, False]])


async def test_parallel_nodes_ask_together_and_a_finished_one_keeps_its_output(either, ns):
    builder = StateGraph(MessagesState).add_node("done", says("x"))
    for name in "ab":
        builder.add_node(name, says(name, after=lambda name=name: interrupt(name))).add_edge(START, name)
    async with serving(either, ns, builder.add_edge(START, "done")) as (runs, _):
        run = await runs.wait((await runs.send("t", HELLO)).id)
        assert sorted(question.data for question in run.questions) == ["a", "b"]
        for question in run.questions:
            await runs.answer(run.id, question.id, None)
        assert sorted(await text_of(runs, run)) == ["a", "b", "x"]


async def test_a_stop_keeps_the_unfinished_answer(either, ns):
    def endless(state):
        agentstate.current_run().emit("so far")
        while True:
            agentstate.current_run().raise_if_interrupted()
            threading.Event().wait(0.01)

    async def asynchronous(state):
        await agentstate.current_run().emit("so far")
        await asyncio.Event().wait()

    async with serving(either, ns, chain(RunnableLambda(endless, asynchronous))) as (runs, history):
        run = await runs.send("t", HELLO)
        async for _ in runs.events(run.id):
            await runs.stop(run.id)
        assert [(one.type, one.content) for one in await history()] == [("human", "hello"), ("ai", "so far")]
        assert [one.status for one in await AgentStateSaver(either, ns).alist_threads()] == ["idle"]


async def test_the_next_run_completes_the_tool_calls_of_a_stopped_one(either, ns):
    def model(state):
        call = {"id": "call", "name": "refund", "args": {}}
        return {"messages": [AIMessage("", tool_calls=[call] if len(state["messages"]) == 1 else [])]}

    def tools(state):
        if state["messages"][-1].tool_calls:
            interrupt("refund?")

    async with serving(either, ns, chain(model, tools)) as (runs, history):
        await runs.wait((await runs.send("t", HELLO)).id)
        assert (await runs.wait((await runs.send("t", HELLO, if_busy="interrupt")).id)).status == "done"
        assert [message.type for message in await history()] == ["human", "ai", "tool", "human", "ai"]


async def test_a_worker_without_the_lease_stores_no_checkpoint(client, ns):
    def node(state):
        if (run := agentstate.current_run()).attempt == 1:
            run.lease.release()
        return {"messages": [("ai", f"attempt {run.attempt}")]}

    async with serving(client, ns, chain(node)) as (runs, history):
        await runs.wait((await runs.send("t", HELLO)).id)
        assert [message.content for message in await history()] == ["hello", "attempt 2"]


def test_a_graph_needs_the_checkpointer():
    with pytest.raises(ValueError, match="no AgentStateSaver"):
        run_graph(chain(says("")).compile())


async def test_a_thread_is_unfinished_until_its_last_node_even_if_it_is_cancelled(saver):
    class State(TypedDict):
        seen: Annotated[list, operator.add]

    async def look(state):
        return {"seen": [one.status for one in await saver.alist_threads()]}

    async def cancelled(state):
        running.cancel()
        await asyncio.Event().wait()

    builder = StateGraph(State).add_node("a", look).add_node("b", look).add_node("join", look).add_node("sent", look)
    builder.add_edge(START, "a").add_edge(START, "b").add_edge(["a", "b"], "join")
    builder.add_conditional_edges("join", lambda state: Send("sent", state))
    config = {"configurable": {"thread_id": "t"}}
    assert await builder.compile(saver).ainvoke({}, config, durability="sync") == {"seen": ["unfinished"] * 4}
    assert await look(None) == {"seen": ["idle"]}
    graph = StateGraph(State).add_node(cancelled).add_edge(START, "cancelled").compile(saver)
    running = asyncio.create_task(graph.ainvoke({}, config, durability="sync"))
    await asyncio.wait({running})
    assert [one.thread_id for one in await saver.alist_threads(status="unfinished")] == ["t"]


async def test_a_run_whose_checkpoints_are_gone_fails_and_repeats_nothing(either, client, ns):
    calls = []
    builder = chain(says("paid", lambda: calls.append(1)), says("sure?", after=lambda: interrupt("sure?")))
    async with serving(either, ns, builder) as (runs, _):
        run = await runs.wait((await runs.send("t", HELLO)).id)
        client.delete_matching(ns, {"prefix": "thread/"})
        await runs.answer(run.id, run.questions[0].id, True)
        run = await runs.wait(run.id)
        assert (run.status, run.attempts, calls) == ("failed", 1, [1]) and "expired or were deleted" in run.error


@pytest.mark.parametrize("is_erased", [False, True])
async def test_the_deletion_of_a_thread_ends_its_runs(either, ns, is_erased):
    saver = AgentStateSaver(either, ns)
    async with serving(either, ns, chain(says("secret", after=lambda: interrupt("sure?")))) as (runs, _):
        await runs.wait((await runs.send("t", HELLO)).id)
        await (saver.aerase_thread if is_erased else saver.adelete_thread)("t")
        assert [run.status for run in await runs.list()] == ([] if is_erased else ["stopped"])


async def test_the_erasure_of_a_thread_includes_the_threads_of_its_children(client, ns):
    async def delegate(state):
        if state["messages"][-1].content == "hello":
            await agentstate.current_run().call("research", {"messages": ["secret"]})

    async with agentstate.AsyncClient() as own, serving(own, ns, chain(delegate)) as (runs, _):
        parents = [await runs.wait((await runs.send(thread, HELLO)).id) for thread in ("ada", "bo")]
        [spared] = await runs.list(parent=parents[1].id)
        await AgentStateSaver(own, ns).aerase_thread("ada")
    assert set(client.prefixes(ns, prefix="thread/")) == {"bo", spared.thread}


def test_a_former_owner_ends_no_run(client, saver, ns):
    former, _ = saver.claim_write_ownership("t"), saver.claim_write_ownership("t")
    run = client.runs(ns).send("t", HELLO)
    with pytest.raises(StaleWriteOwnerError):
        former.delete_thread("t")
    assert client.runs(ns).get(run.id).status == "queued"


async def test_a_turn_reads_without_a_quorum_only_before_its_nodes_and_stores_tokens_before_their_step(ns):
    sent = []

    async def record(request):
        if request.url.path.endswith(("/query", "/get")):
            sent.append("local" if "min_seq" in request.url.params else "quorum")
        elif request.url.path.endswith("/batch"):
            sent.append("batch")

    async def record_tokens(response):
        if b'"two"' in response.request.content and b'"events"' in response.request.content:
            sent.append("tokens")

    async def read(state, config):
        sent.append("node")
        await config["configurable"]["__pregel_checkpointer"].aget_tuple({"configurable": {"thread_id": "other"}})
        interrupt("sure?")

    builder = chain(says("one two", after=lambda: sent.append("said")), read)
    async with httpx2.AsyncClient(event_hooks={"request": [record], "response": [record_tokens]}) as http:
        async with serving(agentstate.AsyncClient(http=http), ns, builder) as (runs, _):
            run = await runs.wait((await runs.send("t", HELLO)).id)
            assert sent[: sent.index("said")] == ["local", "local", "batch"]
            assert sent[sent.index("said") :][:3] == ["said", "tokens", "batch"]
            assert sent[sent.index("node") + 1] == "quorum"
            sent.clear()
            await runs.answer(run.id, run.questions[0].id, True)
            assert (await runs.wait(run.id)).status == "done"
            assert sent[0] == "local" and "local" not in sent[sent.index("node") :]
            assert sent.count("quorum") == 1


@pytest.mark.parametrize("text", ["hello", "x" * 3_000, os.urandom(200_000).hex()], ids=["small", "part", "large"])
@pytest.mark.parametrize("has_router", [False, True])
async def test_runs_store_the_same_history_as_direct_calls(either, ns, text, has_router):
    builder, saver = StateGraph(MessagesState).add_node("say", says("hi")), AgentStateSaver(either, ns)
    if has_router:
        builder.add_conditional_edges(START, lambda state: "say")
    else:
        builder.add_edge(START, "say")
    async with serving(either, ns, builder) as (runs, _):
        for _ in range(3):
            assert (await runs.wait((await runs.send("t", {"messages": [text]})).id)).output == "hi"
            direct = {"configurable": {"thread_id": "direct"}}
            await builder.compile(saver).ainvoke({"messages": [text]}, direct, durability="sync")

    async def history(thread):
        def described(one):
            messages = [message.content for message in one.checkpoint["channel_values"].get("messages", [])]
            return one.metadata["step"], messages, [write[1] for write in one.pending_writes], bool(one.parent_config)

        return [described(one) async for one in saver.alist({"configurable": {"thread_id": thread}})]

    assert await history("t") == await history("direct") and len(await history("t")) == 9
    assert [one.status for one in await saver.alist_threads()] == ["idle", "idle"]
