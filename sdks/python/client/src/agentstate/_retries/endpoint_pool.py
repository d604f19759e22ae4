"""Selects the node for a request."""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass, field

from ..options import Endpoint
from .working_routes import WorkingRoutes

# After a failure, an endpoint is used last during a cooldown, which doubles with each consecutive failure. In seconds.
_FIRST_COOLDOWN = 0.5
_LONGEST_COOLDOWN = 30.0


@dataclass(eq=False)
class PooledEndpoint:
    """The state of one endpoint."""

    url: str
    region: str | None
    failures: int = 0
    cooldown_ends: float = 0.0
    ordinary_paths_until: float = 0.0
    """Until this time, the endpoint gets no tilde paths, because its node is too old for them."""
    routes: WorkingRoutes = field(default_factory=WorkingRoutes)


class EndpointPool:
    """Prefers the client's region and uses nodes with recent failures last."""

    def __init__(
        self, endpoints: Iterable[Endpoint], region: str | None, now: Callable[[], float] = time.monotonic
    ) -> None:
        self._endpoints = [PooledEndpoint(one.url, one.region) for one in endpoints]
        self._region = region
        self._now = now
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
        """Returns the best endpoint that is not excluded, or the one with the shortest remaining cooldown."""
        now = self._now()

        def rank(endpoint: PooledEndpoint) -> tuple[float, bool]:
            cooldown = endpoint.cooldown_ends if endpoint.cooldown_ends > now else 0.0
            return cooldown, self._region is not None and endpoint.region != self._region

        candidates = (
            one
            for one in self._endpoints
            if one not in excluded
            and (allowed_regions is None or one.region is None or one.region in allowed_regions)
        )
        return min(candidates, key=rank, default=None)

    def succeeded(self, endpoint: PooledEndpoint, region: str | None) -> None:
        """Ends the cooldown and records the region of the node."""
        self.successes += 1
        endpoint.failures = 0
        endpoint.cooldown_ends = 0.0
        if region is not None:
            endpoint.region = region

    def failed(self, endpoint: PooledEndpoint) -> None:
        """Starts a cooldown."""
        cooldown = min(_FIRST_COOLDOWN * 2.0 ** min(endpoint.failures, 16), _LONGEST_COOLDOWN)
        endpoint.failures += 1
        endpoint.cooldown_ends = self._now() + cooldown
