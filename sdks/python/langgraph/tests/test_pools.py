"""Goal: one graph serves the tenants of a pool, and mixes none of their data. Method: they use the same ids."""

import asyncio
import operator
import os
from concurrent.futures import Future, ThreadPoolExecutor
from contextvars import Context, copy_context
from typing import Annotated, TypedDict

import pytest
from agentstate import (
    ApiError,
    AsyncClient,
    ConfigurationError,
    ConflictError,
    FenceStaleError,
    NotFoundError,
    RunFailed,
    current_run,
)
from agentstate_langgraph import AgentStateSaver, AgentStateStore, StaleWriteOwnerError, run_graph
from langchain_core.runnables import RunnableLambda
from langgraph.cache.memory import InMemoryCache
from langgraph.graph import START, StateGraph
from langgraph.store.base import BaseStore
from langgraph.types import CachePolicy
from pools import Pool
from threads import put, thread


class State(TypedDict):
    said: Annotated[list[str], operator.add]
    remembered: list[str]
    cached: str


def graph_of(saver, store):
    def remember(state: State, store: BaseStore):
        # This thread lacks the context of the run.
        with ThreadPoolExecutor(1) as executor:
            executor.submit(store.put, ("notes",), state["said"][-1], {}).result()
        return {"remembered": [item.key for item in store.search(("notes",))]}

    def look_up(state: State):
        return {"cached": current_run().namespace[-1]}

    inner = StateGraph(State).add_node(look_up, cache_policy=CachePolicy(key_func=lambda state: "same"))
    subgraph = inner.add_edge(START, "look_up").compile(cache=InMemoryCache())
    builder = (
        StateGraph(State)
        .add_node(remember)
        .add_node("inner", lambda state: {"cached": subgraph.invoke(state)["cached"]})
    )
    return builder.add_edge(START, "remember").add_edge("remember", "inner").compile(checkpointer=saver, store=store)


async def test_checkpoints_memories_and_cache_entries_stay_with_their_tenant(either, client):
    pool = Pool()
    saver, store = AgentStateSaver(either, pool.pattern), AgentStateStore(either, pool.pattern)
    async with pool.serving(either, run_graph(graph_of(saver, store))):
        outputs = await pool.outputs(lambda text: {"said": [text]})
    for tenant, output in zip("ab", outputs, strict=True):
        said = [f"{tenant}1", f"{tenant}2"]
        assert output == {"said": said, "remembered": said, "cached": tenant}
        assert [item.key for item in AgentStateStore(client, pool.prefix + tenant).search(("notes",))] == said
    with pytest.raises(ConfigurationError, match="outside a run, create one with a tenant's namespace"):
        await saver.aget_tuple({"configurable": {"thread_id": "chat"}})


@pytest.mark.parametrize(
    ("of_saver", "of_store", "is_shared", "error"),
    [
        ("fixed", "*", False, "the checkpointer uses the namespace"),
        ("fixed", "*", True, "the checkpointer uses the namespace"),
        ("*", "fixed", False, "the store uses the namespace"),
        ("*", "b*", False, "use a pattern that matches all runs"),
        ("*", "fixed", True, None),
    ],
)
async def test_only_a_shared_store_can_have_another_namespace(client, of_saver, of_store, is_shared, error):
    pool = Pool()
    saver = AgentStateSaver(client, pool.prefix + of_saver, shared=is_shared)
    store = AgentStateStore(client, pool.prefix + of_store, shared=is_shared)
    async with pool.serving(client, run_graph(graph_of(saver, store))):
        run = await pool.turn("a", {"said": ["hello"]})
    assert error in run.error if error else run.status == "done"
    assert client.count(pool.prefix + "fixed") == (0 if error else 1)


async def test_a_node_that_outlasts_the_removal_of_its_tenant_stores_no_memory(client):
    pool, outcome = Pool(), Future()
    tenant = pool.prefix + "a"

    def late(state: State, store: BaseStore):
        client.remove_namespace(tenant, wait=True)
        try:
            outcome.set_result(store.put(("notes",), "late", {}))
        except ApiError as error:
            outcome.set_result(error.status)

    saver, store = AgentStateSaver(client, pool.pattern), AgentStateStore(client, pool.pattern)
    graph = StateGraph(State).add_node(late).add_edge(START, "late").compile(checkpointer=saver, store=store)
    async with pool.serving(client, run_graph(graph)):
        client.runs(tenant).send("chat", {"said": []})
        assert await asyncio.wrap_future(outcome) == 409
    assert client.count(tenant) == 0


@pytest.mark.parametrize("is_bound", [False, True])
async def test_behind_a_shared_task_the_store_writes_to_no_other_tenant(client, is_bound):
    pool, contexts = Pool(), []
    saver, store = AgentStateSaver(client, pool.pattern), AgentStateStore(client, pool.pattern)

    def save(state: State):
        used = store.for_run(current_run()) if is_bound else store
        # A task that the first run has started keeps the context of that run.
        contexts.append(copy_context())
        contexts[0].run(used.put, ("notes",), state["said"][-1], {})

    graph = StateGraph(State).add_node(save).add_edge(START, "save").compile(checkpointer=saver, store=store)
    async with pool.serving(client, run_graph(graph)):
        runs = [await pool.turn(tenant, {"said": [tenant]}) for tenant in "ab"]
    for tenant, run in zip("ab", runs, strict=True):
        keys = [item.key for item in AgentStateStore(client, pool.prefix + tenant).search(("notes",))]
        assert keys == [tenant] * is_bound
        assert run.status == "done" if is_bound else "for_run" in run.error


async def test_the_cache_of_a_graph_that_a_node_creates_separates_tenants(either):
    pool, cache = Pool(), InMemoryCache()

    def look_up(state: State):
        return {"cached": current_run().namespace[-1]}

    def create():
        builder = StateGraph(State).add_node(look_up, cache_policy=CachePolicy(key_func=lambda state: "same"))
        return builder.add_edge(START, "look_up").compile(cache=cache)

    async def asynchronous(state: State):
        return await create().ainvoke(state)

    inner = RunnableLambda(lambda state: create().invoke(state), asynchronous)
    builder = StateGraph(State).add_node("inner", inner).add_edge(START, "inner")
    async with pool.serving(either, run_graph(builder.compile(AgentStateSaver(either, pool.pattern)))):
        assert [(await pool.turn(tenant, {"said": []})).output["cached"] for tenant in "ab"] == ["a", "b"]


async def test_behind_a_shared_task_a_graph_stores_its_checkpoints_in_its_own_tenant(client):
    pool = Pool()
    saver = AgentStateSaver(client, pool.pattern)
    builder = StateGraph(State).add_node("idle", lambda state: {}).add_edge(START, "idle")

    async def handle(run):
        graph = builder.compile(saver.for_run(run) if run.input else saver)
        return (await graph.ainvoke({"said": [run.input]}, {"configurable": {"thread_id": "own"}}))["said"]

    async with AsyncClient() as worker, pool.serving(worker, pool.behind_shared_task(handle)):
        assert await pool.outputs() == [["a1", "a2"], ["b1", "b2"]]
        assert "for_run(run)" in (await pool.turn("b", "")).error


def graph_with(node, client, pool):
    builder = StateGraph(State).add_node("work", node).add_edge(START, "work")
    return builder.compile(AgentStateSaver(client, pool.pattern), store=AgentStateStore(client, pool.pattern))


def end_tenancy(client, tenant, how):
    if how == "removal":
        client.remove_namespace(tenant, wait=True)
    else:
        client.rewind(tenant, at_seq=client.put(tenant, {"id": "mark", "body": 1}).commit_seq)


@pytest.mark.parametrize("how", ["removal", "rewind"])
@pytest.mark.parametrize("ending", ["*", "a"])
async def test_a_bound_store_writes_after_its_run_until_its_tenancy_ends(client, ending, how):
    pool, stores = Pool(), []
    store = AgentStateStore(client, pool.prefix + ending)
    async with pool.serving(client, lambda run: stores.append(store.for_run(run))):
        await pool.turn("a", None)
    stores[0].put(("notes",), "late", {})
    end_tenancy(client, pool.prefix + "a", how)
    with pytest.raises(FenceStaleError):
        stores[0].put(("notes",), "later", {})


@pytest.mark.parametrize("kind", ["bound", "named"])
async def test_the_checkpointer_of_an_own_handler_does_not_revive_a_removed_tenant(client, kind):
    pool, outcome = Pool(), Future()

    def handle(run):
        saver = AgentStateSaver(client, run.namespace)
        if kind == "bound":
            saver = AgentStateSaver(client, pool.pattern).for_run(run)
        config = put(saver, thread())
        client.remove_namespace(run.namespace, wait=True)
        with ThreadPoolExecutor(1) as executor:
            outcome.set_result(executor.submit(put, saver, config).exception())

    async with pool.serving(client, handle):
        client.runs(pool.prefix + "a").send("chat", None)
        # A renewal of the lease during the removal has the other error.
        assert isinstance(await asyncio.wrap_future(outcome), (StaleWriteOwnerError, ConflictError))
    assert client.count(pool.prefix + "a") == 0


async def test_a_kept_store_serves_only_its_own_tenant(client):
    pool, stores = Pool(), []

    def recall(state: State, store: BaseStore):
        stores.append(store)
        return {"remembered": [item.key for item in stores[0].search(("notes",))]}

    async with pool.serving(client, run_graph(graph_with(recall, client, pool))):
        assert [(await pool.turn("a", {"said": []})).status for _ in range(2)] == ["done", "done"]
        assert "get the store again in each run" in (await pool.turn("b", {"said": []})).error


async def test_a_kept_store_is_refused_in_a_thread_that_has_only_the_config_of_another_tenant(client):
    pool, stores = Pool(), []

    def reflect(state: State, config, store: BaseStore):
        stores.append(store)
        Context().run(RunnableLambda(lambda key: stores[0].put(("notes",), key, {})).invoke, state["said"][-1], config)

    async with pool.serving(client, run_graph(graph_with(reflect, client, pool))):
        assert [(await pool.turn("a", {"said": [key]})).status for key in ("a1", "a2")] == ["done", "done"]
        assert "get the store again in each run" in (await pool.turn("b", {"said": ["b1"]})).error


async def test_only_a_store_that_a_run_has_created_works_in_the_context_of_another_tenant(client):
    pool, contexts = Pool(), []
    fixed = AgentStateStore(client, pool.prefix + "b")

    def handle(run):
        contexts.append(copy_context())
        store = fixed if run.input == "fixed" else AgentStateStore(client, run.namespace)
        contexts[0].run(store.put, ("notes",), run.input, {})

    async with pool.serving(client, handle):
        assert [(await pool.turn(tenant, "own")).status for tenant in "ab"] == ["done", "done"]
        assert "the store uses the namespace" in (await pool.turn("b", "fixed")).error


@pytest.mark.parametrize("is_bound", [False, True])
async def test_a_cache_takes_the_tenant_from_the_config_and_forgets_a_removed_one(client, is_bound):
    pool = Pool()
    inner = StateGraph(State).add_node(
        "look_up", lambda state: {"cached": state["said"][-1]}, cache_policy=CachePolicy(key_func=lambda state: "same")
    )
    cached = inner.add_edge(START, "look_up").compile(cache=InMemoryCache())

    def research(state: State, config):
        graph, given = (cached.with_config(config), None) if is_bound else (cached, config)
        return {"cached": Context().run(graph.invoke, state, given)["cached"]}

    async def output(tenant, text):
        return (await pool.turn(tenant, {"said": [text]})).output["cached"]

    async with pool.serving(client, run_graph(graph_with(research, client, pool))):
        assert [await output("a", "a1"), await output("b", "b1"), await output("a", "a2")] == ["a1", "b1", "a1"]
        end_tenancy(client, pool.prefix + "a", "removal")
        assert await output("a", "a3") == "a3"


@pytest.mark.parametrize("how", ["removal", "rewind"])
async def test_the_bound_store_of_a_worker_of_one_namespace_writes_until_its_tenancy_ends(client, how):
    pool, stores = Pool(), []
    store = AgentStateStore(client, pool.prefix + "a")
    async with pool.serving(client, lambda run: stores.append(store.for_run(run)), only="a"):
        await pool.turn("a", None)
    stores[0].put(("notes",), "late", {})
    end_tenancy(client, pool.prefix + "a", how)
    with pytest.raises(FenceStaleError):
        stores[0].put(("notes",), "later", {})
    store.put(("notes",), "outside runs", {})


async def test_a_worker_of_one_namespace_does_not_fence_a_store_that_may_be_in_another_cluster(client):
    pool, kept = Pool(), []
    elsewhere = os.environ["AGENTSTATE_ENDPOINT"].replace("127.0.0.1", "localhost")
    store = AgentStateStore(elsewhere, pool.prefix + "a")
    async with pool.serving(client, lambda run: kept.append((store.for_run(run), copy_context())), only="a"):
        await pool.turn("a", None)
    end_tenancy(client, pool.prefix + "a", "rewind")
    [(bound, context)] = kept
    bound.put(("notes",), "bound", {})
    context.run(store.put, ("notes",), "in its context", {})
    assert len(store.search(("notes",))) == 2


async def test_a_task_of_a_worker_of_one_namespace_is_refused_from_a_removal_until_the_next_run(either, client):
    pool, contexts = Pool(), []
    tenant = pool.prefix + "a"
    own = AgentStateStore(either, tenant)

    def keep(state: State, store: BaseStore):
        assert store is own
        contexts.append(copy_context())

    def late_put():
        return contexts[0].run(asyncio.ensure_future, own.aput(("notes",), "late", {}))

    builder = StateGraph(State).add_node(keep).add_edge(START, "keep")
    async with pool.serving(either, run_graph(builder.compile(AgentStateSaver(either, tenant), store=own)), only="a"):
        assert (await pool.turn("a", {"said": []})).status == "done"
        await late_put()
        end_tenancy(client, tenant, "removal")
        with pytest.raises(FenceStaleError):
            await late_put()
        await pool.turn("a", {"said": []})
        await late_put()


async def test_the_cache_of_a_worker_of_one_namespace_serves_all_callers_until_a_rewind(client):
    pool = Pool()
    builder = StateGraph(State).add_node(
        "look_up", lambda state: {"cached": state["said"][-1]}, cache_policy=CachePolicy(key_func=lambda state: "same")
    )
    saver = AgentStateSaver(client, pool.prefix + "a")
    graph = builder.add_edge(START, "look_up").compile(saver, cache=InMemoryCache())

    async def output(text):
        return (await pool.turn("a", {"said": [text]})).output["cached"]

    graph.invoke({"said": ["outside"]}, thread())
    async with pool.serving(client, run_graph(graph), only="a"):
        assert await output("a1") == "outside"
        end_tenancy(client, pool.prefix + "a", "rewind")
        assert [await output("a2"), await output("a3")] == ["a2", "a2"]


async def test_after_its_run_a_store_works_in_the_task_of_an_earlier_run_but_not_of_a_later_one(client):
    pool, kept = Pool(), {}

    def keep(state: State, store: BaseStore):
        kept[state["said"][-1]] = store, copy_context()

    async with pool.serving(client, run_graph(graph_with(keep, client, pool))):
        for tenant in "abc":
            await pool.turn(tenant, {"said": [tenant]})
    (_, earlier), (store, _), (_, later) = kept.values()
    earlier.run(store.put, ("notes",), "b", {})
    with pytest.raises(RunFailed, match="get the store again in each run"):
        later.run(store.put, ("notes",), "c", {})
    assert [item.key for item in AgentStateStore(client, pool.prefix + "b").search(("notes",))] == ["b"]


async def test_an_indexed_store_does_not_restore_the_settings_of_a_removed_tenant(client):
    pool, stores = Pool(), []
    index = {"dims": 2, "embed": lambda texts: [[1.0, 0.0] for _ in texts]}
    store = AgentStateStore(client, pool.pattern, index=index)
    async with pool.serving(client, lambda run: stores.append(store.for_run(run))):
        for tenant in "ab":
            await pool.turn(tenant, None)
    end_tenancy(client, pool.prefix + "a", "removal")
    with pytest.raises(FenceStaleError):
        stores[0].put(("notes",), "late", {"text": "tea"})
    assert stores[0].search(("notes",), query="tea") == []
    stores[1].put(("notes",), "late", {"text": "tea"})
    with pytest.raises(NotFoundError):
        client.get_settings(pool.prefix + "a")
    assert client.get_settings(pool.prefix + "b")
