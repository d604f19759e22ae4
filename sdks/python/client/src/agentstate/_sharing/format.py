"""The format of a request that carries several calls, ``POST /v1/{ns}/calls``, and the result of each call."""

from __future__ import annotations

import base64
import copy
from collections.abc import Mapping, Sequence
from typing import NamedTuple
from urllib.parse import unquote

from pydantic import TypeAdapter, ValidationError
from pydantic_core import to_json
from typing_extensions import TypedDict

from .._answers import Answer, Delivery, Request, response_error, size_error
from .._calls import random_name
from ..errors import AgentStateError, ProtocolError

_CONTENT_TYPE = "application/vnd.agentstate.calls"


class Part(NamedTuple):
    """One call in a shared request."""

    head: bytes
    body: bytes
    min_seq: int | None
    """The position that a stale read requires; ``None`` for any other call."""


class _ResultHead(TypedDict, total=False):
    status: int
    commit_seq: int
    headers: dict[str, str]
    alone: bool


_RESULT_HEADS: TypeAdapter[list[_ResultHead]] = TypeAdapter(list[_ResultHead])

Outcome = Answer | AgentStateError | None
"""The result of a call. ``None`` means that it was not executed, and needs a request of its own."""


def part_of(request: Request) -> Part | None:
    """Converts the ordinary request of a call. Returns ``None`` if JSON can't represent it."""
    path, _, query = request.path.partition("?")
    head: dict[str, object] = {"op": request.op}
    if len(segments := path.split("/")) > 4:
        head["id"] = unquote(segments[4])
    headers = {name: value for name, value in request.headers.items() if name != "idempotency-key"}
    if request.op in ("put", "batch"):
        del headers["content-type"]
    if headers:
        head["headers"] = headers
    body = request.content or b""
    if request.op == "append":
        try:
            body = to_json(body.decode())
        except UnicodeDecodeError:
            body, head["base64"] = b'"%b"' % base64.b64encode(body), True
    try:
        return Part(to_json(head), body, int(query.partition("min_seq=")[2] or 0) if query else None)
    except ValueError:
        return None


def shared_request(ns_segment: str, is_read: bool, parts: Sequence[Part]) -> Request:
    """Returns the request for calls of one namespace that are all reads or all writes."""
    path, headers = f"/v1/{ns_segment}/calls", {"content-type": _CONTENT_TYPE}
    if not is_read:
        headers["idempotency-key"] = random_name()
    if parts[0].min_seq is not None:
        min_seq = max(part.min_seq or 0 for part in parts)
        path += f"?consistency=stale&min_seq={min_seq}" if min_seq else "?consistency=stale"
    heads = b"[%b]" % b",".join([part.head for part in parts])
    content = heads if is_read else b"\n".join([heads, *(part.body for part in parts)])
    return Request("POST", path, headers, content, fits_channel=True, delivery=Delivery(is_read))


def outcomes_of(response: Answer, count: int, max_bytes: int) -> list[Outcome]:
    """Divides the response to a shared request into the results of its calls."""
    first, *bodies = response.content.split(b"\n", count + 1)
    try:
        heads = _RESULT_HEADS.validate_json(first)
    except ValidationError:
        heads = []
    if len(heads) != count or len(bodies) <= count or not all("status" in one or one.get("alone") for one in heads):
        raise ProtocolError(
            "invalid response to a shared request; check that the endpoint is an AgentState node, "
            "or set share_requests=False"
        )
    return [_outcome(head, body, response.headers, max_bytes) for head, body in zip(heads, bodies, strict=False)]


def failures(error: AgentStateError, count: int) -> list[Outcome]:
    """Gives each call its own copy of an error, because raising an exception changes its traceback."""
    copies = [copy.copy(error) for _ in range(count)]
    for one in copies:
        one.__cause__ = error.__cause__
    return list(copies)


def _outcome(head: _ResultHead, body: bytes, shared_headers: Mapping[str, str], max_bytes: int) -> Outcome:
    if head.get("alone"):
        return None
    status, headers = head["status"], head.get("headers", {})
    if "commit_seq" in head:
        headers["x-commit-seq"] = str(head["commit_seq"])
    if 200 <= status < 300:
        return Answer(status, headers, body) if len(body) <= max_bytes else size_error(max_bytes)
    named = {name: shared_headers[name] for name in ("x-request-id", "x-agentstate-node") if name in shared_headers}
    return response_error(status, {**named, **headers}, body)
