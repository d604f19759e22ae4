"""The logs of a store whose namespace can be a pattern."""

from __future__ import annotations

from .._frameworks.namespace_scope import NamespaceScope
from ..async_client import AsyncClient
from ..client import Client
from ..options import Fence
from ._log import CallOrder, SessionLogs
from ._objects import Objects


class ScopedLogs(NamespaceScope[tuple[SessionLogs, CallOrder]]):
    """The logs in the namespace of a store or, for a pattern, in that of the run to which it is bound."""

    def __init__(
        self, client: Client | AsyncClient, namespace: str, *, framework: str, ttl_minutes: float | None, shared: bool
    ) -> None:
        """See ``SessionLogs`` and ``NamespaceScope``."""

        def create(name: str) -> tuple[SessionLogs, CallOrder]:
            return SessionLogs(client, name, framework=framework, ttl_minutes=ttl_minutes), CallOrder()

        def fenced(state: tuple[SessionLogs, CallOrder], lease: Fence) -> tuple[SessionLogs, CallOrder]:
            logs, order = state
            return logs.fenced_by(lease), order

        super().__init__(namespace, create, subject="store of sessions", client=client, shared=shared, fenced=fenced)

    @property
    def logs(self) -> SessionLogs:
        """The logs of the namespace."""
        return self.current()[0]

    @property
    def order(self) -> CallOrder:
        """The order of the calls in that namespace."""
        return self.current()[1]

    @property
    def objects(self) -> Objects:
        """That namespace, for objects outside the logs."""
        return self.logs.objects
