"""Selects a node for each request and retries where that is safe."""

from __future__ import annotations

import contextlib
import socket
import threading
import time
from collections.abc import Iterator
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
from ._attempts import Attempts
from ._calls import Call, Positions
from ._endpoint_pool import EndpointPool, PooledEndpoint
from ._http import Connections, HttpOption
from ._leaders import LEADER_TIMEOUT, Leader, Leaders
from ._outage import Outage
from ._per_process import current_process, keep_in_children
from ._tilde_paths import Spelling
from .errors import AgentStateError, ConnectionError, ProtocolError
from .options import Retry, Settings

Result = TypeVar("Result")


class OpenStream:
    """An open stream. A forked child shares its socket, and therefore neither interrupts nor closes it."""

    def __init__(self, response: httpx2.Response, endpoint: PooledEndpoint, pool: EndpointPool) -> None:
        self._response = response
        self._endpoint = endpoint
        self._pool = pool
        self.content_type: str = response.headers.get("content-type", "")
        self._chunks = response.iter_bytes()
        self._process = current_process()
        keep_in_children(self)

    def chunks(self) -> Iterator[bytes]:
        """Yields the received bytes. Raises ``ConnectionError`` when the stream ends, even without an error."""
        try:
            # `yield from` would close the connection together with this generator, in any process.
            while (chunk := next(self._chunks, None)) is not None:
                yield chunk
        except httpx2.TimeoutException:
            raise ConnectionError("no data on the watch connection for too long") from None
        except (httpx2.HTTPError, httpx2.StreamError, OSError) as error:
            raise ConnectionError("the watch connection failed") from error
        raise ConnectionError("the node closed the watch connection")

    def interrupt(self) -> None:
        """Wakes a thread that reads the stream."""
        if self._process != current_process():
            return
        network = self._response.extensions.get("network_stream")
        raw = network.get_extra_info("socket") if network is not None else None
        if raw is not None:
            try:
                raw.shutdown(socket.SHUT_RDWR)
            except OSError:
                pass  # The socket is already closed.

    def avoid_node(self) -> None:
        """Makes the next connection try other nodes first."""
        self._pool.failed(self._endpoint)

    def close(self) -> None:
        """Closes the stream and frees its connection."""
        if self._process == current_process():
            self._response.close()


class Transport:
    """Sends the requests of all views of a client. Threads and forked processes can share it."""

    def __init__(self, settings: Settings, session: Positions | None, http: HttpOption) -> None:
        self.settings = settings
        self.session = session
        self._pool = EndpointPool(settings.endpoints, settings.region)
        self._leaders = Leaders(settings.follow_leader)
        self._outage = Outage()
        self._connections = Connections(http)

    def close(self) -> None:
        """Closes the connections, unless the caller provided the HTTP client."""
        self._connections.close()

    def run(self, call: Call[Result]) -> Result:
        """Sends a call and returns its parsed result."""
        response = self.send(call.request)
        if self.session is not None:
            self.session.saw(call.ns, response.position)
        return call.parse(response)

    def send(self, request: Request) -> Answer:
        """Sends a request, with retries where they are safe."""
        attempts = Attempts(self._pool, self.settings.retry)
        while True:
            endpoint = attempts.endpoint()
            try:
                return self._attempt_leader_first(endpoint, request)
            except AgentStateError as error:
                pauses = attempts.pauses(endpoint, error, self._outage)
            for pause in pauses:
                time.sleep(pause)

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
                response = self._start(endpoint, request, silence)
                return OpenStream(response, endpoint, self._pool)
            except AgentStateError as error:
                pauses = attempts.pauses(endpoint, error, self._outage)
            for pause in pauses:
                time.sleep(pause)

    def _attempt_leader_first(self, endpoint: PooledEndpoint, request: Request) -> Answer:
        """Falling back to the endpoint is part of one attempt, so a leader's address never fails a write."""
        leader = self._leaders.pick(request, self._start_probe)
        if leader is not None:
            try:
                return self._attempt(leader, request, min(self.settings.timeout, LEADER_TIMEOUT) + request.wait)
            except AgentStateError as error:
                if not leader.drop_after(error):
                    raise
        return self._attempt(endpoint, request, self.settings.timeout + request.wait)

    def _start_probe(self, leader: Leader) -> None:
        # No thread can start while the interpreter shuts down.
        with contextlib.suppress(RuntimeError):
            threading.Thread(target=self._probe, args=(leader,), name="agentstate-leader", daemon=True).start()

    def _probe(self, leader: Leader) -> None:
        try:
            http = self._connections.client()
            response = http.send(leader.probe(), stream=True, follow_redirects=False, auth=None)
            response.close()
            leader.probed(response.headers)
        except Exception:  # Includes the errors of a client that was closed in the meantime.
            leader.probed({})

    def _attempt(self, endpoint: PooledEndpoint, request: Request, timeout: float) -> Answer:
        deadline = time.monotonic() + timeout
        response = self._start(endpoint, request, timeout)
        try:
            content = self._content(endpoint, response, self.settings.max_response_bytes, deadline)
        finally:
            response.close()
        return Answer(response.status_code, response.headers, content)

    def _start(self, endpoint: PooledEndpoint, request: Request, read_timeout: float) -> httpx2.Response:
        spelling = Spelling(endpoint, request)
        while True:
            try:
                return self._exchange(endpoint, spelling.path, request, read_timeout)
            except AgentStateError as error:
                spelling.fall_back(error)

    def _exchange(self, endpoint: PooledEndpoint, path: str, request: Request, read_timeout: float) -> httpx2.Response:
        timeout = httpx2.Timeout(min(self.settings.timeout, read_timeout), read=read_timeout)
        # The key of a lease may have any characters.
        headers = httpx2.Headers(request.headers, encoding="utf-8")
        if self.settings.actor is not None:
            headers["x-actor"] = self.settings.actor
        token = self.settings.token()
        if token is not None:
            headers["authorization"] = f"Bearer {token}"
        http = self._connections.client()
        try:
            built = http.build_request(
                request.method, endpoint.url + path, headers=headers, content=request.content, timeout=timeout
            )
            response = http.send(built, stream=True, follow_redirects=False, auth=None)
        except httpx2.TimeoutException:
            raise timeout_error(endpoint.url, read_timeout) from None
        except httpx2.HTTPError as error:
            raise connection_error(endpoint.url, error) from error
        if 200 <= response.status_code < 300:
            self._pool.succeeded(endpoint, response.headers.get("x-agentstate-region"))
            self._outage.end()
            self._leaders.learn(request, endpoint, response.headers)
            return response
        try:
            if 300 <= response.status_code < 400:
                raise redirect_error(endpoint.url, response.headers)
            deadline = time.monotonic() + self.settings.timeout
            try:
                content = self._content(endpoint, response, MAX_PROBLEM_BYTES, deadline)
            except ProtocolError:
                content = b""
            raise response_error(response.status_code, response.headers, content)
        finally:
            response.close()

    def _content(self, endpoint: PooledEndpoint, response: httpx2.Response, limit: int, deadline: float) -> bytes:
        chunks: list[bytes] = []
        size = 0
        try:
            for chunk in response.iter_bytes():
                size += len(chunk)
                if size > limit:
                    raise size_error(limit)
                if time.monotonic() > deadline:
                    raise timeout_error(endpoint.url, self.settings.timeout)
                chunks.append(chunk)
        except httpx2.TimeoutException:
            raise timeout_error(endpoint.url, self.settings.timeout) from None
        except httpx2.HTTPError as error:
            raise connection_error(endpoint.url, error) from error
        return b"".join(chunks)
