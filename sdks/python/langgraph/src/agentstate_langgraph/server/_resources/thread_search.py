"""Finds threads. Metadata has an index; conditions on the state need the state of each candidate."""

import asyncio
from collections.abc import AsyncIterator, Sequence
from typing import Any, Literal
from uuid import UUID

from pydantic import Field

from ..._filters import contains
from ..._ids import record_id, summary_id
from ..._readable_fields import metadata_tags
from .._users import Filter, User, matches, required_values
from .orders import Body
from .states import States, outline_of, statuses_of_runs
from .tenants import Tenant
from .threads import THREAD, ThreadRecord

_PAGE_THREADS = 200
_PARALLEL_READS = 16
_FIELDS_OF_STATE = {"status", "state_updated_at", "values", "interrupts"}


class ThreadQuery(Body):
    metadata: dict[str, Any] = {}
    values: dict[str, Any] = {}
    ids: list[UUID] | None = Field(default=None, max_length=1_000)
    status: Literal["idle", "busy", "interrupted", "error"] | None = None
    limit: int = Field(default=10, ge=1, le=1_000)
    offset: int = Field(default=0, ge=0)
    sort_by: Literal["thread_id", "status", "created_at", "updated_at", "state_updated_at"] = "updated_at"
    sort_order: Literal["asc", "desc"] = "desc"
    select: list[str] | None = None


class ThreadSearch:
    def __init__(self, tenant: Tenant, user: User | None, query: ThreadQuery, filter: Filter) -> None:
        self._tenant = tenant
        self._user = user
        self._query = query
        self._filter = filter
        self._readers = asyncio.Semaphore(_PARALLEL_READS)
        self._described: dict[str, dict[str, Any]] = {}

    async def count(self) -> int:
        return sum([len(page) async for page in self._pages()])

    async def page(self) -> tuple[list[dict[str, Any]], bool]:
        """Returns the requested threads, and whether there are more."""
        query = self._query
        end = query.offset + query.limit
        found: dict[str, ThreadRecord] = {}
        async for page in self._pages():
            found.update({thread.id: thread for thread in page})
            if len(found) > end and page and self._has_first(end, [*found.values()], page[-1]):
                break
        threads = (await self._sorted([*found.values()]))[query.offset : end]
        if query.select and _FIELDS_OF_STATE.isdisjoint(query.select):
            return [outline_of(thread) for thread in threads], len(found) > end
        return await self._describe(threads), len(found) > end

    def _has_first(self, count: int, found: Sequence[ThreadRecord], last: ThreadRecord) -> bool:
        """Whether no thread after ``last`` is among the first ones. The latest change comes first."""
        if self._query.sort_order == "asc" or self._query.ids is not None:
            return False
        if self._query.sort_by == "created_at":
            return sum(thread.stored.created_seq > last.stored.commit_seq for thread in found) >= count
        return self._query.sort_by == "updated_at"

    async def _sorted(self, threads: Sequence[ThreadRecord]) -> list[ThreadRecord]:
        field = self._query.sort_by
        rows = await self._describe(threads) if field in _FIELDS_OF_STATE else [*map(outline_of, threads)]
        keys = {row["thread_id"]: row[field] for row in rows}

        def key_of(thread: ThreadRecord) -> tuple[str, int]:
            # Two commits can have the same time.
            return keys[thread.id], thread.stored.created_seq if field == "created_at" else thread.stored.commit_seq

        return sorted(threads, key=key_of, reverse=self._query.sort_order == "desc")

    async def _pages(self) -> AsyncIterator[list[ThreadRecord]]:
        query = self._query
        async for candidates in self._candidates():
            threads = [
                thread
                for thread in candidates
                if contains(thread.metadata, query.metadata) and matches(thread.metadata, self._filter)
            ]
            if query.status and threads:
                statuses = await self._statuses(threads)
                threads = [thread for thread, status in zip(threads, statuses, strict=True) if status == query.status]
            if query.values:
                rows = zip(threads, await self._describe(threads), strict=True)
                threads = [thread for thread, row in rows if contains(row["values"], query.values)]
            yield threads

    async def _candidates(self) -> AsyncIterator[list[ThreadRecord]]:
        objects, query = self._tenant.objects, self._query
        if query.ids is not None:
            found = await objects.get_many([record_id(str(id)) for id in {*query.ids}])
            yield [ThreadRecord(one) for one in found if one and one.type == THREAD]
            return
        tags = metadata_tags({**query.metadata, **required_values(self._filter)})
        pages = objects.query({"type": THREAD, "tags": tags, "order": "-commit_seq"}, page_size=_PAGE_THREADS)
        async for page in pages.pages():
            yield [ThreadRecord(one) for one in page.items]

    async def _statuses(self, threads: Sequence[ThreadRecord]) -> list[str]:
        """Most threads are idle, and the summary of their checkpoints shows that without their states."""
        statuses = await statuses_of_runs(self._tenant, threads)
        summaries = await self._tenant.objects.get_many([summary_id(thread.id) for thread in threads])
        known = {
            thread.id: status or "idle"
            for thread, status, summary in zip(threads, statuses, summaries, strict=True)
            if status or not summary or summary.tags.get("status") == "idle"
        }
        for row in await self._describe([thread for thread in threads if thread.id not in known]):
            known[row["thread_id"]] = row["status"]
        return [known[thread.id] for thread in threads]

    async def _describe(self, threads: Sequence[ThreadRecord]) -> list[dict[str, Any]]:
        async def describe(thread: ThreadRecord) -> dict[str, Any]:
            if thread.id not in self._described:
                async with self._readers:
                    self._described[thread.id] = await States(self._tenant, thread, self._user).describe()
            return self._described[thread.id]

        return await asyncio.gather(*map(describe, threads))
