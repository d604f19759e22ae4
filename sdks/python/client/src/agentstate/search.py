"""Search by text and vector, and the embeddings that a namespace adds to its requests."""

from __future__ import annotations

import inspect
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Literal, Union, cast

from pydantic import BaseModel
from typing_extensions import NotRequired, TypedDict

from .errors import ConfigurationError
from .models import Filter, StoredObject, WireModel
from .options import ReadOptions

Embed = Callable[[list[str]], Iterable[Iterable[float]]]
"""Returns one embedding for each text, in the same order."""

AsyncEmbed = Union[Embed, Callable[[list[str]], Awaitable[Iterable[Iterable[float]]]]]
"""Like ``Embed``, but it may be a coroutine function."""

# Providers limit the texts of one request.
_TEXTS_PER_CALL = 64


class VectorSettings(TypedDict):
    """The field that holds each object's embedding."""

    path: str
    """A JSON path, such as ``$.embedding``."""
    dimensions: int
    """The length of every vector, at most 4,096."""
    metric: NotRequired[Literal["cosine", "dot", "euclidean"]]
    """Default: ``cosine``."""


class VectorField(TypedDict):
    """The field that holds each object's embedding, for one search."""

    path: str
    """A JSON path, such as ``$.embedding``."""
    metric: NotRequired[Literal["cosine", "dot", "euclidean"]]
    """Default: ``cosine``."""


class SearchOptions(ReadOptions, total=False):
    """Options of a search."""

    vector: Iterable[float] | str | None
    """The embedding of the query: numbers, or base64 of 32-bit floats. With ``embed``, it is computed from the text."""
    exact: bool | None
    """Whether the nearest vectors are found for certain. Default: if they fit into the node's memory."""
    vector_field: VectorField | None
    """The vector field of the objects, for a namespace whose settings have none. Needs no admin token."""
    filter: Filter | None
    """Conditions on tags, type, prefix and body that every result matches."""
    limit: int
    """The number of results, at most 1,000. Default: 10."""
    fields: Sequence[str]
    """Top-level keys of the body to return. Default: all, without the vector."""
    highlight: bool
    """Adds ``highlights`` to each result."""
    explain: bool
    """Adds ``explanation`` to each result."""


class SearchHit(WireModel):
    """A result of a search."""

    score: float
    """Higher is better."""
    object: StoredObject
    """The object, without its vector unless ``fields`` names it."""
    highlights: list[str] | None = None
    """Fragments of the text as HTML, in which ``<mark>`` encloses the matching words."""
    explanation: dict[str, dict[str, float]] | None = None
    """The ``score`` of ``text``, ``vector`` and ``neighbors``, and the ``contribution`` of each to the total."""


@dataclass(frozen=True)
class Embedder:
    """Adds vectors to puts, merge patches and batch operations, whose bodies it copies first."""

    embed: AsyncEmbed | None = None
    """Without a function, requests stay unchanged."""
    text_field: str = "text"
    """The key of the body whose text is embedded."""
    vector_field: str = "embedding"
    """The key of the body that receives the vector."""

    def complete(self, writes: Sequence[Any]) -> list[Any]:
        """Returns the writes with their vectors."""
        if self.embed is None:
            return list(writes)
        copies, bodies = self._copies(writes)
        for part, vectors in self._calls(bodies):
            self._fill(part, vectors)
        return copies

    async def complete_async(self, writes: Sequence[Any]) -> list[Any]:
        """Like ``complete``, for a function that may be asynchronous."""
        if self.embed is None:
            return list(writes)
        copies, bodies = self._copies(writes)
        for part, vectors in self._calls(bodies):
            self._fill(part, await vectors if inspect.isawaitable(vectors) else vectors)
        return copies

    def vector_of(self, text: str | None) -> Any:
        """Returns the vector of a query, or ``None``."""
        return self.complete([{"body": {self.text_field: text}}])[0]["body"].get(self.vector_field)

    async def vector_of_async(self, text: str | None) -> Any:
        """Like ``vector_of``, for a function that may be asynchronous."""
        return (await self.complete_async([{"body": {self.text_field: text}}]))[0]["body"].get(self.vector_field)

    def _copies(self, writes: Sequence[Any]) -> tuple[list[Any], list[dict[str, Any]]]:
        bodies: list[dict[str, Any]] = []
        return [self._copy(write, bodies) for write in writes], bodies

    def _copy(self, write: Any, bodies: list[dict[str, Any]]) -> Any:
        fields = _members(write)
        if fields.get("op") == "patch":
            return {**fields, "patch": self._copy(fields.get("patch"), bodies)}
        body = _members(fields.get("body"))
        if self.text_field not in body or body.get(self.vector_field) is not None:
            return write
        # An empty or removed text removes the vector.
        body[self.vector_field] = None
        if isinstance(body[self.text_field], str) and body[self.text_field]:
            bodies.append(body)
        return {**fields, "body": body}

    def _calls(self, bodies: list[dict[str, Any]]) -> Iterator[tuple[list[dict[str, Any]], Any]]:
        for start in range(0, len(bodies), _TEXTS_PER_CALL):
            assert self.embed is not None
            part = bodies[start : start + _TEXTS_PER_CALL]
            yield part, self.embed([body[self.text_field] for body in part])

    def _fill(self, bodies: list[dict[str, Any]], result: Iterable[Iterable[float]]) -> None:
        vectors = list(result)
        if len(vectors) != len(bodies):
            raise ConfigurationError(
                f"embed returned {len(vectors)} vectors for {len(bodies)} texts; return one vector for each text"
            )
        for body, vector in zip(bodies, vectors):
            body[self.vector_field] = [float(value) for value in vector]


def _members(value: object) -> dict[str, Any]:
    if isinstance(value, BaseModel):
        value = value.model_dump(mode="json", by_alias=True)
    return dict(cast("Mapping[str, Any]", value)) if isinstance(value, Mapping) else {}
