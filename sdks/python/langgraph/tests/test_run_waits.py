"""Goal: the nodes and tools of a served graph can wait, in memory and across a suspension."""

import asyncio
import sys
import threading
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager

import agentstate
import pytest
from agentstate import current_run
from agentstate_langgraph import AgentStateSaver, run_graph
from langchain_core.messages import AIMessage
from langchain_core.runnables import RunnableParallel
from langchain_core.language_models.fake_chat_models import GenericFakeChatModel
from langchain_core.tools import tool
from langgraph.func import entrypoint, task
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.prebuilt import ToolNode
from langgraph.types import RetryPolicy, TimeoutPolicy, interrupt
from serving import HELLO, WITH_CLIENTS, approve, chain, fails_once, finish, until, working
from waiting_tools import IN_BOTH_MODES, TIMEOUT_SECONDS

ONLY_ASYNC = pytest.mark.parametrize("either", ["AsyncClient"], indirect=True)
# Before Python 3.11, an asynchronous graph passes no config to `interrupt`, `@task` or a model.
NEEDS_BLOCKING_GRAPH = sys.version_info < (3, 11)
ONLY_BLOCKING = pytest.mark.parametrize("either", ["Client"], indirect=True)
WITH_CONFIG = ONLY_BLOCKING if NEEDS_BLOCKING_GRAPH else WITH_CLIENTS


@asynccontextmanager
async def staying(either, ns, graph, stay=120, config=None):
    handler = run_graph(graph.copy({"checkpointer": AgentStateSaver(either, ns)}), config)
    async with working(either, ns, handler, suspend_after_seconds=stay, max_attempts=1) as (runs, _):
        yield runs


def parallel(*functions):
    builder = StateGraph(MessagesState)
    for at, function in enumerate(functions):
        builder.add_node(f"node{at}", lambda _, function=function: function()).add_edge(START, f"node{at}")
    return builder.compile()


def with_tools(*functions, **options):
    calls = [{"name": one.__name__, "id": one.__name__, "args": {}} for one in functions]
    tools = ToolNode([tool(description="Works.")(one) for one in functions], handle_tool_errors=True)
    builder = chain(lambda _: {"messages": [AIMessage("", tool_calls=calls)]})
    return builder.add_node("tools", tools, **options).add_edge("node0", "tools").compile()


def with_tasks(*functions):
    @entrypoint()
    def main(_):
        return [future.result() for future in [task(one)() for one in functions]]

    return main


def with_model(wait, work):
    def node(_):
        model = GenericFakeChatModel(messages=(work() or "text" for _ in range(1)))
        RunnableParallel(wait=lambda _: wait(), model=model).invoke("")

    return chain(node).compile()


def unanswered(run):
    try:
        return run.ask("approve", timeout_seconds=0.05)
    except agentstate.QuestionTimeoutError:
        return "late"


WAITS = {
    "True": lambda run: run.ask("approve", 40),
    "late": unanswered,
    "awake": lambda run: run.sleep("nap", 0.05) or "awake",
    "child": lambda run: run.call("help", "child", agent="echo"),
}


@WITH_CLIENTS
@IN_BOTH_MODES
@pytest.mark.parametrize("expected", WAITS)
async def test_a_tool_waits_without_an_error(either, ns, expected, stay):
    calls, errors = [], []

    def wait():
        calls.append("tool")
        return str(WAITS[expected](current_run()))

    policy = RetryPolicy(retry_on=lambda error: errors.append(error))
    graph = with_tools(wait, retry_policy=policy, error_handler=lambda _: errors.append("handler"))
    async with staying(either, ns, graph, stay) as runs, working(either, ns, lambda run: run.input, agent="echo"):
        run = await runs.send("t", HELLO)
        async for event in runs.events(run.id):
            if event.type == "waiting" and expected == "True":
                await runs.answer(run.id, "approve", True)
        run = await runs.get(run.id)
    assert (run.output, run.attempts, errors) == (expected, 1, [])
    assert len(calls) <= (1 if stay else 2)


SHAPES = {
    "nodes": parallel,
    "subgraph": lambda *functions: chain(parallel(*functions)).compile(),
    "tasks": with_tasks,
    "tools of one node": with_tools,
    "model of one node": with_model,
}


@WITH_CONFIG
@IN_BOTH_MODES
@pytest.mark.parametrize("shape", SHAPES)
async def test_work_finishes_beside_a_wait(either, client, ns, shape, stay):
    has_started, statuses = threading.Event(), []

    def wait():
        has_started.wait()
        current_run().ask("approve")

    def work():
        has_started.set()
        until(lambda: current_run().answers or client.runs(ns).get("run").questions)
        statuses.append(client.runs(ns).get("run").status)

    async with staying(either, ns, SHAPES[shape](wait, work), stay) as runs:
        assert (await finish(runs, id="run")).error is None
    assert statuses == ["running"] * (2 if "one node" in shape and not stay else 1)


@pytest.mark.parametrize("either", ["Client"] if NEEDS_BLOCKING_GRAPH else ["Client", "AsyncClient"], indirect=True)
@pytest.mark.parametrize("shape", ["nodes", "subgraph", "tasks"])
async def test_interrupts_are_asked_and_continue_beside_a_wait(either, ns, shape):
    answers = []

    def wait():
        current_run().ask("slow", "slow")

    def approve_twice():
        answers.append([interrupt("first"), interrupt("second")])

    async with staying(either, ns, SHAPES[shape](wait, approve_twice)) as runs:
        async for event in runs.events((await runs.send("t", HELLO, id="run")).id):
            if event.type == "waiting" and event.data["data"] != "slow":
                await runs.answer("run", event.data["id"], event.data["data"])
            if event.type == "waiting" and event.data["data"] == "second":
                await asyncio.to_thread(until, lambda: answers)
                await runs.answer("run", "slow", True)
    assert (event.data["status"], answers) == ("done", [["first", "second"]])


@WITH_CONFIG
async def test_a_replay_needs_no_call_of_a_finished_task(either, client, ns):
    def work():
        until(lambda: client.runs(ns).get("run").questions)
        current_run().once("order", lambda _: None)

    def wait_twice():
        current_run().ask("approve")
        current_run().ask("again")

    async with staying(either, ns, with_tasks(work, wait_twice), 0) as runs:
        assert (await finish(runs, id="run")).error is None


async def test_a_finished_node_is_stored_although_a_waiting_one_exhausts_max_concurrency(either, ns):
    calls = []
    graph = parallel(lambda: calls.append("first"), lambda: current_run().ask("approve") and None)
    async with staying(either, ns, graph, 0, {"max_concurrency": 1}) as runs:
        assert ((await finish(runs)).status, calls) == ("done", ["first"])


@WITH_CLIENTS
@IN_BOTH_MODES
@pytest.mark.parametrize("checkpointer", [None, False])
async def test_a_graph_in_a_tool_orders_once(either, ns, checkpointer, stay):
    orders = []

    def order(state):
        call = state["messages"][-1].content
        current_run().once(f"order/{call}", orders.append)
        assert len(orders) == 1
        current_run().ask(f"received/{call}")

    def delegate():
        chain(lambda _: {"messages": [str(uuid.uuid4())]}, order).compile(checkpointer).invoke(HELLO)

    async with staying(either, ns, with_tools(delegate), stay) as runs:
        run = await finish(runs)
    assert (run.status, len(orders)) == ("failed" if checkpointer is False and not stay else "done", 1)


@ONLY_ASYNC
@pytest.mark.parametrize("kind", ["run_timeout", "idle_timeout", "step_timeout"])
async def test_a_timeout_counts_work_but_no_wait(either, ns, kind):
    calls = []

    async def node(state):
        calls.append("before")
        with pytest.raises(agentstate.QuestionTimeoutError):
            await current_run().ask("approve", timeout_seconds=1.5 * TIMEOUT_SECONDS)
        calls.append("after")
        await asyncio.Future()

    timeout = None if kind == "step_timeout" else TimeoutPolicy(**{kind: TIMEOUT_SECONDS})
    graph = StateGraph(MessagesState).add_node(node, timeout=timeout).add_edge(START, "node").compile()
    graph.step_timeout = None if timeout else TIMEOUT_SECONDS
    async with staying(either, ns, graph) as runs:
        events = [event async for event in runs.events((await runs.send("t", HELLO)).id)]
    assert calls == ["before", "after"]
    assert "TimeoutError" in events[-1].data["error"]


@ONLY_ASYNC
async def test_plain_nodes_that_wait_leave_the_default_executor_to_others(either, ns):
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(1, "own"))

    def wait():
        current_run().ask("approve")

    # The thread of the node waits for that of the tool.
    async with staying(either, ns, chain(lambda state: with_tools(wait).invoke(state)).compile()) as runs:
        waiting = [await runs.wait((await runs.send(thread, HELLO)).id, timeout_seconds=60) for thread in "abc"]
        assert (await asyncio.to_thread(threading.current_thread)).name == "own_0"
        assert [(await approve(runs, run)).status for run in waiting] == ["done"] * 3


@ONLY_ASYNC
@pytest.mark.parametrize("stay", [120, 0])
@pytest.mark.parametrize("has_failed", [False, True])
async def test_a_thread_is_listed_as_waiting_while_a_node_asks(either, ns, stay, has_failed):
    fail = fails_once() if has_failed else lambda: None

    async def refund(_):
        fail()
        await current_run().ask("approve")

    async def statuses(**conditions):
        return [one.status for one in await saver.alist_threads(**conditions)]

    saver = AgentStateSaver(either, ns)
    handler = run_graph(chain(refund).compile(saver), {"metadata": {"user": "ada"}})
    async with working(either, ns, handler, suspend_after_seconds=stay) as (runs, _):
        run = await runs.wait((await runs.send("t", HELLO)).id)
        assert await statuses() == await statuses(status="waiting", metadata={"user": "ada"}) == ["waiting"]
        assert [match.thread.status for match in await saver.asearch_threads("hello")] == ["waiting"]
        assert await statuses(status="waiting", metadata={"user": "bob"}) == []
        assert await statuses(status="unfinished") == await statuses(status="failed") == []
        await runs.terminate(run.thread)
        assert await statuses(status="waiting") == []
