"""The routes of threads and their states."""

from typing import Any, Literal
from uuid import UUID, uuid4

from langgraph.types import Command, StateUpdate
from pydantic import Field
from starlette.responses import Response

from .._errors import conflict, not_found
from .._json import address_of, jsonable, state_json
from .._resources.orders import Address, Addressed, Body, CommandFields
from .._resources.states import States
from .._resources.thread_search import ThreadQuery, ThreadSearch
from .._resources.threads import ThreadRecord, create_thread, delete_thread, find_thread, merge_metadata
from .._streams.following import result_of
from .._users import matches
from .call import Call, page_response, parsed


class _Update(Body):
    values: Any = None
    as_node: str | None = None
    command: CommandFields | None = None

    def as_state_update(self) -> StateUpdate:
        values: Any = Command(**self.command.changes) if self.command else self.values
        return StateUpdate(values, self.as_node)


class _Superstep(Body):
    updates: list[_Update]


class _Creation(Body):
    thread_id: UUID = Field(default_factory=uuid4)
    metadata: dict[str, Any] = {}
    if_exists: Literal["raise", "do_nothing"] = "raise"
    supersteps: list[_Superstep] = []


class _Patch(Body):
    metadata: dict[str, Any] = {}


class _Edit(Addressed, _Update):
    pass


class _StateQuery(Addressed):
    subgraphs: bool = False


class _HistoryQuery(Addressed):
    limit: int = Field(default=10, ge=1, le=1_000)
    before: str | dict[str, Any] = {}
    metadata: dict[str, Any] = {}


def _states(call: Call, thread: ThreadRecord) -> States:
    return States(call.tenant, thread, call.user)


async def create(call: Call) -> dict[str, Any]:
    request = await call.body(_Creation)
    id, value = str(request.thread_id), request.model_dump(include={"thread_id", "metadata", "if_exists"})
    filter = await call.allow("threads", "create", value)
    if thread := await create_thread(call.tenant, id, jsonable(value["metadata"])):
        if steps := [[one.as_state_update() for one in step.updates] for step in request.supersteps]:
            try:
                await _states(call, thread).update({}, steps)
            except Exception:
                await delete_thread(call.tenant, id)
                raise
        return await _states(call, thread).describe()
    thread = await find_thread(call.tenant, id) if request.if_exists == "do_nothing" else None
    # A handler for `create` often has no filter, and the response would show the thread of another user.
    if thread and not thread.is_temporary and matches(thread.metadata, filter):
        if matches(thread.metadata, await call.allow("threads", "read", {"thread_id": request.thread_id})):
            return await _states(call, thread).describe()
    raise conflict(f"the thread {id} already exists")


async def get(call: Call) -> dict[str, Any]:
    thread = await call.thread("read")
    described = await _states(call, thread).describe()
    if described["status"] == "error" and thread.last_run:
        result = await result_of(call.tenant, thread.last_run)
        if isinstance(result, dict) and "__error__" in result:
            described["error"] = result["__error__"]
    return described


async def patch(call: Call) -> Any:
    value = {"thread_id": UUID(call.thread_id), "metadata": (await call.body(_Patch)).metadata}
    filter = await call.allow("threads", "update", value)
    thread = await merge_metadata(call.tenant, call.thread_id, filter, jsonable(value["metadata"]))
    if "return=minimal" in call.request.headers.get("prefer", ""):
        return Response(status_code=204)
    return await _states(call, thread).describe()


async def delete(call: Call) -> Response:
    await delete_thread(call.tenant, (await call.thread("delete")).id)
    return Response(status_code=204)


async def copy(call: Call) -> dict[str, Any]:
    source, id = await call.thread("read"), uuid4()
    value = {"thread_id": id, "metadata": source.metadata, "if_exists": "raise"}
    await call.allow("threads", "create", value)
    # The record comes first, so that its user can delete a copy that has failed halfway.
    thread = await create_thread(call.tenant, str(id), jsonable(value["metadata"]))
    assert thread
    await call.tenant.saver.acopy_thread(source.id, thread.id)
    return await _states(call, thread).describe()


async def _search_of(call: Call) -> tuple[ThreadSearch, ThreadQuery]:
    query = await call.body(ThreadQuery)
    value = query.model_dump(include={"metadata", "values", "status", "limit", "offset", "ids"})
    filter = await call.allow("threads", "search", value)
    query.metadata = jsonable(value["metadata"])
    return ThreadSearch(call.tenant, call.user, query, filter), query


async def search(call: Call) -> Response:
    search, query = await _search_of(call)
    rows, has_more = await search.page()
    return page_response(rows, query.select, query.offset + query.limit if has_more else None)


async def count(call: Call) -> int:
    search, _ = await _search_of(call)
    return await search.count()


async def state(call: Call) -> dict[str, Any]:
    if call.request.method == "POST":
        query = await call.body(_StateQuery)
    else:
        checkpoint_id = call.request.path_params.get("checkpoint_id")
        query = _StateQuery(checkpoint_id=checkpoint_id, subgraphs=call.flag("subgraphs"))
    found = await _states(call, await call.thread("read")).get(query.address, subgraphs=query.subgraphs)
    if "checkpoint_id" in query.address and not (found and found.metadata):
        raise not_found("checkpoint", query.address["checkpoint_id"])
    return state_json(found)


async def edit(call: Call) -> dict[str, Any]:
    request = await call.body(_Edit)
    config = await _states(call, await call.thread("update")).update(request.address, [[request.as_state_update()]])
    checkpoint = address_of(config) or {}
    return {"checkpoint": checkpoint, "configurable": checkpoint, "checkpoint_id": checkpoint["checkpoint_id"]}


async def history(call: Call) -> list[dict[str, Any]]:
    is_post = call.request.method == "POST"
    query = await call.body(_HistoryQuery) if is_post else parsed(_HistoryQuery, call.request.query_params)
    before = query.before
    if not isinstance(before, str):
        before = parsed(Address, before.get("configurable", before)).checkpoint_id or ""
    states = _states(call, await call.thread("read"))
    return [state_json(one) for one in await states.history(query.address, before, query.metadata, query.limit)]
