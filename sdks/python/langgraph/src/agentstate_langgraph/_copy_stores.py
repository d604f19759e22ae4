"""Reads and writes the items of each kind of store, with their dates, expiry and vectors."""

import json
from array import array
from collections.abc import Iterator, Sequence
from datetime import datetime, timezone
from itertools import chain, count
from typing import Any, NamedTuple

from agentstate.adapters import VectorEncoder
from langgraph.store.base import BaseStore, Item, PutOp, get_text_at_path

from ._copy_internals import indexed_paths_of, items_of, vectors_of
from ._copy_report import CopyError
from ._copy_sql import Sql, is_a
from ._items import ITEM, Draft, item_id
from .store import AgentStateStore

PAGE_ITEMS = 32


class Record(NamedTuple):
    item: Item
    vectors: Sequence[list[float]] | None = None
    """``None`` lets the target compute them."""
    expires_at: datetime | None = None
    ttl_minutes: float | None = None
    """The time to live that a read restarts."""

    @property
    def minutes_left(self) -> float | None:
        return (self.expires_at - datetime.now(timezone.utc)).total_seconds() / 60 if self.expires_at else None


def utc(time: datetime | str) -> datetime:
    """SQLite's times are texts in UTC, without a zone."""
    parsed = datetime.fromisoformat(time.replace("Z", "+00:00")) if isinstance(time, str) else time
    return parsed.astimezone(timezone.utc) if parsed.tzinfo else parsed.replace(tzinfo=timezone.utc)


class Records:
    """Any store, through its public methods. They can't read expiry or vectors, and can't set dates or vectors."""

    def __init__(self, store: Any) -> None:
        self.store = store
        self.index: dict[str, Any] = getattr(store, "index_config", None) or {}

    def read(self) -> Iterator[Record]:
        offset = 0
        while page := self.store.search((), limit=PAGE_ITEMS, offset=offset, refresh_ttl=False):
            yield from map(Record, page)
            offset += len(page)

    def write(self, record: Record) -> None:
        self._put(record, embeds=record.vectors is None or bool(record.vectors), minutes=record.minutes_left)

    def _put(self, record: Record, embeds: bool, minutes: float | None) -> None:
        item = record.item
        self.store.batch([PutOp(item.namespace, item.key, item.value, None if embeds else False, minutes)])

    def _named(self, record: Record) -> dict[str, list[float]]:
        """Names vectors as the store does, so that a later put replaces them."""
        names = []
        for path, tokens in indexed_paths_of(self.store):
            texts = len(get_text_at_path(record.item.value, tokens))
            names += [f"{path}.{at}" if texts > 1 else path for at in range(texts)]
        return dict(zip(chain(names, (f"copied.{at}" for at in count())), record.vectors or (), strict=False))

    def _or_none(self, vectors: list[list[float]]) -> list[list[float]] | None:
        """In a store with an index, an item without vectors was put with ``index=False``."""
        return vectors if vectors or self.index else None


class _MemoryRecords(Records):
    def read(self) -> Iterator[Record]:
        for namespace, items in list(items_of(self.store).items()):
            for key, item in list(items.items()):
                vectors = vectors_of(self.store).get(namespace, {}).get(key, {}).values()
                yield Record(item, self._or_none([list(map(float, one)) for one in vectors]))

    def write(self, record: Record) -> None:
        item = record.item
        self._put(record, embeds=record.vectors is None, minutes=None)
        stored = items_of(self.store)[item.namespace][item.key]
        stored.created_at, stored.updated_at = utc(item.created_at), utc(item.updated_at)
        if self.index and record.vectors is not None:
            vectors_of(self.store)[item.namespace][item.key] = self._named(record)


class _SqlRecords(Records):
    def __init__(self, store: Any, sql: Sql) -> None:
        super().__init__(store)
        self._sql = sql

    def read(self) -> Iterator[Record]:
        sql = self._sql
        postgres_table = "SELECT 1 WHERE to_regclass('store_vectors') IS NOT NULL"
        sqlite_table = "SELECT 1 FROM sqlite_master WHERE name = 'store_vectors'"
        has_vectors = sql.run(postgres_table if sql.is_postgres else sqlite_table)
        columns = "prefix, key, value, created_at, updated_at, expires_at, ttl_minutes"
        select = f"SELECT {columns} FROM store {{}} ORDER BY prefix, key LIMIT {PAGE_ITEMS}"
        rows = sql.run(select.format(""))
        while rows:
            for prefix, key, value, created, updated, expires, minutes in rows:
                item = Item(
                    namespace=tuple(prefix.split(".")),
                    key=key,
                    value=value if isinstance(value, dict) else json.loads(value),
                    created_at=utc(created),
                    updated_at=utc(updated),
                )
                vectors = self._or_none(self._vectors(prefix, key) if has_vectors else [])
                yield Record(item, vectors, utc(expires) if expires else None, minutes)
            rows = sql.run(select.format("WHERE (prefix, key) > (?, ?)"), *rows[-1][:2])

    def _vectors(self, prefix: str, key: str) -> list[list[float]]:
        column = "embedding::text" if self._sql.is_postgres else "embedding"
        select = f"SELECT {column} FROM store_vectors WHERE prefix = ? AND key = ? ORDER BY field_name"
        rows = self._sql.run(select, prefix, key)
        return [json.loads(one) if isinstance(one, str) else array("f", one).tolist() for (one,) in rows]

    def write(self, record: Record) -> None:
        sql, item = self._sql, record.item
        if any("." in label for label in item.namespace):
            raise CopyError(f"the target cannot store the namespace {item.namespace!r}; remove the period from it")
        name = ".".join(item.namespace), item.key
        self._put(record, embeds=record.vectors is None, minutes=record.ttl_minutes)
        if self.index and record.vectors is not None:
            sql.run("DELETE FROM store_vectors WHERE prefix = ? AND key = ?", *name)
            for field, vector in self._named(record).items():
                stored = json.dumps(vector) if sql.is_postgres else array("f", vector).tobytes()
                insert = "INSERT INTO store_vectors (prefix, key, field_name, embedding) VALUES (?, ?, ?, ?)"
                sql.run(insert, *name, field, stored)
        times = [self._time(one) for one in (item.created_at, item.updated_at, record.expires_at)]
        update = "UPDATE store SET created_at = ?, updated_at = ?, expires_at = ? WHERE prefix = ? AND key = ?"
        sql.run(update, *times, *name)

    def _time(self, time: datetime | None) -> object:
        if time is None or self._sql.is_postgres:
            return time and utc(time)
        return utc(time).replace(tzinfo=None).isoformat(" ")


class _AgentStateRecords(Records):
    store: AgentStateStore

    def __init__(self, store: AgentStateStore) -> None:
        super().__init__(store)
        self.index = dict(store._index)
        self._connection = store._connection

    def read(self) -> Iterator[Record]:
        run = self._connection.run
        query: dict[str, object] = {"prefix": "item/", "type": ITEM, "order": "id"}
        while page := run(self._connection.query(query, PAGE_ITEMS)):
            for found in page:
                if not (loaded := run(self.store._items.load(found))):
                    continue
                stored = loaded[0]
                copies = run(self._connection.get([item_id(stored, at) for at in range(1, stored.body["objects"])]))
                bodies = [one.body for one in (stored, *copies) if one and "embedding" in one.body]
                vectors = [VectorEncoder.decode(body["embedding"]) for body in bodies]
                seconds = stored.body.get("ttl_seconds", stored.ttl_seconds)
                item = Item(**run(self.store._use(*loaded, refresh_ttl=False)))
                expires_at = utc(stored.expires_at) if stored.expires_at else None
                yield Record(item, self._or_none(vectors), expires_at, seconds and seconds / 60)
            query["id"] = {"gt": page[-1].id}

    def write(self, record: Record) -> None:
        item, vectors = record.item, record.vectors
        draft = Draft(item.namespace, item.key, item.value)
        if vectors is None or draft.reserve_vectors(len(vectors), len(vectors[0]) if vectors else 0) < len(vectors):
            if vectors and not self.index:
                raise CopyError(f"item {item.key!r} has too many vectors; give the target an index, to compute fewer")
            draft = Draft(item.namespace, item.key, item.value)
            texts = self.store._texts(PutOp(item.namespace, item.key, item.value), draft)
            embedded = self.store._embeddings.embed_documents(texts) if self.store._embeddings and texts else []
            vectors = [list(map(float, one)) for one in embedded]
        for name in ("created_at", "updated_at"):
            draft.body[name] = utc(getattr(item, name)).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
        if record.expires_at and record.ttl_minutes:
            draft.body["ttl_seconds"] = max(1, round(record.ttl_minutes * 60))
        encoded = self._connection.run(self.store._vectors.encode(vectors))
        self._connection.run(self.store._items.put(draft, encoded, record.minutes_left))


def records_of(store: BaseStore) -> Records:
    if not isinstance(store, BaseStore):
        raise TypeError(f"expected a store, but got {type(store).__name__}; open it with a `with` statement")
    if isinstance(store, AgentStateStore):
        return _AgentStateRecords(store)
    if sql := Sql.of(store, "Store"):
        return _SqlRecords(store, sql)
    return _MemoryRecords(store) if is_a(store, "InMemoryStore") else Records(store)
