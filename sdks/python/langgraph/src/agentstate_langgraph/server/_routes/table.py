"""The paths of the API."""

from collections.abc import Sequence
from importlib.metadata import version
from typing import Any, NoReturn

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route as Path

from .._errors import unsupported
from .._resources.tenants import Tenants
from . import assistants, crons, protocol, runs, store, threads
from .call import Call, Route, endpoint_of, json_response

_THREAD = "/threads/{thread_id}"
_RUN = _THREAD + "/runs/{run_id}"


async def _ok(_: Request) -> Response:
    return json_response({"ok": True})


async def _info(_: Call) -> dict[str, Any]:
    """Some pages request it to check their URL."""
    return {
        "version": version("agentstate-langgraph"),
        "langgraph_py_version": version("langgraph"),
        "flags": {"assistants": False, "crons": True, "langsmith": False},
    }


async def _unsupported(call: Call) -> NoReturn:
    raise unsupported(f"{call.request.method} /{call.request.path_params['path']}")


_ROUTES: Sequence[tuple[str, str, Route]] = [
    ("GET", "/info", _info),
    ("POST", "/assistants/search", assistants.search),
    ("POST", "/assistants/count", assistants.count),
    ("GET", "/assistants/{assistant_id}", assistants.get),
    ("GET", "/assistants/{assistant_id}/graph", assistants.drawing),
    ("POST", "/threads", threads.create),
    ("POST", "/threads/search", threads.search),
    ("POST", "/threads/count", threads.count),
    ("GET", _THREAD, threads.get),
    ("PATCH", _THREAD, threads.patch),
    ("DELETE", _THREAD, threads.delete),
    ("POST", _THREAD + "/copy", threads.copy),
    ("GET", _THREAD + "/state", threads.state),
    ("POST", _THREAD + "/state", threads.edit),
    ("POST", _THREAD + "/state/checkpoint", threads.state),
    ("GET", _THREAD + "/state/{checkpoint_id}", threads.state),
    ("GET", _THREAD + "/history", threads.history),
    ("POST", _THREAD + "/history", threads.history),
    ("POST", _THREAD + "/commands", protocol.command),
    ("POST", _THREAD + "/stream/events", protocol.subscribe),
    ("GET", _THREAD + "/runs", runs.list_runs),
    ("POST", _THREAD + "/runs", runs.create),
    ("POST", _THREAD + "/runs/stream", runs.create_and_stream),
    ("POST", _THREAD + "/runs/wait", runs.create_and_wait),
    ("POST", _THREAD + "/runs/crons", crons.create),
    ("GET", _RUN, runs.get),
    ("DELETE", _RUN, runs.delete),
    ("GET", _RUN + "/join", runs.join),
    ("GET", _RUN + "/stream", runs.join_stream),
    ("POST", _RUN + "/cancel", runs.cancel),
    ("POST", "/runs", runs.create),
    ("POST", "/runs/stream", runs.create_and_stream),
    ("POST", "/runs/wait", runs.create_and_wait),
    ("POST", "/runs/crons", crons.create),
    ("POST", "/runs/crons/search", crons.search),
    ("POST", "/runs/crons/count", crons.count),
    ("GET", "/runs/crons/{cron_id}", crons.get),
    ("PATCH", "/runs/crons/{cron_id}", crons.patch),
    ("DELETE", "/runs/crons/{cron_id}", crons.delete),
    ("PUT", "/store/items", store.put),
    ("GET", "/store/items", store.get),
    ("DELETE", "/store/items", store.delete),
    ("POST", "/store/items/search", store.search),
    ("POST", "/store/namespaces", store.list_namespaces),
]


def paths_of(tenants: Tenants) -> list[Path]:
    methods = ["GET", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"]
    return [
        Path("/ok", _ok),
        *(Path(path, endpoint_of(route, tenants), methods=[method]) for method, path, route in _ROUTES),
        Path("/{path:path}", endpoint_of(_unsupported, tenants), methods=methods),
    ]
