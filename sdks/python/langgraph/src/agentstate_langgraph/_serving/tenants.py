"""Keeps the tenants of a pool apart, although they share one graph."""

import functools
from collections.abc import Callable, Mapping, Sequence
from typing import Any
from urllib.parse import quote

from agentstate import current_run
from agentstate.adapters import wrap_in_sections
from langgraph.cache.base import BaseCache, FullKey, Namespace


def separate_caches(root: Any) -> None:
    """A subgraph uses its own cache, so this replaces those of all graphs. Outside a pool, their keys stay the same."""
    for graph in [root, *(subgraph for _, subgraph in root.get_subgraphs(recurse=True))]:
        _separate_cache(graph)
    _follow_invoked_graphs()


def _separate_cache(graph: Any) -> None:
    if (cache := getattr(graph, "cache", None)) is not None and not isinstance(cache, _TenantCache):
        graph.cache = _TenantCache(cache)


@functools.cache
def _follow_invoked_graphs() -> None:
    """``get_subgraphs`` misses a graph that a node creates or selects, and no hook gets it."""

    def stream(original: Callable[..., Any], self: Any, *args: Any, **named: Any) -> Any:
        if (run := current_run()) and run.pattern:
            _separate_cache(self)
        return original(self, *args, **named)

    for name in ("stream", "astream"):
        wrap_in_sections(f"langgraph.pregel.Pregel.{name}", stream, "tenants share the cache of an invoked graph")


def _own_key(key: FullKey) -> FullKey:
    run = current_run()
    return (key[0], f"{quote(run.namespace, safe='')}/{key[1]}") if run and run.pattern else key


class _TenantCache(BaseCache[Any]):
    """LangGraph's key of a node's result has only its input. This adds the tenant, and ``clear_cache`` still works."""

    def __init__(self, cache: BaseCache[Any]) -> None:
        super().__init__(serde=cache.serde)
        self._cache = cache

    def get(self, keys: Sequence[FullKey]) -> dict[FullKey, Any]:
        given = {_own_key(key): key for key in keys}
        return {given[key]: value for key, value in self._cache.get([*given]).items()}

    async def aget(self, keys: Sequence[FullKey]) -> dict[FullKey, Any]:
        given = {_own_key(key): key for key in keys}
        return {given[key]: value for key, value in (await self._cache.aget([*given])).items()}

    def set(self, pairs: Mapping[FullKey, tuple[Any, int | None]]) -> None:
        self._cache.set({_own_key(key): entry for key, entry in pairs.items()})

    async def aset(self, pairs: Mapping[FullKey, tuple[Any, int | None]]) -> None:
        await self._cache.aset({_own_key(key): entry for key, entry in pairs.items()})

    def clear(self, namespaces: Sequence[Namespace] | None = None) -> None:
        self._cache.clear(namespaces)

    async def aclear(self, namespaces: Sequence[Namespace] | None = None) -> None:
        await self._cache.aclear(namespaces)
