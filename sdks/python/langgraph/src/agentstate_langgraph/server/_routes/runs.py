"""The routes of runs."""

from collections.abc import AsyncGenerator, Collection
from contextlib import aclosing, suppress
from typing import Any, Literal
from uuid import UUID, uuid4

from agentstate import NotFoundError, PreconditionFailedError, Run
from pydantic import Field
from starlette.exceptions import HTTPException
from starlette.responses import Response

from .._errors import conflict, invalid, not_found
from .._json import jsonable, response_text
from .._project.graphs import Graph
from .._resources.orders import Body, Order, RunRequest, order_of
from .._resources.runs import cancel_run, delete_run, get_run, run_json, runs_of, send_run, status_of
from .._resources.states import States
from .._resources.threads import FINISHED, ThreadRecord, find_thread
from .._streams.following import follow_answer, result_of
from .._streams.run_stream import RunStream
from .._users import Filter, matches
from .call import Call, json_response, page_response, parsed
from .live_response import LiveResponse, server_sent


class _Query(Body):
    limit: int = Field(default=10, ge=1, le=1_000)
    offset: int = Field(default=0, ge=0)
    status: Literal["pending", "running", "error", "success", "timeout", "interrupted"] | None = None


class _Cancellation(Body):
    action: Literal["interrupt", "rollback"] = "interrupt"


async def allow_run(
    call: Call, graph: Graph, request: RunRequest, thread_id: str | None, run_id: UUID | None
) -> Filter:
    """Returns the conditions on the thread. The handler may change the metadata, the input and the config."""
    arguments = request.model_dump(include={"input", "command", "config", "context", "stream_mode"})
    value = {
        **request.model_dump(include={"metadata", "multitask_strategy", "if_not_exists", "after_seconds"}),
        "thread_id": UUID(thread_id) if thread_id else None,
        "assistant_id": UUID(graph.assistant_id),
        "run_id": run_id,
        "status": "pending",
        "prevent_insert_if_inflight": request.multitask_strategy == "reject",
        "kwargs": arguments,
    }
    filter = await call.allow("threads", "create_run", value)
    if call.project.guard:
        changed = RunRequest.model_validate({"assistant_id": graph.id, **jsonable(value["kwargs"])})
        request.input, request.config, request.context = changed.input, changed.config, changed.context
        request.metadata = jsonable(value["metadata"])
    return filter


async def allow_new_thread(call: Call, id: str | None, metadata: dict[str, Any]) -> dict[str, Any]:
    """Returns the metadata of a thread that a run creates."""
    value = {"thread_id": UUID(id) if id else None, "metadata": {**metadata}, "if_exists": "do_nothing"}
    await call.allow("threads", "create", value)
    return dict(jsonable(value["metadata"]))


async def start_run(call: Call, request: RunRequest, *, input_may_answer: bool = False) -> Run:
    tenant, graph, run_id = call.tenant, call.graph(request.assistant_id), uuid4()
    is_stateless = "thread_id" not in call.request.path_params
    thread_id = str(uuid4()) if is_stateless else call.thread_id
    filter = await allow_run(call, graph, request, thread_id, run_id)
    order = Order(
        request=request,
        user=call.user.as_json() if call.user else None,
        is_temporary=is_stateless and request.on_completion == "delete",
        input_may_answer=input_may_answer,
    )
    while True:
        thread = None if is_stateless else await find_thread(tenant, thread_id)
        if thread and not thread.is_temporary and matches(thread.metadata, filter):
            return await send_run(tenant, str(run_id), graph, order, thread)
        if thread or not (is_stateless or request.if_not_exists == "create"):
            raise not_found("thread", thread_id)
        metadata = request.metadata if order.is_temporary else await allow_new_thread(call, thread_id, request.metadata)
        with suppress(PreconditionFailedError):
            return await send_run(tenant, str(run_id), graph, order, (thread_id, metadata))


def _path_of(run: Run) -> str:
    """The clients append it to their base URL, so it lacks the path of a mount."""
    return f"/threads/{run.thread}/runs/{run.id}"


def _live(call: Call, run: Run, route: str, texts: AsyncGenerator[str, None], *, cancels: bool) -> LiveResponse:
    """If the connection breaks, the client continues at ``location``."""
    tenant = call.tenant
    return LiveResponse(
        texts,
        is_json=route == "join",
        headers={"content-location": _path_of(run), "location": f"{_path_of(run)}/{route}"},
        on_disconnect=(lambda: cancel_run(tenant, run, rolls_back=False)) if cancels else None,
    )


async def _events(call: Call, run: Run, modes: Collection[str], after: tuple[int, ...]) -> AsyncGenerator[str, None]:
    stream = RunStream(run.id, modes)
    async with aclosing(follow_answer(call.tenant, run.id)) as entries:
        async for entry in entries:
            parts = [
                (index, part) for index, part in enumerate(stream.parts_of(entry)) if (entry.offset, index) > after
            ]
            if parts:
                yield "".join(server_sent(*part, f"{entry.offset}-{index}") for index, part in parts)


async def _result(call: Call, run: Run) -> AsyncGenerator[str, None]:
    yield response_text(await result_of(call.tenant, run.id))


async def create(call: Call) -> Response:
    run = await start_run(call, await call.body(RunRequest))
    return json_response(run_json(call.tenant, run), headers={"content-location": _path_of(run)})


async def create_and_stream(call: Call) -> Response:
    request = await call.body(RunRequest)
    run = await start_run(call, request)
    texts = _events(call, run, request.stream_mode, ())
    return _live(call, run, "stream", texts, cancels=request.on_disconnect == "cancel")


async def create_and_wait(call: Call) -> Response:
    request = await call.body(RunRequest)
    run = await start_run(call, request)
    return _live(call, run, "join", _result(call, run), cancels=request.on_disconnect == "cancel")


async def _run_of(call: Call, action: str, /, **value: Any) -> tuple[ThreadRecord, Run]:
    id = call.request.path_params["run_id"]
    with suppress(ValueError):
        value["run_id"] = UUID(id)
    thread = await call.thread(action, may_be_temporary=True, **value)
    return thread, await get_run(call.tenant, thread, id)


async def _may_cancel(call: Call) -> bool:
    if cancels := call.flag("cancel_on_disconnect"):
        await call.thread("update", may_be_temporary=True, action="interrupt", metadata={})
    return cancels


async def get(call: Call) -> dict[str, Any]:
    _, run = await _run_of(call, "read")
    return run_json(call.tenant, run)


async def list_runs(call: Call) -> Response:
    query = parsed(_Query, call.request.query_params)
    thread = await call.thread("read")
    runs = [run for run in reversed(await runs_of(call.tenant, thread)) if query.status in (None, status_of(run))]
    end = query.offset + query.limit
    rows = [run_json(call.tenant, run) for run in runs[query.offset : end]]
    return page_response(rows, call.listed("select"), end if end < len(runs) else None)


async def join(call: Call) -> Any:
    thread, run = await _run_of(call, "read")
    if run.status not in ("done", "stopped") or thread.is_temporary or run.taken_by:
        return _live(call, run, "join", _result(call, run), cancels=await _may_cancel(call))
    # As in LangGraph's server, a run that has ended before the request gives the thread's present values.
    return await States(call.tenant, thread, call.user).output()


async def join_stream(call: Call) -> Response:
    _, run = await _run_of(call, "read")
    last = call.request.headers.get("last-event-id", "")
    offset, _, index = last.partition("-")
    if last not in ("", "-", "-1", "0") and not (offset.isdecimal() and index.isdecimal()):
        raise invalid("Last-Event-ID is not the id of an event; use -1 to read from the start")
    after = (int(offset), int(index)) if offset and index else ()
    modes = call.listed("stream_mode") or order_of(run).request.stream_mode
    return _live(call, run, "stream", _events(call, run, modes, after), cancels=await _may_cancel(call))


async def cancel(call: Call) -> Response:
    action = parsed(_Cancellation, call.request.query_params).action
    _, run = await _run_of(call, "update", action=action, metadata={})
    if run.status in FINISHED:
        raise HTTPException(404, f"the run {run.id} has ended, so there is nothing to cancel")
    last = await cancel_run(call.tenant, run, rolls_back=action == "rollback")
    if not call.flag("wait"):
        return Response(status_code=202)

    async def end() -> AsyncGenerator[str, None]:
        with suppress(NotFoundError):
            await call.tenant.runs.wait(last.id)
        yield "{}"

    return LiveResponse(end(), is_json=True)


async def delete(call: Call) -> Response:
    _, run = await _run_of(call, "delete")
    if status_of(run) == "running":
        raise conflict("the run is running; cancel it first")
    await delete_run(call.tenant, run)
    return Response(status_code=204)
