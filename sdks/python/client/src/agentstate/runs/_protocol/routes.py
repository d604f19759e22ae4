"""The requests of runs, for callers and workers of both clients; see docs/reference/runs.md."""

from __future__ import annotations

import json
import math
import time
from collections.abc import AsyncGenerator, Callable, Mapping, Sequence
from datetime import datetime
from typing import Any, NamedTuple
from urllib.parse import quote, urlencode

from ..._answers import Answer, Request, Urgency
from ..._calls import held_fence_headers, json_of, ns_path, random_name
from ..._concurrency.alarms import Alarms
from ..._concurrency.runtimes import result_of
from ..._concurrency.waits import Wait
from ..._retries.attempts import backoff, is_transient
from ..._trace import trace_headers
from ..._transport import AsyncTransport, Transport
from ...errors import (
    AgentStateError,
    ConfigurationError,
    ConnectionError,
    ProtocolError,
    UnknownRouteError,
    WaitTimeoutError,
)
from ...lease import AsyncLease, Lease, claimed_lease, lease_time
from ...models import LeaseRecord
from ...options import Fence, Retry
from ...watch._event_stream import EventStreamParser
from .._run import STATUSES, Run, RunEvent, RunTimelineItem, checked_name, checked_time

# Shorter than the idle timeout of most proxies.
_WAIT_SECONDS = 50
# The worker may soon have room for the next suspect, which only another claim can announce.
_WAIT_BESIDE_SUSPECT_SECONDS = 1
# A request names the namespaces that the worker had at its start, so it must not last long.
_NEWS_WAIT_SECONDS = 5
# A node sends a comment after 10 seconds without events.
_SILENCE_SECONDS = 20.0
# Servers of 0.3 ignore this preference.
_PACKED_OUTPUT = "output=packed"
_REMEMBERED_RUNS = 1_000
# A later wait begins with a request of its own, which reports an outage.
_JUST_SENT_SECONDS = 1.0
_MAX_RECONNECT_DELAY = 10.0
_PAGE_RUNS = 1_000
# The server waits for whole seconds, so the rest of a timeout needs polling.
_POLL_SECONDS = 0.05
_CHECK_ENDPOINT = "check that the endpoint is an AgentState node"
_OLD_SERVER = "this server has no routes for runs; upgrade the server before the SDK, or use the SDK of version 0.2"
_NO_TIMELINES = "this server has no timelines; upgrade it"


class ClaimedRun(NamedTuple):
    """A run that the server has started for this worker."""

    run: Run
    key: str
    once_key: str
    fields: Mapping[str, Any]
    """The item of the response. It has the first page of the ``events`` and ``results`` of earlier attempts."""
    lease: Lease | AsyncLease
    is_in_doubt: bool
    """An attempt of the claim was abandoned. Its node may still withdraw the run, so the worker must decline it."""

    @property
    def may_stay(self) -> bool:
        """False if the server can't let handlers stay, because some node has not been upgraded."""
        return "listener" in self.fields

    @property
    def can_receive(self) -> bool:
        """False if the cluster has no messages, because some node has not been upgraded."""
        return bool(self.fields.get("can_receive"))

    @property
    def is_suspect(self) -> bool:
        """The run may have killed its last workers."""
        return "suspect" in self.fields

    def is_affected_by(self, key: str, commit_seq: int) -> bool:
        """Whether a stop or an outcome applies. An older one is in the claim, or is that of a failed predecessor."""
        return key == self.key and commit_seq >= self.lease.token

    @property
    def questions(self) -> list[Mapping[str, Any]]:
        """The answered, closed and open questions of earlier attempts."""
        return [*self.fields["run"]["answers"], *self.fields["unanswered"], *self.fields["run"]["questions"]]


class Outcomes(NamedTuple):
    """Questions and results among which waits may have their outcomes."""

    questions: Sequence[Mapping[str, Any]] = ()
    results: Sequence[Mapping[str, Any]] = ()


class Routes:
    """With ``Client``, its coroutines complete without an event loop."""

    def __init__(self, transport: Transport | AsyncTransport, ns: Any) -> None:
        """``ns`` is a ``Namespace`` or an ``AsyncNamespace``."""
        self.transport = transport
        self.ns = ns
        self.is_pattern: bool = ns.name.endswith("*")
        self.is_async = isinstance(transport, AsyncTransport)
        self.reconnects = Retry(base_delay=transport.settings.retry.base_delay, max_delay=_MAX_RECONNECT_DELAY)
        self._root = f"{namespace_path(ns.name)}/runs"
        # The time and the agent of each run. For a wait that follows a send, they replace the first request.
        self._last_sent: dict[str, tuple[float, str | None]] = {}

    def of(self, namespace: str) -> Routes:
        """Returns the routes of one namespace of the pattern."""
        return Routes(self.transport, type(self.ns)(self.transport, namespace)) if self.is_pattern else self

    async def send(self, fields: Mapping[str, Any], lease: Fence | None = None) -> Run:
        request = self._write("", json_of(fields))
        request.headers.update(held_fence_headers(lease))
        run = self._run_of(await self._send(request._replace(headers={**request.headers, **trace_headers()})))
        if len(self._last_sent) >= _REMEMBERED_RUNS:
            self._last_sent.clear()
        self._last_sent[run.id] = time.monotonic(), run.agent
        return run

    async def get(self, id: str, wait_seconds: int = 0) -> Run:
        query = f"?wait_seconds={wait_seconds}" if wait_seconds else ""
        return self._run_of(await self._get(_path_of(id) + query, wait_seconds))

    async def list(
        self,
        names: Mapping[str, str | None],
        taken: bool,
        status: str | None,
        times: Mapping[str, datetime | str | None],
        limit: int | None,
    ) -> Sequence[Run]:
        if status is not None and status not in STATUSES:
            raise ConfigurationError(f"unknown status {status!r}; use one of {', '.join(STATUSES)}")
        search: dict[str, object] = {kind: checked_name(kind, name) for kind, name in names.items() if name is not None}
        search |= {"taken": "true"} if taken else {}
        if self.is_pattern and (refused := search.keys() - {"agent"}):
            raise needs_namespace(self.ns.name, f"a list by {min(refused)}")
        search |= {option: checked_time(option, time) for option, time in times.items() if time is not None}
        search |= {"status": status} if status else {}
        search |= {} if limit is None or self.is_pattern else {"order": "-commit_seq"}
        # A run can appear again if its namespace moves to another group between two pages.
        found: dict[tuple[str | None, str], Any] = {}
        while (size := _PAGE_RUNS if limit is None else min(limit - len(found), _PAGE_RUNS)) > 0:
            response = await self._get(f"?{urlencode({**search, 'limit': size}, quote_via=quote)}")
            for fields in _parsed(response.content, list):
                found.setdefault((fields.get("namespace"), fields["id"]), fields)
            if not (cursor := response.headers.get("x-next-cursor")):
                break
            search["cursor"] = cursor
        ordered = sorted(found.values(), key=lambda fields: fields["created_seq"])
        if self.is_pattern:
            # The commit positions of different namespaces are unrelated.
            ordered.sort(key=lambda fields: fields.get("created_at") or "")
        return [self._validated(fields) for fields in ordered]

    async def timeline(self, id: str) -> Sequence[RunTimelineItem]:
        response = await self._get(f"{_path_of(id)}/timeline")
        return [RunTimelineItem.model_validate(item) for item in _parsed(response.content, list)]

    async def answer(self, id: str, question_id: str, value: Any) -> Run:
        content = json_of({"question": question_id, "value": value})
        return self._run_of(await self._post(f"{_path_of(id)}/answers", content))

    async def stop(self, id: str) -> Run:
        return self._run_of(await self._post(f"{_path_of(id)}/stop", b"{}"))

    async def retry(self, id: str, from_step: str | None) -> Run:
        fields = {} if from_step is None else {"from_step": checked_name("name of a step", from_step)}
        return self._run_of(await self._post(f"{_path_of(id)}/retry", json_of(fields)))

    async def terminate(self, thread: str) -> None:
        await self._post("/terminate", json_of({"thread": checked_name("thread", thread)}))

    async def wait(self, id: str, seconds: float | None) -> Run:
        """Returns a run when it is waiting or finished. Once the run is known, it continues after an outage."""
        deadline = time.monotonic() + (math.inf if seconds is None else seconds)
        failures, runtime = 0, self.transport.runtime
        sent, agent = self._last_sent.pop(id, (-math.inf, None))
        is_just_sent = time.monotonic() - sent < _JUST_SENT_SECONDS
        # Even without time to wait, a finished run is returned.
        run = None if is_just_sent and (seconds is None or seconds >= 1) else await self.get(id)
        while run is None or run.status in ("queued", "running"):
            agent = agent if run is None else run.agent
            if (remaining := deadline - time.monotonic()) <= 0:
                workers = "its workers" if agent is None else f"the workers of agent {agent!r}"
                raise WaitTimeoutError(f"run {id!r} is not finished after {seconds} s; check {workers}")
            if remaining < 1 and run is not None:
                await runtime.sleep(min(remaining, _POLL_SECONDS))
            try:
                run, failures = await self._get_before(id, deadline), 0
            except Exception as error:
                if not is_transient(error):
                    raise
                delay = backoff(failures := failures + 1, self.reconnects)
                await runtime.sleep(max(0.0, min(delay, deadline - time.monotonic())))
        return run

    async def _get_before(self, id: str, deadline: float) -> Run:
        """Retries must not outlast the deadline, but the last request needs some time beyond it."""
        remaining = max(0.0, deadline - time.monotonic())
        seconds = int(min(remaining, _WAIT_SECONDS))
        if remaining > _WAIT_SECONDS + self.transport.settings.timeout:
            return await self.get(id, seconds)
        request = Request("GET", f"{self._root}{_path_of(id)}?wait_seconds={seconds}", {}, wait=seconds)
        return self._run_of(await self._send(request._replace(urgency=Urgency(remaining + 1, deadline + 1))))

    async def events(self, id: str, after: int | None) -> AsyncGenerator[RunEvent, None]:
        """Once a connection was open, it continues after an outage."""
        if after is not None and (type(after) is not int or after < 0):
            raise ConfigurationError(f"after is {after!r}; use the offset of an event")
        path, last, failures, has_opened = f"{self._root}{_path_of(id)}/events", b"%d" % (after or 0), 0, False
        while True:
            try:
                stream = await self._open(f"{path}?after={quote(last)}")
                chunks, parser = stream.chunks(), EventStreamParser(self.transport.settings.max_response_bytes)
                try:
                    if stream.status == 204:
                        return
                    if not stream.content_type.startswith("text/event-stream"):
                        raise ProtocolError(f"the events of a run are not an event stream; {_CHECK_ENDPOINT}")
                    has_opened = True
                    while True:
                        for data, event_id in parser.push(await anext(chunks) if self.is_async else next(chunks)):
                            last, failures = event_id or last, 0
                            yield (event := _event_of(data))
                            if event.type == "end":
                                return
                except ConnectionError:
                    stream.avoid_node()
                    raise
                finally:
                    await result_of(stream.close())
            except Exception as error:
                if not has_opened or not is_transient(error):
                    raise
            await self.transport.runtime.sleep(backoff(failures := failures + 1, self.reconnects))

    async def claim(
        self,
        fields: Mapping[str, Any],
        listener: str,
        takes_suspect: bool,
        alarms: Alarms,
        abort: Wait | None,
        warn: Callable[[object], None],
    ) -> Sequence[ClaimedRun]:
        """``warn`` gets the errors of the attempts that are retried, and the warning of the response."""
        requested, timeouts = lease_time(), list[None]()
        wait_seconds = _WAIT_SECONDS if takes_suspect else _WAIT_BESIDE_SUSPECT_SECONDS
        request = self._write("/claim", json_of({"wait_seconds": wait_seconds, **fields}))
        request.headers["run-suspects"] = "1" if takes_suspect else "0"
        request.headers["run-listener"] = listener
        request.headers["run-wakes"] = "1"
        request.headers["prefer"] = _PACKED_OUTPUT
        response = await self._send(
            request._replace(wait=_WAIT_SECONDS, abort=abort, on_timeout=lambda: timeouts.append(None), on_failure=warn)
        )
        if warning := response.headers.get("run-warning"):
            warn(warning)
        claimed = []
        for one in [] if response.status == 204 else _parsed(response.content, list):
            run, record = self._validated(one["run"]), LeaseRecord.model_validate(one["lease"])
            if self.transport.session is not None:
                # The response to a pool has no commit position, but the token is that of the claim.
                self.transport.session.saw(run.namespace, record.token)
            lease = claimed_lease(self.transport, run.namespace, record, fields["ttl"], requested, alarms)
            claimed.append(ClaimedRun(run, one["key"], one["once_key"], one, lease, bool(timeouts)))
        return claimed

    async def news(
        self, fields: Mapping[str, Any], abort: Wait | None, warn: Callable[[object], None]
    ) -> Mapping[str, Any]:
        content = json_of({**fields, "wait_seconds": _NEWS_WAIT_SECONDS})
        request = Request("POST", f"{self._root}/news", {"content-type": "application/json"}, content)
        response = await self._send(request._replace(wait=_NEWS_WAIT_SECONDS, abort=abort, on_failure=warn))
        news: Mapping[str, Any] = _parsed(response.content, dict)
        return news

    async def journal(self, id: str, cursor: str) -> Mapping[str, Any]:
        path = f"{self._root}{_path_of(id)}/journal?cursor={quote(cursor, safe='')}"
        response = await self._send(Request("GET", path, {"prefer": _PACKED_OUTPUT}))
        page: Mapping[str, Any] = _parsed(response.content, dict)
        return page

    async def has_queued_runs(self, run: Run) -> bool:
        """Also true if the queue can't be read, because a take works without that, and reports its own errors."""
        try:
            queue = await result_of(self.ns.get(f"runs/queue/{run.thread}", consistency="linearizable"))
        except AgentStateError:
            return True
        return bool(queue.body["runs"] != [run.id])

    async def report(self, reports: Sequence[bytes]) -> Sequence[dict[str, Any]]:
        """Returns the result of each report: the status 200, or an error."""
        response = await self._post("/reports", b'{"reports":[%b]}' % b",".join(reports))
        results: Sequence[dict[str, Any]] = _parsed(response.content, list)
        if len(results) != len(reports):
            raise ProtocolError(f"the response lacks the results of reports; {_CHECK_ENDPOINT}")
        return results

    def _run_of(self, response: Answer) -> Run:
        return self._validated(_parsed(response.content, dict))

    def _validated(self, fields: Mapping[str, Any]) -> Run:
        """A server of 0.3 omits the namespace, and so does the response to a token without ``GET``."""
        return Run.model_validate({**fields, "namespace": fields["namespace"] if self.is_pattern else self.ns.name})

    def _write(self, path: str, content: bytes) -> Request:
        """Not all routes need the idempotency key, but only a request with one goes directly to the leader."""
        headers = {"content-type": "application/json", "idempotency-key": random_name()}
        return Request("POST", self._root + path, headers, content)

    async def _post(self, path: str, content: bytes) -> Answer:
        return await self._send(self._write(path, content))

    async def _get(self, path: str, wait_seconds: int = 0) -> Answer:
        return await self._send(Request("GET", self._root + path, {}, wait=wait_seconds))

    async def _send(self, request: Request) -> Answer:
        try:
            response: Answer = await result_of(self.transport.send(request))
        except UnknownRouteError as error:
            raise _explained(error, _NO_TIMELINES if request.path.endswith("/timeline") else _OLD_SERVER) from None
        if self.transport.session is not None:
            self.transport.session.saw(self.ns.name, response.position)
        return response

    async def _open(self, path: str) -> Any:
        request = Request("GET", path, {"accept": "text/event-stream"})
        try:
            if isinstance(self.transport, AsyncTransport):
                return await self.transport.open(request, _SILENCE_SECONDS, may_be_direct=True)
            return self.transport.open(request, _SILENCE_SECONDS)
        except UnknownRouteError as error:
            raise _explained(error, _OLD_SERVER) from None


def namespace_path(ns: str) -> str:
    """Paths below ``/v1/stream/`` belong to streams."""
    return "/v1/%73tream" if ns == "stream" else ns_path(ns)


def needs_namespace(pattern: str, call: str) -> ConfigurationError:
    return ConfigurationError(
        f"{call} needs a single namespace, but {pattern!r} is a pattern; use client.runs(run.namespace)"
    )


def _path_of(id: str) -> str:
    return f"/{quote(checked_name('id of a run', id), safe='')}"


def _explained(error: UnknownRouteError, detail: str) -> UnknownRouteError:
    """The 404 of a gateway has no code."""
    return UnknownRouteError({**error.problem, "detail": detail}) if error.code else error


def _parsed(content: bytes, kind: type) -> Any:
    """Unlike the parser of pydantic, this one accepts half of a character, which events can contain."""
    try:
        value = json.loads(content.decode())
    except ValueError:
        value = None
    if isinstance(value, kind):
        return value
    raise ProtocolError(f"the response is not the JSON of runs; {_CHECK_ENDPOINT}")


def _event_of(data: bytes) -> RunEvent:
    event = _parsed(data, dict)
    return RunEvent(event["type"], event.get("data"), event["offset"], event.get("step"))
