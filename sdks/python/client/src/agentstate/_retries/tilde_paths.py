"""A spelling of paths that gateways leave alone, and the fallback for nodes that are too old for it."""

from __future__ import annotations

import re
import time

from .._answers import Request, is_older_nodes_unknown_route
from ..errors import AgentStateError, ConfigurationError, ProtocolError, UnknownRouteError
from .endpoint_pool import Destination

_DOT_SEGMENT = re.compile(r"[^?]*/(?:\.|%2e){1,2}(?:[/?]|$)", re.IGNORECASE)
_DOTS = re.compile(r"/\.\.?(?=/|$)")
# After this many seconds, an endpoint gets tilde paths again, because its nodes may have been upgraded.
_OLDER_NODE_SECONDS = 60.0


def tilde_path(path: str) -> str:
    """Converts ``/v1/a%2Fb/objects/..`` to ``/v1/~/a~2Fb/objects/~2E~2E``. Other paths and the query stay as they are.

    Gateways redirect or decode ``%2F``, merge slashes and resolve dot segments, but leave this spelling alone.
    """
    if "%" not in path and "/." not in path:
        return path
    route, mark, query = path.partition("?")
    has_dots = "/." in route and _DOTS.search(route) is not None
    if not (has_dots or "%" in route) or not route.startswith(("/v1/", "/admin/")):
        return path
    start = route.index("/", 1)
    escaped = route[start:].replace("~", "~7E").replace("%", "~")
    if has_dots:
        escaped = _DOTS.sub(lambda dots: dots[0].replace(".", "~2E"), escaped)
    return f"{route[:start]}/~{escaped}{mark}{query}"


def first_path(endpoint: Destination, request: Request) -> str:
    """Returns the tilde path, or the ordinary one for a node that has proved too old for that.

    The ordinary path never comes first otherwise: after a gateway has changed it, it can name another object.
    """
    until = endpoint.ordinary_paths_until
    is_older = until and time.monotonic() < until and not _DOT_SEGMENT.match(request.path)
    return request.path if is_older else tilde_path(request.path)


def next_path(endpoint: Destination, request: Request, failed_path: str, error: AgentStateError) -> str:
    """Returns the ordinary path if the error shows that the node is too old for tilde paths. Raises otherwise."""
    if failed_path == request.path:
        if isinstance(error, (UnknownRouteError, ProtocolError)):
            endpoint.ordinary_paths_until = 0.0
        raise error
    if not is_older_nodes_unknown_route(request.method, error):
        raise error
    if _DOT_SEGMENT.match(request.path):
        raise ConfigurationError(
            f'{endpoint.url} is too old for the ids "." and ".." in a request path; upgrade it, or use another id'
        ) from None
    # The response to a HEAD has no body, so it is no proof of the node's age.
    if request.method != "HEAD":
        endpoint.ordinary_paths_until = time.monotonic() + _OLDER_NODE_SECONDS
    return request.path
