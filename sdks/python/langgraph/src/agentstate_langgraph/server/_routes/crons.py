"""The routes of crons. A cron sends runs, so its user needs the permission for those too."""

from typing import Any, Literal
from uuid import UUID, uuid4

from agentstate import Trigger
from pydantic import Field
from starlette.responses import Response

from ..._filters import contains
from ..._ids import record_id
from .._errors import invalid, not_found
from .._json import jsonable
from .._resources.crons import Cron, CronRequest, all_crons, cron_json, cron_of, delete_cron, get_cron, put_cron
from .._resources.orders import Body
from .._resources.threads import ThreadRecord, get_thread
from .._users import Filter, matches
from .call import Call, page_response, parsed
from .runs import allow_new_thread, allow_run


class _Query(Body):
    assistant_id: str | None = None
    thread_id: UUID | None = None
    enabled: bool | None = None
    metadata: dict[str, Any] = {}
    limit: int = Field(default=10, ge=1, le=1_000)
    offset: int = Field(default=0, ge=0)
    sort_by: Literal[
        "cron_id", "assistant_id", "thread_id", "created_at", "updated_at", "next_run_date", "end_time"
    ] = "created_at"
    sort_order: Literal["asc", "desc"] = "desc"
    select: list[str] | None = None


async def _store(call: Call, id: str, thread_id: str | None, request: CronRequest) -> dict[str, Any]:
    """The runs have the identity of the user who has changed the cron last."""
    graph, own_metadata = call.graph(request.assistant_id), request.metadata
    filter = await allow_run(call, graph, request, thread_id, None)
    run_metadata, request.metadata = request.metadata, own_metadata
    if thread_id:
        await get_thread(call.tenant, thread_id, filter)
    elif request.on_run_completed == "keep":
        run_metadata = await allow_new_thread(call, None, run_metadata)
    user = call.user.as_json() if call.user else None
    cron = Cron(id=id, thread_id=thread_id, request=request, user=user, run_metadata=run_metadata)
    return cron_json(await put_cron(call.tenant, cron, graph))


async def create(call: Call) -> dict[str, Any]:
    request, id = await call.body(CronRequest), uuid4()
    thread_id = call.thread_id if "thread_id" in call.request.path_params else None
    value = {
        **request.model_dump(include={"schedule", "end_time", "metadata"}),
        "payload": request.model_dump(exclude_defaults=True),
        "cron_id": id,
        "thread_id": UUID(thread_id) if thread_id else None,
        "user_id": call.user.identity if call.user else None,
    }
    await call.allow("crons", "create", value)
    request.metadata = jsonable({**value["payload"].get("metadata", {}), **value["metadata"]})
    return await _store(call, str(id), thread_id, request)


async def _visible(call: Call, triggers: list[Trigger], filter: Filter) -> list[Trigger]:
    """A cron of a thread also needs the permission to find that thread."""
    crons = [(trigger, cron) for trigger in triggers if matches((cron := cron_of(trigger)).request.metadata, filter)]
    ids = {cron.thread_id for _, cron in crons if cron.thread_id}
    if not ids or not (of_threads := await call.allow("threads", "search", {"metadata": {}})):
        return [trigger for trigger, _ in crons]
    threads = [ThreadRecord(one) for one in await call.tenant.objects.get_many([*map(record_id, ids)]) if one]
    allowed = {None, *(thread.id for thread in threads if matches(thread.metadata, of_threads))}
    return [trigger for trigger, cron in crons if cron.thread_id in allowed]


async def _cron_of(call: Call, action: str, value: dict[str, Any]) -> Trigger:
    id = call.uuid("cron_id")
    value["cron_id"] = UUID(id)
    filter = await call.allow("crons", action, value)
    if not (found := await _visible(call, [await get_cron(call.tenant, id)], filter)):
        raise not_found("cron", id)
    return found[0]


async def get(call: Call) -> dict[str, Any]:
    return cron_json(await _cron_of(call, "read", {}))


async def patch(call: Call) -> dict[str, Any]:
    changes = await call.json()
    if not isinstance(changes, dict) or not isinstance(metadata := changes.get("metadata") or {}, dict):
        raise invalid("the body and its metadata must be objects")
    value = {"payload": changes, "schedule": changes.get("schedule"), "metadata": metadata}
    cron = cron_of(await _cron_of(call, "update", value))
    fields = {**cron.request.model_dump(), **changes, "metadata": {**cron.request.metadata, **jsonable(metadata)}}
    return await _store(call, cron.id, cron.thread_id, parsed(CronRequest, fields))


async def delete(call: Call) -> Response:
    await delete_cron(call.tenant, cron_of(await _cron_of(call, "delete", {})).id)
    return Response(status_code=204)


async def _matching(call: Call, query: _Query) -> list[dict[str, Any]]:
    value = query.model_dump(include={"assistant_id", "thread_id", "limit", "offset", "metadata"})
    filter = await call.allow("crons", "search", value)
    wanted = {
        "assistant_id": query.assistant_id and call.graph(query.assistant_id).assistant_id,
        "thread_id": query.thread_id and str(query.thread_id),
        "enabled": query.enabled,
        "metadata": query.metadata,
    }
    conditions = {name: one for name, one in wanted.items() if one is not None}
    triggers = [trigger for trigger in await all_crons(call.tenant) if contains(cron_json(trigger), conditions)]
    return [cron_json(trigger) for trigger in await _visible(call, triggers, filter)]


async def search(call: Call) -> Response:
    query = await call.body(_Query)
    rows = await _matching(call, query)
    rows.sort(key=lambda row: row[query.sort_by] or "", reverse=query.sort_order == "desc")
    end = query.offset + query.limit
    return page_response(rows[query.offset : end], query.select, end if end < len(rows) else None)


async def count(call: Call) -> int:
    return len(await _matching(call, await call.body(_Query)))
