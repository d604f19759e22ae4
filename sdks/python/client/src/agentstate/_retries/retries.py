"""Sends a request until an attempt succeeds, or until its failure is final."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from typing import TypeVar

import httpx2

from .._answers import Answer, Request, redirect_error, response_error
from .._carriers.carrier import Attempt, Carrier
from .._carriers.chains import Chains
from .._carriers.httpx import HttpxCarrier
from .._concurrency.signals import raise_if_from_signal
from ..errors import AgentStateError
from ..options import Retry, Settings
from .attempts import Attempts
from .endpoint_pool import EndpointPool, PooledEndpoint
from .leaders import LEADER_TIMEOUT, Leader, Leaders
from .outage import Outage
from .tilde_paths import first_path, next_path

Result = TypeVar("Result")
# The limit for a response applies to each call. This is the room for the other calls of a shared request.
_SHARED_RESPONSE_BYTES = 64 * 1024 * 1024


class Retries:
    """Every attempt of a request has the same idempotency key, so a write is applied once."""

    def __init__(self, settings: Settings, carrier: Chains, on_response: Callable[[Mapping[str, str]], None]) -> None:
        """``on_response`` receives the headers of every response."""
        self._settings = settings
        self._carrier = carrier
        self._on_response = on_response
        self._pool = EndpointPool(settings.endpoints, settings.region)
        self._leaders = Leaders(settings, lambda leader: carrier.runtime.start(partial(self._verify, leader)))
        self._outage = Outage()

    def send(self, request: Request, failure: AgentStateError | None = None) -> Awaitable[Answer]:
        """Returns the successful response. A ``failure`` counts as the result of the first attempt."""
        return self._retry(self._attempt_leader_first, request, failure)

    async def once(self, request: Request, timeout: float) -> Answer:
        """Sends a request to one node, once, with a timeout in seconds."""
        attempts = Attempts(self._pool, Retry(max_retries=0))
        endpoint = attempts.endpoint()
        try:
            return await self._attempt(self._carrier, endpoint, request, min(timeout, self._settings.timeout))
        except AgentStateError as error:
            attempts.failed(endpoint, error)
            raise

    async def open(self, request: Request, silence: float) -> tuple[httpx2.Response, Callable[[], None]]:
        """Returns a successful response whose body is unread, and a function that reports a failure of its node."""

        async def attempt(endpoint: PooledEndpoint, request: Request) -> tuple[httpx2.Response, Callable[[], None]]:
            opening = _Opening(await self._carrier.httpx())
            await self._attempt(opening, endpoint, request, silence)
            return opening.response, partial(self._pool.failed, endpoint)

        return await self._retry(attempt, request, None)

    async def _retry(
        self,
        attempt: Callable[[PooledEndpoint, Request], Awaitable[Result]],
        request: Request,
        failure: AgentStateError | None,
    ) -> Result:
        attempts = Attempts(self._pool, self._settings.retry)
        while True:
            endpoint = attempts.endpoint()
            if failure is None:
                try:
                    return await attempt(endpoint, request)
                except AgentStateError as error:
                    failure = error
            for pause in attempts.pauses(endpoint, failure, self._outage):
                await self._carrier.runtime.sleep(pause)
            failure = None

    async def _attempt_leader_first(self, endpoint: PooledEndpoint, request: Request) -> Answer:
        """Falling back to the endpoint is part of one attempt, so a leader's address never fails a write."""
        timeout = self._settings.timeout
        if (leader := self._leaders.pick(request)) is not None:
            try:
                return await self._attempt(self._carrier, leader, request, min(timeout, LEADER_TIMEOUT) + request.wait)
            except AgentStateError as error:
                if not leader.drop_after(error):
                    raise
        return await self._attempt(self._carrier, endpoint, request, timeout + request.wait)

    async def _verify(self, leader: Leader) -> None:
        try:
            leader.probed(await (await self._carrier.httpx()).probe(f"{leader.url}/health", LEADER_TIMEOUT))
        except Exception:  # Includes the errors of a client that was closed in the meantime.
            leader.probed({})

    async def _attempt(self, carrier: Carrier, endpoint: PooledEndpoint, request: Request, timeout: float) -> Answer:
        """Sends a request to one endpoint, and again with its ordinary path if the node is too old for tilde paths."""
        path, delivery = first_path(endpoint, request), request.delivery
        max_bytes = self._settings.max_response_bytes + (_SHARED_RESPONSE_BYTES if delivery else 0)
        while True:
            try:
                attempt = Attempt(request, endpoint.url, path, self._headers(request), max_bytes, timeout)
                if delivery:
                    delivery.start()
                return self._accept(endpoint, request, await carrier.handle_request(attempt))
            except AgentStateError as error:
                raise_if_from_signal(error.__cause__)
                if delivery and isinstance(error.__cause__, ConnectionRefusedError):
                    delivery.unknown_attempts -= 1
                path = next_path(endpoint, request, path, error)

    def _headers(self, request: Request) -> dict[str, str]:
        headers = request.headers.copy()
        if self._settings.actor is not None:
            headers["x-actor"] = self._settings.actor
        token = self._settings.token()
        if token is not None:
            headers["authorization"] = f"Bearer {token}"
        return headers

    def _accept(self, endpoint: PooledEndpoint, request: Request, response: Answer) -> Answer:
        """Returns a successful response, and raises the error of any other."""
        status, headers, _ = response = endpoint.routes.check(request, response)
        self._on_response(headers)
        if not 200 <= status < 300:
            error = redirect_error(endpoint.url, headers) if 300 <= status < 400 else response_error(*response)
            raise error if request.delivery is None else request.delivery.failed(endpoint.url, status, error)
        self._pool.succeeded(endpoint, headers.get("x-agentstate-region"))
        self._outage.end()
        self._leaders.learn(request, endpoint, headers)
        return response


class _Opening:
    """A carrier that leaves the body of a successful response unread."""

    def __init__(self, httpx: HttpxCarrier) -> None:
        self._httpx = httpx

    async def handle_request(self, attempt: Attempt) -> Answer:
        self.response = response = await self._httpx.open(attempt)
        if response.is_success:
            return Answer(response.status_code, response.headers, b"")
        return await self._httpx.read(attempt, response)
