"""Goal: wherever LangGraph's in-memory, SQLite and PostgreSQL stores agree, this one agrees, as does the saver.

Method: run the same seeded calls on all four. A filter is judged for each item alone, so one item on which the three
differ doesn't hide the others. The SQL stores need extensions for vectors, so scores come from the in-memory store.
"""

import json
import sqlite3
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from random import Random
from typing import Any
from uuid import uuid4

import pytest
from agentstate import Client
from agentstate_langgraph import AgentStateSaver, AgentStateStore
from langgraph.checkpoint.base import empty_checkpoint
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.checkpoint.postgres import PostgresSaver
from langgraph.checkpoint.sqlite import SqliteSaver
from langgraph.store.base import BaseStore, GetOp, IndexConfig, ListNamespacesOp, PutOp, SearchOp
from langgraph.store.memory import InMemoryStore
from langgraph.store.postgres import PostgresStore
from langgraph.store.sqlite import SqliteStore
from postgres import PG_CTL, postgres
from threads import thread

pytestmark = pytest.mark.skipif(PG_CTL is None, reason="PostgreSQL is not installed (Debian: postgresql)")

SEED = 1
LARGE = 'é"😀\\x' * 110_000
NUMBERS = [0, 1, -1, 5, 10, 1.0, 2.5, 1e-7, 2**53 + 1, 1187340923451236419, 1187340923451236420, -(2**63), 2**64 - 1]
TEXTS = ["", "a", "B", "5", "10", "-2.5", "true", "2026-01-02", "é", "😀", "\uffff", "'\"\\%_\n"]
VALUES = [*NUMBERS, *TEXTS, True, False, None, [], [1, "a"], [[1.0]], {}, {"a": 1}, {"a": 1, "b": None}, {"$eq": 1}]
OPERATORS = ["$eq", "$ne", "$gt", "$gte", "$lt", "$lte"]
LABELS = [
    "a",
    "ab",
    "A",
    "a/b",
    "a:b",
    "%41",
    "+",
    " ",
    "_",
    "é",
    "организация",
    "東京本社営業企画部門",
    "x" * 99,
    "é" * 300,
]
DEEP = ("организация", "отдел продаж", "пользователи", "предпочтения", "уведомления", "электронная почта")


def embed(texts: Sequence[str]) -> list[list[float]]:
    return [[text.count(letter) + 0.1 for letter in "xyz"] for text in texts]


INDEX: IndexConfig = {"dims": 3, "embed": embed, "fields": ["texts[*]"]}


@pytest.fixture(scope="module")
def address() -> Iterator[str]:
    with postgres() as started:
        yield started


@pytest.fixture
def official(address: str) -> Iterator[list[BaseStore]]:
    with SqliteStore.from_conn_string(":memory:") as sqlite, PostgresStore.from_conn_string(address) as postgresql:
        sqlite.setup()
        postgresql.setup()
        postgresql.conn.execute("TRUNCATE store")
        yield [InMemoryStore(), sqlite, postgresql]


def outcome(call: Callable[..., object], *arguments: object, **options: object) -> Any:
    try:
        return call(*arguments, **options)
    except Exception as error:
        return error


class Verdicts:
    """Collects the results on which the official implementations agree, and ours differs."""

    def __init__(self) -> None:
        self.agreed = 0
        self.wrong: list[str] = []

    def judge(self, question: object, theirs: Sequence[object], ours: object) -> None:
        if any(isinstance(one, Exception) or one != theirs[0] for one in theirs):
            return
        self.agreed += 1
        if ours != theirs[0]:
            self.wrong.append(f"{question!r:.150}: expected {theirs[0]!r:.100}, got {ours!r:.100}")

    def check(self, at_least: int) -> None:
        assert not self.wrong, f"seed {SEED}: {len(self.wrong)} of {self.agreed} differ\n" + "\n".join(self.wrong[:20])
        assert self.agreed >= at_least


def text_of(item: Any) -> str | None:
    """JSON shows the difference between 1, 1.0 and True."""
    return item and json.dumps([item.namespace, item.key, item.value], sort_keys=True)


def keys(store: BaseStore, *labels: str, **options: Any) -> set[str]:
    return {one.key for one in store.search(labels, limit=100, **options)}


@pytest.mark.parametrize("index", [None, INDEX], ids=["without an index", "with an index"])
def test_values(official: list[BaseStore], client: Client, ns: str, index: IndexConfig | None) -> None:
    def round_trip(store: BaseStore, value: dict[str, Any], **options: Any) -> object:
        store.put(("a",), "k", value)
        return [text_of(one) for one in [store.get(("a",), "k"), *store.search(("a",), **options)]]

    store, verdicts = AgentStateStore(client, ns, index=index), Verdicts()
    deep = json.loads("[" * 240 + "]" * 240)
    wide = {f"{n:0200}": n for n in range(6_000)}
    odd = [(1, 2), 1e300, -0.0, 0.1 + 0.2, "\0", "\ud83c", {"": 1, "__proto__": 2, 'a."é': 3}, deep, LARGE, 1, wide]
    for member in [*VALUES, *odd]:
        value = {"f": member, "texts": ["x", "y"]}
        theirs = [outcome(round_trip, one, value) for one in official]
        verdicts.judge(member, theirs, outcome(round_trip, store, value, query="x"))
    verdicts.check(at_least=40)


@pytest.mark.parametrize("index", ["none", "vector", "field"])
def test_filters(official: list[BaseStore], client: Client, ns: str, index: str) -> None:
    random, verdicts = Random(SEED), Verdicts()
    if index == "field":
        settings = json.dumps({"indexes": ["$.value.f"]}).encode()
        path = f"/admin/namespaces/{ns.replace('/', '%2F')}"
        client.request("PUT", path, content=settings, headers={"content-type": "application/json"})
    store = AgentStateStore(client, ns, index=INDEX if index == "vector" else None)
    values = [{"f": one, "g": random.choice(NUMBERS[:5] + TEXTS[3:5])} for one in VALUES]
    # The last two are packed.
    values += [{"g": 1}, *({"f": one, "g": 5, "deep": json.loads("[" * 150 + "]" * 150)} for one in (5, "a"))]
    for key, value in enumerate(values):
        for one in [*official, store]:
            one.put(("all", str(key)), str(key), {**value, "texts": ["x", "y"]})
    filters = [{"f": one} for one in VALUES] + [{"f": {name: one}} for name in OPERATORS for one in VALUES]
    for _ in range(40):
        filters.append({name: {random.choice(OPERATORS): random.choice(NUMBERS[:7]) for _ in "ab"} for name in "fg"})
    for filter in filters:
        in_sql = [outcome(keys, one, "all", filter=filter) for one in official[1:]]
        found = outcome(keys, store, "all", filter=filter, query="x")
        for key in map(str, range(len(values))):
            # One value without an order fails a whole search in memory.
            results = [outcome(keys, official[0], "all", key, filter=filter), *in_sql, found]
            *theirs, ours = [one if isinstance(one, Exception) else key in one for one in results]
            verdicts.judge((filter, values[int(key)]), theirs, ours)
    verdicts.check(at_least=4_000)


@pytest.mark.parametrize("index", [None, INDEX], ids=["without an index", "with an index"])
def test_labels_keys_and_batches(official: list[BaseStore], client: Client, ns: str, index: IndexConfig | None) -> None:
    random, verdicts = Random(SEED), Verdicts()
    stores = [*official, AgentStateStore(client, ns, index=index)]
    places = [(DEEP[:depth], "частота рассылки") for depth in range(1, 7)]
    for _ in range(50):
        labels = random.choice(places)[0][: random.randrange(9)] + tuple(random.sample(LABELS, random.randint(1, 3)))
        places.append((labels, random.choice([*LABELS, "", ".", "a.b"])))
    # Ids just below and above the longest one.
    places += [(("y" * 99,) * 4 + ("y" * 20,), "k" * length) for length in (50, 82, 83, 84)]

    def compare(question: object, call: Callable[..., object], *arguments: object, **options: object) -> None:
        *theirs, ours = [outcome(call, one, *arguments, **options) for one in stores]
        verdicts.judge(question, theirs, ours)

    def below(store: BaseStore, labels: tuple[str, ...]) -> object:
        return {text_of(one) for one in store.search(labels, limit=100, query="x")}

    def listed(store: BaseStore, **options: Any) -> object:
        return sorted(store.list_namespaces(**options))

    def batch(store: BaseStore, labels: tuple[str, ...], key: str) -> object:
        puts = [PutOp(labels, key, value) for value in (None, {"n": 1}, {"n": 2, "texts": ["z"]})]
        results = store.batch([puts[0], GetOp(labels, key), *puts, SearchOp(labels), ListNamespacesOp()])
        return text_of(results[1]), len(results[-2]), text_of(store.get(labels, key))

    for n, (labels, key) in enumerate(places):
        value = {"n": n, "texts": ["x", "y"], "large": LARGE if n >= len(places) - 2 else ""}
        compare(("put", labels, key), lambda store, *put: store.put(*put), labels, key, value)
    for labels, key in places:
        start = labels[: random.randint(1, len(labels))]
        compare(("get", labels, key), lambda store, *get: text_of(store.get(*get)), labels, key)
        compare(("search", start), below, start)
        options = random.choice([{"prefix": start}, {"prefix": ("*", *start[1:])}, {"suffix": labels[-2:]}])
        compare(options, listed, max_depth=random.choice([None, 1, 5]), **options)
    for labels, key in random.sample(places, 10):
        compare(("batch", labels, key), batch, labels, key)
    for labels, key in places[1::2]:
        compare(("delete", labels, key), lambda store, *place: store.delete(*place), labels, key)
    compare("all", below, ())
    verdicts.check(at_least=250)


def test_scores_of_large_items(client: Client, ns: str) -> None:
    def results(store: BaseStore) -> object:
        for n, size in enumerate([0, 300_000, 1_100_000, *[1_000_000] * 10]):
            texts = ["x" * n + "y", "z", "zy", "zzy", "zzzy"] if n < 3 else ["x" * n + "y"]
            store.put(("a",), str(n), {"n": n, "texts": texts, "large": " " * size})
        cases: list[dict[str, Any]] = [{"limit": 20}, {"offset": 10}, {"filter": {"n": {"$lt": 3}}, "limit": 2}]
        found = [store.search(("a",), query="x", **options) for options in cases]
        return [[(one.key, len(one.value["large"]), round(one.score, 4)) for one in hits] for hits in found]

    assert results(AgentStateStore(client, ns, index=INDEX)) == results(InMemoryStore(index=INDEX))


def test_metadata_filters(address: str, client: Client, ns: str) -> None:
    nested = [{"a": {"b": 1, "c": 2}}, {"a": {"b": 1}}, [1], ["a", 1, 1], [{"a": 1, "b": 2}], [{"a": 1}]]
    values = [*VALUES, *nested]
    config, verdicts, like_postgres = thread(str(uuid4())), Verdicts(), Verdicts()

    def steps(saver: Any, filter: dict[str, object]) -> set[int]:
        return {one.metadata["step"] for one in saver.list(config, filter=filter)}

    with (
        closing(sqlite3.connect(":memory:", check_same_thread=False)) as sqlite,
        PostgresSaver.from_conn_string(address) as postgresql,
    ):
        postgresql.setup()
        savers = [InMemorySaver(), SqliteSaver(sqlite), postgresql, AgentStateSaver(client, ns)]
        for step, metadata in enumerate([*({"f": one} for one in values), {}]):
            for saver in savers:
                saver.put(config, empty_checkpoint(), {"step": step, **metadata}, {})
        for wanted in values:
            results = [outcome(steps, saver, {"f": wanted}) for saver in savers]
            like_postgres.judge(wanted, results[2:3], results[3])
            for step in range(len(values) + 1):
                *theirs, ours = [one if isinstance(one, Exception) else step in one for one in results]
                verdicts.judge((wanted, step), theirs, ours)
    verdicts.check(at_least=1_000)
    like_postgres.check(at_least=len(values))
