"""The logs of a store that can follow the namespace of the current run."""

from __future__ import annotations

from .._frameworks.namespace_scope import NamespaceScope
from ..async_client import AsyncClient
from ..client import Client
from ._log import CallOrder, SessionLogs
from ._objects import Objects


class ScopedLogs:
    """The logs in the namespace of a store or, for a pattern, in that of the current run."""

    def __init__(
        self, client: Client | AsyncClient, namespace: str, *, framework: str, ttl_minutes: float | None, shared: bool
    ) -> None:
        """See ``SessionLogs`` and ``NamespaceScope``."""

        def create(name: str) -> tuple[SessionLogs, CallOrder]:
            return SessionLogs(client, name, framework=framework, ttl_minutes=ttl_minutes), CallOrder()

        self._scope = NamespaceScope(namespace, create, subject="store of sessions", shared=shared)

    @property
    def logs(self) -> SessionLogs:
        """The logs of the caller's namespace."""
        return self._scope.current()[0]

    @property
    def order(self) -> CallOrder:
        """The order of the calls in that namespace."""
        return self._scope.current()[1]

    @property
    def objects(self) -> Objects:
        """That namespace, for objects outside the logs."""
        return self.logs.objects
