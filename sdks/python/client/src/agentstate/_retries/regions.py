"""Follows a namespace to the regions that serve it."""

from __future__ import annotations

import re
import time
from collections.abc import Collection

from ..errors import ApiError, RegionNotAllowedError
from .endpoint_pool import EndpointPool, PooledEndpoint

# After this time a namespace returns to the preferred endpoint, because its pin may allow that again.
_REMEMBER_SECONDS = 600.0
_MAX_NAMESPACES = 100_000
_NAMESPACE_PATH = re.compile(r"/v1/([^/?]+)/")


class KnownRegions:
    """The regions to which nodes have referred the requests of each namespace."""

    def __init__(self) -> None:
        self._by_namespace: dict[str | None, tuple[Collection[str], float]] = {}

    def get(self, path: str) -> Collection[str]:
        """Returns the regions for a request; none if they are unknown."""
        if not self._by_namespace:
            return ()
        regions, until = self._by_namespace.get(_namespace_of(path), ((), 0.0))
        return regions if time.monotonic() < until else ()

    def learn(self, path: str, error: Exception) -> None:
        """Records the regions that an error names."""
        if (regions := referral_of(error)) and (ns := _namespace_of(path)):
            if len(self._by_namespace) >= _MAX_NAMESPACES:
                self._by_namespace.clear()
            self._by_namespace[ns] = regions, time.monotonic() + _REMEMBER_SECONDS


class EndpointChoice:
    """The endpoints that remain for one request."""

    def __init__(self, pool: EndpointPool, known: KnownRegions, path: str) -> None:
        self._pool = pool
        self._known = known
        self._path = path
        self._refusing: set[PooledEndpoint] = set()
        self._allowed_regions: Collection[str] | None = None

    def next(self) -> PooledEndpoint:
        """Known regions may be outdated, so they count only while one of their endpoints works."""
        if regions := self._known.get(self._path):
            likely = self._pool.pick(self._refusing, regions)
            if likely is not None and not likely.cooldown_ends:
                return likely
        if not self._refusing and self._allowed_regions is None:
            return self._pool.best()
        # If no endpoint qualifies, the best of all is used.
        return self._pool.pick(self._refusing, self._allowed_regions) or self._pool.best()

    def exclude(self, endpoint: PooledEndpoint, error: Exception) -> bool:
        """Excludes an endpoint that would fail again. Returns whether another one may serve the request."""
        self._refusing.add(endpoint)
        if isinstance(error, RegionNotAllowedError):
            endpoint.region = error.problem.get("region", endpoint.region)
            self._allowed_regions = error.problem.get("allowed_regions")
        return self._pool.pick(self._refusing, self._allowed_regions) is not None

    def reset_if_referred_back(self, error: Exception) -> bool:
        """Forgets the refusals if the last one refers to a region that has refused before, and returns whether it does.

        Then the pin has changed in between, or one node has not applied the change yet.
        """
        regions = referral_of(error) if _namespace_of(self._path) else ()
        if not any(endpoint.region in regions for endpoint in self._refusing):
            return False
        self._refusing.clear()
        return True


def referral_of(error: Exception) -> Collection[str]:
    """Returns the regions that serve a request instead of the node's own."""
    if not isinstance(error, ApiError):
        return ()
    # A 451 without ``region`` is about a fork's target.
    is_outside = isinstance(error, RegionNotAllowedError) and "region" in error.problem
    regions = error.problem.get("allowed_regions" if is_outside else "serving_regions")
    return regions if isinstance(regions, list) else ()


def _namespace_of(path: str) -> str | None:
    found = _NAMESPACE_PATH.match(path)
    return found[1] if found else None
