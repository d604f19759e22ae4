"""Selects a node for each request and retries where that is safe, for asyncio."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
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
from ._http import AsyncConnections, AsyncHttpOption
from ._leaders import LEADER_TIMEOUT, Leader, Leaders
from ._outage import Outage
from ._per_loop import PerLoop, within
from ._tilde_paths import Spelling
from .errors import AgentStateError, ConnectionError, ProtocolError
from .options import Retry, Settings

Result = TypeVar("Result")


class AsyncOpenStream:
    """An open stream."""

    def __init__(self, response: httpx2.Response, endpoint: PooledEndpoint, pool: EndpointPool) -> None:
        self._response = response
        self._endpoint = endpoint
        self._pool = pool
        self.content_type: str = response.headers.get("content-type", "")

    async def chunks(self) -> AsyncIterator[bytes]:
        """Yields the received bytes. Raises ``ConnectionError`` when the stream ends, even without an error."""
        try:
            async for chunk in self._response.aiter_bytes():
                yield chunk
        except httpx2.TimeoutException:
            raise ConnectionError("no data on the watch connection for too long") from None
        except (httpx2.HTTPError, httpx2.StreamError, OSError) as error:
            raise ConnectionError("the watch connection failed") from error
        raise ConnectionError("the node closed the watch connection")

    def avoid_node(self) -> None:
        """Makes the next connection try other nodes first."""
        self._pool.failed(self._endpoint)

    async def close(self) -> None:
        """Closes the stream and frees its connection."""
        await self._response.aclose()


class AsyncTransport:
    """Sends the requests of all views of a client, in any event loop."""

    def __init__(self, settings: Settings, session: Positions | None, http: AsyncHttpOption) -> None:
        self.settings = settings
        self.session = session
        self._pool = EndpointPool(settings.endpoints, settings.region)
        self._leaders = Leaders(settings.follow_leader)
        self._probes: PerLoop[set[asyncio.Task[None]]] = PerLoop(set)
        self._outage = Outage()
        self._connections = AsyncConnections(http)

    async def close(self) -> None:
        """Closes the connections, unless the caller provided the HTTP client."""
        probes = self._probes.get()
        for probe in probes:
            probe.cancel()
        await asyncio.gather(*probes, return_exceptions=True)
        await self._connections.close()

    async def run(self, call: Call[Result]) -> Result:
        """Sends a call and returns its parsed result."""
        response = await self.send(call.request)
        if self.session is not None:
            self.session.saw(call.ns, response.position)
        return call.parse(response)

    async def send(self, request: Request) -> Answer:
        """Sends a request, with retries where they are safe."""
        attempts = Attempts(self._pool, self.settings.retry)
        timeout = self.settings.timeout + request.wait
        while True:
            endpoint = attempts.endpoint()
            try:
                return await self._attempt_leader_first(endpoint, request, timeout)
            except asyncio.TimeoutError:
                pauses = attempts.pauses(endpoint, timeout_error(endpoint.url, timeout), self._outage)
            except AgentStateError as error:
                pauses = attempts.pauses(endpoint, error, self._outage)
            for pause in pauses:
                await asyncio.sleep(pause)

    async def once(self, request: Request, timeout: float) -> Answer:
        """Sends a request to one node, once, with a timeout in seconds."""
        attempts = Attempts(self._pool, Retry(max_retries=0))
        endpoint = attempts.endpoint()
        seconds = min(timeout, self.settings.timeout)
        try:
            return await within(seconds, self._attempt(endpoint, request))
        except asyncio.TimeoutError:
            attempts.failed(endpoint, timeout_error(endpoint.url, seconds))
            raise
        except AgentStateError as error:
            attempts.failed(endpoint, error)
            raise

    async def open(self, request: Request, silence: float) -> AsyncOpenStream:
        """Opens a stream. The caller reads it and reopens it after a failure."""
        attempts = Attempts(self._pool, self.settings.retry)
        while True:
            endpoint = attempts.endpoint()
            try:
                response = await self._start(endpoint, request, silence)
                return AsyncOpenStream(response, endpoint, self._pool)
            except AgentStateError as error:
                pauses = attempts.pauses(endpoint, error, self._outage)
            for pause in pauses:
                await asyncio.sleep(pause)

    async def _attempt_leader_first(self, endpoint: PooledEndpoint, request: Request, timeout: float) -> Answer:
        """Falling back to the endpoint is part of one attempt, so a leader's address never fails a write."""
        leader = self._leaders.pick(request, self._start_probe)
        if leader is not None:
            seconds = min(timeout, LEADER_TIMEOUT + request.wait)
            try:
                return await within(seconds, self._attempt(leader, request))
            except (asyncio.TimeoutError, AgentStateError) as error:
                if not leader.drop_after(error):
                    raise
        return await within(timeout, self._attempt(endpoint, request))

    def _start_probe(self, leader: Leader) -> None:
        probe = asyncio.create_task(self._probe(leader))
        probes = self._probes.get()
        probes.add(probe)
        probe.add_done_callback(probes.discard)

    async def _probe(self, leader: Leader) -> None:
        try:
            http = await self._connections.client()
            response = await http.send(leader.probe(), stream=True, follow_redirects=False, auth=None)
            await response.aclose()
            leader.probed(response.headers)
        except Exception:  # Includes the errors of a client that was closed in the meantime.
            leader.probed({})

    async def _attempt(self, endpoint: PooledEndpoint, request: Request) -> Answer:
        response = await self._start(endpoint, request, self.settings.timeout + request.wait)
        try:
            content = await self._content(endpoint, response, self.settings.max_response_bytes)
        finally:
            await response.aclose()
        return Answer(response.status_code, response.headers, content)

    async def _start(self, endpoint: PooledEndpoint, request: Request, read_timeout: float) -> httpx2.Response:
        spelling = Spelling(endpoint, request)
        while True:
            try:
                return await self._exchange(endpoint, spelling.path, request, read_timeout)
            except AgentStateError as error:
                spelling.fall_back(error)

    async def _exchange(
        self, endpoint: PooledEndpoint, path: str, request: Request, read_timeout: float
    ) -> httpx2.Response:
        timeout = httpx2.Timeout(self.settings.timeout, read=read_timeout)
        # The key of a lease may have any characters.
        headers = httpx2.Headers(request.headers, encoding="utf-8")
        if self.settings.actor is not None:
            headers["x-actor"] = self.settings.actor
        token = self.settings.token()
        if token is not None:
            headers["authorization"] = f"Bearer {token}"
        http = await self._connections.client()
        try:
            built = http.build_request(
                request.method, endpoint.url + path, headers=headers, content=request.content, timeout=timeout
            )
            response = await http.send(built, stream=True, follow_redirects=False, auth=None)
        except httpx2.TimeoutException:
            raise timeout_error(endpoint.url, read_timeout) from None
        except httpx2.HTTPError as error:
            raise connection_error(endpoint.url, error) from error
        except RuntimeError as error:
            if not self._connections.may_be_stale:
                raise
            raise connection_error(endpoint.url, error) from error
        if 200 <= response.status_code < 300:
            self._pool.succeeded(endpoint, response.headers.get("x-agentstate-region"))
            self._outage.end()
            self._leaders.learn(request, endpoint, response.headers)
            return response
        try:
            if 300 <= response.status_code < 400:
                raise redirect_error(endpoint.url, response.headers)
            try:
                content = await self._content(endpoint, response, MAX_PROBLEM_BYTES)
            except ProtocolError:
                content = b""
            raise response_error(response.status_code, response.headers, content)
        finally:
            await response.aclose()

    async def _content(self, endpoint: PooledEndpoint, response: httpx2.Response, limit: int) -> bytes:
        chunks: list[bytes] = []
        size = 0
        try:
            async for chunk in response.aiter_bytes():
                size += len(chunk)
                if size > limit:
                    raise size_error(limit)
                chunks.append(chunk)
        except httpx2.TimeoutException:
            raise timeout_error(endpoint.url, self.settings.timeout) from None
        except httpx2.HTTPError as error:
            raise connection_error(endpoint.url, error) from error
        return b"".join(chunks)
