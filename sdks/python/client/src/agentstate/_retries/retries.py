"""Sends a request until an attempt succeeds, or until its failure is final."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from concurrent.futures import CancelledError
from functools import partial

import httpx2

from .._answers import Answer, Request, redirect_error, response_error
from .._carriers.carrier import Attempt, Carrier
from .._carriers.chains import Chains
from .._carriers.direct_stream import DirectStream
from .._carriers.open_streams import Opened
from .._concurrency.signals import raise_if_from_signal
from .._concurrency.waits import Wait
from ..errors import AgentStateError, ApiError, ConnectionError, RegionNotAllowedError, TimeoutError
from ..options import Settings
from .attempts import Attempts
from .endpoint_pool import Destination, EndpointPool
from .leaders import LEADER_TIMEOUT, Leader, Leaders
from .outage import Outage
from .probes import Probes
from .regions import EndpointChoice, KnownRegions, referral_of
from .tilde_paths import first_path, next_path
from .token_source import TokenSource
from .watchdog import Watchdog

# The limit for a response applies to each call. This is the room for the other calls of a shared request.
_SHARED_RESPONSE_BYTES = 64 * 1024 * 1024


class Retries:
    """Every attempt of a request has the same idempotency key, so a write is applied once."""

    def __init__(self, settings: Settings, carrier: Chains, on_response: Callable[[Mapping[str, str]], None]) -> None:
        """``on_response`` receives the headers of every response."""
        self._settings = settings
        self._carrier = carrier
        self._on_response = on_response
        self.tokens = TokenSource(settings, carrier.runtime)
        self._probes = Probes(carrier)
        self._pool = EndpointPool(settings.endpoints, settings.region, self._probes)
        self._leaders = Leaders(settings, lambda leader: carrier.runtime.start(partial(self._verify, leader)))
        self._regions = KnownRegions()
        self._outage = Outage()
        self._watchdogs = carrier.runtime.Local(dict[str, Watchdog])

    def send(self, request: Request, failure: AgentStateError | None = None) -> Awaitable[Answer]:
        """Returns the successful response. A ``failure`` counts as the result of the first attempt."""
        return self._retry(self._carrier, request, self._settings.timeout + request.wait, failure)

    async def open(self, request: Request, silence: float, may_be_direct: bool = False) -> Opened:
        """Opens a stream, which fails after ``silence`` seconds without data."""
        opening = _Opening(self._carrier, may_be_direct)
        await self._retry(opening, request, silence, None)
        guard = self._watchdog(opening.url).guard if len(self._pool) > 1 else None
        return Opened(opening.response, partial(self._pool.failed, opening.url), guard)

    async def _retry(
        self, carrier: Carrier, request: Request, timeout: float, failure: AgentStateError | None
    ) -> Answer:
        choice = EndpointChoice(self._pool, self._regions, request.path)
        attempts = Attempts(self._pool, choice, self._settings.retry, request.urgency)
        if failure is not None:
            self._record_failure((endpoint := attempts.endpoint()).url, failure)
        while True:
            if failure is not None:
                pauses = attempts.pauses(endpoint, failure, self._outage)
                if request.on_failure and not isinstance(failure, RegionNotAllowedError):
                    request.on_failure(failure)
                for pause in pauses:
                    await self._carrier.runtime.sleep(pause)
            # A token function may have renewed the token since the last attempt.
            headers = self._headers(request, await self.tokens.get(may_retry=request.urgency is None))
            endpoint = attempts.endpoint()
            try:
                if (leader := self._leaders.pick(request)) is not None:
                    if response := await self._attempt_leader(leader, request, headers, attempts):
                        return response
                    endpoint = attempts.endpoint()
                limits = attempts.timeout(timeout), attempts.may_leave()
                return await self._attempt(carrier, endpoint, request, headers, *limits)
            except AgentStateError as error:
                failure = error

    async def _attempt_leader(
        self, leader: Leader, request: Request, headers: dict[str, str], attempts: Attempts
    ) -> Answer | None:
        """Returns ``None`` if the request needs an endpoint. That is no retry, so a leader never fails a write."""
        timeout = attempts.timeout(min(self._settings.timeout, LEADER_TIMEOUT), has_fallback=True) + request.wait
        # Without a wait, the timeout ends the attempt sooner than probes would.
        may_leave = request.wait > 0 and bool(self._pool.others(leader.url))
        try:
            return await self._attempt(self._carrier, leader, request, headers, timeout, may_leave)
        except AgentStateError as error:
            if not leader.drop_after(error):
                raise
        return None

    async def _verify(self, leader: Leader) -> None:
        response = await self._probes.send(leader.url, "/health", LEADER_TIMEOUT)
        leader.probed(response.headers if response else {})

    async def _attempt(
        self,
        carrier: Carrier,
        endpoint: Destination,
        request: Request,
        headers: dict[str, str],
        timeout: float,
        may_leave: bool,
    ) -> Answer:
        """Sends a request to one endpoint, and again with its ordinary path if the node is too old for tilde paths."""
        path, delivery, url = first_path(endpoint, request), request.delivery, endpoint.url
        max_bytes = self._settings.max_response_bytes + (_SHARED_RESPONSE_BYTES if delivery else 0)

        def deliver(wait: Wait | None) -> Awaitable[Answer]:
            if request.abort:
                wait = wait or Wait()
                request.abort.on_end(wait.end)
            return carrier.handle_request(Attempt(request, url, path, headers, max_bytes, timeout, wait))

        while True:
            try:
                if delivery:
                    delivery.start()
                response = await (self._watchdog(url).guard(deliver) if may_leave else deliver(None))
                return self._accept(endpoint, request, response)
            except AgentStateError as error:
                raise_if_from_signal(error.__cause__)
                if request.abort and request.abort.is_ended:
                    raise CancelledError from error
                if delivery and isinstance(error.__cause__, ConnectionRefusedError):
                    delivery.unknown_attempts -= 1
                if request.on_timeout and isinstance(error, TimeoutError):
                    request.on_timeout()
                self._regions.learn(request.path, error)
                self._record_failure(url, error)
                path = next_path(endpoint, request, path, error)
            finally:
                if request.abort:
                    # The connection may serve other requests from here on.
                    request.abort.on_end(lambda: None)

    def _record_failure(self, url: str, error: AgentStateError) -> None:
        if referral_of(error):
            # The node is healthy, and serves other namespaces.
            return
        # After 504, the node may be cut off from its cluster.
        if isinstance(error, ConnectionError) or (isinstance(error, ApiError) and error.status in (502, 503, 504)):
            self._pool.failed(url)
        if isinstance(error, TimeoutError):
            self._leaders.verify_again()

    def _watchdog(self, url: str) -> Watchdog:
        watchdogs = self._watchdogs.get()
        return watchdogs.get(url) or watchdogs.setdefault(
            url, Watchdog(url, self._carrier.runtime, partial(self._is_silent, url), partial(self._on_silence, url))
        )

    def _is_silent(self, url: str) -> Awaitable[bool]:
        return self._probes.is_silent(url, self._pool.others(url))

    def _on_silence(self, url: str) -> None:
        self._pool.failed(url, is_silent=True)
        self._leaders.verify_again()

    def _headers(self, request: Request, token: str | None) -> dict[str, str]:
        headers = request.headers.copy()
        if self._settings.actor is not None:
            headers["x-actor"] = self._settings.actor
        if token is not None:
            headers["authorization"] = f"Bearer {token}"
        return headers

    def _accept(self, endpoint: Destination, request: Request, response: Answer) -> Answer:
        """Returns a successful response, and raises the error of any other."""
        status, headers, _ = response = endpoint.routes.check(request, response)
        self._on_response(headers)
        endpoint.region = headers.get("x-agentstate-region", endpoint.region)
        if not 200 <= status < 300:
            error = redirect_error(endpoint.url, headers) if 300 <= status < 400 else response_error(*response)
            raise error if request.delivery is None else request.delivery.failed(endpoint.url, status, error)
        self._pool.succeeded(endpoint.url)
        self._outage.end()
        self._leaders.learn(request, endpoint, headers)
        return response


class _Opening:
    """A carrier that leaves the body of a successful response unread."""

    def __init__(self, chains: Chains, may_be_direct: bool) -> None:
        self._chains = chains
        self._may_be_direct = may_be_direct

    async def handle_request(self, attempt: Attempt) -> Answer:
        self.url = attempt.endpoint
        if self._may_be_direct and (opened := await self._chains.open_directly(attempt)):
            self.response: httpx2.Response | DirectStream = opened[1]
            return opened[0]
        httpx = await self._chains.httpx()
        self.response = response = await httpx.open(attempt)
        if response.is_success:
            return Answer(response.status_code, response.headers, b"")
        return await httpx.read(attempt, response)
