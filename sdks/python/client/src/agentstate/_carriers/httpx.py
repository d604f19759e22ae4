"""The carrier for every request that the others can't send."""

from __future__ import annotations

import asyncio
import time
import weakref
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import Any

import httpx2

from .._answers import MAX_PROBLEM_BYTES, Answer, connection_error, size_error, timeout_error
from .._concurrency.per_process import current_process
from .._concurrency.runtimes import Runtime, result_of
from ..errors import ConfigurationError, ConnectionError
from .carrier import Attempt
from .sockets import HttpxSockets

HttpClient = httpx2.Client | httpx2.AsyncClient


@dataclass
class _User:
    """The process and the loop that use an HTTP client of the caller, which can't be copied for others."""

    process: tuple[int, int]
    loop: asyncio.AbstractEventLoop | None
    has_changed_loop: bool = False


_users: weakref.WeakKeyDictionary[HttpClient, _User] = weakref.WeakKeyDictionary()


def use_borrowed(http: HttpClient) -> None:
    """Rejects a second process or loop, which could receive the responses of the first."""
    loop = asyncio.get_running_loop() if isinstance(http, httpx2.AsyncClient) else None
    user = _users.get(http) or _users.setdefault(http, _User(current_process(), loop))
    is_inherited = user.process != current_process()
    if not is_inherited and user.loop is loop:
        return
    if is_inherited or (user.loop is not None and not user.loop.is_closed()):
        raise ConfigurationError(
            f'the "http" client has connections of another {"process" if is_inherited else "event loop"}; '
            f"pass a function that creates one: http=lambda: httpx2.{'AsyncClient' if loop else 'Client'}(...)"
        )
    user.loop, user.has_changed_loop = loop, True


class HttpxCarrier:
    """Sends requests with one client of httpx2."""

    def __init__(self, http: HttpClient, runtime: Runtime, connect_timeout: float) -> None:
        self.http = http
        self._runtime = runtime
        self._connect_timeout = connect_timeout
        self._sockets = HttpxSockets() if isinstance(http, httpx2.Client) else None

    async def handle_request(self, attempt: Attempt) -> Answer:
        async def fetch() -> Answer:
            return await self._runtime.during(attempt.wait, self.read(attempt, await self.open(attempt)))

        try:
            return await self._runtime.within(attempt.timeout, fetch())
        except TimeoutError as error:
            raise timeout_error(attempt.endpoint, attempt.timeout) from error

    async def open(self, attempt: Attempt) -> httpx2.Response:
        """Returns a response whose body is unread."""
        request, url = attempt.request, attempt.endpoint + attempt.path
        connect = min(self._connect_timeout, attempt.connect_timeout)
        timeout = httpx2.Timeout(min(self._connect_timeout, attempt.timeout), connect=connect, read=attempt.timeout)
        # The key of a lease may have any characters.
        headers = httpx2.Headers(attempt.headers, encoding="utf-8")
        try:
            sent = self.http.build_request(
                request.method, url, headers=headers, content=request.content, timeout=timeout
            )
            if self._sockets and attempt.wait:
                sent.extensions["trace"] = self._sockets.tracer(sent.url, attempt.wait)
            return await self._runtime.during(attempt.wait, self._send(sent))
        except httpx2.HTTPError as error:
            raise _failure(attempt, error) from error
        except RuntimeError as error:
            # The caller's HTTP client may have connections of a closed loop. Each raises this error once.
            if self.http.is_closed or self.http not in _users or not _users[self.http].has_changed_loop:
                raise
            raise _failure(attempt, error) from error

    async def read(self, attempt: Attempt, response: httpx2.Response) -> Answer:
        """Reads and closes a response. The body of an error is dropped if it is too large."""
        deadline, content = time.monotonic() + attempt.timeout, bytearray()
        next_chunk: Callable[[], Any] = (
            partial(anext, response.aiter_bytes(), None)
            if isinstance(self.http, httpx2.AsyncClient)
            else partial(next, response.iter_bytes(), None)
        )
        try:
            while (chunk := await result_of(next_chunk())) is not None:
                content += chunk
                if response.is_success and len(content) > attempt.max_bytes:
                    raise size_error(attempt.max_bytes)
                if not response.is_success and len(content) > MAX_PROBLEM_BYTES:
                    return Answer(response.status_code, response.headers, b"")
                if time.monotonic() > deadline:
                    raise timeout_error(attempt.endpoint, attempt.timeout)
        except httpx2.HTTPError as error:
            raise _failure(attempt, error) from error
        finally:
            await self._close(response)
        return Answer(response.status_code, response.headers, bytes(content))

    async def probe(self, url: str, timeout: float) -> Answer:
        """Returns the status and headers for a request that has neither a token nor the HTTP client's headers."""
        request = httpx2.Request("GET", url, extensions={"timeout": httpx2.Timeout(timeout).as_dict()})
        response = await self._send(request)
        try:
            # The next probe can use the connection only if the body of `/health` was read.
            if response.headers.get("content-length") == str(len("ok")):
                await result_of(response.aread() if isinstance(self.http, httpx2.AsyncClient) else response.read())
        finally:
            await self._close(response)
        return Answer(response.status_code, response.headers, b"")

    async def close(self) -> None:
        await self._close(self.http)

    async def _send(self, request: httpx2.Request) -> httpx2.Response:
        response: httpx2.Response = await result_of(
            self.http.send(request, stream=True, follow_redirects=False, auth=None)
        )
        if self._sockets:
            self._sockets.add(request.url, response.extensions.get("network_stream"))
        return response

    async def _close(self, closable: Any) -> None:
        await result_of(closable.aclose() if isinstance(self.http, httpx2.AsyncClient) else closable.close())


def _failure(attempt: Attempt, error: Exception) -> ConnectionError:
    if isinstance(error, httpx2.TimeoutException):
        return timeout_error(attempt.endpoint, attempt.timeout)
    return connection_error(attempt.endpoint, error)
