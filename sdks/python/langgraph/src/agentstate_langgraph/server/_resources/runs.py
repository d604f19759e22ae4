"""A run of the API is a run of AgentState, whose agent is the id of its graph."""

from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from agentstate import NotFoundError, PermissionDeniedError, PreconditionFailedError, Run, ThreadBusyError
from starlette.exceptions import HTTPException

from ..._ids import record_id
from .._errors import conflict, not_found
from .._project.graphs import Graph
from .orders import JOB, Order, job_of, order_of
from .tenants import Tenant
from .threads import (
    FINISHED,
    ThreadRecord,
    creation_of,
    fields_of_run,
    metadata_of_graph,
    note_of_run,
    run_object_id,
)

_STATUSES = {"done": "success", "stopped": "interrupted", "failed": "error"}


def created_seq_of(run: Run) -> int:
    return int((run.model_extra or {})["created_seq"])


def status_of(run: Run) -> str:
    return _STATUSES.get(run.status) or ("running" if run.attempts else "pending")


def run_json(tenant: Tenant, run: Run) -> dict[str, Any]:
    request = order_of(run).request
    graph = tenant.project.graphs.get(run.agent or "")
    arguments = {"input", "command", "config", "context", "stream_mode", "interrupt_before", "interrupt_after"}
    return {
        "run_id": run.id,
        "thread_id": run.thread,
        "assistant_id": graph.assistant_id if graph else run.agent,
        "created_at": run.created_at,
        "updated_at": run.updated_at,
        "status": status_of(run),
        "metadata": request.metadata,
        "multitask_strategy": request.multitask_strategy,
        "kwargs": request.model_dump(mode="json", include=arguments),
    }


async def send_run(
    tenant: Tenant, id: str, graph: Graph, order: Order, thread: ThreadRecord | tuple[str, Mapping[str, Any]]
) -> Run:
    """``thread`` can also be the id and the metadata of a thread to create. Sending an id again returns its run.

    Raises ``PreconditionFailedError`` if that thread exists.
    """
    metadata: Mapping[str, Any]
    if isinstance(thread, ThreadRecord):
        thread_id, metadata = thread.id, thread.metadata
        write = note_of_run(thread_id, id, graph, order.request)
    else:
        thread_id, metadata = thread
        ttl = tenant.retention_seconds + int(order.request.after_seconds) if order.is_temporary else None
        fields = fields_of_run(id, graph, order.request)
        write = creation_of(thread_id, {**metadata, **metadata_of_graph(graph)}, ttl, **fields)
    order = order.model_copy(update={"request": order.request.model_copy()})
    request = order.request
    request.metadata = {**metadata, **request.config.metadata, **request.metadata, **metadata_of_graph(graph)}
    if request.multitask_strategy == "rollback" and isinstance(thread, ThreadRecord):
        for earlier in reversed(await runs_of(tenant, thread)):
            if earlier.status not in FINISHED:
                await cancel_run(tenant, earlier, rolls_back=True)
    send = {
        "op": "send",
        "id": id,
        "thread": thread_id,
        "agent": graph.id,
        "input": request.input,
        "metadata": order.as_metadata(),
        "if_busy": _if_busy(tenant, order),
        "retention_seconds": tenant.retention_seconds,
        **({"delay_seconds": request.after_seconds} if request.after_seconds else {}),
    }
    try:
        sent = await tenant.objects.batch([write, send])
    except ThreadBusyError:
        raise conflict("the thread has an unfinished run; wait for it, or use another multitask_strategy") from None
    except NotFoundError:
        raise not_found("thread", thread_id) from None
    return Run.model_validate(sent.results[1])


def _if_busy(tenant: Tenant, order: Order) -> str:
    request = order.request
    if request.multitask_strategy in ("reject", "interrupt"):
        return request.multitask_strategy
    # A run that takes a message would ignore any other input.
    has_only_messages = isinstance(request.input, Mapping) and request.input.keys() == {"messages"}
    is_message = has_only_messages and not request.command and not request.address
    return "join" if tenant.steering and is_message else "queue"


async def send_job(tenant: Tenant, thread_id: str, agent: str | None, job: Mapping[str, Any], **options: Any) -> Run:
    return await tenant.runs.send(thread_id, None, agent=agent, metadata={JOB: job}, **options)


def _belongs_to(run: Run, thread: ThreadRecord) -> bool:
    """An earlier thread with the same id may have belonged to another user."""
    is_of_thread = run.thread == thread.id and created_seq_of(run) >= thread.stored.created_seq
    return is_of_thread and run.agent is not None and job_of(run) is None


async def get_run(tenant: Tenant, thread: ThreadRecord, id: str) -> Run:
    with suppress(NotFoundError):
        if _belongs_to(run := await tenant.runs.get(id), thread):
            return run
    raise not_found("run", id)


async def runs_of(tenant: Tenant, thread: ThreadRecord, limit: int | None = None) -> list[Run]:
    """Returns the runs in the order of their creation. A limit selects those that have changed last."""
    return [run for run in await tenant.runs.list(thread=thread.id, limit=limit) if _belongs_to(run, thread)]


async def cancel_run(tenant: Tenant, run: Run, *, rolls_back: bool) -> Run:
    """Returns the run after whose end the cancellation is complete."""
    is_marked = rolls_back and await _mark_for_rollback(tenant, run)
    with suppress(NotFoundError):
        await tenant.runs.stop(run.id)
    # The next run of the thread removes the marked one. This job ensures that there is a next run.
    return await send_job(tenant, run.thread, run.agent, {"type": "rollback"}) if is_marked else run


async def _mark_for_rollback(tenant: Tenant, run: Run) -> bool:
    """Only an unfinished run is marked, because no later run has built on its checkpoints."""
    mark = {"op": "patch", "id": record_id(run.thread), "patch": {"body": {"rollbacks": {run.id: 0}}}}
    while True:
        [stored] = await tenant.objects.get_many([run_object_id(run.id)])
        if not stored or stored.tags["status"] in FINISHED:
            return False
        with suppress(PreconditionFailedError):
            await tenant.objects.batch([{"op": "check", "id": stored.id, "if_match": stored.commit_seq}, mark])
            return True


async def delete_run(tenant: Tenant, run: Run) -> None:
    try:
        with suppress(NotFoundError):
            await tenant.objects.delete(run_object_id(run.id))
    except PermissionDeniedError:
        raise HTTPException(
            403, "the server may not delete single runs; a protected run goes with its thread"
        ) from None
