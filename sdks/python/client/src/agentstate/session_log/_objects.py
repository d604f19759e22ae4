"""Asynchronous access to a namespace through either client."""

from __future__ import annotations

import copy
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from datetime import datetime
from typing import Any, TypeVar, cast

from .. import _calls
from .._concurrency.threads import THREADS
from ..adapters import Writer
from ..async_client import AsyncClient, AsyncNamespace
from ..client import Client, Namespace
from ..errors import FenceStaleError, LeaseLostError, PreconditionFailedError
from ..models import Deletion, Filter, Query, StoredObject
from ..options import Fence
from ..runs._run import Run, Tenancy
from ..runs._tenancy import FINISHED, RunFence, is_in_progress
from ..runs.context import current_run

Result = TypeVar("Result")
Operation = Mapping[str, Any]
_MAX_PAGE_SIZE = 1_000
_ABSENT_ID = "agentstate/absent"


class Objects:
    """Asynchronous access to a namespace through either client. A ``Client`` sends its requests from threads.

    Reads include the writes of other workers, even if the client prefers the nearest replica.
    """

    def __init__(self, client: Client | AsyncClient, name: str, author: str | None = None) -> None:
        """A server without keys records ``author`` for batches and deletions, unless the client has an ``actor``."""
        self.name = name
        """The namespace."""
        self._namespace = client.namespace(name)
        self._writer = Writer(client, name, author)
        self._lease: Fence | None = None

    def fenced_by(self, lease: Fence) -> Objects:
        """Returns a copy whose batches need this lease, instead of that of the current run."""
        objects = copy.copy(self)
        objects._lease = lease
        return objects

    async def get(self, ids: Sequence[str]) -> Sequence[StoredObject | None]:
        """Returns the objects with these ids, and ``None`` for each id without one."""
        return await self.call(lambda ns: ns.get_many(ids, consistency="linearizable"))

    async def query(self, query: Query) -> list[StoredObject]:
        """Returns all results of a query."""
        return await self.call(lambda ns: ns.query(query, page_size=_MAX_PAGE_SIZE, consistency="linearizable").all())

    async def scan(self, query: Query, page_size: int = _MAX_PAGE_SIZE) -> AsyncIterator[StoredObject]:
        """Yields the results of a query, and fetches each page when it is needed."""
        async for page in self.pages(query, page_size):
            for stored in page:
                yield stored

    async def pages(self, query: Query, page_size: int = _MAX_PAGE_SIZE) -> AsyncIterator[Sequence[StoredObject]]:
        """Like ``scan``, but yields whole pages."""
        size, cursor = min(page_size, _MAX_PAGE_SIZE), None
        while True:
            page = await self._run(_calls.query_page(self.name, query, size, cursor, {}, None))
            yield page.items
            if (cursor := page.next_cursor) is None:
                return

    async def tagged(self, tags: Mapping[str, str]) -> list[StoredObject]:
        """Returns all objects with these tags."""
        return await self.query({"tags": tags})

    async def segments(self, prefix: str) -> list[str]:
        """Returns the distinct segments of ids that follow a prefix."""
        return await self.call(lambda ns: ns.prefixes(prefix=prefix, consistency="linearizable").all())

    async def batch(self, *operations: Operation) -> int:
        """Applies up to 127 operations atomically, and returns their position. A run of the namespace fences them."""
        run = current_run()
        lease = self._lease or (run.lease if run and run.namespace == self.name else None)
        id = operations[0].get("id", "") if operations else ""
        return await self._fenced(lambda fence, checks: self._writer.batch(id, [*checks, *operations], fence), lease)

    async def delete_matching(self, filter: Filter) -> None:
        """Deletes all matching objects, in several commits if they are many."""

        async def delete(fence: Fence | None, checks: Sequence[Operation]) -> Deletion:
            # This route takes no checks, but neither can it restore anything.
            if checks:
                await self._writer.batch(filter.get("prefix", ""), checks, fence)
            return await self._writer.delete_matching(filter, fence)

        while (await self._fenced(delete, self._lease)).more:
            pass

    async def delete_prefix(self, prefix: str) -> None:
        """Deletes all objects whose ids have a prefix."""
        await self.delete_matching({"prefix": prefix})

    async def end_runs(self, thread: str) -> str | None:
        """Like ``Writer.end_runs``. Call it before you delete the session of a thread."""
        run = self._lease.run if isinstance(self._lease, RunFence) else None
        if run:
            # A store that may no longer write must not end the later runs of its thread.
            await self.batch({"op": "check", "id": _ABSENT_ID, "if_none_match": "*"})
        return await self._writer.end_runs(thread, run if run and is_in_progress(run) else None)

    async def latest_runs(self, thread: str, limit: int) -> list[Run]:
        """Like ``Writer.latest_runs``."""
        return await self._writer.latest_runs(thread, limit)

    async def settle(self, prefix: str) -> None:
        """Ensures that no cancelled or failed write of this client to ids with a prefix is applied later."""
        await self._writer.settle(prefix)

    async def call(self, request: Callable[[Namespace | AsyncNamespace], Result | Awaitable[Result]]) -> Result:
        """Makes any other call of the namespace, for example ``call(lambda ns: ns.count())``."""
        if isinstance(self._namespace, AsyncNamespace):
            return await cast(Awaitable[Result], request(self._namespace))
        return cast(Result, await THREADS.run(request, self._namespace))

    async def _fenced(
        self, write: Callable[[Fence | None, Sequence[Operation]], Awaitable[Result]], fence: Fence | None
    ) -> Result:
        """A run's write needs the lease until the handler has ended that run, and then only the tenancy.

        With the tenancy alone, a worker that has lost its run could still append to a session, or restore an erased
        one. An erasure also deletes the runs of the session, so a late write checks for its run in the same commit.
        """
        if not isinstance(fence, RunFence):
            return await write(fence, ())
        lease = fence.run.lease
        if lease not in FINISHED:
            try:
                return await write(lease, ())
            except (FenceStaleError, LeaseLostError):
                # The end of the run may have overtaken the write.
                if lease not in FINISHED:
                    raise
        run_id = f"runs/run/{fence.run.id}"
        try:
            # The fence may have the tenancy of a later run, with which this write could restore a rewound turn.
            return await write(fence.run.tenancy, [{"op": "check", "id": run_id}])
        except PreconditionFailedError:
            [stored] = await self.get([run_id])
            if stored:
                raise
        # The caller would retry a failed check. The server refuses the ended lease with the error of a fence.
        return await write(Tenancy(lease.key, lease.token), ())

    async def _run(self, call: _calls.Call[Result]) -> Result:
        return await self.call(lambda ns: ns._transport.run(call))


def unchanged(id: str, stored: StoredObject | None) -> dict[str, Any]:
    """Returns the members of an operation that requires this version of an object, or its absence."""
    return {"id": id, "if_match": stored.commit_seq} if stored else {"id": id, "if_none_match": "*"}


def time_of(text: str) -> datetime:
    # Python 3.10 doesn't parse the suffix Z.
    return datetime.fromisoformat(text.replace("Z", "+00:00"))
