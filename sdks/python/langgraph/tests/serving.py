"""Small graphs, and workers of either client that serve them."""

import asyncio
import os
import threading
from contextlib import asynccontextmanager
from contextvars import Context

import agentstate
import pytest
from agentstate_langgraph import AgentStateSaver, run_graph
from langchain_core.language_models.fake_chat_models import GenericFakeChatModel
from langchain_core.runnables import RunnableLambda
from langgraph.graph import START, MessagesState, StateGraph

IS_FULL = bool(os.environ.get("FULL_MATRIX"))
THREAD = {"configurable": {"thread_id": "t"}}
HELLO = {"messages": [{"role": "user", "content": "hello"}]}
# The workers of `Client` start and stop slowly, so only FULL_MATRIX=1 repeats these tests with it.
WITH_CLIENTS = pytest.mark.parametrize("either", ["AsyncClient", "Client"][: 1 + IS_FULL], indirect=True)


def says(text, before=lambda: None, after=lambda: None):
    """Returns a node whose model streams a text."""

    def model():
        before()
        return GenericFakeChatModel(messages=iter([text]))

    def update(message):
        after()
        return {"messages": [message]}

    async def asynchronous(state, config):
        return update(await model().ainvoke("", config))

    return RunnableLambda(lambda state, config: update(model().invoke("", config)), asynchronous)


def fails_once():
    errors = [RuntimeError("scripted")]

    def fail():
        if errors:
            raise errors.pop()

    return fail


def chain(*nodes, schema=MessagesState, **options):
    named = [(f"node{at}", node) for at, node in enumerate(nodes)]
    return StateGraph(schema, **options).add_sequence(named).add_edge(START, "node0")


async def release(run):
    if released := run.lease.release():
        await released


def until(condition):
    while not condition():
        threading.Event().wait(0.002)


@asynccontextmanager
async def working(either, ns, handler, is_graceful=False, **options):
    """Yields the runs, and a function for any thread that stops the worker and starts another."""
    serve, loop, workers = either.runs(ns).serve, asyncio.get_running_loop(), []
    options = {"retry_delay": 0.001, "on_error": lambda *_: None, **options}

    def start():
        if isinstance(either, agentstate.AsyncClient):
            task = asyncio.create_task(serve(handler, **options))
            return workers.append((task, task.cancel))
        stop = threading.Event()
        workers.append((asyncio.create_task(asyncio.to_thread(serve, handler, stop=stop, **options)), stop.set))

    def replace(worker):
        if worker is workers[-1]:
            worker[1]()
            start()

    start()
    try:
        async with agentstate.AsyncClient() as client:
            # A worker that a node starts must not inherit the node's config.
            yield client.runs(ns), lambda: loop.call_soon_threadsafe(replace, workers[-1], context=Context())
    finally:
        workers[-1][1]()
        if isinstance(either, agentstate.AsyncClient) and not is_graceful:
            # A second cancellation skips the half second that a worker gives its last claim.
            loop.call_later(0.01, workers[-1][1])
        await asyncio.wait([task for task, _ in workers])


@asynccontextmanager
async def serving(either, ns, builder, *config, is_graceful=False, **options):
    graph = builder.compile(AgentStateSaver(either, ns))

    async def history():
        return (await graph.aget_state(THREAD)).values["messages"]

    async with working(either, ns, run_graph(graph, *config, **options), is_graceful) as (runs, _):
        yield runs, history


async def finish(runs, input=HELLO, **options):
    """Sends a run, approves its questions, and returns it at its end."""
    return await approve(runs, await runs.send("t", input, **options))


async def approve(runs, run):
    while (run := await runs.wait(run.id)).status == "waiting":
        for question in run.questions:
            await runs.answer(run.id, question.id, True)
    return run


async def text_of(runs, run):
    events = [event async for event in runs.events(run.id)]
    assert events[-1].data["error"] is None
    return "".join(event.data for event in agentstate.valid_output(events))
