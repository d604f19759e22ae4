"""The namespace in which a user's threads, runs, crons and items are stored."""

import re
from collections.abc import Mapping
from functools import lru_cache
from typing import Any

from agentstate import AsyncClient
from starlette.exceptions import HTTPException

from ..._ids import digest
from ...saver import AgentStateSaver
from ...store import AgentStateStore
from .._project.config import Project

_TEMPLATE = re.compile(r"(?P<prefix>[A-Za-z0-9][\w.:/~-]{0,199})(\{(?P<field>\w+)\})?", re.ASCII)
_NAMESPACE_CHARACTERS = 255
_CACHED_TENANTS = 64


class Tenant:
    def __init__(self, tenants: "Tenants", namespace: str) -> None:
        client = tenants.client
        self.project = tenants.project
        self.steering = tenants.steering
        self.retention_seconds = tenants.retention_seconds
        self.objects = client.namespace(namespace)
        self.runs = client.runs(namespace, retention_seconds=tenants.retention_seconds)
        self.saver = AgentStateSaver(client, namespace)
        self.store = AgentStateStore(client, namespace, **self.project.store_options)


class Tenants:
    def __init__(
        self, client: AsyncClient, project: Project, namespace: str, *, steering: bool, retention_seconds: int
    ) -> None:
        if not (template := _TEMPLATE.fullmatch(namespace)):
            raise ValueError(f"the namespace is {namespace!r}; use a name, or a prefix and a field: users/{{identity}}")
        if template["field"] and not project.guard:
            raise ValueError(f"the namespace {namespace!r} needs users; add auth to {project.file.name}")
        self.client = client
        self.project = project
        self.steering = steering
        self.retention_seconds = retention_seconds
        self._prefix: str = template["prefix"]
        self._field: str | None = template["field"]
        self.pattern = self._prefix + ("*" if self._field else "")
        """Matches the namespaces of all users."""
        self.named = lru_cache(_CACHED_TENANTS)(lambda namespace: Tenant(self, namespace))

    def of(self, user: Mapping[str, Any] | None) -> Tenant:
        if not self._field:
            return self.named(self._prefix)
        value = (user or {}).get(self._field)
        if value is None or value == "":
            raise HTTPException(403, f"the user has no {self._field}, which selects the namespace")
        content = str(value).encode(errors="surrogatepass")
        # No two values get the same name, and none gets a name below that of another.
        name = self._prefix + re.sub(rb"[^\w.-]", lambda match: b"~%02X" % match[0][0], content).decode()
        return self.named(name if len(name) <= _NAMESPACE_CHARACTERS else f"{self._prefix}~~{digest(content)}")
