"""Goal: shared parts, streams and deletions never change a stored value. Random tests use the seed 1."""

import asyncio
import operator
from collections.abc import Sequence
from random import Random
from typing import Annotated, Any, TypedDict

import pytest
from agentstate import AsyncClient, Client, IntegrityError, NotFoundError
from agentstate_langgraph import AgentStateSaver
from langchain_core.runnables import RunnableConfig
from langgraph.channels.delta import DeltaChannel
from langgraph.checkpoint.base import BaseCheckpointSaver, empty_checkpoint
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.graph import START, StateGraph
from langgraph.types import Command, interrupt
from threads import history, interleaved, put, thread, values, written

LINES = [Random(line).randbytes(1_000) for line in range(100)]


def grow(saver: AgentStateSaver, steps: int) -> RunnableConfig:
    config = thread()
    for count in range(1, steps + 1):
        config = put(saver, config, lines=LINES[:count])
    return config


def test_a_growing_list_is_not_stored_again(saver: AgentStateSaver, client: Client, ns: str) -> None:
    config = grow(saver, 80)
    for count in range(81, 101):
        config = put(AgentStateSaver(client, ns), config, lines=LINES[:count])
    # Full copies would take 5 MB.
    assert client.namespaces(prefix=ns).all()[0].bytes < 900_000
    saver.prune(["t"])
    assert client.count(ns) < 16
    client.delete_matching(ns, {"type": "langgraph.bundle"})
    assert values(saver, thread()) == {"lines": LINES}


def test_random_edits_on_branches(saver: AgentStateSaver) -> None:
    random = Random(1)
    versions = [(put(saver, thread(), data=b""), b"")]
    for _ in range(120):
        parent, data = versions[-1] if random.random() < 0.9 else random.choice(versions)
        at = len(data) if random.random() < 0.8 else random.randint(0, len(data))
        data = data[:at] + random.randbytes(random.choice([0, 1, 300, 5_000])) + data[at + random.choice([0, 1, 900]) :]
        versions.append((put(saver, parent, data=data), data))
    assert [one.checkpoint["channel_values"]["data"] for one in saver.list(thread())][::-1] == [
        data for _, data in versions
    ]


async def test_large_values_use_streams(either: Client | AsyncClient, client: Client, ns: str) -> None:
    saver = AgentStateSaver(either, ns)
    large = Random(1).randbytes(2_200_000)

    def check() -> None:
        saver.put_writes(put(saver, put(saver, thread(), a=large[:300_000]), b=large), [("b", large)], "task")
        saver.copy_thread("t", "copy")
        markers = client.list(ns, prefix="thread/t/x/").all()
        saver.prune(["t"])
        assert (len(markers), client.count(ns, {"prefix": "thread/t/x/"})) == (3, 2)
        saver.delete_thread("t")
        assert client.count(ns, {"prefix": "thread/t/"}) == 0
        for marker in markers:
            with pytest.raises(NotFoundError):
                client.stream(ns, marker.id.split("/")[-1]).head()
        assert (values(saver, thread("copy")), written(saver, thread("copy"))) == ({"b": large}, [large])

    await asyncio.to_thread(check)


async def test_an_async_client_does_not_block_its_loop(ns: str) -> None:
    async with AsyncClient() as client:
        with pytest.raises(RuntimeError, match="use the async method"):
            AgentStateSaver(client, ns).get_tuple(thread())


def test_a_missing_id_selects_no_thread(saver: AgentStateSaver) -> None:
    for name in ("None", "a"):
        put(saver, thread(name), by=name)
    missing: Any = None
    assert list(saver.list({"configurable": {"thread_id": missing}})) == []
    assert list(saver.list(None, filter={"user": missing})) == []
    for delete in (
        lambda: saver.delete_thread(missing),
        lambda: saver.prune(["a", missing], strategy="delete"),
        lambda: saver.prune("abc", strategy="delete"),
        lambda: saver.delete_for_runs([missing]),
    ):
        with pytest.raises(ValueError, match="None"):
            delete()
    assert len(list(saver.list(None))) == 2


def test_half_a_character_in_a_thread_id_is_named(saver: AgentStateSaver) -> None:
    with pytest.raises(ValueError, match="half of a character"):
        put(saver, thread("cut \ud83c"))


def test_odd_names_stay_apart(saver: AgentStateSaver) -> None:
    names = ["a", "a/c", "a%2Fc", "a!", "..", "", "\0\n", "😀" * 999, "😀" * 999 + "b", "x" * 100]
    for name in names:
        put(
            saver.claim_write_ownership(name), {"configurable": {"thread_id": name, "checkpoint_ns": name}}, **{name: 1}
        )
    for name in names:
        [found] = saver.list({"configurable": {"thread_id": name}})
        assert values(saver, found.config) == {name: 1}
        saver.delete_thread(name)


def test_writes_before_their_checkpoint_and_repeated_writes(saver: AgentStateSaver) -> None:
    first, checkpoint = put(saver, thread()), empty_checkpoint()
    config: RunnableConfig = {"configurable": {"thread_id": "t", "checkpoint_id": checkpoint["id"]}}
    for number in [1, 2, 3, 4, 1, 2]:
        saver.put_writes(config, [("a", number), ("__resume__", -number)], "task")
    assert written(saver, thread()) == []
    saver.put(first, checkpoint, {}, {})
    saver.copy_thread("t", "copy")
    assert written(saver, thread()) == written(saver, thread("copy")) == [-2, 1]


def test_a_child_of_a_deleted_checkpoint_is_complete(saver: AgentStateSaver) -> None:
    parent = grow(saver, 3)
    saver.delete_thread("t")
    assert values(saver, put(saver, parent, lines=LINES[:4])) == {"lines": LINES[:4]}


def test_a_missing_part_is_reported(saver: AgentStateSaver, client: Client, ns: str) -> None:
    grow(saver, 9)
    for type in ("langgraph.value", "langgraph.bundle"):
        client.delete_matching(ns, {"type": type})
    with pytest.raises(IntegrityError, match="is missing"):
        saver.get_tuple(thread())


def test_puts_during_a_prune(saver: AgentStateSaver, client: Client, ns: str) -> None:
    configs = [grow(saver, 39)]
    interleaved(ns, lambda _: configs.append(put(saver, configs[-1], lines=LINES[: 39 + len(configs)]))).prune(["t"])
    client.delete_matching(ns, {"type": "langgraph.bundle"})
    assert len(history(saver)) <= len(configs)
    assert values(saver, thread()) == {"lines": LINES[: 38 + len(configs)]}


def test_prunes_during_a_put_of_several_requests(saver: AgentStateSaver, ns: str) -> None:
    many = {f"c{at}": Random(at).randbytes(200_000 if at < 6 else 20) for at in range(200)}
    put(interleaved(ns, lambda _: saver.prune(["t"])), grow(saver, 2), **many)
    assert values(saver, thread()) == many


def test_a_deletion_during_a_read(saver: AgentStateSaver, ns: str) -> None:
    put(saver, thread(), too_large_for_bundles=Random(1).randbytes(200_000))
    reader = interleaved(ns, lambda request: saver.delete_thread("t") if request.url.path.endswith("/get") else None)
    assert reader.get_tuple(thread()) is None


def extend(state: list[str], writes: Sequence[list[str]]) -> list[str]:
    return sum(writes, state)


class State(TypedDict, total=False):
    plain: Annotated[list[str], operator.add]
    delta: Annotated[list[str], DeltaChannel(extend, snapshot_frequency=5)]
    topic: str


def graph_on(saver: BaseCheckpointSaver[Any]) -> Any:
    def approve(state: State) -> State:
        return {"topic": interrupt("first?") + interrupt("second?")}

    def note(state: State) -> State:
        return {"plain": ["note" * 100], "delta": ["note"]}

    inner = StateGraph(State).add_node(approve).add_edge(START, "approve").compile()
    graph = StateGraph(State).add_node("inner", inner).add_node(note)
    return graph.add_edge(START, "inner").add_edge(START, "note").compile(saver)


@pytest.mark.parametrize("durability", ["sync", "async", "exit"])
def test_a_graph_behaves_as_in_memory(saver: AgentStateSaver, durability: str) -> None:
    def states(graph: Any) -> list[object]:
        for turn in "abc":
            for input in [{"plain": [turn], "delta": [turn]}, Command(resume=turn), Command(resume="!")]:
                graph.invoke(input, thread(), durability=durability)
        past = list(graph.get_state_history(thread()))
        graph.update_state(past[1].config, {"plain": ["fork"], "delta": ["fork"]}, "note")
        graph.invoke({"delta": ["end"]}, thread(), durability=durability)
        return [(state.values, state.next) for state in graph.get_state_history(thread())]

    graph = graph_on(saver)
    assert states(graph) == states(graph_on(InMemorySaver()))
    before, count = graph.get_state(thread()).values, len(history(saver))
    saver.prune(["t"])
    assert graph.get_state(thread()).values == before
    assert len(history(saver)) < count
