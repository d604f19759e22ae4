"""Goal: copied items keep their values, dates, expiry and vectors. Method: move them between real stores, and back."""

import os
import sqlite3
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack
from datetime import datetime, timedelta, timezone
from typing import Any
from uuid import uuid4

import psycopg
import pytest
from agentstate import Client
from agentstate_langgraph import AgentStateStore, CopyError, copy_items
from langgraph.store.memory import InMemoryStore
from langgraph.store.postgres import PostgresStore
from langgraph.store.sqlite import SqliteStore
from postgres import PG_CTL, postgres

pytestmark = pytest.mark.skipif(PG_CTL is None, reason="PostgreSQL is not installed (Debian: postgresql)")

Open = Callable[..., Any]
LABELS = ("users", "é/1")


class Letters:
    def __init__(self, letters: str = "xyz") -> None:
        self.texts: list[str] = []
        self.letters = letters
        self.index = {"dims": len(letters), "embed": self.embed, "fields": ["texts[*]"], "text_fields": ["texts[*]"]}

    def embed(self, texts: Sequence[str]) -> list[list[float]]:
        self.texts += texts
        return [[text.count(letter) + 0.25 for letter in self.letters] for text in texts]


@pytest.fixture(scope="module")
def server() -> Iterator[str]:
    with postgres() as address:
        yield address


@pytest.fixture
def empty(server: str) -> Iterator[Open]:
    with ExitStack() as stack:

        def open(kind: str, index: Any = None) -> Any:
            if kind == "memory":
                return InMemoryStore(index=index)
            name = f"d{uuid4().hex}"
            opened: Any
            if kind == "postgres":
                with psycopg.connect(server, autocommit=True) as connection:
                    extensions = connection.execute("SELECT name FROM pg_available_extensions").fetchall()
                    if index and ("vector",) not in extensions:
                        pytest.skip("pgvector is not installed")
                    connection.execute(f"CREATE DATABASE {name}")
                opened = PostgresStore.from_conn_string(f"{server} dbname={name}", index=index)
            elif kind == "sqlite":
                if index and not hasattr(sqlite3.Connection, "enable_load_extension"):
                    pytest.skip("this Python cannot load SQLite's vector extension")
                opened = SqliteStore.from_conn_string(":memory:", index=index)
            else:
                url = os.environ["AGENTSTATE_ENDPOINT"]
                opened = AgentStateStore.from_conn_string(url, namespace=name, index=index)
            store = stack.enter_context(opened)
            store.setup()
            return store

        yield open


def contents(store: Any) -> list[object]:
    found = sorted(store.search((), limit=100, refresh_ttl=False), key=lambda item: item.key)
    return [
        (one.namespace, one.key, one.value, one.created_at.replace(tzinfo=None), one.updated_at.replace(tzinfo=None))
        for one in found
    ]


@pytest.mark.parametrize("kind", ["postgres", "sqlite", "memory"])
def test_values_and_dates_move_in_and_out(empty: Open, kind: str) -> None:
    source, ours, target = empty(kind), empty("agentstate"), empty(kind)
    for at in range(40):
        source.put(LABELS[: at % 2 + 1], f"k{at}", {"number": at})
    source.put(LABELS, "large", {"text": "é" * 700_000})
    assert copy_items(source, ours) == copy_items(ours, target) == (41, 0)
    assert contents(source) == contents(ours) == contents(target)
    ours.put(LABELS, "k1", {"number": "newer"})
    assert copy_items(source, ours) == (40, 1)
    assert ours.get(LABELS, "k1").value == {"number": "newer"}


@pytest.mark.parametrize("kind", ["postgres", "sqlite"])
def test_an_item_expires_when_its_original_does(empty: Open, kind: str, client: Client) -> None:
    source, target, ours = empty(kind), empty(kind), AgentStateStore(client, name := str(uuid4()))
    now = datetime.now(timezone.utc)
    for key, minutes in (("soon", 10), ("expired", -1)):
        source.put(LABELS, key, {}, ttl=60)
        source.conn.execute(f"UPDATE store SET expires_at = '{now + timedelta(minutes=minutes)}' WHERE key = '{key}'")
    assert copy_items(source, ours) == copy_items(ours, target) == (1, 0)
    [row] = target.conn.execute("SELECT expires_at, ttl_minutes FROM store").fetchall()
    expires_at, minutes = row.values() if isinstance(row, dict) else (datetime.fromisoformat(f"{row[0]}+00:00"), row[1])
    assert (round((expires_at - now).total_seconds() / 300), minutes) == (2, 60)
    ours.get(LABELS, "soon", refresh_ttl=True)
    assert [one.ttl_seconds for one in client.namespace(name).query({"prefix": "item/"})] == [3_600]
    with pytest.warns(UserWarning, match="no expiry"):
        copy_items(ours, InMemoryStore())


@pytest.mark.parametrize("kind", ["postgres", "sqlite", "memory"])
def test_vectors_move_without_the_model(empty: Open, kind: str) -> None:
    model = Letters()
    source, ours, target = (empty(one, model.index) for one in (kind, "agentstate", kind))
    source.put(LABELS, "two", {"texts": ["xx", "yy"]})
    source.put(LABELS, "one", {"texts": ["yz"]})
    source.put(LABELS, "none", {"texts": ["yyy"]}, index=False)
    model.texts.clear()
    assert copy_items(source, ours) == copy_items(ours, target) == (3, 0)
    assert model.texts == []

    def scores(store: Any, query: str) -> dict[str, float]:
        return {one.key: one.score for one in store.search(LABELS, query=query) if one.score is not None}

    for query in ("x", "y"):
        assert len(scores(source, query)) == 2
        assert scores(ours, query) == pytest.approx(scores(source, query), abs=1e-3)
        assert scores(target, query) == pytest.approx(scores(source, query), abs=1e-3)
    other = empty("agentstate", Letters("xy").index)
    with pytest.raises(CopyError, match="pass embed=True"):
        copy_items(source, other)
    copy_items(source, other, embed=True)
    assert list(scores(other, "x")) == ["two", "one"]
