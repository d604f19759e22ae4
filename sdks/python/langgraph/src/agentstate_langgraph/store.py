"""The store."""

import math
from collections.abc import Iterable, Sequence
from datetime import datetime
from functools import partial
from itertools import takewhile
from typing import Any, Literal, NamedTuple
from urllib.parse import unquote

from agentstate import AsyncClient, Client, Fence, StoredObject
from agentstate.adapters import NamespaceScope, ScopedStore, WriteOrder
from langgraph.store.base import (
    BaseStore,
    GetOp,
    IndexConfig,
    Item,
    ListNamespacesOp,
    MatchCondition,
    Op,
    PutOp,
    Result,
    SearchItem,
    SearchOp,
    TTLConfig,
    ensure_embeddings,
    get_text_at_path,
)

from ._connection import PAGE_OBJECTS, Connection, items
from ._ids import item_prefix, leading_labels, namespace_prefix
from ._items import ITEM, Draft, Items, outline_of, version_of
from ._json import well_formed
from ._opening import Done, Openable
from ._search import Hit, PageEnds, Search, VectorIndex


class _Tenant(NamedTuple):
    """The parts of a store that belong to one AgentState namespace."""

    connection: Connection
    items: Items
    vectors: VectorIndex
    page_ends: PageEnds


class AgentStateStore(Openable, ScopedStore, BaseStore):
    """A LangGraph store: JSON items in hierarchical namespaces, shared by all threads.

    It works with either client, like ``AgentStateSaver``.
    """

    supports_ttl = True

    def __init__(
        self,
        client: Client | AsyncClient | str,
        namespace: str = "langgraph-store",
        *,
        index: IndexConfig | None = None,
        ttl: TTLConfig | None = None,
        order: Literal["id", "newest"] = "id",
        shared: bool = False,
    ) -> None:
        """Creates a store.

        - ``client``: a client, or the URL of a node.
        - ``namespace``: the AgentState namespace of all items.
        - ``index``: enables semantic search. Without it, ``search`` ignores its ``query``.
        - ``ttl``: the expiry of items, in minutes. The server removes expired items, so there is no sweeper to start.
        - ``order``: the order of a search without a query. ``newest`` starts with the item that was put last.

        With a pattern as ``namespace``, such as ``t/*``, use the ``store`` that a node of ``run_graph`` gets, or
        ``for_run``; a direct call raises ``ConfigurationError``. In a pool, a fixed namespace
        other than the run's fails the run, unless ``shared`` lets all tenants use it.
        """
        if order not in ("id", "newest"):
            raise ValueError(f"unknown order {order!r}; use 'id' or 'newest'")
        self._order = order
        self._opened = Connection(client, namespace)
        self._index = index or IndexConfig()
        self._embeddings = ensure_embeddings(index.get("embed")) if index else None
        self.ttl_config = ttl

        def create(name: str) -> _Tenant:
            connection = self._opened.of(name)
            vectors = VectorIndex(connection, self._index.get("dims", 0))
            return _Tenant(connection, Items(connection, None), vectors, {})

        def fenced(tenant: _Tenant, lease: Fence) -> _Tenant:
            return tenant._replace(items=Items(tenant.connection, lease), vectors=tenant.vectors.fenced_by(lease))

        self._tenants: NamespaceScope[_Tenant] = NamespaceScope(
            namespace, create, subject="store", client=self._opened.client, shared=shared, fenced=fenced
        )

    @property
    def _tenant(self) -> _Tenant:
        return self._tenants.current()

    @property
    def _connection(self) -> Connection:
        return self._tenant.connection

    @property
    def _items(self) -> Items:
        return self._tenant.items

    @property
    def _vectors(self) -> VectorIndex:
        return self._tenant.vectors

    @property
    def _can_set_up(self) -> bool:
        return bool(self._index) and not self._tenants.is_pattern

    def setup(self) -> Done:
        """Prepares semantic search. The first put or search with a vector calls it if needed.

        With an admin token, nodes keep the vector index ready. With any other, they build it for a search. With a
        pattern, it does nothing outside a run.
        """
        if self._can_set_up:
            self._connection.run(self._vectors.setup())
        return Done()

    async def asetup(self) -> None:
        """Like ``setup``."""
        if self._can_set_up:
            await self._connection.arun(self._vectors.setup())

    def batch(self, ops: Iterable[Op]) -> list[Result]:
        """Runs the reads, then the writes in order, as LangGraph's stores do.

        Each write is atomic; the batch is not.
        """
        steps = self._steps(ops)
        results: list[Result] = [None] * len(steps)
        for at, op, draft, texts in steps:
            vectors = []
            if self._embeddings and texts:
                vectors = self._embeddings.embed_documents(texts) if draft else [self._embeddings.embed_query(texts[0])]
            results[at] = self._connection.run(self._apply(op, draft, vectors))
        return results

    async def abatch(self, ops: Iterable[Op]) -> list[Result]:
        """Like ``batch``."""
        steps = self._steps(ops)
        results: list[Result] = [None] * len(steps)
        written = [item_prefix(op.namespace, op.key) for _, op, _, _ in steps if isinstance(op, PutOp)]
        with WriteOrder.of_loop().turn(self._connection, written) as turn:
            for at, op, draft, texts in steps:
                vectors = []
                if self._embeddings and texts and draft:
                    vectors = await self._embeddings.aembed_documents(texts)
                elif self._embeddings and texts:
                    vectors = [await self._embeddings.aembed_query(texts[0])]
                apply = partial(self._aapply, op, draft, vectors)
                results[at] = await (turn.complete(apply) if isinstance(op, PutOp) else apply())
        return results

    async def _aapply(self, op: Op, draft: Draft | None, embedded: Iterable[Iterable[float]]) -> Result:
        return await self._connection.arun(self._apply(op, draft, embedded))

    def _steps(self, ops: Iterable[Op]) -> list[tuple[int, Op, Draft | None, list[str]]]:
        """Returns each operation with its position, its new item, and its texts to embed; reads first."""
        steps = []
        for at, op in enumerate(ops):
            draft, texts = None, []
            if isinstance(op, PutOp) and op.value is not None:
                draft = Draft(op.namespace, op.key, dict(op.value))
                texts = self._texts(op, draft)
            elif isinstance(op, SearchOp) and op.query:
                texts = [op.query]
            steps.append((at, op, draft, [well_formed(text) for text in texts]))
        return sorted(steps, key=lambda step: isinstance(step[1], PutOp))

    def _texts(self, op: PutOp, draft: Draft) -> list[str]:
        """Returns the distinct texts of a put that get a vector. If there are too many, neighbours are joined."""
        texts = []
        if self._embeddings and op.index is not False:
            paths = (self._index.get("fields") or ["$"]) if op.index is None else op.index
            texts = list(dict.fromkeys(text for path in paths for text in get_text_at_path(draft.value, path)))
        vectors = draft.reserve_vectors(len(texts), self._index.get("dims", 0))
        step = math.ceil(len(texts) / vectors) if vectors else 1
        return ["\n".join(texts[start : start + step]) for start in range(0, len(texts), step)]

    async def _apply(self, op: Op, draft: Draft | None, embedded: Iterable[Iterable[float]]) -> Result:
        # Some models return the arrays and numbers of NumPy, which are not JSON.
        vectors = [[float(number) for number in vector] for vector in embedded]
        for vector in vectors:
            if len(vector) != self._index["dims"]:
                raise ValueError(f"the model returned {len(vector)} dimensions; set index['dims'] to that number")
        if isinstance(op, GetOp):
            [found] = await self._connection.get([f"{item_prefix(op.namespace, op.key)}0"])
            loaded = await self._items.load(found)
            return Item(**await self._use(*loaded, op.refresh_ttl)) if loaded else None
        if isinstance(op, SearchOp):
            return await self._search(op, vectors)
        if isinstance(op, ListNamespacesOp):
            return await self._namespaces(op)
        if draft:
            await self._items.put(draft, await self._vectors.encode(vectors), op.ttl)
        else:
            await self._items.delete(op.namespace, op.key)
        return None

    async def _search(self, op: SearchOp, vectors: Sequence[list[float]]) -> list[SearchItem]:
        search = Search(self._connection, op.namespace_prefix, op.filter or {})
        if op.limit <= 0:
            return []
        # A large item can disappear before its parts are read. Callers take a short page for the last, so it is filled.
        spare = 0
        while True:
            hits = await self._hits(search, vectors, op.offset, op.limit + spare)
            loads = [(await self._items.load(stored), score) for stored, score in hits]
            found = [(loaded, score) for loaded, score in loads if loaded and search.matches(loaded[1])][: op.limit]
            if len(found) == op.limit or len(hits) < op.limit + spare:
                return [SearchItem(**await self._use(*loaded, op.refresh_ttl), score=score) for loaded, score in found]
            spare += op.limit - len(found)

    async def _hits(self, search: Search, vectors: Sequence[list[float]], offset: int, limit: int) -> list[Hit]:
        # A vector of zeros is equally far from all items, and the server rejects it.
        if vectors and any(vectors[0]):
            return await search.nearest(self._vectors, vectors[0], offset, limit)
        if self._order == "newest":
            return await search.newest(offset, limit)
        return await search.by_id(offset, limit, self._tenant.page_ends)

    async def _use(self, stored: StoredObject, item: dict[str, Any], refresh_ttl: bool) -> dict[str, Any]:
        """Returns the fields of an item, and restarts its time to live."""
        if refresh_ttl and stored.ttl_seconds:
            await self._items.refresh(stored)
        return {
            "namespace": tuple(item["namespace"]),
            "key": item["key"],
            "value": item["value"],
            "created_at": _time(stored.body.get("created_at") or stored.created_at or stored.ts),
            "updated_at": _time(version_of(stored)[0]),
        }

    async def _namespaces(self, op: ListNamespacesOp) -> list[tuple[str, ...]]:
        conditions = op.match_conditions or ()
        start = next((one.path for one in conditions if one.match_type == "prefix"), ())
        # Without the last slash, the namespace that equals the prefix also has a segment.
        prefix = namespace_prefix(leading_labels(list(takewhile(lambda label: label != "*", start))))[:-1]
        objects = self._connection.namespace
        rests = objects.prefixes(prefix=prefix, delimiter=":", page_size=PAGE_OBJECTS, consistency="linearizable")
        found = set()
        for rest in await items(rests):
            labels = await self._labels_of(prefix + rest) if rest.startswith("/") else ()
            if labels and all(_matches(condition, labels) for condition in conditions):
                found.add(labels[: op.max_depth])
        return sorted(found)[op.offset : op.offset + op.limit]

    async def _labels_of(self, path: str) -> tuple[str, ...]:
        """Ids contain only the digest of a long label or namespace; the items have its text."""
        if "+" not in path:
            return tuple(unquote(label, errors="surrogatepass") for label in path.split("/")[1:-1])
        query = {"prefix": f"{path}:", "type": ITEM, "fields": ["format", "namespace", "outline"]}
        found = await self._connection.query(query, 1)
        return tuple(outline_of(found[0])["namespace"]) if found else ()


def _time(text: str) -> datetime:
    return datetime.fromisoformat(text.replace("Z", "+00:00"))


def _matches(condition: MatchCondition, labels: tuple[str, ...]) -> bool:
    extra = len(labels) - len(condition.path)
    compared = labels if condition.match_type == "prefix" else labels[extra:]
    return extra >= 0 and all(wanted in ("*", label) for wanted, label in zip(condition.path, compared, strict=False))
