"""Goal: the store returns the same results as LangGraph's ``InMemoryStore``, and its items expire."""

import base64
import struct
from collections.abc import Sequence
from typing import Any

import pytest
from agentstate import AsyncClient, Client
from agentstate_langgraph import AgentStateStore
from langgraph.store.base import BaseStore, IndexConfig
from langgraph.store.memory import InMemoryStore

NAMESPACES = [("a",), ("a", "b"), ("a", "b", "c"), ("ab",), ("a/b",), ("z", "b"), ("é" * 300, "+:%")]
FILTERS: list[dict[str, Any]] = [
    {},
    {"n": 1},
    {"n": {"$gt": 0, "$lte": 4}},
    {"n": {"$ne": 2}},
    {"deep": {"odd": True}},
    {'a."é': [1]},
]
LISTINGS: list[dict[str, Any]] = [
    {},
    {"prefix": ("a",)},
    {"prefix": ("*", "b")},
    {"suffix": ("b",)},
    {"max_depth": 1},
    {"offset": 2, "limit": 3},
]


def embed(texts: Sequence[str]) -> list[list[float]]:
    return [[text.count(letter) + 0.1 for letter in "xyz"] for text in texts]


INDEX: IndexConfig = {"dims": 3, "embed": embed, "fields": ["texts[*]"]}


async def test_items_filters_and_namespaces(either: Client | AsyncClient, ns: str) -> None:
    async def results(store: BaseStore) -> list[object]:
        for n, labels in enumerate(NAMESPACES):
            await store.aput(labels, "b", {"n": n, "deep": {"odd": n % 2 == 1, "other": 0}, 'a."é': [n]})
        found: list[object] = [await store.alist_namespaces(**options) for options in LISTINGS]
        for prefix in [(), ("a",), ("a", "b")]:
            for filter in FILTERS:
                found.append({one.namespace: one.value for one in await store.asearch(prefix, filter=filter)})
        found.append([one.namespace for one in await store.asearch(("a",), offset=1, limit=1)])
        for _ in range(2):
            await store.adelete(("a",), "b")
        return [*found, [(one := await store.aget(labels, "b")) and one.value for labels in NAMESPACES]]

    assert await results(AgentStateStore(either, ns)) == await results(InMemoryStore())


def test_reads_restart_the_time_to_live(client: Client, ns: str) -> None:
    store = AgentStateStore(client, ns, index=INDEX, ttl={"default_ttl": 60})
    store.put(("a",), "k", {"texts": ["x", "y"]})
    before = client.list(ns).all()
    item = store.get(("a",), "k", refresh_ttl=False)
    assert client.list(ns).all() == before
    assert store.get(("a",), "k") == store.get(("a",), "k") == item
    assert [(one.ttl_seconds, one.commit_seq > before[0].commit_seq) for one in client.list(ns)] == [(3_600, True)] * 2


def test_items_expire(client: Client, ns: str) -> None:
    store = AgentStateStore(client, ns)
    start = client.put(ns, {}).commit_seq
    store.put(("a",), "k", {}, ttl=0.001)
    assert any(event.type == "DELETE" for event in client.watch(ns, after=start))
    assert (store.get(("a",), "k"), store.list_namespaces()) == (None, [])


async def test_semantic_search_scores_the_best_text(either: Client | AsyncClient, ns: str) -> None:
    async def results(store: BaseStore) -> list[object]:
        for n, texts in enumerate([["y", "x", "xx", "xxx"], ["xy"], ["z", "xyy"], ["zz"]]):
            await store.aput(("a",), str(n), {"texts": texts, "n": n})
        await store.aput(("b",), "other", {"texts": ["x"]})
        cases: list[dict[str, Any]] = [{}, {"limit": 2}, {"offset": 1, "limit": 2}, {"filter": {"n": {"$gt": 1}}}]
        found = [await store.asearch(("a",), query="x", **options) for options in cases]
        return [[(one.key, one.value, round(one.score or 0, 3)) for one in hits] for hits in found]

    assert await results(AgentStateStore(either, ns, index=INDEX)) == await results(InMemoryStore(index=INDEX))


def test_vectors_are_stored_as_base64_beside_lists(client: Client, ns: str) -> None:
    store = AgentStateStore(client, ns, index=INDEX)
    store.put(("a",), "new", {"texts": ["x"]})
    [stored] = client.list(ns).all()
    assert struct.unpack("<3f", base64.b64decode(stored.body["embedding"])) == pytest.approx([1.1, 0.1, 0.1])
    # The put has stored the settings, so the index is built before any search.
    assert len(client.search(ns, vector=[1, 0, 0], exact=True)) == 1
    body = {**stored.body, "key": "old", "embedding": [1, 1, 0]}
    client.put(ns, {"id": stored.id.replace("new", "old"), "type": stored.type, "body": body})
    assert [one.key for one in store.search(("a",), query="y")] == ["old", "new"]


def test_vectors_stay_lists_while_a_search_refuses_base64(client: Client, ns: str) -> None:
    client.configure_search(ns, vector={"path": "$.other", "dimensions": 1})
    AgentStateStore(client, ns, index=INDEX).put(("a",), "k", {"texts": ["x"]})
    assert client.list(ns).all()[0].body["embedding"] == [1.1, 0.1, 0.1]


def test_semantic_search_forgets_replaced_texts(client: Client, ns: str) -> None:
    store = AgentStateStore(client, ns, index=INDEX)
    store.put(("a",), "k", {"texts": [f"{n}{'x' * 999}" for n in range(200)]})
    assert [one.key for one in store.search(("a",), query="x")] == ["k"]
    store.put(("a",), "k", {"texts": ["x"]}, index=False)
    assert (store.search(("a",), query="x"), client.count(ns)) == ([], 1)


def test_a_query_without_a_direction_finds_all_items(client: Client, ns: str) -> None:
    store = AgentStateStore(client, ns, index={"dims": 1, "embed": lambda texts: [[0.0] for _ in texts]})
    store.put(("a",), "k", {})
    assert [one.key for one in store.search((), query="x")] == ["k"]


def test_mistakes_are_explained(client: Client, ns: str) -> None:
    store = AgentStateStore(client, ns, index={**INDEX, "dims": 4})
    with pytest.raises(ValueError, match="returned 3 dimensions"):
        store.put(("a",), "k", {"texts": ["x"]})
    with pytest.raises(ValueError, match="unknown filter operator"):
        store.search((), filter={"n": {"$like": 1}})
