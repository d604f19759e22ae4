"""The requests of the HTTP API and the parsers of their responses. Both clients share them."""

from __future__ import annotations

import math
import os
from collections import OrderedDict
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime
from functools import cache, lru_cache
from typing import Any, Generic, Optional, TypeVar, cast
from urllib.parse import quote, urlencode

from pydantic import BaseModel, TypeAdapter, ValidationError

from ._answers import Answer, Request
from ._input.conditions import check_filter, check_read_filter, check_version, missing
from ._input.numbers import finite_json
from ._input.unicode import check_characters, well_formed_json
from ._trace import trace_headers
from .erasure import Erasure
from .errors import ConfigurationError, PayloadTooLargeError, ProtocolError
from .forks import Difference, DiffOptions, Fork, ForkOptions, Merge, Rewind, RewindOptions, Timeline
from .models import (
    BatchResult,
    ClaimRecord,
    Deleted,
    Deletion,
    Filter,
    LeaseRecord,
    NamespaceTotals,
    Patch,
    PutObject,
    Query,
    StoredObject,
    Version,
    WireModel,
)
from .options import BatchOptions, CallOptions, ClaimOptions, Fence, GetOptions, LeaseOptions, ReadOptions, WriteOptions
from .search import SearchHit, SearchOptions, VectorSettings

Result = TypeVar("Result")
Item = TypeVar("Item")

_OBJECTS: TypeAdapter[list[StoredObject]] = TypeAdapter(list[StoredObject])
_FOUND: TypeAdapter[list[Optional[StoredObject]]] = TypeAdapter(list[Optional[StoredObject]])
_NAMES: TypeAdapter[list[str]] = TypeAdapter(list[str])
_NAMESPACES: TypeAdapter[list[NamespaceTotals]] = TypeAdapter(list[NamespaceTotals])
# The most ids that the server accepts in one request.
_IDS_PER_REQUEST = 1000
_VERSIONS: TypeAdapter[list[Version]] = TypeAdapter(list[Version])
_HITS: TypeAdapter[list[SearchHit]] = TypeAdapter(list[SearchHit])
_CLAIMS: TypeAdapter[list[ClaimRecord]] = TypeAdapter(list[ClaimRecord])
_DIFFERENCES: TypeAdapter[list[Difference]] = TypeAdapter(list[Difference])
# Additional time for the response to a fork, merge or rewind, which may wait for others and copy much data.
_COPY_SECONDS = 300.0
_REQUEST_OPTIONS = frozenset({"at", "at_seq", "idempotency_key", "min_seq", "request_id"})
_SESSION_NAMESPACES = 10_000
DEFAULT_TTL_SECONDS = 30.0
ERASURE_POLL_SECONDS = 0.5


@dataclass(frozen=True)
class Page(Generic[Item]):
    """One page of a listing."""

    items: list[Item]
    """The items in the order of the listing."""
    next_cursor: str | None
    """The cursor of the next page; ``None`` on the last page."""


@dataclass
class Call(Generic[Result]):
    """A request and the parser of its response."""

    ns: str
    request: Request
    parse: Callable[[Answer], Result]


class Positions:
    """The newest commit position that a session has seen in each namespace, which its reads reflect at least.

    It drops the namespaces that were used longest ago. The next read of one is linearizable, so it misses nothing.
    """

    def __init__(self) -> None:
        self._positions = OrderedDict[str, int]()

    def get(self, ns: str) -> int | None:
        """Returns the newest position, or ``None`` if there is none."""
        return self._positions.get(ns)

    def saw(self, ns: str, position: int | None) -> None:
        """Records a position unless a newer one is known."""
        if position is not None and position > self._positions.get(ns, 0):
            self._positions[ns] = position
        with suppress(KeyError):
            self._positions.move_to_end(ns)
        if len(self._positions) > _SESSION_NAMESPACES:
            self._positions.popitem(last=False)


def put(ns: str, object: PutObject | Mapping[str, Any], options: WriteOptions) -> Call[StoredObject]:
    """Without an id, the server generates one; the idempotency key prevents a retry from creating a second object."""
    content = {**object}
    id_ = content.pop("id", None)
    method, path = ("POST", "/objects") if id_ is None else ("PUT", _object_path(str(id_)))
    return _write(ns, method, path, content, options, _OBJECT, op="put")


def get(ns: str, id: str, options: GetOptions, session: Positions | None) -> Call[StoredObject]:
    """Reads the current version of an object, or an earlier one."""
    if not options and session is None:
        return Call(ns, Request("GET", ns_path(ns) + _object_path(id), {}, op="get", fits_channel=True), _OBJECT)
    return _read(ns, "GET", _object_path(id), _at(options), options, session, _OBJECT, op="get")


def id_parts(ids: Sequence[str], size: int = _IDS_PER_REQUEST) -> list[Sequence[str]]:
    """Splits ids into requests, the last one first."""
    return [ids[start : start + size] for start in range(0, len(ids), size)][::-1]


def id_halves(ids: Sequence[str], error: PayloadTooLargeError) -> list[Sequence[str]]:
    """Splits a request whose objects are too large for one response."""
    if len(ids) < 2:
        raise error
    return id_parts(ids, (len(ids) + 1) // 2)


def get_many(
    ns: str, ids: Sequence[str], options: ReadOptions, session: Positions | None
) -> Call[list[StoredObject | None]]:
    """Reads several objects."""
    for id_ in ids:
        check_characters(id_)
    found = _page(_FOUND)
    return _read(ns, "POST", "/get", {}, options, session, lambda response: found(response).items, {"ids": list(ids)})


def at(moment: int | datetime | str) -> GetOptions:
    """Converts a commit position or a time to options of ``get``."""
    return {"at_seq": moment} if isinstance(moment, int) else {"at": moment}


def patch(ns: str, id: str, patch: Patch, options: WriteOptions) -> Call[StoredObject]:
    """Sends a mapping as a merge patch and a list as a JSON patch."""
    kind = "merge-patch" if isinstance(patch, (Mapping, BaseModel)) else "json-patch"
    content_type = f"application/{kind}+json"
    return _write(ns, "PATCH", _object_path(id), patch, options, _OBJECT, content_type, op="patch")


def delete(ns: str, id: str, options: WriteOptions) -> Call[Deleted]:
    """Deletes an object. The response has no body, only the commit position in a header."""
    path, op = ns_path(ns) + _object_path(id), _shared("delete", options)
    request = Request("DELETE", path, _write_headers(options), op=op, fits_channel=True)
    return Call(ns, request, lambda response: Deleted(commit_seq=response.position or 0))


def delete_matching(ns: str, filter: Filter, options: BatchOptions) -> Call[Deletion]:
    """Deletes the objects that match a filter, at one commit position."""
    check_filter(filter)
    return _write(ns, "POST", "/delete", filter, cast(WriteOptions, options), _model(Deletion))


def erase(ns: str, filter: Filter, runs_of: str | None, options: CallOptions) -> Call[Erasure]:
    """Starts an erasure."""
    check_filter(filter)
    content = filter if runs_of is None else {**filter, "runs_of": runs_of}
    return _write(ns, "POST", "/erase", content, cast(WriteOptions, options), _model(Erasure))


def erasure(ns: str, id: str, options: CallOptions) -> Call[Erasure]:
    """Reads the progress of an erasure."""
    return _read(ns, "GET", f"/erasures/{quote(id, safe='')}", {}, cast(ReadOptions, options), None, _model(Erasure))


def delete_all(ns: str, options: BatchOptions, number: int) -> Call[Deletion]:
    """Deletes objects of a namespace. Numbers the key that the caller chose, because each request needs its own."""
    key = options.get("idempotency_key")
    if key is not None:
        options = {**options, "idempotency_key": f"{key}-{number}"}
    request = Request("DELETE", ns_path(ns), _write_headers(cast(WriteOptions, options)))
    return Call(ns, request, _model(Deletion))


def batch(ns: str, operations: Sequence[Mapping[str, Any]], options: BatchOptions) -> Call[BatchResult]:
    """Applies all operations atomically, at one commit position."""
    if any(map(is_send, operations)):
        return _sending_batch(ns, operations, options)
    content = batch_content(operations)
    return _write(ns, "POST", "/batch", content, cast(WriteOptions, options), _model(BatchResult), op="batch")


def is_send(operation: object) -> bool:
    """The id of a send names a run, even if an object has the same id."""
    return isinstance(operation, Mapping) and operation.get("op") == "send"


def _sending_batch(ns: str, operations: Sequence[Mapping[str, Any]], options: BatchOptions) -> Call[BatchResult]:
    """The server accepts no send in a shared request."""
    # An id makes a send safe to repeat. With an idempotency key of the caller, the server chooses the ids, because a
    # second call with that key must have the same body.
    if not options.get("idempotency_key"):
        operations = [
            {**one, "id": random_name()} if is_send(one) and one.get("id") is None else one for one in operations
        ]
    call = _write(ns, "POST", "/batch", batch_content(operations), cast(WriteOptions, options), _model(BatchResult))
    call.request.headers.update(trace_headers())
    return call


def batch_content(operations: Sequence[Mapping[str, Any]]) -> dict[str, Any]:
    """Returns the body of a batch, unless an operation lacks its condition or has a malformed id."""
    for number, operation in enumerate(operations):
        if isinstance(operation, Mapping):
            if operation.get("op") in ("delete", "check"):
                check_version(operation, f"ops[{number}].")
            check_characters(operation.get("id"))
    return {"ops": operations}


class Committed(WireModel):
    """The response to a write with ``Prefer: return=minimal``."""

    commit_seq: int


def minimal_batch(ns: str, content: bytes, options: WriteOptions) -> Call[Committed]:
    """Like ``batch`` for an encoded body, but the response doesn't repeat the stored objects."""
    headers = {**_write_headers(options), "content-type": "application/json", "prefer": "return=minimal"}
    return Call(ns, Request("POST", ns_path(ns) + "/batch", headers, content, 0.0, None, True), _model(Committed))


def list_page(
    ns: str, prefix: str | None, limit: int, cursor: str | None, options: GetOptions, session: Positions | None
) -> Call[Page[StoredObject]]:
    """Reads a page of objects in order of their ids."""
    search = _at(options) if prefix is None else {"prefix": prefix, **_at(options)}
    return _read(ns, "GET", "/objects", _paged(search, limit, cursor), options, session, _page(_OBJECTS))


def history_page(
    ns: str, id: str, limit: int, cursor: str | None, options: ReadOptions, session: Positions | None
) -> Call[Page[Version]]:
    """Reads a page of an object's versions, newest first."""
    path = f"{_object_path(id)}/history"
    return _read(ns, "GET", path, _paged({}, limit, cursor), options, session, _page(_VERSIONS))


def query_page(
    ns: str, query: Query, limit: int, cursor: str | None, options: GetOptions, session: Positions | None
) -> Call[Page[StoredObject]]:
    """Reads a page of the objects that match all conditions of a query."""
    check_read_filter(query)
    content = {**query, "limit": limit, **({} if cursor is None else {"cursor": cursor})}
    return _read(ns, "POST", "/query", _at(options), options, session, _page(_OBJECTS), content)


def count(ns: str, filter: Filter, options: GetOptions, session: Positions | None) -> Call[int]:
    """Counts the objects that match a filter."""

    def parse(response: Answer) -> int:
        total = response.headers.get("x-total-count")
        if total is None:
            raise ProtocolError("the response has no X-Total-Count; check that the endpoint is an AgentState node")
        return int(total)

    check_read_filter(filter)
    content = {**filter, "count": True, "fields": [], "limit": 1}
    return _read(ns, "POST", "/query", _at(options), options, session, parse, content)


def timeline(ns: str, options: GetOptions, session: Positions | None) -> Call[Timeline]:
    """Reads the oldest and the newest readable moment."""
    return _read(ns, "GET", "/timeline", _at(options), options, session, _model(Timeline))


def diff_page(
    ns: str, limit: int, cursor: str | None, options: DiffOptions, session: Positions | None
) -> Call[Page[Difference]]:
    """Reads a page of the objects that differ between two moments or namespaces."""
    search = {**_moment("from", options.get("from_")), **_moment("to", options.get("to"))}
    if "with_" in options:
        search["with"] = options["with_"]
    if options.get("prefix") is not None:
        search["prefix"] = options["prefix"]
    return _read(ns, "GET", "/diff", _paged(search, limit, cursor), options, session, _page(_DIFFERENCES))


def fork(ns: str, to: str, options: ForkOptions, session: Positions | None) -> Call[Fork]:
    """Copies a namespace."""

    def parse(response: Answer) -> Fork:
        created: Fork = _model(Fork)(response)
        if session is not None:
            session.saw(to, created.commit_seq)
        return created

    content = {"to": to, "at_seq": options.get("at_seq"), **_moment("at", options.get("at"))}
    return _waiting(_write(ns, "POST", "/fork", content, cast(WriteOptions, options), parse), _COPY_SECONDS)


def merge(ns: str, from_: str, on_conflict: str | None, options: BatchOptions) -> Call[Merge]:
    """Applies the changes of a fork."""
    content = {"from": from_, "on_conflict": on_conflict}
    return _waiting(_write(ns, "POST", "/merge", content, cast(WriteOptions, options), _model(Merge)), _COPY_SECONDS)


def rewind(ns: str, options: RewindOptions) -> Call[Rewind]:
    """Returns the objects of a namespace to a moment."""
    content: dict[str, object] = {**_moment("at", options.get("at"))}
    if options.get("at_seq") is not None:
        content["at_seq"] = options["at_seq"]
    return _waiting(_write(ns, "POST", "/rewind", content, cast(WriteOptions, options), _model(Rewind)), _COPY_SECONDS)


def search_objects(ns: str, text: str | None, options: SearchOptions, session: Positions | None) -> Call[list[SearchHit]]:
    """Searches by text, by vector, or by both."""
    check_filter(options.get("filter") or {})
    vector = options.get("vector")
    content = {
        "text": text,
        "vector": vector if vector is None or isinstance(vector, str) else [float(value) for value in vector],
        **{name: options.get(name) for name in ("filter", "limit", "fields", "highlight", "explain")},
    }
    # Earlier servers reject these fields, even if they are null.
    content.update({name: options.get(name) for name in ("vector_field", "exact") if options.get(name) is not None})
    hits = _page(_HITS)
    return _read(ns, "POST", "/search", {}, options, session, lambda response: hits(response).items, content)


def configure_search(ns: str, text: Sequence[str] | None, vector: VectorSettings | None) -> Call[None]:
    """Sets the searchable fields of a namespace."""
    path = f"/admin/namespaces/{quote(ns, safe='')}/search"
    request = Request("PUT", path, {"content-type": "application/json"}, json_of({"text": text, "vector": vector}))
    return Call(ns, request, lambda response: None)


def prefixes_page(
    ns: str, search: Mapping[str, str], limit: int, cursor: str | None, options: ReadOptions, session: Positions | None
) -> Call[Page[str]]:
    """Reads a page of the next segments of ids."""
    search = {name: value for name, value in search.items() if value is not None}
    return _read(ns, "GET", "/prefixes", _paged(search, limit, cursor), options, session, _page(_NAMES))


def namespaces_page(
    prefix: str | None, limit: int, cursor: str | None, options: CallOptions
) -> Call[Page[NamespaceTotals]]:
    """Reads a page of namespaces."""
    search = _paged({} if prefix is None else {"prefix": prefix}, limit, cursor)
    path = f"/v1/namespaces?{urlencode(search, quote_via=quote)}"
    return Call("", Request("GET", path, _call_headers(options)), _page(_NAMESPACES))


def acquire(ns: str, key: str, owner: str, options: LeaseOptions) -> Call[LeaseRecord]:
    """Acquires a lease."""
    check_characters(key)
    content = {"key": key, "owner": owner, "ttl": ttl_of(options)}
    return _write(ns, "POST", "/lease/acquire", content, _as_write(options), _model(LeaseRecord))


def renew(ns: str, record: LeaseRecord, ttl_seconds: float) -> Call[LeaseRecord]:
    """Renews a lease."""
    content = {"key": record.key, "owner": record.owner, "token": record.token, "ttl": _number(ttl_seconds)}
    return _write(ns, "POST", "/lease/renew", content, {}, _model(LeaseRecord))


def release(ns: str, record: LeaseRecord) -> Call[None]:
    """Releases a lease."""
    content = {"key": record.key, "owner": record.owner, "token": record.token}
    return _write(ns, "POST", "/lease/release", content, {}, lambda response: None)


def lease_holder(ns: str, key: str, options: CallOptions) -> Call[LeaseRecord]:
    """Reads the holder of a lease."""
    path = f"{ns_path(ns)}/lease/{quote(key, safe='')}"
    return Call(ns, Request("GET", path, _call_headers(options)), _model(LeaseRecord))


def claim(ns: str, options: ClaimOptions) -> Call[list[ClaimRecord]]:
    """Claims free objects. The response has no body if there is none."""
    check_filter(options.get("filter", {}))
    content = {"owner": options.get("owner") or random_name(), "ttl": ttl_of(options)}
    content.update({name: options[name] for name in ("filter", "limit", "fair") if name in options})
    wait = math.ceil(options.get("wait", 0.0))
    parse = _page(_CLAIMS)
    call = _write(
        ns,
        "POST",
        "/claim",
        {**content, "wait_seconds": wait},
        _as_write(options),
        lambda response: [] if response.status == 204 else parse(response).items,
    )
    return _waiting(call, float(wait))


def _waiting(call: Call[Result], seconds: float) -> Call[Result]:
    return replace(call, request=call.request._replace(wait=seconds))


def ttl_of(options: LeaseOptions | ClaimOptions) -> float:
    """Returns the TTL in seconds, as an ``int`` if possible."""
    return _number(options.get("ttl_seconds", DEFAULT_TTL_SECONDS))


def random_name() -> str:
    """Returns a name with 128 random bits."""
    return os.urandom(16).hex()


def _number(value: float) -> float:
    return int(value) if value == int(value) else value


def _as_write(options: CallOptions) -> WriteOptions:
    return {"request_id": options["request_id"]} if "request_id" in options else {}


def _write(
    ns: str,
    method: str,
    path: str,
    content: Any,
    options: WriteOptions,
    parse: Callable[[Answer], Result],
    content_type: str = "application/json",
    op: str | None = None,
) -> Call[Result]:
    headers = _write_headers(options)
    headers["content-type"] = content_type
    shared = _shared(op, options)
    return Call(ns, Request(method, ns_path(ns) + path, headers, json_of(content), 0.0, shared, op is not None), parse)


def _read(
    ns: str,
    method: str,
    path: str,
    search: Mapping[str, str],
    options: ReadOptions,
    session: Positions | None,
    parse: Callable[[Answer], Result],
    content: Any = None,
    op: str | None = None,
) -> Call[Result]:
    search = {**search, **_consistency(ns, options, session)}
    query = urlencode(search, quote_via=quote) if search else ""
    headers = _call_headers(options)
    if content is not None:
        headers["content-type"] = "application/json"
    full_path = f"{ns_path(ns)}{path}{'?' if query else ''}{query}"
    body, fits_channel = None if content is None else json_of(content), op is not None or path == "/query"
    return Call(ns, Request(method, full_path, headers, body, op=_shared(op, options), fits_channel=fits_channel), parse)


def _shared(op: str | None, options: Mapping[str, Any]) -> str | None:
    """Returns the name of a call unless one of its options applies to a whole request."""
    for name in options:
        if name in _REQUEST_OPTIONS and options[name] is not None:
            return None
    return op


def json_of(content: Any) -> bytes:
    """Encodes the body of a request."""
    return well_formed_json(content, finite_json)


def _consistency(ns: str, options: ReadOptions, session: Positions | None) -> dict[str, str]:
    seen = None if session is None else session.get(ns)
    min_seq = options.get("min_seq")
    kind = options.get("consistency") or ("linearizable" if seen is None and min_seq is None else "stale")
    if kind == "linearizable":
        return {}
    min_position = max(min_seq or 0, seen or 0)
    return {"consistency": "stale", **({"min_seq": str(min_position)} if min_position > 0 else {})}


@lru_cache(maxsize=1024)
def ns_path(ns: str) -> str:
    """Returns the path of a namespace."""
    return f"/v1/{quote(ns, safe='')}"


def _object_path(id: str) -> str:
    return f"/objects/{encoded_id(id)}"


def encoded_id(id: str) -> str:
    """Encodes an id for a path. The transport protects the ids ``.`` and ``..`` from URL parsers."""
    if id == "":
        raise ConfigurationError(f"{id!r} cannot be used as an id in a request path; use another id")
    check_characters(id)
    return quote(id, safe="")


def _paged(search: Mapping[str, str], limit: int, cursor: str | None) -> dict[str, str]:
    return {**search, "limit": str(limit), **({} if cursor is None else {"cursor": cursor})}


def _call_headers(options: CallOptions) -> dict[str, str]:
    return {"x-request-id": options["request_id"]} if "request_id" in options else {}


def _write_headers(options: WriteOptions) -> dict[str, str]:
    if not options:
        return {"idempotency-key": random_name()}
    headers = _call_headers(options)
    headers["idempotency-key"] = options.get("idempotency_key") or random_name()
    check_version(options)
    if options.get("if_match") is not None:
        headers["if-match"] = f'"{options["if_match"]}"'
    if options.get("if_none_match"):
        headers["if-none-match"] = options["if_none_match"]
    if "lease" in options:
        lease = options["lease"]
        if lease is None:
            raise missing("lease")
        headers.update(held_fence_headers(lease))
    return headers


def held_fence_headers(lease: Fence | None) -> dict[str, str]:
    """Like ``fence_headers``, but raises if the lease is already known to be lost, so that no request is sent."""
    check = getattr(lease, "raise_if_lost", None)
    if check is not None:
        check()
    return fence_headers(lease)


def fence_headers(lease: Fence | None) -> dict[str, str]:
    """Returns the headers of a write that needs a lease."""
    if lease is None:
        return {}
    # HTTP removes spaces at the ends of a header.
    if lease.key != lease.key.strip(" "):
        return {"if-resource-encoded": quote(lease.key, safe=""), "if-fence": str(lease.token)}
    return {"if-resource": lease.key, "if-fence": str(lease.token)}


def _at(options: GetOptions) -> dict[str, str]:
    if not options:
        return {}
    return {**_moment("at", options.get("at_seq")), **_moment("at", options.get("at"))}


def _moment(name: str, moment: int | datetime | str | None) -> dict[str, str]:
    if moment is None:
        return {}
    return {f"{name}_seq": str(moment)} if isinstance(moment, int) else {name: moment_text(moment)}


def moment_text(moment: datetime | str) -> str:
    """Converts a time to RFC 3339."""
    if isinstance(moment, str):
        return moment
    if moment.tzinfo is None:
        raise ConfigurationError("the time has no time zone; use datetime.now(timezone.utc), for example")
    return moment.isoformat()


@cache
def _model(model: type[Any]) -> Callable[[Answer], Any]:
    validate = TypeAdapter(model).validator.validate_json

    def parse(response: Answer) -> Any:
        try:
            return validate(response.content)
        except ValidationError as error:
            raise _invalid_response(error) from None

    return parse


def _page(items: TypeAdapter[list[Item]]) -> Callable[[Answer], Page[Item]]:
    def parse(response: Answer) -> Page[Item]:
        try:
            found = items.validator.validate_json(response.content)
        except ValidationError as error:
            raise _invalid_response(error) from None
        return Page(found, response.headers.get("x-next-cursor"))

    return parse


def _invalid_response(error: ValidationError) -> ProtocolError:
    """Describes the first invalid field without its value."""
    first = error.errors(include_url=False, include_input=False, include_context=False)[0]
    text = f"{'.'.join(str(part) for part in first['loc'])}: {first['msg']}".lstrip(": ")
    return ProtocolError(f"invalid response ({text}); check that the endpoint is an AgentState node")


_OBJECT: Callable[[Answer], StoredObject] = _model(StoredObject)
