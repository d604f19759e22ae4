"""The writes of adapters that were cancelled or have failed without a result. They may still arrive."""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from weakref import WeakKeyDictionary

from . import _calls
from ._answers import Request
from ._retries.attempts import is_transient
from .errors import ApiError, StorageFullError

# No network or gateway holds a request for this long.
_LIFETIME_SECONDS = 3600.0
# The namespace, id and time of each idempotency key. An application may create an adapter for each request, so they
# belong to the client's transport.
_WRITES: WeakKeyDictionary[object, dict[str, tuple[str, str, float]]] = WeakKeyDictionary()


class UnsettledWrites:
    """Those of one client in one namespace."""

    def __init__(self, transport: object, ns: str) -> None:
        self._writes = _WRITES.setdefault(transport, {})
        self._ns = ns

    @contextmanager
    def sending(self, id: str, request: Request) -> Iterator[None]:
        """Encloses a write that has a request of its own. ``id`` is one of its objects, or their prefix."""
        try:
            yield
        except BaseException as error:
            if _is_unknown(error):
                self._writes[request.headers["idempotency-key"]] = self._ns, id, time.monotonic()
            raise

    async def settle(self, prefix: str, send: Callable[[Request], Awaitable[object]]) -> None:
        """Ensures that no such write to an id with this prefix is applied later.

        Sends a check with its idempotency key: the server runs whichever of the two arrives first, and refuses the
        other.
        """
        for key, (ns, id, failed) in self._writes.copy().items():
            if time.monotonic() - failed < _LIFETIME_SECONDS:
                if ns != self._ns or not id.startswith(prefix):
                    continue
                try:
                    await send(_calls.batch(ns, [{"op": "check", "id": id}], {"idempotency_key": key}).request)
                except ApiError as error:
                    if _is_unknown(error):
                        raise
            self._writes.pop(key, None)


def _is_unknown(error: BaseException) -> bool:
    return not isinstance(error, ApiError) or (is_transient(error) and not isinstance(error, StorageFullError))
