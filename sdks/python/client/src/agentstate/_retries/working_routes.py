"""The routes on which an endpoint has reached a node.

A gateway such as Traefik removes them while a container restarts, and returns its own 404. On any other route, that
status can mean that the gateway denies it.
"""

from __future__ import annotations

from .._answers import Answer, Request, response_error
from ..errors import UnknownRouteError

_MAX_ROUTES = 1000
# After a 404, the calls of a shared request use these routes at once, in case the gateway denies only that request.
_SHARED_ROUTES = (
    *(f"{method} objects/*" for method in ("GET", "PUT", "PATCH", "DELETE")),
    *(f"POST {resource}" for resource in ("objects", "batch", "streams/*")),
)
_WITHDRAWN = Answer(
    502,
    {},
    b'{"code":"","detail":"the gateway returns 404 for a route that has worked; check that it reaches a running node"}',
)


class WorkingRoutes:
    """The routes of one endpoint."""

    def __init__(self) -> None:
        self._routes: set[str] = set()

    def check(self, request: Request, response: Answer) -> Answer:
        """Records a response. Returns it, or a 502 if the gateway has removed the route."""
        route = _route_of(request)
        if 200 <= response.status < 300 or "x-agentstate-node" in response.headers:
            if route not in self._routes and len(self._routes) < _MAX_ROUTES:
                self._routes.update(_SHARED_ROUTES if route == "POST calls" else [route])
        elif route in self._routes:
            error = response_error(*response)
            if isinstance(error, UnknownRouteError) and error.code != "unknown_route":
                return _WITHDRAWN
        return response


def _route_of(request: Request) -> str:
    """For example, ``GET objects/*`` for any object of any namespace."""
    segments = request.path.partition("?")[0].split("/")
    if len(segments) > 3 and segments[1] == "v1":
        segments = [segments[3], "*", *segments[5:]] if len(segments) > 4 else segments[3:]
    return f"{request.method} {'/'.join(segments)}"
