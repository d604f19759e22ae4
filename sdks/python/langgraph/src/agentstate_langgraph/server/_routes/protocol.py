"""The two routes of the Agent Streaming Protocol: commands, and a subscription to the events of a thread."""

from collections.abc import AsyncGenerator
from contextlib import aclosing
from typing import Any
from uuid import UUID

from agentstate import Run
from starlette.exceptions import HTTPException

from .._errors import invalid, not_found
from .._resources.orders import Body, CommandFields, RunRequest
from .._resources.states import States
from .._resources.threads import find_thread
from .._streams.thread_stream import Subscription, ThreadStream, seq_before
from .._users import matches
from .call import Call, parsed
from .live_response import LiveResponse, server_sent
from .runs import start_run

# A subscription doesn't exist yet, or can be replaced, so a run records every channel.
_RECORDED = {"stream_mode": ["values", "updates", "messages-tuple", "tools", "custom"], "stream_subgraphs": True}
_ERROR_CODES = {400: "invalid_argument", 403: "permission_denied", 422: "invalid_argument", 501: "not_supported"}


class _Command(Body):
    id: int
    method: str
    params: dict[str, Any] = {}


class _Response(Body):
    interrupt_id: str
    response: Any = None


class _UnknownInterrupt(Exception):
    pass


async def _start(call: Call, params: dict[str, Any]) -> Run:
    request = parsed(RunRequest, {**params, **_RECORDED, "if_not_exists": "create"})
    return await start_run(call, request, input_may_answer=True)


async def _respond(call: Call, params: dict[str, Any]) -> Run:
    entries = params.get("responses", [params])
    if not isinstance(entries, list) or not entries:
        raise invalid("responses must be a list with at least one item")
    answers = {one.interrupt_id: one.response for one in (parsed(_Response, entry) for entry in entries)}
    thread = await call.thread("read")
    state = await States(call.tenant, thread, call.user).get()
    if unknown := answers.keys() - {one.id for one in (state.interrupts if state else ())}:
        raise _UnknownInterrupt(f"the interrupt {min(unknown)} is unknown, or has been answered")
    options = {name: params.get(name) for name in ("config", "context", "metadata")}
    request = parsed(RunRequest, {**options, **_RECORDED, "assistant_id": thread.metadata["graph_id"]})
    request.command = parsed(CommandFields, {**params, "resume": answers})
    return await start_run(call, request)


async def command(call: Call) -> dict[str, Any]:
    request = await call.body(_Command)

    def refusal(code: str, message: str) -> dict[str, Any]:
        return {"type": "error", "id": request.id, "error": code, "message": message}

    if not (perform := {"run.start": _start, "input.respond": _respond}.get(request.method)):
        return refusal("unknown_command", f"{request.method} is not supported; use run.start or input.respond")
    try:
        run = await perform(call, request.params)
    except _UnknownInterrupt as error:
        return refusal("no_such_interrupt", str(error))
    except HTTPException as error:
        return refusal(_ERROR_CODES.get(error.status_code, "unknown_error"), f"{error.status_code}: {error.detail}")
    meta = {"applied_through_seq": seq_before(run)}
    return {"type": "success", "id": request.id, "result": {"run_id": run.id}, "meta": meta}


async def subscribe(call: Call) -> LiveResponse:
    subscription = await call.body(Subscription)
    filter = await call.allow("threads", "read", {"thread_id": UUID(call.thread_id)})
    if call.project.guard and (thread := await find_thread(call.tenant, call.thread_id)):
        if not matches(thread.metadata, filter):
            raise not_found("thread", call.thread_id)
    stream = ThreadStream(call.tenant, call.thread_id, filter, subscription)

    async def texts() -> AsyncGenerator[str, None]:
        async with aclosing(stream.events()) as batches:
            async for events in batches:
                yield "".join(server_sent(event["method"], event, event["seq"]) for event in events)

    return LiveResponse(texts())
