"""A cron is a trigger. Each firing is a job that sends the run, because a run may need a new thread."""

from collections.abc import Mapping
from contextlib import suppress
from datetime import datetime, timezone
from typing import Any, Literal
from uuid import NAMESPACE_OID, uuid5

from agentstate import AsyncRunContext, InvalidRequestError, NotFoundError, Trigger
from pydantic import BaseModel, field_validator

from .._errors import invalid, not_found
from .._project.graphs import Graph
from .orders import JOB, Order, RunRequest
from .runs import send_run
from .tenants import Tenant
from .threads import find_thread

_PREFIX = "langgraph/cron/"


class CronRequest(RunRequest):
    schedule: str
    timezone: str | None = None
    end_time: datetime | None = None
    enabled: bool = True
    on_run_completed: Literal["delete", "keep"] = "delete"

    @field_validator("end_time")
    @classmethod
    def _in_utc_by_default(cls, time: datetime | None) -> datetime | None:
        return time.replace(tzinfo=timezone.utc) if time and not time.tzinfo else time


class Cron(BaseModel):
    type: Literal["cron"] = "cron"
    id: str
    thread_id: str | None
    request: CronRequest
    user: dict[str, Any] | None
    run_metadata: dict[str, Any]
    """The metadata of its runs and their new threads, as the auth handlers of those have left it."""


def cron_of(trigger: Trigger) -> Cron:
    cron = Cron.model_validate(trigger.metadata[JOB])
    # An operator, a fork and an import can also pause a trigger.
    cron.request.enabled = trigger.state != "paused"
    return cron


def cron_json(trigger: Trigger) -> dict[str, Any]:
    cron = cron_of(trigger)
    request = cron.request
    return {
        "cron_id": cron.id,
        "thread_id": cron.thread_id,
        "user_id": cron.user and cron.user["identity"],
        **request.model_dump(
            mode="json", include={"assistant_id", "schedule", "timezone", "end_time", "enabled", "metadata"}
        ),
        "on_run_completed": None if cron.thread_id else request.on_run_completed,
        "payload": request.model_dump(mode="json", exclude_defaults=True),
        "next_run_date": trigger.next_at,
        "created_at": trigger.created_at,
        "updated_at": trigger.updated_at,
    }


async def put_cron(tenant: Tenant, cron: Cron, graph: Graph) -> Trigger:
    request = cron.request
    request.assistant_id = graph.assistant_id
    try:
        return await tenant.runs.triggers.put(
            _PREFIX + cron.id,
            cron=_with_seconds_first(request.schedule),
            time_zone=request.timezone,
            paused=not request.enabled,
            thread=cron.thread_id,
            agent=graph.id,
            metadata={JOB: {"type": cron.type, **cron.model_dump(mode="json", exclude_defaults=True)}},
        )
    except InvalidRequestError as error:
        raise invalid(f"the cron is invalid: {error.problem.get('detail')}") from None


def _with_seconds_first(schedule: str) -> str:
    """In LangGraph's server, a sixth field has the seconds."""
    fields = schedule.split()
    return " ".join([fields[5], *fields[:5]]) if len(fields) == 6 else schedule


async def get_cron(tenant: Tenant, id: str) -> Trigger:
    try:
        return await tenant.runs.triggers.get(_PREFIX + id)
    except NotFoundError:
        raise not_found("cron", id) from None


async def all_crons(tenant: Tenant) -> list[Trigger]:
    return await tenant.runs.triggers.list(prefix=_PREFIX)


async def delete_cron(tenant: Tenant, id: str) -> None:
    with suppress(NotFoundError):
        await tenant.runs.triggers.delete(_PREFIX + id)


async def fire(tenant: Tenant, graph: Graph, firing: AsyncRunContext, job: Mapping[str, Any]) -> str | None:
    """Returns the id of the run. It follows from that of the firing, so a repetition sends no second run."""
    assert firing.trigger
    try:
        cron = cron_of(await tenant.runs.triggers.get(_PREFIX + job["id"]))
    except NotFoundError:
        return None
    request = cron.request
    if request.end_time and datetime.fromisoformat(firing.trigger["due_at"]) > request.end_time:
        await delete_cron(tenant, cron.id)
        return None
    if not request.enabled:
        return None
    run_id, new_thread_id = (str(uuid5(NAMESPACE_OID, f"{firing.first_id}/{kind}")) for kind in ("run", "thread"))
    thread = await find_thread(tenant, cron.thread_id or new_thread_id)
    if cron.thread_id and not thread:
        return None
    # The firing has already waited for its thread, so another strategy would only refuse or stop the firing itself.
    fields = {**request.model_dump(), "multitask_strategy": "enqueue"}
    run = RunRequest.model_validate({**fields, "metadata": {**cron.run_metadata, "cron_id": cron.id}})
    run.config.configurable["cron_id"] = cron.id
    order = Order(request=run, user=cron.user, is_temporary=not cron.thread_id and request.on_run_completed == "delete")
    await send_run(tenant, run_id, graph, order, thread or (new_thread_id, run.metadata))
    return run_id
