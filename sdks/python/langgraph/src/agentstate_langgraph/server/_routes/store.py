"""The routes of the store. An auth handler may change the namespace of a request, for example to prefix it."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Literal

from pydantic import Field
from starlette.responses import Response

from .._errors import invalid
from .._resources.orders import Body
from .call import Call, parsed


class _Key(Body):
    namespace: tuple[str, ...] = ()
    key: str


class _Read(_Key):
    refresh_ttl: bool | None = None


class _Put(_Key):
    value: dict[str, Any]
    index: Literal[False] | list[str] | None = None
    ttl: float | None = Field(default=None, gt=0)


class _Search(Body):
    namespace: tuple[str, ...] = Field(default=(), alias="namespace_prefix")
    filter: dict[str, Any] | None = None
    query: str | None = None
    limit: int = Field(default=10, ge=1, le=1_000)
    offset: int = Field(default=0, ge=0)
    refresh_ttl: bool | None = None


class _Listing(Body):
    namespace: tuple[str, ...] | None = Field(default=None, alias="prefix")
    suffix: tuple[str, ...] | None = None
    max_depth: int | None = Field(default=None, ge=1)
    limit: int = Field(default=100, ge=1, le=1_000)
    offset: int = Field(default=0, ge=0)


async def _allowed(call: Call, action: str, request: Body) -> tuple[tuple[str, ...], dict[str, Any]]:
    """Returns the namespace and the other arguments, as the handler has left them."""
    value = request.model_dump()
    await call.allow("store", action, value)
    arguments = {name: value[name] for name in type(request).model_fields}
    return tuple(arguments.pop("namespace") or ()), arguments


@contextmanager
def _refusing_bad_values() -> Iterator[None]:
    try:
        yield
    except ValueError as error:
        raise invalid(str(error)) from None


async def put(call: Call) -> Response:
    namespace, arguments = await _allowed(call, "put", await call.body(_Put))
    # An explicit `None` would replace the default time to live.
    if arguments["ttl"] is None:
        del arguments["ttl"]
    with _refusing_bad_values():
        await call.tenant.store.aput(namespace, **arguments)
    return Response(status_code=204)


async def get(call: Call) -> dict[str, Any] | None:
    labels = call.request.query_params.get("namespace")
    request = parsed(_Read, {**call.request.query_params, "namespace": labels.split(".") if labels else ()})
    namespace, arguments = await _allowed(call, "get", request)
    with _refusing_bad_values():
        item = await call.tenant.store.aget(namespace, **arguments)
    return item.dict() if item else None


async def delete(call: Call) -> Response:
    namespace, arguments = await _allowed(call, "delete", await call.body(_Key))
    with _refusing_bad_values():
        await call.tenant.store.adelete(namespace, **arguments)
    return Response(status_code=204)


async def search(call: Call) -> dict[str, Any]:
    namespace, arguments = await _allowed(call, "search", await call.body(_Search))
    with _refusing_bad_values():
        return {"items": [item.dict() for item in await call.tenant.store.asearch(namespace, **arguments)]}


async def list_namespaces(call: Call) -> dict[str, Any]:
    prefix, arguments = await _allowed(call, "list_namespaces", await call.body(_Listing))
    with _refusing_bad_values():
        return {"namespaces": await call.tenant.store.alist_namespaces(prefix=prefix or None, **arguments)}
