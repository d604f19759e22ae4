"""Keeps the tenants of a pool apart, although they share one graph."""

import copy
import functools
from collections.abc import Callable, Mapping, Sequence
from typing import Any, TypeVar
from urllib.parse import quote, unquote

from agentstate import AsyncRunContext, RunContext, current_run
from agentstate.adapters import ScopedStore
from langchain_core.runnables import RunnableConfig, ensure_config
from langgraph.cache.base import BaseCache, FullKey, Namespace
from langgraph.pregel import Pregel

Store = TypeVar("Store", bound=ScopedStore)

# With the two underscores, LangGraph copies it into no metadata.
_TENANT = "__agentstate_tenant"
_FIRST_TOKENS: dict[str, int | str] = {}
"""By namespace, the first tenancy that this process has served outside pools."""


def injected(store: Store, run: RunContext | AsyncRunContext) -> Store:
    """Binds a store or a checkpointer that the nodes get. A library may keep it for the runs of other tenants."""
    bound = store._for_handler(run)
    return bound._with_scope(bound._tenants.injected(_namespace_of_config))


def _namespace_of_config() -> str | None:
    """Libraries pass LangChain's current config to their threads, as LangMem's executor does."""
    prefix = _prefix_in(ensure_config())
    return unquote(prefix.split("/")[0]) if prefix else None


def tenant_config(run: RunContext | AsyncRunContext | None) -> dict[str, str]:
    """Returns the entries of ``configurable`` that name the tenant, also in a thread without the run's context."""
    if run is None:
        return {}
    # A removal or a rewind changes the token, so no later run finds the earlier entries.
    tenancy = getattr(run, "tenancy", None)
    token = tenancy.token if tenancy else ""
    # Until then, the worker of one namespace shares the entries with calls outside runs, and with earlier releases.
    if not run.pattern and (not tenancy or _FIRST_TOKENS.setdefault(run.namespace, token) == token):
        return {}
    return {_TENANT: f"{quote(run.namespace, safe='')}/{token}/"}


@functools.cache
def separate_caches() -> None:
    """Each graph uses its own cache. No hook gets a graph that a node invokes, but all pass these methods."""
    for name in ("stream", "astream"):
        setattr(Pregel, name, _with_tenant_cache(getattr(Pregel, name)))


def _with_tenant_cache(original: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(original)
    def stream(self: Any, input: Any, config: RunnableConfig | None = None, **options: Any) -> Any:
        if self.cache is not None and (prefix := _prefix_for(self.config, config)):
            self = copy.copy(self)
            self.cache = _TenantCache(self.cache, prefix)
        return original(self, input, config, **options)

    return stream


def _prefix_in(config: RunnableConfig | None) -> str | None:
    prefix: str | None = ((config or {}).get("configurable") or {}).get(_TENANT)
    return prefix


def _prefix_for(bound: RunnableConfig | None, given: RunnableConfig | None) -> str | None:
    """A config of the call or of ``with_config`` comes first, because the context can be that of another run."""
    prefix = next(filter(None, map(_prefix_in, (given, bound, ensure_config()))), None)
    return prefix or tenant_config(current_run()).get(_TENANT)


class _TenantCache(BaseCache[Any]):
    """LangGraph's key of a node's result has only its input. This adds the tenant, and ``clear_cache`` still works."""

    def __init__(self, cache: BaseCache[Any], prefix: str) -> None:
        super().__init__(serde=cache.serde)
        self._cache = cache
        self._prefix = prefix

    def _own_key(self, key: FullKey) -> FullKey:
        return key[0], self._prefix + key[1]

    def get(self, keys: Sequence[FullKey]) -> dict[FullKey, Any]:
        given = {self._own_key(key): key for key in keys}
        return {given[key]: value for key, value in self._cache.get([*given]).items()}

    async def aget(self, keys: Sequence[FullKey]) -> dict[FullKey, Any]:
        given = {self._own_key(key): key for key in keys}
        return {given[key]: value for key, value in (await self._cache.aget([*given])).items()}

    def set(self, pairs: Mapping[FullKey, tuple[Any, int | None]]) -> None:
        self._cache.set({self._own_key(key): entry for key, entry in pairs.items()})

    async def aset(self, pairs: Mapping[FullKey, tuple[Any, int | None]]) -> None:
        await self._cache.aset({self._own_key(key): entry for key, entry in pairs.items()})

    def clear(self, namespaces: Sequence[Namespace] | None = None) -> None:
        self._cache.clear(namespaces)

    async def aclear(self, namespaces: Sequence[Namespace] | None = None) -> None:
        await self._cache.aclear(namespaces)
