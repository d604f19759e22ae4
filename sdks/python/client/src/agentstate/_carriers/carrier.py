"""The interface between retries and carriers."""

from __future__ import annotations

from typing import NamedTuple, Protocol

from .._answers import Answer, Request
from .._concurrency.waits import Wait

# A thread can't be interrupted while it connects. A node that needs more seconds for that would miss its probes too.
_CONNECT_SECONDS = 4.0


class Attempt(NamedTuple):
    """A request on its way to one endpoint."""

    request: Request
    endpoint: str
    path: str
    """The request's path, in the spelling that this endpoint needs over HTTP."""
    headers: dict[str, str]
    """The request's headers, with the token and the actor."""
    max_bytes: int
    """The limit for the body of a successful response."""
    timeout: float
    """In seconds."""
    wait: Wait | None = None
    """Ends the attempt early, if its endpoint becomes silent."""

    @property
    def connect_timeout(self) -> float:
        """The seconds for opening a connection."""
        return self.timeout if self.wait is None else min(self.timeout, _CONNECT_SECONDS)


class Carrier(Protocol):
    """Like a transport of httpx2, a carrier sends once, and neither retries nor interprets the status."""

    async def handle_request(self, attempt: Attempt) -> Answer:
        """Returns the response, with any status. Raises ``ConnectionError`` if there is none."""
