"""The routes of assistants. Each graph is one, and clients can't create others."""

from contextlib import AbstractAsyncContextManager
from datetime import datetime, timezone
from typing import Any, Literal
from uuid import UUID

from pydantic import Field
from starlette.responses import Response

from ..._filters import contains
from .._errors import not_found
from .._project.graphs import Graph, Use
from .._resources.orders import Body
from .._resources.states import identity_config
from .._users import matches
from .call import Call, page_response

_METADATA = {"created_by": "system"}


class _Query(Body):
    graph_id: str | None = None
    name: str | None = None
    metadata: dict[str, Any] = {}
    limit: int = Field(default=10, ge=1, le=1_000)
    offset: int = Field(default=0, ge=0)
    sort_by: Literal["assistant_id", "graph_id", "name", "created_at", "updated_at"] = "created_at"
    sort_order: Literal["asc", "desc"] = "desc"
    select: list[str] | None = None


def _assistant_json(call: Call, graph: Graph) -> dict[str, Any]:
    changed_at = datetime.fromtimestamp(call.project.changed_at, timezone.utc).isoformat()
    return {
        "assistant_id": graph.assistant_id,
        "graph_id": graph.id,
        "name": graph.id,
        "description": graph.description,
        "config": {},
        "context": {},
        "metadata": _METADATA,
        "version": 1,
        "created_at": changed_at,
        "updated_at": changed_at,
    }


async def _matching(call: Call, query: _Query) -> list[dict[str, Any]]:
    value = query.model_dump(include={"graph_id", "metadata", "limit", "offset"})
    if not matches(_METADATA, await call.allow("assistants", "search", value)):
        return []
    return [
        _assistant_json(call, graph)
        for graph in call.project.graphs.values()
        if query.graph_id in (None, graph.id)
        and (query.name or "").lower() in graph.id.lower()
        and contains(_METADATA, query.metadata)
    ]


async def search(call: Call) -> Response:
    query = await call.body(_Query)
    rows = sorted(await _matching(call, query), key=lambda row: row[query.sort_by], reverse=query.sort_order == "desc")
    end = query.offset + query.limit
    return page_response(rows[query.offset : end], query.select, end if end < len(rows) else None)


async def count(call: Call) -> int:
    return len(await _matching(call, await call.body(_Query)))


async def _graph_of(call: Call) -> Graph:
    graph = call.graph(call.request.path_params["assistant_id"])
    if not matches(_METADATA, await call.allow("assistants", "read", {"assistant_id": UUID(graph.assistant_id)})):
        raise not_found("assistant", graph.assistant_id)
    return graph


def _built(call: Call, graph: Graph) -> AbstractAsyncContextManager[Any]:
    config = {"configurable": {"graph_id": graph.id, "assistant_id": graph.assistant_id, **identity_config(call.user)}}
    return graph.built(Use("assistants.read", config, call.tenant.store, call.user))


async def get(call: Call) -> dict[str, Any]:
    return _assistant_json(call, await _graph_of(call))


async def drawing(call: Call) -> Any:
    depth = call.request.query_params.get("xray", "")
    async with _built(call, await _graph_of(call)) as graph:
        return (await graph.aget_graph(xray=int(depth) if depth.isdecimal() else call.flag("xray"))).to_json()
