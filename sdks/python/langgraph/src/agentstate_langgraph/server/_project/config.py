"""Reads a ``langgraph.json``."""

import json
import logging
import os
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any, TypeVar

from dotenv import dotenv_values
from langgraph.store.base.embed import ensure_embeddings
from langgraph_sdk import Auth
from pydantic import BaseModel, ConfigDict, Field, ValidationError

from .._users import Guard
from .graphs import Graph
from .modules import add_to_path, load

T = TypeVar("T")
_LOG = logging.getLogger("agentstate")


class ProjectError(Exception):
    """A ``langgraph.json``, or code that it names, can't be loaded."""


class _Section(BaseModel):
    model_config = ConfigDict(extra="allow")

    def ignored_keys(self) -> Iterator[str]:
        yield from self.model_extra or ()
        for name, value in self:
            for key, member in value.items() if isinstance(value, dict) else [(None, value)]:
                if isinstance(member, _Section):
                    yield from (".".join(filter(None, (name, key, inner))) for inner in member.ignored_keys())


class _GraphEntry(_Section):
    path: str
    description: str | None = None


class _AuthEntry(_Section):
    path: str


class _Index(_Section):
    dims: int
    embed: str
    fields: list[str] | None = None


class _ItemExpiry(_Section):
    default_ttl: float | None = None
    refresh_on_read: bool = True


class _Store(_Section):
    index: _Index | None = None
    ttl: _ItemExpiry | None = None


class _Cors(_Section):
    allow_origins: list[str] = []
    allow_origin_regex: str | None = None
    allow_methods: list[str] = ["*"]
    allow_headers: list[str] = ["*"]
    allow_credentials: bool = False
    expose_headers: list[str] = []
    max_age: int = 600


class _Http(_Section):
    cors: _Cors | None = None


class _File(_Section):
    schema_url: str | None = Field(default=None, alias="$schema")
    graphs: dict[str, str | _GraphEntry] = Field(min_length=1)
    dependencies: list[str] = []
    env: str | dict[str, str] | None = None
    auth: _AuthEntry | None = None
    store: _Store | None = None
    http: _Http | None = None


class Project:
    """Creating one sets the variables of its ``env``, and imports its code."""

    def __init__(self, path: str | os.PathLike[str], before_import: Callable[[Path], None] = lambda _: None) -> None:
        """``before_import`` gets the project's folder when the variables are set."""
        self.file = Path(path).resolve()
        self.folder = self.file.parent
        config = _parsed(self.file)
        self.changed_at = self.file.stat().st_mtime
        if ignored := [*config.ignored_keys()]:
            _LOG.warning("%s: these keys are ignored: %s", self.file.name, ", ".join(ignored))
        self._set_variables(config.env)
        before_import(self.folder)
        for dependency in [".", *config.dependencies]:
            if (folder := self.folder / dependency.replace("\\", "/")).is_dir():
                add_to_path(folder.resolve())
        self.graphs = {id: self._graph(id, entry) for id, entry in config.graphs.items()}
        self.guard = self._loaded("auth", config.auth.path, _guard_of) if config.auth else None
        self.store_options = self._store_options(config.store or _Store())
        self.cors = _cors_options(config.http.cors if config.http else None)

    def graph_of(self, assistant: str) -> Graph | None:
        """Takes the id of an assistant or of its graph."""
        graphs = self.graphs.values()
        return next((graph for graph in graphs if assistant in (graph.id, graph.assistant_id)), None)

    def _set_variables(self, env: str | Mapping[str, str] | None) -> None:
        """The variables of the process take precedence, so that a deployment can replace those of the file."""
        variables: Mapping[str, str | None] = {}
        if not isinstance(env, str):
            variables = env or {}
        elif (file := self.folder / env.replace("\\", "/")).is_file():
            variables = dotenv_values(file, encoding=json.detect_encoding(file.read_bytes()))
        else:
            _LOG.warning("%s: env names %s, which doesn't exist", self.file.name, file)
        for name, value in variables.items():
            if value is not None:
                os.environ.setdefault(name, value)

    def _graph(self, id: str, entry: str | _GraphEntry) -> Graph:
        named = _GraphEntry(path=entry) if isinstance(entry, str) else entry
        return self._loaded(f"the graph {id!r}", named.path, lambda source: Graph(id, source, named.description))

    def _store_options(self, store: _Store) -> dict[str, Any]:
        options = store.model_dump(include={"index", "ttl"}, exclude_none=True)
        if index := store.index:
            # Otherwise it names a provider and its model, such as "openai:text-embedding-3-small".
            if ".py:" in index.embed:
                options["index"]["embed"] = self._loaded("store.index.embed", index.embed, ensure_embeddings)
            else:
                options["index"]["embed"] = self._prepared("store.index.embed", lambda: ensure_embeddings(index.embed))
        return options

    def _loaded(self, subject: str, reference: str, prepare: Callable[[Any], T]) -> T:
        return self._prepared(f"{subject} from {reference!r}", lambda: prepare(load(reference, self.folder)))

    def _prepared(self, subject: str, prepare: Callable[[], T]) -> T:
        try:
            return prepare()
        except Exception as error:
            raise ProjectError(f"{self.file.name}: can't load {subject}: {type(error).__name__}: {error}") from error


def _parsed(file: Path) -> _File:
    try:
        return _File.model_validate(json.loads(file.read_bytes()))
    except ValidationError as error:
        first = error.errors()[0]
        raise ProjectError(f"{file}: {'.'.join(map(str, first['loc'])) or 'the file'}: {first['msg']}") from None
    except ValueError as error:
        raise ProjectError(f"{file} is not valid JSON: {error}") from None
    except OSError as error:
        raise ProjectError(f"can't read {file}: {error.strerror}") from None


def _guard_of(auth: object) -> Guard:
    if not isinstance(auth, Auth):
        raise TypeError("it is no langgraph_sdk.Auth")
    return Guard(auth)


def _cors_options(cors: _Cors | None) -> dict[str, Any]:
    if cors is None:
        origins = [origin.strip() for origin in os.environ.get("CORS_ALLOW_ORIGINS", "*").split(",")]
        # With cookies from any origin, each site could read the threads of a user who visits it.
        cors = _Cors(allow_origins=origins, allow_credentials="*" not in origins)
    options = cors.model_dump(include={*_Cors.model_fields})
    # The clients read a run's id, and the path at which its stream resumes, from these.
    options["expose_headers"] += ["content-location", "location", "x-pagination-next"]
    return options
