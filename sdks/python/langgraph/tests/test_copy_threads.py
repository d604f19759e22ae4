"""Goal: a copied thread continues as if it had never moved.

Method: run one graph with a subgraph, interrupts, branches and a delta channel. Move it between real savers after each
stage, and compare with a run that stays in memory.
"""

import operator
import os
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack
from itertools import permutations
from pathlib import Path
from typing import Annotated, Any, TypedDict
from uuid import uuid4

import psycopg
import pytest
from agentstate import Client
from agentstate_langgraph import AgentStateSaver, CopyError, acopy_threads, copy_threads
from langgraph.channels import DeltaChannel
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.checkpoint.postgres import PostgresSaver
from langgraph.checkpoint.postgres.aio import AsyncPostgresSaver
from langgraph.checkpoint.sqlite import SqliteSaver
from langgraph.checkpoint.sqlite.aio import AsyncSqliteSaver
from langgraph.graph import START, StateGraph
from langgraph.types import Command, interrupt
from postgres import PG_CTL, postgres
from threads import put, thread, values

pytestmark = pytest.mark.skipif(PG_CTL is None, reason="PostgreSQL is not installed (Debian: postgresql)")

CONFIG: Any = {"configurable": {"thread_id": "order/7 é"}}
Open = Callable[[str], Any]


@pytest.fixture(scope="module")
def server() -> Iterator[str]:
    with postgres() as address:
        yield address


def database(server: str) -> str:
    name = f"d{uuid4().hex}"
    with psycopg.connect(server, autocommit=True) as connection:
        connection.execute(f"CREATE SCHEMA {name}")
    return f"{server} options=-csearch_path={name}"


@pytest.fixture
def empty(server: str, client: Client) -> Iterator[Open]:
    with ExitStack() as stack:

        def open(kind: str) -> Any:
            if kind == "postgres":
                saver = stack.enter_context(PostgresSaver.from_conn_string(database(server)))
                saver.setup()
                return saver
            if kind == "sqlite":
                return stack.enter_context(SqliteSaver.from_conn_string(":memory:"))
            return InMemorySaver() if kind == "memory" else AgentStateSaver(client, str(uuid4()))

        yield open


def extend(state: list[str], writes: Sequence[list[str]]) -> list[str]:
    return [*state, *(one for write in writes for one in write)]


class State(TypedDict, total=False):
    plain: Annotated[list[str], operator.add]
    delta: Annotated[list[str], DeltaChannel(extend, snapshot_frequency=3)]
    answer: list[str]


class Inner(TypedDict, total=False):
    answer: list[str]


def graph_on(saver: Any, calls: list[str] | None = None) -> Any:
    def worker(name: str) -> Any:
        def work(state: State) -> State:
            (calls if calls is not None else []).append(name)
            return {"plain": [name], "delta": [name]}

        return work

    inner = StateGraph(Inner).add_node("ask", lambda _: {"answer": [interrupt("first?"), interrupt("second?")]})
    builder = StateGraph(State).add_node("inner", inner.add_edge(START, "ask").compile()).add_edge(START, "inner")
    for name in "abcz":
        builder.add_node(name, worker(name)).add_edge(START, name)
    builder.add_node("note", lambda state: {"plain": state["answer"], "delta": state["answer"]})
    return builder.add_edge("inner", "note").compile(saver)


def branch(graph: Any) -> None:
    root = graph.get_state(CONFIG).config
    for name in ("left", "right"):
        graph.update_state(root, {"plain": [name], "delta": [name]}, as_node="note")


STAGES: list[Callable[[Any], object]] = [
    lambda graph: graph.invoke({"plain": ["one"], "delta": ["one"]}, CONFIG),
    lambda graph: graph.invoke(Command(resume="A"), CONFIG),
    lambda graph: graph.invoke(Command(resume="B"), CONFIG),
    branch,
    lambda graph: graph.invoke({"plain": ["two"]}, CONFIG),
    lambda graph: graph.invoke(Command(resume="C"), CONFIG),
    lambda graph: graph.invoke(Command(resume="D"), CONFIG),
]


def records(saver: Any) -> dict[str, object]:
    return {one.checkpoint["id"]: (one.checkpoint["ts"], one.metadata, one.parent_config) for one in saver.list(None)}


def history(saver: Any) -> list[object]:
    states = graph_on(saver).get_state_history(CONFIG)
    return [(one.values, one.next, one.metadata["step"], [ask.value for ask in one.interrupts]) for one in states]


@pytest.mark.parametrize(
    "kinds", [pair for pair in permutations(["agentstate", "postgres", "sqlite", "memory"], 2) if "agentstate" in pair]
)
@pytest.mark.parametrize("moves", [range(7), [3, 5]], ids=["after each stage", "with branches"])
def test_a_thread_continues_after_each_move(empty: Open, kinds: tuple[str, str], moves: Sequence[int]) -> None:
    stayed, saver, count = InMemorySaver(), empty(kinds[0]), 0
    calls: list[str] = []
    for at, stage in enumerate(STAGES):
        stage(graph_on(stayed))
        stage(graph_on(saver, calls))
        if at in moves:
            count += 1
            source, saver = saver, empty(kinds[count % 2])
            copied = copy_threads(source, saver)
            originals = list(source.list(None))
            assert copied == (1, len(originals), sum(len(one.pending_writes) for one in originals))
            assert records(saver) == records(source)
    assert history(saver) == history(stayed)
    assert sorted(calls) == sorted("abcz" * 2)


@pytest.mark.parametrize("kinds", [("postgres", "agentstate"), ("sqlite", "agentstate"), ("agentstate", "postgres")])
def test_a_thread_returns_to_its_old_database(empty: Open, kinds: tuple[str, str]) -> None:
    stayed, savers = InMemorySaver(), list(map(empty, kinds))
    for stage in STAGES:
        stage(graph_on(stayed))
        stage(graph_on(savers[0]))
        copy_threads(*savers)
        savers.reverse()
    assert history(savers[0]) == history(savers[1]) == history(stayed)


@pytest.mark.parametrize("kinds", [("postgres", "agentstate"), ("agentstate", "postgres")])
def test_an_interrupted_copy_is_repeated_and_keeps_later_work(empty: Open, kinds: tuple[str, str]) -> None:
    source, target = map(empty, kinds)
    STAGES[0](graph_on(source))
    for id in ("order", "order/7", "z"):
        config = thread(id)
        for step in range(35):
            config = put(source, config, **{f"c{step}": [id, step]})

    def stop(count: Any) -> None:
        if count.checkpoints > 40:
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        copy_threads(source, target, progress=stop)
    copied = copy_threads(source, target)
    assert copied[:2] == (4, len(list(source.list(None)))) == (4, len(list(target.list(None))))
    STAGES[1](graph_on(target))
    assert copy_threads(source, target) == copied
    assert STAGES[2](graph_on(target))["answer"] == ["A", "B"]  # type: ignore[index]


def test_large_values_and_values_that_differ_from_themselves(empty: Open) -> None:
    source, target = empty("sqlite"), empty("agentstate")
    large = b"".join(uuid4().bytes for _ in range(80_000))
    put(source, put(source, thread(), large=large, odd=[float("nan")]), large=large + b"!")
    assert copy_threads(source, target, thread_ids=["t"]) == (1, 2, 0)
    assert values(target, thread()) == {"large": large + b"!"}


def test_a_different_checkpoint_and_a_missing_thread_are_reported(empty: Open) -> None:
    source, target = empty("sqlite"), empty("agentstate")
    checkpoint = source.get(put(source, thread(), text="source"))
    target.put(thread(), {**checkpoint, "channel_values": {"text": "target"}}, {}, {"text": 1})
    with pytest.raises(CopyError, match="another value of 'text'"):
        copy_threads(source, target)
    with pytest.raises(CopyError, match="no thread 'typo'"):
        copy_threads(source, target, thread_ids=["typo"])


def test_a_first_version_fits_into_a_thread_with_strings(empty: Open) -> None:
    saver = empty("agentstate")
    text, first = saver.get_next_version(InMemorySaver().get_next_version(None, None)), saver.get_next_version(None)
    assert max(first, text) == max(text, first) == text
    checkpoint = saver.get(put(saver, thread()))
    saver.put(thread(), {**checkpoint, "channel_versions": {"a": text, "b": first}}, {}, {})
    assert saver.get(thread())["channel_versions"] == {"a": text, "b": f"{1:032}"}
    assert (first, saver.get_next_version(7)) == (1, 8)


async def test_asynchronous_savers_and_a_url(server: str, client: Client, ns: str, tmp_path: Path) -> None:
    async with (
        AsyncSqliteSaver.from_conn_string(str(tmp_path / "db")) as first,
        AgentStateSaver.from_conn_string(os.environ["AGENTSTATE_ENDPOINT"], namespace=ns) as second,
        AsyncPostgresSaver.from_conn_string(database(server)) as third,
    ):
        await second.setup()
        await graph_on(first).ainvoke({"plain": []}, CONFIG)
        with pytest.raises(RuntimeError, match="await acopy_threads"):
            copy_threads(first, second)
        await acopy_threads(first, second)
        await graph_on(second).ainvoke(Command(resume="A"), CONFIG)
        await acopy_threads(second, third)
        assert (await graph_on(third).ainvoke(Command(resume="B"), CONFIG))["answer"] == ["A", "B"]
        await acopy_threads(third, second)
    assert graph_on(AgentStateSaver(client, ns)).get_state(CONFIG).values["answer"] == ["A", "B"]
