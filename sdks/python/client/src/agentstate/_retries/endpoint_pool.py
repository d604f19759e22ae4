"""Selects the node for a request."""

from __future__ import annotations

import time
from collections.abc import Collection, Iterable
from dataclasses import dataclass, field
from functools import partial

from ..options import Endpoint
from .probes import Probes
from .working_routes import WorkingRoutes

# A failed endpoint is probed after a cooldown, which doubles with each consecutive failure. In seconds.
_FIRST_COOLDOWN = 0.5
_LONGEST_COOLDOWN = 30.0
# The time between two of these probes.
_PROBE_EVERY = 3.0


@dataclass(eq=False)
class Destination:
    """An endpoint or a leader."""

    url: str
    region: str | None
    ordinary_paths_until: float = 0.0
    """Until this time, the address gets no tilde paths, because its node is too old for them."""
    routes: WorkingRoutes = field(default_factory=WorkingRoutes)


@dataclass(eq=False)
class PooledEndpoint(Destination):
    """The state of one endpoint."""

    failures: int = 0
    cooldown_ends: float = 0.0
    """The time of the next probe; 0 unless the endpoint has failed."""
    is_silent: bool = False


class EndpointPool:
    """Prefers the client's region, then other regions, failed nodes, and silent ones.

    A failed node returns only after a probe, so that no call pays for finding out that it is still sick.
    """

    def __init__(self, endpoints: Iterable[Endpoint], region: str | None, probes: Probes) -> None:
        self._endpoints = [PooledEndpoint(one.url, one.region) for one in endpoints]
        self._region = region
        self._probes = probes
        self.successes = 0
        """The number of requests that have succeeded."""

    def __len__(self) -> int:
        return len(self._endpoints)

    def best(self) -> PooledEndpoint:
        """Returns the best of all endpoints."""
        first = self._endpoints[0]
        return first if not first.failures and self._region in (None, first.region) else self.pick() or first

    def pick(
        self, excluded: Collection[PooledEndpoint] = (), allowed_regions: Collection[str] | None = None
    ) -> PooledEndpoint | None:
        """Returns the best endpoint that is not excluded. Starts the probes that are due, but never waits for them."""
        now = time.monotonic()
        for endpoint in self._endpoints:
            if 0 < endpoint.cooldown_ends <= now and len(self) > 1:
                endpoint.cooldown_ends = now + _PROBE_EVERY
                self._probes.runtime.start(partial(self._probe, endpoint))
        candidates = (
            one
            for one in self._endpoints
            if one not in excluded
            and (allowed_regions is None or one.region is None or one.region in allowed_regions)
        )
        return min(candidates, key=self._rank, default=None)

    def others(self, url: str) -> list[str]:
        """Returns the URLs of the other endpoints, the best first."""
        return [one.url for one in sorted(self._endpoints, key=self._rank) if one.url != url]

    def succeeded(self, url: str) -> None:
        """Ends the cooldown."""
        self.successes += 1
        for endpoint in self._endpoints:
            if endpoint.failures and endpoint.url == url:
                endpoint.failures, endpoint.cooldown_ends, endpoint.is_silent = 0, 0.0, False

    def failed(self, url: str, *, is_silent: bool = False) -> None:
        """Starts a cooldown, if the address is that of an endpoint."""
        for endpoint in self._endpoints:
            # The calls that leave a silent endpoint are one failure.
            if endpoint.url == url and not endpoint.is_silent:
                cooldown = min(_FIRST_COOLDOWN * 2.0 ** min(endpoint.failures, 16), _LONGEST_COOLDOWN)
                endpoint.failures += 1
                endpoint.cooldown_ends, endpoint.is_silent = time.monotonic() + cooldown, is_silent

    def _rank(self, endpoint: PooledEndpoint) -> tuple[bool, float, bool]:
        return endpoint.is_silent, endpoint.cooldown_ends, self._region not in (None, endpoint.region)

    async def _probe(self, endpoint: PooledEndpoint) -> None:
        """A node that is cut off from its cluster responds, but is not ready."""
        if response := await self._probes.send(endpoint.url, "/ready"):
            endpoint.is_silent = False
            if response.status < 500:
                endpoint.cooldown_ends = 0.0
