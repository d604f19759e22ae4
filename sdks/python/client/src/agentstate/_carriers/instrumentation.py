"""Detects whether a tracer or a mock has wrapped httpx2. It then has to see every call, in the caller's context."""

from __future__ import annotations

import sys
from types import FunctionType

import httpx2


class Instrumentation:
    """Checks the three public methods that a request passes: those of the client, the transport and the pool."""

    def __init__(self, *, is_async: bool) -> None:
        self._client = httpx2.AsyncClient if is_async else httpx2.Client
        self._transport = httpx2.AsyncHTTPTransport if is_async else httpx2.HTTPTransport
        self._pool = "AsyncConnectionPool" if is_async else "ConnectionPool"
        self._method = "handle_async_request" if is_async else "handle_request"
        self._originals: tuple[object, object, object] = (None, None, None)

    def is_active(self) -> bool:
        """Whether one of them is replaced at this moment."""
        send, handle = self._client.send, getattr(self._transport, self._method)
        # httpx2 imports httpcore2 on first use. A mock such as respx imports it to replace the method.
        pool = getattr(sys.modules.get("httpcore2"), self._pool, None)
        handle_in_pool = getattr(pool, self._method, None)
        # By identity, because a wrapper can compare equal to its function.
        if send is self._originals[0] and handle is self._originals[1] and handle_in_pool is self._originals[2]:
            return False
        methods = send, handle, handle_in_pool
        if not all(method is None or _is_original(method) for method in methods):
            return True
        self._originals = methods
        return False


def _is_original(method: object) -> bool:
    """A wrapper that copies the ``__module__`` of its function, as ``functools.wraps`` does, has ``__wrapped__``."""
    is_plain = type(method) is FunctionType and not hasattr(method, "__wrapped__")
    return is_plain and str(method.__module__).startswith(("httpx2.", "httpcore2."))
