"""Goal: lists and searches show what real runs did, and nothing if the serializer encrypts."""

from datetime import datetime

import pytest
from agentstate import AsyncClient, Client
from agentstate_langgraph import AgentStateSaver
from langgraph.checkpoint.serde.encrypted import EncryptedSerializer
from langgraph.graph import START, MessagesState, StateGraph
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
