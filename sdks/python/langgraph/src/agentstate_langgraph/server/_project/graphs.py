"""The graphs of a project. Each is also an assistant."""

import dataclasses
import inspect
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import AbstractAsyncContextManager, AbstractContextManager, AsyncExitStack, asynccontextmanager
from typing import Any, NamedTuple
from uuid import UUID, uuid5

from langgraph.graph import StateGraph
from langgraph.pregel import Pregel
from langgraph.store.base import BaseStore
from langgraph_sdk import runtime

from ..._connection import result

# LangGraph's server derives the same ids, so those that an application has stored stay valid.
_ASSISTANT_IDS = UUID("6ba7b821-9dad-11d1-80b4-00c04fd430c8")


class Use(NamedTuple):
    """The arguments from which a factory builds a graph."""

    purpose: runtime.AccessContext
    config: Mapping[str, Any]
    store: BaseStore
    user: Any
    context: Any = None

    def as_runtime(self) -> object:
        fields: Any = {"access_context": self.purpose, "user": self.user, "store": self.store}
        if self.purpose == "threads.create_run":
            return runtime._ExecutionRuntime(**fields, context=self.context)
        return runtime._ReadRuntime(**fields)


class Graph:
    def __init__(self, id: str, source: Any, description: str | None) -> None:
        """``source`` is a graph or a factory."""
        self.id = id
        self.assistant_id = str(uuid5(_ASSISTANT_IDS, id))
        self.description = description
        self._source = source.compile() if isinstance(source, StateGraph) else source
        if not isinstance(self._source, Pregel) and not callable(source):
            raise TypeError(f"it is of the type {type(source).__name__}; use a graph, or a function that returns one")

    @property
    def is_factory(self) -> bool:
        return not isinstance(self._source, Pregel)

    @asynccontextmanager
    async def built(self, use: Use, **replaced: Any) -> AsyncIterator[Any]:
        """Yields a copy of the graph with other attributes. A factory can be a context manager."""
        async with AsyncExitStack() as stack:
            graph: Any = self._source
            if not isinstance(graph, Pregel):
                graph = await result(graph(**_arguments_for(graph, use)))
            if isinstance(graph, AbstractAsyncContextManager):
                graph = await stack.enter_async_context(graph)
            elif isinstance(graph, AbstractContextManager):
                graph = stack.enter_context(graph)
            if isinstance(graph, StateGraph):
                graph = graph.compile()
            if not isinstance(graph, Pregel):
                raise TypeError(f"the factory of {self.id!r} has returned a {type(graph).__name__}, not a graph")
            yield graph.copy(replaced)


def output_of(graph: Any, values: Any) -> Any:
    """Returns the part of a state that the graph's output schema has."""
    keys = graph.output_channels
    return values if isinstance(keys, str) else {key: value for key, value in values.items() if key in keys}


def context_for(graph: Any, given: Mapping[str, Any]) -> dict[str, Any]:
    """The context also gets the keys of ``configurable``, and a class would refuse those that it doesn't have."""
    schema: Any = graph.context_schema
    if dataclasses.is_dataclass(schema):
        names = {field.name for field in dataclasses.fields(schema) if field.init}
    elif getattr(schema, "model_config", {}).get("extra") == "forbid":
        names = {field.alias or name for name, field in schema.model_fields.items()}
    else:
        return {**given}
    return {name: value for name, value in given.items() if name in names}


def _arguments_for(factory: Callable[..., Any], use: Use) -> dict[str, Any]:
    """A factory takes a config, a ``ServerRuntime``, both or neither."""
    arguments: dict[str, Any] = {}
    has_config = False
    for name, parameter in inspect.signature(factory).parameters.items():
        if parameter.kind in (parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD):
            continue
        if name == "runtime" or "ServerRuntime" in str(parameter.annotation):
            arguments[name] = use.as_runtime()
        elif not has_config:
            arguments[name], has_config = use.config, True
    return arguments
