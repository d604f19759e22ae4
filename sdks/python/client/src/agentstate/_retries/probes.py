"""Requests without a token that test an address. No call waits for them, and they never raise."""

from __future__ import annotations

from collections.abc import Iterable

from .._answers import Answer
from .._carriers.chains import Chains

_PROBE_TIMEOUT = 1.5


class Probes:
    """The probes of one client."""

    def __init__(self, chains: Chains) -> None:
        self.runtime = chains.runtime
        self._chains = chains

    async def send(self, url: str, path: str, timeout: float = _PROBE_TIMEOUT) -> Answer | None:
        """Returns ``None`` if there is no response. Any status counts, because a gateway may deny the path."""
        try:
            return await (await self._chains.httpx()).probe(url + path, timeout)
        except Exception:  # Includes the errors of a client that was closed in the meantime.
            return None

    async def is_silent(self, url: str, others: Iterable[str]) -> bool:
        """Whether an address fails a probe before and after another address passes one.

        Without that comparison, a pause of this process or a fault of its own network would look like a frozen node.
        """
        if await self.send(url, "/health"):
            return False
        for other in others:
            if await self.send(other, "/health"):
                return not await self.send(url, "/health")
        return False
