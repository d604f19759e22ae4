# Generated from _async_transport.py. Edit that file, then run `./check.sh generate`.
"""Selects a node for each request and retries where that is safe."""

from __future__ import annotations

import time
from typing import TypeVar

import httpx2

from ._answers import (
    MAX_PROBLEM_BYTES,
    Answer,
    Request,
    connection_error,
    redirect_error,
    response_error,
    size_error,
    timeout_error,
)
from ._retries.attempts import Attempts
from ._calls import Call, Positions
from ._concurrency.waiters import Probes, Waiter
from ._retries.endpoint_pool import EndpointPool, PooledEndpoint
from ._carriers.frames import frame_of
from ._sharing.gathering import Gathering, Group, Member, Support
from ._carriers.chains import Connections, HttpOption
from ._retries.leaders import LEADER_TIMEOUT, Leader, Leaders
from ._carriers.open_streams import OpenStream
from ._retries.outage import Outage
from ._concurrency.per_process import PerProcess
from ._sharing.format import Outcome, failures, outcomes_of, part_of
from ._concurrency.signals import raise_if_from_signal
from ._retries.tilde_paths import first_path, next_path
from ._carriers.messages import ResponseReader
from .errors import AgentStateError, ApiError, ProtocolError, ServerError
from .options import Retry, Settings

Result = TypeVar("Result")
# The limit for a response applies to each call. This is the room for the other calls of a shared request.
_SHARED_RESPONSE_BYTES = 64 * 1024 * 1024


class Transport:
    """Sends the requests of all views of a client. Threads and forked processes can share it."""

    def __init__(self, settings: Settings, session: Positions | None, http: HttpOption) -> None:
        self.settings = settings
        self.session = session
        self._pool = EndpointPool(settings.endpoints, settings.region)
        self._leaders = Leaders(settings)
        self._outage = Outage()
        self._connections = Connections(http)
        self._probes = Probes(self._probe)
        self._support = Support()
        self._gatherings = PerProcess(Gathering)
        # One entry for each call under way that could share a request. Unlike a counter, a list needs no lock.
        self._under_way: list[None] = []

    def close(self) -> None:
        """Closes the connections, unless the caller provided the HTTP client."""
        self._probes.close()
        self._connections.close()

    def run(self, call: Call[Result]) -> Result:
        """Sends a call and returns its parsed result."""
        response = self.send(call.request)
        if self.session is not None:
            self.session.saw(call.ns, response.position)
        return call.parse(response)

    def send(self, request: Request) -> Answer:
        """Sends a request, with retries where they are safe. Concurrent calls can share a request."""
        if request.op is None or not self.settings.share_requests:
            return self._send(request)
        is_only_call = not self._under_way
        self._under_way.append(None)
        try:
            if is_only_call or not self._support.allows(request):
                return self._send(request)
            return self._send_or_share(request)
        finally:
            self._under_way.pop()

    def once(self, request: Request, timeout: float) -> Answer:
        """Sends a request to one node, once, with a timeout in seconds."""
        attempts = Attempts(self._pool, Retry(max_retries=0))
        endpoint = attempts.endpoint()
        try:
            return self._attempt(endpoint, request, min(timeout, self.settings.timeout))
        except AgentStateError as error:
            attempts.failed(endpoint, error)
            raise

    def open(self, request: Request, silence: float) -> OpenStream:
        """Opens a stream. The caller reads it and reopens it after a failure."""
        attempts = Attempts(self._pool, self.settings.retry)
        while True:
            endpoint = attempts.endpoint()
            try:
                return self._attempt_open(endpoint, request, silence)
            except AgentStateError as error:
                pauses = attempts.pauses(endpoint, error, self._outage)
            for pause in pauses:
                time.sleep(pause)

    def _send_or_share(self, request: Request) -> Answer:
        gathering, member = self._gatherings.get(), Member(request)
        try:
            if gathering.start_alone(member):
                return self._send(request)
            outcome = self._share(gathering, member, request)
        finally:
            gathering.leave(member)
        if isinstance(outcome, Answer):
            return outcome
        if outcome is None:
            return self._send(request)
        if not member.may_repeat:
            raise outcome
        # The result in the shared request counts as the first attempt.
        return self._retry(request, self._pool.best(), outcome, time.monotonic())

    def _share(self, gathering: Gathering, member: Member, request: Request) -> Outcome:
        # An instrumentation adds the trace of the caller to its request, so each call needs its own.
        part = None if self._connections.is_instrumented() else part_of(request)
        if part is None:
            return None
        waiter = Waiter()
        member.part, member.wake = part, waiter.wake
        group = gathering.join(member, self.settings.token(), self._support.max_calls)
        while not member.is_done:
            if group.members[0] is not member:
                waiter.wait()
            elif (remaining := group.due - time.monotonic()) > 0:
                waiter.wait(remaining)
            elif (shared := gathering.depart(member, group)) is None:
                return self._send(request)
            elif not member.is_done:
                self._send_group(gathering, group, shared)
        return member.outcome

    def _send_group(self, gathering: Gathering, group: Group, request: Request) -> None:
        assert request.delivery is not None
        delivery, count = request.delivery, len(group.sent)
        try:
            outcomes = outcomes_of(self._send(request), count, self.settings.max_response_bytes)
        except AgentStateError as error:
            if delivery.is_refused or isinstance(error, ProtocolError):
                self._support.pause()
            is_repeated = delivery.is_refused or (delivery.is_read and isinstance(error, (ProtocolError, ServerError)))
            gathering.finish(group, [None] * count if is_repeated else failures(error, count))
            return
        for member, outcome in zip(group.sent, outcomes, strict=True):
            # A write that gets another key must have had no effect.
            member.may_repeat = isinstance(outcome, ApiError) and (delivery.is_read or outcome.status in (429, 503))
        gathering.finish(group, outcomes)

    def _send(self, request: Request) -> Answer:
        endpoint, started = self._pool.best(), time.monotonic()
        try:
            return self._attempt_leader_first(endpoint, request)
        except AgentStateError as error:
            failure = error
        return self._retry(request, endpoint, failure, started)

    def _retry(self, request: Request, endpoint: PooledEndpoint, failure: AgentStateError, started: float) -> Answer:
        """Continues after the failure of the first attempt, or raises it."""
        attempts = Attempts(self._pool, self.settings.retry, started)
        while True:
            for pause in attempts.pauses(endpoint, failure, self._outage):
                time.sleep(pause)
            endpoint = attempts.endpoint()
            try:
                return self._attempt_leader_first(endpoint, request)
            except AgentStateError as error:
                failure = error

    def _attempt_leader_first(self, endpoint: PooledEndpoint, request: Request) -> Answer:
        """Falling back to the endpoint is part of one attempt, so a leader's address never fails a write."""
        leader = self._leaders.pick(request, self._probes.start)
        if leader is not None:
            try:
                return self._attempt(leader, request, min(self.settings.timeout, LEADER_TIMEOUT) + request.wait)
            except AgentStateError as error:
                if not leader.drop_after(error):
                    raise
        return self._attempt(endpoint, request, self.settings.timeout + request.wait)

    def _probe(self, leader: Leader) -> None:
        try:
            http = self._connections.client()
            response = http.send(leader.probe(), stream=True, follow_redirects=False, auth=None)
            response.close()
            leader.probed(response.headers)
        except Exception:  # Includes the errors of a client that was closed in the meantime.
            leader.probed({})

    def _attempt(self, endpoint: PooledEndpoint, request: Request, timeout: float) -> Answer:
        path = first_path(endpoint, request)
        while True:
            try:
                return self._accept(endpoint, request, self._exchange(endpoint, path, request, timeout))
            except AgentStateError as error:
                raise_if_from_signal(error.__cause__)
                path = next_path(endpoint, request, path, error)

    def _attempt_open(self, endpoint: PooledEndpoint, request: Request, silence: float) -> OpenStream:
        path = first_path(endpoint, request)
        while True:
            try:
                response = self._start(endpoint.url, path, request, self._headers(request), silence)
                content = b"" if response.is_success else self._content(endpoint.url, response, 0, silence)
                self._accept(endpoint, request, Answer(response.status_code, response.headers, content))
                return OpenStream(response, endpoint, self._pool)
            except AgentStateError as error:
                raise_if_from_signal(error.__cause__)
                path = next_path(endpoint, request, path, error)

    def _accept(self, endpoint: PooledEndpoint, request: Request, response: Answer) -> Answer:
        """Returns a successful response, and raises the error of any other."""
        status, headers, _ = response = endpoint.routes.check(request, response)
        self._support.learn(headers)
        if not 200 <= status < 300:
            error = redirect_error(endpoint.url, headers) if 300 <= status < 400 else response_error(*response)
            raise error if request.delivery is None else request.delivery.failed(endpoint.url, status, error)
        self._pool.succeeded(endpoint, headers.get("x-agentstate-region"))
        self._outage.end()
        self._leaders.learn(request, endpoint, headers)
        return response

    def _headers(self, request: Request) -> dict[str, str]:
        headers = request.headers.copy()
        if self.settings.actor is not None:
            headers["x-actor"] = self.settings.actor
        token = self.settings.token()
        if token is not None:
            headers["authorization"] = f"Bearer {token}"
        return headers

    def _exchange(self, endpoint: PooledEndpoint, path: str, request: Request, timeout: float) -> Answer:
        """Returns the response, with any status. Prefers a channel, then a direct connection, then httpx2."""
        url, headers, limit = endpoint.url, self._headers(request), self.settings.max_response_bytes
        if request.delivery is not None:
            request.delivery.start()
            limit += _SHARED_RESPONSE_BYTES
        direct = self._connections.direct()
        origin = None if direct is None else direct.origin(url)
        try:
            if direct is not None and origin is not None:
                frame = frame_of(request, headers) if request.fits_channel and origin.has_channels else None
                if frame is not None and (response := direct.exchange_frame(origin, frame, limit, timeout)):
                    return response
                if (message := origin.encode(request.method, path, headers, request.content)) is not None:
                    return direct.exchange(origin, message, ResponseReader(request.method, limit), timeout)
        except TimeoutError as error:
            raise timeout_error(url, timeout) from error
        except OSError as error:
            if request.delivery is not None and isinstance(error, ConnectionRefusedError):
                request.delivery.unknown_attempts -= 1
            raise connection_error(url, error) from error
        try:
            return self._exchange_by_httpx(url, path, request, headers, limit, timeout)
        except TimeoutError as error:
            raise timeout_error(url, timeout) from error

    def _exchange_by_httpx(
        self, url: str, path: str, request: Request, headers: dict[str, str], limit: int, timeout: float
    ) -> Answer:
        response = self._start(url, path, request, headers, timeout)
        return Answer(response.status_code, response.headers, self._content(url, response, limit, timeout))

    def _start(
        self, url: str, path: str, request: Request, headers: dict[str, str], read_timeout: float
    ) -> httpx2.Response:
        timeout = httpx2.Timeout(min(self.settings.timeout, read_timeout), read=read_timeout)
        # The key of a lease may have any characters.
        encoded = httpx2.Headers(headers, encoding="utf-8")
        http = self._connections.client()
        try:
            built = http.build_request(
                request.method, url + path, headers=encoded, content=request.content, timeout=timeout
            )
            return http.send(built, stream=True, follow_redirects=False, auth=None)
        except httpx2.TimeoutException as error:
            raise timeout_error(url, read_timeout) from error
        except httpx2.HTTPError as error:
            raise connection_error(url, error) from error
        except RuntimeError as error:
            if not self._connections.may_be_stale:
                raise
            raise connection_error(url, error) from error

    def _content(self, url: str, response: httpx2.Response, limit: int, timeout: float) -> bytes:
        """Reads and closes a response. The body of an error is dropped if it is too large."""
        deadline = time.monotonic() + timeout
        chunks: list[bytes] = []
        size = 0
        try:
            for chunk in response.iter_bytes():
                size += len(chunk)
                if response.is_success and size > limit:
                    raise size_error(limit)
                if not response.is_success and size > MAX_PROBLEM_BYTES:
                    return b""
                if time.monotonic() > deadline:
                    raise timeout_error(url, timeout)
                chunks.append(chunk)
        except httpx2.TimeoutException as error:
            raise timeout_error(url, timeout) from error
        except httpx2.HTTPError as error:
            raise connection_error(url, error) from error
        finally:
            response.close()
        return b"".join(chunks)
