"""Goal: lists and searches show what real runs did, and nothing if the serializer encrypts."""

from datetime import datetime
from functools import reduce
from typing import Annotated, TypedDict

import pytest
from agentstate import AsyncClient, Client
from agentstate_langgraph import AgentStateSaver
from langchain_core.messages import HumanMessage, RemoveMessage
from langgraph.channels import DeltaChannel
from langgraph.checkpoint.serde.encrypted import EncryptedSerializer
from langgraph.graph import START, MessagesState, StateGraph, add_messages
from langgraph.types import Command, interrupt


def model(state: MessagesState):
    text = state["messages"][-1].content
    if text == "fail":
        raise RuntimeError("failed")
    return {"messages": [("ai", [{"type": "text", "text": interrupt("sure?") if text == "ask" else "noted"}])]}


def run(saver: AgentStateSaver, thread_id: str, input: str | Command, durability: str = "async", **metadata) -> None:
    graph = StateGraph(MessagesState).add_node(model).add_edge(START, "model").compile(saver)
    config = {"configurable": {"thread_id": thread_id}, "metadata": metadata}
    graph.invoke({"messages": [input]} if isinstance(input, str) else input, config, durability=durability)


def ids(saver: AgentStateSaver, **conditions) -> str:
    return "".join(one.thread_id for one in saver.list_threads(**conditions))


@pytest.mark.parametrize("durability", ["sync", "async", "exit"])
def test_the_list_follows_the_runs(saver: AgentStateSaver, durability: str) -> None:
    run(saver, "a", "ask", durability, **{'user\'s "id"': 7, "nan": float("nan")})
    with pytest.raises(RuntimeError):
        run(saver, "b", "fail", durability)
    run(saver.claim_write_ownership("c"), "c", "hello", durability)
    c, b, a = saver.list_threads()
    assert [(one.status, one.owner, one.steps, one.last_message) for one in (a, b, c)] == [
        ("waiting", None, 0, ("human", "ask")),
        ("failed", None, 0, ("human", "fail")),
        ("idle", "langgraph", 1, ("ai", "noted")),
    ]
    assert c.size > a.size > 0
    assert (ids(saver, status="waiting"), ids(saver, limit=2)) == ("a", "cb")
    assert ids(saver, active_after=a.updated_at, active_before=c.updated_at) == "b"
    saver.copy_thread("a", "d")
    run(saver, "a", Command(resume="yes"), durability)
    saver.delete_thread("b")
    assert (ids(saver), ids(saver, status="waiting"), ids(saver, metadata={'user\'s "id"': 7})) == ("adc", "d", "ad")
    # Of the threads at that time, one has been continued and one deleted.
    assert ids(saver, active_before=c.updated_at) == ""


async def test_a_search_finds_each_thread_once(either: Client | AsyncClient, saver: AgentStateSaver, ns: str) -> None:
    for _ in range(12):
        run(saver, "a", "peanuts, peanuts")
    run(saver, "b", "Is <b> & co. allergic to a peanut or not?")
    run(saver, "b", "something else")
    run(saver, "peanut", "hello")
    search = AgentStateSaver(either, ns).asearch_threads
    assert [(one.thread.thread_id, one.text) for one in await search("peanut", limit=2)] == [
        ("a", "peanuts, peanuts"),
        ("b", "Is <b> & co. allergic to a peanut or not?"),
    ]
    assert await search("msgpack") == []


def found(saver: AgentStateSaver, words: str) -> list[str]:
    return [word for word in words.split() if saver.search_threads(f"{word} ")]


@pytest.mark.parametrize("is_delta", [False, True])
def test_a_search_finds_the_current_messages(saver: AgentStateSaver, is_delta: bool) -> None:
    delta = DeltaChannel(lambda old, writes: reduce(add_messages, writes, old), snapshot_frequency=3)

    class State(TypedDict):
        messages: Annotated[list, delta if is_delta else add_messages]

    graph = StateGraph(State).add_node("idle", lambda _: {}).add_edge(START, "idle").compile(saver)
    config, words = {"configurable": {"thread_id": "a"}}, "kettle pot pan oven stove"
    graph.invoke({"messages": [HumanMessage(word, id=word) for word in ("kettle", "pot", "pan")]}, config)
    start = graph.get_state(config).config
    graph.invoke({"messages": [HumanMessage("oven", id="kettle"), RemoveMessage("pot")]}, config)
    assert found(saver, words) == ["pan", "oven"]
    graph.invoke({"messages": [RemoveMessage("__remove_all__"), HumanMessage("stove", id="stove")]}, config)
    assert found(saver, words) == ["stove"]
    graph.update_state(start, {"messages": [RemoveMessage("pan")]})
    assert found(saver, words) == ["kettle", "pot"]


@pytest.mark.parametrize("keep_last", [None, 1, 4])
def test_a_search_finds_the_messages_of_deleted_checkpoints(client: Client, ns: str, keep_last: int | None) -> None:
    saver = AgentStateSaver(client, ns, keep_last=keep_last)
    for text in ("kettle", "pot", "pan", "oven"):
        run(saver, "a", text, "sync")
        if keep_last is None:
            saver.prune(["a"])
        assert found(saver, f"kettle {text}") == ["kettle", text]


def test_threads_from_before_the_history_are_listed(client: Client, ns: str, saver: AgentStateSaver) -> None:
    for thread_id in "abc":
        run(saver, thread_id, "hello")
    time = saver.list_threads()[0].updated_at
    client.fork(ns, f"{ns}/fork")
    assert ids(AgentStateSaver(client, f"{ns}/fork"), active_before=time) == ids(saver, active_before=time) == "ba"


def test_metadata_is_found_by_tags(client: Client, ns: str, saver: AgentStateSaver) -> None:
    metadata = {"user": "ada", "id": 2**60, "whole": 7.0, "half": 0.5, "flag": True, "empty": "", "long": "é" * 129}
    run(saver, "a", "hello", **metadata, **{f"n{number}": number for number in range(70)})
    run(saver, "b", "hello", user="bob", whole="7")
    assert {ids(saver, metadata={name: value}) for name, value in [*metadata.items(), ("whole", 7)]} == {"a"}
    assert client.count(ns, {"tags": {"metadata.user": "ada", "metadata.whole": "7"}}) == 1


@pytest.mark.parametrize("durability", ["sync", "async", "exit"])
def test_messages_in_a_delta_channel_are_listed_and_found(saver: AgentStateSaver, durability: str) -> None:
    class State(TypedDict):
        messages: Annotated[list, DeltaChannel(lambda old, writes: sum(writes, old), snapshot_frequency=5)]

    builder = StateGraph(State).add_node("echo", lambda state: {"messages": [("ai", f"re{state['messages'][-1]}")]})
    graph = builder.add_edge(START, "echo").compile(saver)
    for word in ("kettle", "pot", "pan", "oven"):
        graph.invoke({"messages": [word]}, {"configurable": {"thread_id": "a"}}, durability=durability)
        assert saver.list_threads()[0].last_message == ("ai", f"re{word}")
        assert [len(saver.search_threads(one)) for one in (word, f"re{word}")] == [1, 1]


class Reversing:
    def encrypt(self, plaintext: bytes) -> tuple[str, bytes]:
        return "reversed", plaintext[::-1]

    def decrypt(self, _: str, ciphertext: bytes) -> bytes:
        return ciphertext[::-1]


def test_an_encrypting_serializer_leaves_nothing_readable(client: Client, ns: str) -> None:
    saver = AgentStateSaver(client, ns, serde=EncryptedSerializer(Reversing()))
    run(saver, "a", "my secret", user="secretive")
    assert "secret" not in repr([list(client.history(ns, one.id)) for one in client.list(ns)])
    assert [(one.status, one.last_message, one.metadata) for one in saver.list_threads()] == [("idle", None, {})]


@pytest.mark.parametrize(
    "conditions", [{"status": "busy"}, {"metadata": {"user": None}}, {"limit": 0}, {"active_after": datetime.now()}]
)
def test_invalid_conditions_are_refused(saver: AgentStateSaver, conditions: dict) -> None:
    with pytest.raises(ValueError):
        saver.list_threads(**conditions)
