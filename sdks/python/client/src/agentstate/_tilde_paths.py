"""A spelling of paths that gateways leave alone, and the fallback for nodes that are too old for it."""

from __future__ import annotations

import re
import time

from ._answers import Request, is_older_nodes_unknown_route
from ._endpoint_pool import PooledEndpoint
from .errors import AgentStateError, ConfigurationError, ProtocolError, UnknownRouteError

# A path that a gateway can change: it has an escape or a dot segment.
_FRAGILE = re.compile(r"(/(?:v1|admin))(?=/)(?=[^?]*(?:%|/\.\.?(?:[/?]|$)))([^?]*)")
_DOT_SEGMENT = re.compile(r"[^?]*/(?:\.|%2e){1,2}(?:[/?]|$)", re.IGNORECASE)
_DOTS = re.compile(r"/\.\.?(?=/|$)")
# After this many seconds, an endpoint gets tilde paths again, because its nodes may have been upgraded.
_OLDER_NODE_SECONDS = 60.0


def tilde_path(path: str) -> str:
    """Converts ``/v1/a%2Fb/objects/..`` to ``/v1/~/a~2Fb/objects/~2E~2E``. Other paths and the query stay as they are.

    Gateways redirect or decode ``%2F``, merge slashes and resolve dot segments, but leave this spelling alone.
    """
    fragile = _FRAGILE.match(path)
    if fragile is None:
        return path
    escaped = fragile[2].replace("~", "~7E").replace("%", "~")
    if "/." in escaped:
        escaped = _DOTS.sub(lambda dots: dots[0].replace(".", "~2E"), escaped)
    return f"{fragile[1]}/~{escaped}{path[fragile.end() :]}"


class Spelling:
    """Selects the path of one attempt: the tilde path, or the ordinary one for a node that is too old for that.

    The ordinary path never comes first: after a gateway has changed it, it can name another object.
    """

    def __init__(self, endpoint: PooledEndpoint, request: Request) -> None:
        self._endpoint = endpoint
        self._request = request
        is_older = time.monotonic() < endpoint.ordinary_paths_until and not _DOT_SEGMENT.match(request.path)
        self.path = request.path if is_older else tilde_path(request.path)

    def fall_back(self, error: AgentStateError) -> None:
        """Changes ``path`` to the ordinary one if the error shows that the node is too old. Raises otherwise."""
        endpoint, request = self._endpoint, self._request
        if self.path == request.path:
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
        self.path = request.path
