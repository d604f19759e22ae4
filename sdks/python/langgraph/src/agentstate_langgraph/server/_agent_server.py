"""The ASGI application and the worker of a project."""

import os
from typing import Any

from agentstate import AsyncClient
from starlette.middleware.cors import CORSMiddleware
from starlette.routing import Router
from starlette.types import Receive, Scope, Send

from ._project.config import Project
from ._resources.tenants import Tenants
from ._routes.table import paths_of
from ._worker.handler import Handler

DEFAULT_NAMESPACE = "langgraph"
DEFAULT_CONCURRENCY = 32
DEFAULT_RETENTION_SECONDS = 7 * 86_400


class AgentServer:
    """An ASGI application that serves the graphs of a ``langgraph.json`` to LangGraph's clients.

    It executes no runs by itself. Call ``work`` in this process, or in any number of others.
    """

    def __init__(
        self,
        config: str | os.PathLike[str] | Project = "langgraph.json",
        client: AsyncClient | None = None,
        *,
        namespace: str = DEFAULT_NAMESPACE,
        steering: bool = False,
        retention_seconds: int = DEFAULT_RETENTION_SECONDS,
    ) -> None:
        """Loads the project, or raises ``ProjectError``. All processes of a project need the same options.

        - ``client``: by default, one for ``AGENTSTATE_ENDPOINT``, which the project's ``env`` may set.
        - ``namespace``: has all threads, runs, crons and items. If it ends with a field of the authenticated user, as
          ``users/{identity}`` does, each value of that field gets its own namespace.
        - ``steering``: a message to a busy thread reaches the model before its next call, instead of waiting.
        - ``retention_seconds``: the time for which a finished run and its stream are kept. Threads stay.
        """
        project = config if isinstance(config, Project) else Project(config)
        client = client or AsyncClient()
        self._tenants = Tenants(client, project, namespace, steering=steering, retention_seconds=retention_seconds)
        self._runs = client.runs(self._tenants.pattern, retention_seconds=retention_seconds)
        self._application = CORSMiddleware(Router(paths_of(self._tenants), redirect_slashes=False), **project.cors)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        await self._application(scope, receive, send)

    async def work(self, concurrency: int = DEFAULT_CONCURRENCY, **options: Any) -> None:
        """Executes runs until it is cancelled. It takes the options of ``runs.serve``, such as ``ttl_seconds``."""
        handlers: Any = dict.fromkeys(self._tenants.project.graphs, Handler(self._tenants))
        await self._runs.serve(handlers, concurrency=concurrency, **options)
