"""The leaders of the namespaces that a client writes to."""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass

from .._answers import Request
from ..errors import ApiError, UnknownRouteError
from ..options import Settings
from .endpoint_pool import Destination

# Seconds that a leader's address gets to respond, before the client uses its endpoints again.
LEADER_TIMEOUT = 2.0
# An address is verified at most once in this many seconds, and used for twice as long afterwards.
_VERIFY_EVERY = 15.0
# Fewer writes don't repay the additional request and connection.
_WRITES_PER_VERIFICATION = 10
_MAX_ENTRIES = 10_000
_ORIGIN = re.compile(r"https?://[\w.:\[\]-]{1,260}", re.ASCII)
# Statuses that the configured endpoints may not return: a proxy there may add credentials, for example.
_ROUTE_FAILURES = frozenset({401, 403, 408, 451, 502, 503, 504})


@dataclass(eq=False)
class Leader(Destination):
    """A leader that a response has named. Its ``region`` is that of the node that named it."""

    instance: str = ""
    is_any_region: bool = False
    writes: int = 0
    verify_at: float = 0.0
    verified_until: float = 0.0

    def probed(self, headers: Mapping[str, str]) -> None:
        """Records the response to a request for its ``/health``; the headers are empty if there was none."""
        is_in_region = self.is_any_region or headers.get("x-agentstate-region") == self.region
        is_reached = is_in_region and headers.get("x-agentstate-instance") == self.instance
        self.verified_until = time.monotonic() + 2 * _VERIFY_EVERY if is_reached else 0.0

    def drop_after(self, error: Exception) -> bool:
        """Stops using the leader if the error may be caused by its address, and returns whether it has."""
        is_of_gateway = isinstance(error, UnknownRouteError) and not error.code
        if isinstance(error, ApiError) and error.status not in _ROUTE_FAILURES and not is_of_gateway:
            return False
        self.verified_until = 0.0
        self.verify_at = time.monotonic() + _VERIFY_EVERY
        return True


class Leaders:
    """Maps namespaces to their leaders.

    From the client's network, an advertised address may lead nowhere or to another server. It is therefore used only
    after a request without a token has reached the named node.
    """

    def __init__(self, settings: Settings, verify: Callable[[Leader], None]) -> None:
        """``verify`` probes an address in the background."""
        self._verify = verify
        self._is_enabled = settings.follow_leader
        # The user has allowed the client to send any request to these addresses.
        self._listed = {endpoint.url for endpoint in settings.endpoints} if settings.region is None else set()
        self._by_namespace: dict[str, Leader] = {}
        self._by_hint: dict[tuple[str, str, str | None], Leader] = {}

    def pick(self, request: Request) -> Leader | None:
        """Returns the verified leader for a write."""
        leader = self._by_namespace.get(_namespace(request)) if self._by_namespace and _is_write(request) else None
        if leader is None:
            return None
        now = time.monotonic()
        leader.writes += 1
        if leader.writes >= _WRITES_PER_VERIFICATION and now >= leader.verify_at:
            leader.writes = 0
            leader.verify_at = now + _VERIFY_EVERY
            self._verify(leader)
        return leader if now < leader.verified_until else None

    def verify_again(self) -> None:
        """Requires a new verification of each address.

        A frozen node has one for each shard, and each would cost a timeout.
        """
        for leader in self._by_hint.copy().values():
            if leader.verified_until:
                leader.verified_until = leader.verify_at = 0.0

    def learn(self, request: Request, source: Destination, headers: Mapping[str, str]) -> None:
        """Records the leader that a successful response names."""
        may_change = self._by_namespace or "x-agentstate-leader" in headers
        if not may_change or not self._is_enabled or not _is_write(request):
            return
        ns = _namespace(request)
        url = headers.get("x-agentstate-leader", "")
        instance = headers.get("x-agentstate-leader-instance")
        is_downgrade = source.url.lower().startswith("https:") and not url.startswith("https:")
        if instance is None or is_downgrade or not _ORIGIN.fullmatch(url):
            if self._by_namespace.get(ns) is not source:
                self._by_namespace.pop(ns, None)
            return
        for entries in (self._by_hint, self._by_namespace):
            if len(entries) >= _MAX_ENTRIES:
                entries.clear()
        leader = Leader(url, source.region, instance=instance, is_any_region=url in self._listed)
        self._by_namespace[ns] = self._by_hint.setdefault((url, instance, source.region), leader)


def _is_write(request: Request) -> bool:
    """Only writes that the server deduplicates go to a leader, because each may be sent again to an endpoint."""
    return "idempotency-key" in request.headers or "producer-id" in request.headers


def _namespace(request: Request) -> str:
    return request.path.removeprefix("/v1/").partition("/")[0]
