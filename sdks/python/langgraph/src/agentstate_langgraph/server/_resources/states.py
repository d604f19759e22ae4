"""Reads and edits the checkpoints of a thread, with the graph of its last run."""

import logging
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from typing import Any

from agentstate import AgentStateError, LeaseHeldError
from langgraph.errors import InvalidUpdateError
from langgraph.types import StateSnapshot, StateUpdate
from starlette.exceptions import HTTPException

from ..._ids import record_id
from .._errors import conflict
from .._json import error_of, jsonable, with_interrupts
from .._project.graphs import Use, output_of
from .._users import User
from .tenants import Tenant
from .threads import FINISHED, ThreadRecord, queue_id, run_object_id

_LOG = logging.getLogger("agentstate")
_EDIT_LEASE_SECONDS = 15


def identity_config(user: Any) -> dict[str, Any]:
    """Returns the entries of ``configurable`` that describe the user."""
    return {
        "langgraph_auth_user": user,
        "langgraph_auth_user_id": user.identity if user else "",
        "langgraph_auth_permissions": [*user.permissions] if user else [],
    }


class States:
    def __init__(self, tenant: Tenant, thread: ThreadRecord, user: User | None) -> None:
        self._tenant = tenant
        self._thread = thread
        self._user = user
        self._graph = tenant.project.graphs.get(str(thread.metadata.get("graph_id")))

    async def get(self, address: Mapping[str, Any] | None = None, *, subgraphs: bool = False) -> StateSnapshot | None:
        """Returns ``None`` if the thread has no graph."""
        if not self._graph:
            return None
        async with self._built("threads.read", self._tenant.saver) as graph:
            state: StateSnapshot = await graph.aget_state(self._config(address or {}), subgraphs=subgraphs)
        return state

    async def output(self) -> Any:
        """Returns the present values as a run's result has them."""
        if not self._graph:
            return {}
        async with self._built("threads.read", self._tenant.saver) as graph:
            state = await graph.aget_state(self._config({}))
            values = jsonable(output_of(graph, state.values))
        return with_interrupts(values, jsonable(state.interrupts)) if state.interrupts else values

    async def history(
        self, address: Mapping[str, Any], before: str | None, metadata: Mapping[str, Any], limit: int
    ) -> list[StateSnapshot]:
        if not self._graph:
            return []
        end = {"configurable": {"checkpoint_id": before}} if before else None
        async with self._built("threads.read", self._tenant.saver) as graph:
            states = graph.aget_state_history(self._config(address), filter=metadata, before=end, limit=limit)
            return [state async for state in states]

    async def update(self, address: Mapping[str, Any], steps: Sequence[Sequence[StateUpdate]]) -> Mapping[str, Any]:
        """Returns the config of the last new checkpoint."""
        if not self._graph:
            raise HTTPException(400, "the thread has no graph; start a run, or set graph_id in its metadata")
        async with self._without_runs() as saver, self._built("threads.update", saver) as graph:
            try:
                config: Mapping[str, Any] = await graph.abulk_update_state(self._config(address), steps)
            except (InvalidUpdateError, ValueError, TypeError) as error:
                raise HTTPException(400, f"{type(error).__name__}: {error}") from None
            # The error of the last run no longer describes the thread.
            await self._tenant.objects.patch(record_id(self._thread.id), {"body": {"last_run": None}})
        return config

    async def describe(self) -> dict[str, Any]:
        """Returns the thread as the API shows it."""
        # A run that ends between the two reads leaves the thread busy, instead of idle with an outdated state.
        [status] = await statuses_of_runs(self._tenant, [self._thread])
        try:
            state = await self.get()
        except AgentStateError:
            raise
        except Exception:
            # A factory or a reducer has failed. A list must still show this thread, and the others.
            _LOG.exception("the graph of thread %s can't read its state", self._thread.id)
            state, status = None, status or "error"
        tasks = state.tasks if state else ()
        if not status and any(map(error_of, tasks)):
            status = "error"
        return {
            **outline_of(self._thread),
            "status": status or ("interrupted" if state and state.next else "idle"),
            "state_updated_at": (state and state.created_at) or self._thread.stored.created_at,
            "values": jsonable(state.values) if state and state.metadata else None,
            "interrupts": {task.id: jsonable(task.interrupts) for task in tasks if task.interrupts},
        }

    @asynccontextmanager
    async def _without_runs(self) -> AsyncIterator[Any]:
        """Holds the lease of the thread, so that no run starts during an edit."""
        objects, id = self._tenant.objects, self._thread.id
        busy = conflict("the thread has an unfinished run; wait for it, or cancel it")
        if await objects.get_many([queue_id(id)]) != [None]:
            raise busy
        try:
            lease = await objects.lease(queue_id(id), ttl_seconds=_EDIT_LEASE_SECONDS)
        except LeaseHeldError:
            raise busy from None
        async with lease:
            yield self._tenant.saver.fenced_by(id, lease)

    def _built(self, purpose: Any, saver: Any) -> AbstractAsyncContextManager[Any]:
        assert self._graph
        use = Use(purpose, self._config({}), self._tenant.store, self._user)
        return self._graph.built(use, checkpointer=saver, store=self._tenant.store)

    def _config(self, address: Mapping[str, Any]) -> dict[str, Any]:
        assert self._graph
        ids = {"thread_id": self._thread.id, "graph_id": self._graph.id, "assistant_id": self._graph.assistant_id}
        return {
            "configurable": {
                **self._thread.settings,
                "checkpoint_ns": "",
                **address,
                **ids,
                **identity_config(self._user),
            }
        }


def outline_of(thread: ThreadRecord) -> dict[str, Any]:
    """Returns the fields of a thread that need no further request."""
    times = {"created_at": thread.stored.created_at, "updated_at": thread.stored.ts}
    return {"thread_id": thread.id, **times, "metadata": thread.metadata, "config": {}}


async def statuses_of_runs(tenant: Tenant, threads: Sequence[ThreadRecord]) -> list[str | None]:
    """Returns ``busy``, ``error``, or ``None`` if the status of a thread depends on its state."""
    ids = [queue_id(thread.id) for thread in threads]
    ids += [run_object_id(thread.last_run) for thread in threads if thread.last_run]
    found = {one.id: one for one in await tenant.objects.get_many(ids) if one}

    def status_of(thread: ThreadRecord) -> str | None:
        run = found.get(run_object_id(thread.last_run or ""))
        # A delayed run is not in the queue yet.
        if queue_id(thread.id) in found or (run and run.tags["status"] not in FINISHED):
            return "busy"
        return "error" if run and run.tags["status"] == "failed" else None

    return [status_of(thread) for thread in threads]
