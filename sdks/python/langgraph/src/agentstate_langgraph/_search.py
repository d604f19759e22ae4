"""Finds the items of the store that match a namespace prefix and a filter: in an order, or nearest to a vector."""

import copy
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Literal, NamedTuple

from agentstate import (
    ApiError,
    Fence,
    FenceStaleError,
    InvalidRequestError,
    LeaseLostError,
    PayloadTooLargeError,
    SearchHit,
    StoredObject,
)
from agentstate.adapters import VectorEncoder

from ._connection import PAGE_OBJECTS, Connection, result
from ._filters import Condition, alternatives, conditions_of, covers
from ._ids import leading_labels, namespace_prefix
from ._items import FIELDS, ITEM, PACKED_TAGS, Items, item_id, outline_of, version_of

Order = Literal["id", "newest"]

_VECTOR_FIELD = {"path": "$.embedding", "metric": "cosine"}
# A page with fewer objects is hardly faster.
_MIN_PAGE_OBJECTS = 16
_MAX_PAGE_ENDS = 1_000

PageEnds = dict[tuple[int, int], str]
"""The last id of recent pages, by the hash of their search and the offset of the next page. They are only hints."""


class Hit(NamedTuple):
    stored: StoredObject
    score: float | None = None


@dataclass
class _Settings:
    """The state of a namespace's search settings, which all fenced copies of an index share."""

    are_missing: bool = False
    are_forbidden: bool = False


class VectorIndex:
    """The server's index of the embeddings."""

    def __init__(self, connection: Connection, dimensions: int) -> None:
        self._connection = connection
        self._dimensions = dimensions
        self._settings = _Settings()
        self._encoder = VectorEncoder(self._probe)
        self._lease: Fence | None = None

    def fenced_by(self, lease: Fence) -> "VectorIndex":
        """Returns a copy that stores settings only while this lease is held."""
        index = copy.copy(self)
        index._lease = lease
        return index

    async def encode(self, vectors: Sequence[list[float]]) -> list[list[float] | str]:
        """Returns the vectors in the smallest form that the cluster can search.

        Also prepares the index, so that it grows with the items instead of delaying the first search.
        """
        encoded = [await self._encoder.encode(one) if self._dimensions else one for one in vectors]
        if vectors and self._settings.are_missing:
            with suppress(ApiError):
                await self.setup()
        return encoded

    async def _probe(self, vector: str) -> None:
        try:
            # No id has this prefix, so the search needs no index.
            await self._send({"vector": vector, "filter": {"prefix": "-"}}, self._settings.are_forbidden)
        except InvalidRequestError as error:
            if "no vector" not in str(error):
                raise
            self._settings.are_missing = True

    async def setup(self) -> None:
        """Stores the vector field in the settings of the namespace. Without that right, each search names it."""
        namespace = self._connection.namespace
        vector: Any = {**_VECTOR_FIELD, "dimensions": self._dimensions}
        try:
            if self._lease:
                # Settings take no fence, and would bring back a removed tenant.
                check = {"op": "check", "id": "-", "if_none_match": "*"}
                await result(namespace.fenced_by(self._lease).batch([check]))
            self._settings.are_missing = False
            await result(self._connection.client.configure_search(namespace.name, vector=vector))
        except ApiError as error:
            # 404 means that only another port serves the requests of operators.
            if error.status not in (403, 404):
                raise
            self._settings.are_missing = False
            self._settings.are_forbidden = True

    async def search(self, vector: list[float], **query: Any) -> Sequence[SearchHit]:
        [query["vector"]] = await self.encode([vector])
        try:
            return await self._send(query, self._settings.are_forbidden)
        except InvalidRequestError as error:
            if "no vector" not in str(error):
                raise
        try:
            await self.setup()
        except (FenceStaleError, LeaseLostError):
            # A fence refuses no read.
            return await self._send(query, names_field=True)
        return await self._send(query, self._settings.are_forbidden)

    async def _send(self, query: Mapping[str, Any], names_field: bool) -> Sequence[SearchHit]:
        options: Any = {**query, "vector_field": _VECTOR_FIELD} if names_field else query
        return await result(self._connection.namespace.search(**options, consistency="linearizable"))


class Search:
    """The items that match a namespace prefix and a filter."""

    def __init__(self, connection: Connection, labels: Sequence[str], filter: Mapping[str, Any]) -> None:
        self._connection = connection
        self._items = Items(connection)
        leading = leading_labels(labels)
        rest = [Condition(("namespace", at), "$eq", labels[at]) for at in range(len(leading), len(labels))]
        self._conditions = rest + conditions_of(filter)
        prefix = {"prefix": namespace_prefix(leading)}
        wheres = alternatives(self._conditions)
        # Each match meets one of these. The server cannot compare the values of packed items.
        self._filters: list[dict[str, Any]] = (
            [*({**prefix, "where": where} for where in wheres), {**prefix, "tags": PACKED_TAGS}]
            if all(wheres)
            else [prefix]
        )
        self._is_countable = covers(wheres[0], self._conditions)

    def matches(self, item: Mapping[str, Any]) -> bool:
        return all(one.holds(item) for one in self._conditions)

    async def _accepts(self, stored: StoredObject) -> bool:
        outline = outline_of(stored)
        omitted = outline.get("omitted", ())
        decided = [
            one
            for one in self._conditions
            if one.path[0] != "value"
            or one.path[1] in outline["value"]
            or (omitted is not None and one.path[1] not in omitted)
        ]
        if not all(one.holds(outline) for one in decided):
            return False
        if len(decided) == len(self._conditions):
            return True
        loaded = await self._items.load(stored)
        return loaded is not None and self.matches(loaded[1])

    async def by_id(self, offset: int, limit: int, ends: PageEnds) -> list[Hit]:
        """Continues after an earlier page if possible, so that paging through all items reads each of them once."""
        key = hash(repr(self._filters))
        skip, rest = offset, {}
        # After insertions, the previous page ends beyond the offset, but the one before it may not.
        for id in filter(None, (ends.get((key, offset)), ends.get((key, offset - limit)))):
            if (passed := await self._count_through(id)) is not None and passed <= offset:
                skip, rest = offset - passed, {"id": {"gt": id}}
                break
        hits = [hit for one in self._filters for hit in await self._scan({**one, **rest}, "id", skip + limit)]
        page = _distinct(hits, lambda hit: hit.stored.id)[skip : skip + limit]
        if self._is_countable and len(page) == limit:
            if len(ends) >= _MAX_PAGE_ENDS:
                ends.clear()
            ends[key, offset + limit] = page[-1].stored.id
        return page

    async def _count_through(self, id: str) -> int | None:
        """Returns the current number of matches up to an id, or ``None`` if the server cannot decide on all of them."""
        if not self._is_countable:
            return None
        front = {"type": ITEM, "id": {"lte": id}, "allow_scan": True}
        certain, *doubtful = [await self._connection.count({**one, **front}) for one in self._filters]
        return None if any(doubtful) else certain

    async def newest(self, offset: int, limit: int) -> list[Hit]:
        hits = [hit for filter in self._filters for hit in await self._scan(filter, "newest", offset + limit)]
        return _distinct(hits, lambda hit: version_of(hit.stored), reverse=True)[offset : offset + limit]

    async def _scan(self, filter: Mapping[str, Any], order: Order, wanted: int) -> list[Hit]:
        query = {"type": ITEM, "fields": FIELDS, "allow_scan": True, "order": "id" if order == "id" else "-commit_seq"}
        found: dict[str, StoredObject] = {}

        async def take(page: Sequence[StoredObject]) -> bool:
            for one in page:
                if await self._accepts(one):
                    found[one.id] = one
                if order == "id" and len(found) >= wanted:
                    return False
            if order == "id" or not page:
                return True
            # A read that restarts the time to live moves an item forward, so later pages can still have newer ones.
            newest_to_come = page[-1].ts, page[-1].commit_seq
            return sum(version_of(one) >= newest_to_come for one in found.values()) < wanted

        await self._connection.scan({**query, **filter}, max(wanted, _MIN_PAGE_OBJECTS), take)
        return [Hit(one) for one in found.values()]

    async def nearest(self, index: VectorIndex, vector: list[float], offset: int, limit: int) -> list[Hit]:
        """Returns each item once, with the score of its best vector."""
        hits = [hit for filter in self._filters for hit in await self._nearest(index, vector, filter, offset + limit)]
        return _distinct(hits, lambda hit: (-(hit.score or 0), hit.stored.id))[offset : offset + limit]

    async def _nearest(
        self, index: VectorIndex, vector: list[float], filter: Mapping[str, Any], wanted: int
    ) -> list[Hit]:
        limit = wanted
        best: dict[str, Hit | None] = {}
        while True:
            query = {"filter": filter, "limit": min(limit, PAGE_OBJECTS)}
            try:
                hits = await index.search(vector, **query)
                known = {hit.object.id: hit.object for hit in hits if hit.object.type == ITEM}
            except PayloadTooLargeError:
                hits, known = await index.search(vector, **query, fields=["updated_at"]), {}
            ids = list({item_id(hit.object) for hit in hits} - known.keys() - best.keys())
            originals = {**known, **dict(zip(ids, await self._connection.get(ids), strict=True))}
            for hit in hits:
                item = originals.get(item_id(hit.object))
                if item and item.id not in best and version_of(item)[0] == version_of(hit.object)[0]:
                    best[item.id] = Hit(item, hit.score) if await self._accepts(item) else None
            accepted = [hit for hit in best.values() if hit]
            if len(accepted) >= wanted or len(hits) < limit:
                return accepted
            limit *= 4


def _distinct(hits: Sequence[Hit], key: Callable[[Hit], Any], reverse: bool = False) -> list[Hit]:
    return sorted({hit.stored.id: hit for hit in hits}.values(), key=key, reverse=reverse)
