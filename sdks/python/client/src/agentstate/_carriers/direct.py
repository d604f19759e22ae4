"""Pooled connections straight to a node or gateway. They need a fraction of the CPU time of httpx2; see ADR 0180."""

from __future__ import annotations

import ssl
from typing import cast

import httpx2

from .._answers import Answer, connection_error, timeout_error
from ..errors import ConnectionError
from .carrier import Attempt, Carrier
from .connections import AsyncConnection, Connection, IdleConnections
from .direct_stream import DirectStream
from .messages import Origin, ResponseReader
from .proxies import Proxies

_MAX_ORIGINS = 1000
# Turning a connection into a channel takes two round trips, which only a busy connection repays.
_REQUESTS_OF_A_BUSY_CONNECTION = 16


class DirectCarrier:
    """Sends HTTP/1.1. Passes on a request that needs a proxy, cookies or escapes."""

    def __init__(self, kind: type[Connection], tls: ssl.SSLContext, fallback: Carrier) -> None:
        self._kind = kind
        self._tls = tls
        self._fallback = fallback
        self._proxies = Proxies()
        self._origins: dict[str, Origin | None] = {}
        self._idle = IdleConnections()

    async def handle_request(self, attempt: Attempt) -> Answer:
        request, origin = attempt.request, self.origin(attempt.endpoint)
        message = origin.encode(request.method, attempt.path, attempt.headers, request.content) if origin else None
        if origin is None or message is None:
            return await self._fallback.handle_request(attempt)
        try:
            return await self._send(origin, message, attempt)
        except OSError as error:
            raise socket_error(attempt, error) from error

    async def open(self, attempt: Attempt) -> tuple[Answer, DirectStream] | None:
        """Returns a response and its unread body; ``None`` if it needs httpx2. Only an event loop can call it."""
        request, origin = attempt.request, self.origin(attempt.endpoint)
        message = origin.encode(request.method, attempt.path, attempt.headers, request.content) if origin else None
        if origin is None or message is None:
            return None
        stream, is_open = None, False
        try:
            connection, _ = await AsyncConnection.open(origin, self._tls, attempt.connect_timeout)
            stream = DirectStream(cast(AsyncConnection, connection), attempt.timeout)
            head = await stream.request(message)
            is_plain = "content-encoding" not in head.headers and "set-cookie" not in head.headers
            is_open = is_plain and 200 <= head.status < 300
            return (head, stream) if is_plain else None
        except OSError as error:
            raise socket_error(attempt, error) from error
        finally:
            if stream and not is_open:
                await stream.aclose()

    def origin(self, url: str) -> Origin | None:
        """Returns ``None`` if the endpoint needs httpx2."""
        if url not in self._origins and len(self._origins) < _MAX_ORIGINS:
            is_direct = Origin.is_plain(url) and self._proxies.of(httpx2.URL(url)) is None
            self._origins.setdefault(url, Origin(url) if is_direct else None)
        return None if self._idle.is_closed else self._origins.get(url)

    def take_busy(self, origin: Origin) -> Connection | None:
        """Removes and returns a connection that should become a channel."""
        connection = self._idle.take(origin)
        if connection is None or connection.requests >= _REQUESTS_OF_A_BUSY_CONNECTION:
            return connection
        self._idle.release(origin, connection, True)
        return None

    def close(self) -> None:
        self._idle.close()

    async def _send(self, origin: Origin, message: bytes, attempt: Attempt) -> Answer:
        reader, timeout = ResponseReader(attempt.request.method, attempt.max_bytes), attempt.timeout
        connection = self._idle.take(origin)
        if connection is None:
            try:
                connection, rest = await self._kind.open(origin, self._tls, attempt.connect_timeout)
            except TimeoutError as error:
                raise timeout_error(attempt.endpoint, attempt.connect_timeout) from error
            timeout -= attempt.connect_timeout - rest
        try:
            if attempt.wait is not None:
                attempt.wait.on_end(connection.interrupt)
            response = await connection.round_trip(message, reader, timeout)
        except BaseException:
            connection.close()
            raise
        if "set-cookie" in response.headers:
            # httpx2 has the cookie jar that the sticky sessions of a gateway need.
            self._origins = {url: None if one is origin else one for url, one in list(self._origins.items())}
        connection.requests += 1
        if connection.requests >= _REQUESTS_OF_A_BUSY_CONNECTION and "x-agentstate-calls" in response.headers:
            origin.is_busy_node = True
        self._idle.release(origin, connection, reader.is_reusable)
        return response


def socket_error(attempt: Attempt, error: OSError) -> ConnectionError:
    """Returns the SDK's error for that of a connection."""
    if isinstance(error, TimeoutError):
        return timeout_error(attempt.endpoint, attempt.timeout)
    return connection_error(attempt.endpoint, error)
