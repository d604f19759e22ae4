"""One request: its user, its namespace and its body. Also the responses to all errors."""

import json
import logging
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from typing import Any, NoReturn, TypeVar
from uuid import UUID

from agentstate import AgentStateError, ApiError, AuthenticationError, ConfigurationError, PermissionDeniedError
from langgraph_sdk import Auth
from pydantic import BaseModel, ValidationError
from starlette.exceptions import HTTPException
from starlette.requests import ClientDisconnect, Request
from starlette.responses import Response

from .._errors import invalid, not_found
from .._json import response_text
from .._project.graphs import Graph
from .._resources.tenants import Tenant, Tenants
from .._resources.threads import ThreadRecord, get_thread
from .._users import Filter, User

Model = TypeVar("Model", bound=BaseModel)
Route = Callable[["Call"], Awaitable[Any]]
"""Returns a response or JSON."""

_LOG = logging.getLogger("agentstate")
_BODY_BYTES = 16 * 1024 * 1024
# The client can react to these refusals of AgentState. The others mean that the server is misconfigured or unavailable.
_PASSED_STATUSES = (400, 409, 413, 429, 451, 507)
_NEEDS_OPERATOR = (ConfigurationError, AuthenticationError, PermissionDeniedError)


class Call:
    def __init__(self, request: Request, tenants: Tenants) -> None:
        self.request = request
        self.project = tenants.project
        self.user: User | None = None
        self._tenants = tenants
        self._json: Any = None

    @property
    def tenant(self) -> Tenant:
        return self._tenants.of(self.user)

    @property
    def thread_id(self) -> str:
        return self.uuid("thread_id")

    def uuid(self, parameter: str) -> str:
        try:
            return str(UUID(self.request.path_params[parameter]))
        except ValueError:
            raise invalid(f"{parameter} must be a UUID") from None

    def flag(self, name: str) -> bool:
        return self.request.query_params.get(name, "").lower() in ("1", "true")

    def listed(self, name: str) -> list[str]:
        """Python's client repeats a parameter, and JavaScript's may send a JSON array."""
        values = self.request.query_params.getlist(name)
        try:
            return [str(one) for text in values if text for one in (json.loads(text) if text[0] == "[" else [text])]
        except ValueError:
            raise invalid(f"the parameter {name} is not a JSON array") from None

    async def json(self) -> Any:
        if self._json is None:
            content = bytearray()
            async for chunk in self.request.stream():
                content += chunk
                if len(content) > _BODY_BYTES:
                    raise HTTPException(413, f"the body is larger than {_BODY_BYTES} bytes")
            try:
                self._json = json.loads(content or b"{}", parse_constant=_refuse_constant) or {}
            except (ValueError, RecursionError) as error:
                raise invalid(f"the body is not JSON: {error}") from None
        return self._json

    async def body(self, model: type[Model]) -> Model:
        return parsed(model, await self.json())

    async def allow(self, resource: str, action: str, value: dict[str, Any]) -> Filter:
        """Raises 403, or returns the conditions on the resource. The handler may change ``value``."""
        guard = self.project.guard
        return await guard.allow(self.user, resource, action, value) if guard else {}

    async def thread(self, action: str, /, *, may_be_temporary: bool = False, **value: Any) -> ThreadRecord:
        """Returns the thread of the path, if the user may do this with it."""
        filter = await self.allow("threads", action, {"thread_id": UUID(self.thread_id), **value})
        return await get_thread(self.tenant, self.thread_id, filter, may_be_temporary=may_be_temporary)

    def graph(self, assistant: str) -> Graph:
        if graph := self.project.graph_of(assistant):
            return graph
        try:
            UUID(assistant)
        except ValueError:
            raise invalid(f"there is no graph {assistant!r}; use one of {', '.join(self.project.graphs)}") from None
        raise not_found("assistant", assistant)


def _refuse_constant(name: str) -> NoReturn:
    raise ValueError(f"{name} is no number")


def parsed(model: type[Model], fields: Any) -> Model:
    try:
        return model.model_validate(fields)
    except ValidationError as error:
        first = error.errors()[0]
        raise invalid(f"{'.'.join(map(str, first['loc'])) or 'the body'}: {first['msg']}") from None


def json_response(value: Any, status: int = 200, headers: Mapping[str, str] | None = None) -> Response:
    return Response(response_text(value), status, headers, "application/json")


def page_response(rows: Iterable[Mapping[str, Any]], select: Sequence[str] | None, next_offset: int | None) -> Response:
    selected = [{name: row.get(name) for name in select} if select else row for row in rows]
    return json_response(selected, headers={} if next_offset is None else {"x-pagination-next": str(next_offset)})


def refusal_of(error: Exception, request: Request) -> HTTPException:
    """Logs the errors that are not the client's. The client gets no traceback."""
    if isinstance(error, HTTPException):
        return error
    if isinstance(error, Auth.exceptions.HTTPException):
        return HTTPException(error.status_code, error.detail, error.headers)
    if isinstance(error, ApiError) and error.status in _PASSED_STATUSES:
        return HTTPException(error.status, error.problem.get("detail"))
    if isinstance(error, ClientDisconnect):
        return HTTPException(400, "the request is incomplete")
    _LOG.error("%s %s has failed", request.method, request.url.path, exc_info=error)
    if isinstance(error, AgentStateError) and not isinstance(error, _NEEDS_OPERATOR):
        return HTTPException(503, "the server can't use its state store; try again later")
    return HTTPException(500, "the request has failed; the server's log has the reason")


def endpoint_of(route: Route, tenants: Tenants) -> Callable[[Request], Awaitable[Response]]:
    """Every route passes this function, so none lacks authentication."""

    async def endpoint(request: Request) -> Response:
        call = Call(request, tenants)
        try:
            if guard := tenants.project.guard:
                call.user = await guard.user_of(request, call.json)
            result = await route(call)
            return result if isinstance(result, Response) else json_response(result)
        except Exception as error:
            refusal = refusal_of(error, request)
            return json_response({"detail": refusal.detail}, refusal.status_code, refusal.headers)

    return endpoint
