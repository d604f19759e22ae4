"""A subscription to all runs of a thread, in the Agent Streaming Protocol."""

from collections.abc import AsyncGenerator, Iterator, Sequence
from contextlib import aclosing
from typing import Any

from agentstate import Run
from pydantic import Field

from ..._ids import record_id
from .._resources.orders import Body
from .._resources.runs import created_seq_of, runs_of
from .._resources.tenants import Tenant
from .._resources.threads import FINISHED, find_thread
from .._users import Filter, matches
from .following import follow, outcome_of
from .protocol_events import Event, ProtocolEvents
from .record import Entry

_LISTED_RUNS = 50
_EVENTS_PER_RUN = 2**20


def seq_before(run: Run) -> int:
    """The events of a run have the same ``seq`` in each connection, and follow those of earlier runs."""
    return created_seq_of(run) * _EVENTS_PER_RUN


class Subscription(Body):
    channels: list[str] = Field(min_length=1)
    namespaces: list[list[str]] = []
    depth: int | None = Field(default=None, ge=0)
    since: int | None = None

    def includes(self, event: Event) -> bool:
        if event.channel not in self.channels and event.channel.partition(":")[0] not in self.channels:
            return False
        return not self.namespaces or any(self._is_below(event.path, prefix) for prefix in self.namespaces)

    def _is_below(self, path: Sequence[str], prefix: Sequence[str]) -> bool:
        """A name in the prefix may lack the id of its task."""
        distance = len(path) - len(prefix)
        if distance < 0 or (self.depth is not None and distance > self.depth):
            return False
        return all(wanted in (name, name.partition(":")[0]) for wanted, name in zip(prefix, path, strict=False))


class ThreadStream:
    def __init__(self, tenant: Tenant, thread_id: str, filter: Filter, subscription: Subscription) -> None:
        self._tenant = tenant
        self._thread_id = thread_id
        self._filter = filter
        self._subscription = subscription
        self._seen: set[str] | None = None
        self._seq = 0
        self._held: list[dict[str, Any]] = []
        """The ends of earlier runs. Alone, they would make a page look idle until the present run has an event."""

    async def events(self) -> AsyncGenerator[list[dict[str, Any]], None]:
        """Yields the events that belong together. The thread may not exist yet. Each run changes its record."""
        changes = self._tenant.objects.watch(prefix=record_id(self._thread_id), initial=True, resync="continue")
        async with changes:
            async for _ in changes:
                while run := await self._next_run():
                    translator = ProtocolEvents(run.id, run.agent)
                    self._seq = max(self._seq, seq_before(run))
                    async with aclosing(follow(self._tenant, run.id)) as entries:
                        async for entry in entries:
                            events, self._held = [*self._held, *self._translated(translator, entry)], []
                            if events:
                                yield events

    async def _next_run(self) -> Run | None:
        thread = await find_thread(self._tenant, self._thread_id)
        # Another user may have created the thread since the subscription began.
        if not thread or not matches(thread.metadata, self._filter):
            return None
        runs = [run for run in await runs_of(self._tenant, thread, _LISTED_RUNS) if not _is_delayed(run)]
        if self._seen is None:
            self._seen = self._skip_earlier(runs)
        unseen = [run for run in runs if run.id not in self._seen]
        # A run whose delay is over has joined the queue behind later ones.
        run = next((one for one in unseen if one.attempts), unseen[0] if unseen else None)
        self._seen = {one.id for one in runs if one.id in self._seen or one is run}
        return run

    def _skip_earlier(self, runs: Sequence[Run]) -> set[str]:
        """A client has the state, so it needs only the present run, or else the last one.

        It may still wait for the end of another run, if it has sent that one before it could subscribe.
        """
        if (since := self._subscription.since) is not None:
            return {run.id for run in runs if seq_before(run) + _EVENTS_PER_RUN <= since}
        earlier = [run for run in runs if run.status in FINISHED]
        if len(earlier) == len(runs) and earlier:
            earlier.remove(next((run for run in reversed(earlier) if run.attempts), earlier[-1]))
        for run in earlier:
            outcome = outcome_of(run.status, run.output)
            error = {"error": "RunFailed", "message": "an earlier run has failed"} if outcome == "failed" else None
            self._seq = seq_before(run)
            end = Entry(0, 0, "end", (), {"outcome": outcome, "error": error})
            self._held += self._translated(ProtocolEvents(run.id, run.agent), end)
        return {run.id for run in earlier}

    def _translated(self, translator: ProtocolEvents, entry: Entry) -> Iterator[dict[str, Any]]:
        for event, fields in translator.framed(entry):
            self._seq += 1
            if self._seq > (self._subscription.since or 0) and self._subscription.includes(event):
                yield {**fields, "seq": self._seq}


def _is_delayed(run: Run) -> bool:
    return any(wait.type == "delay" for wait in run.waits_for)
