"""Interrupts blocking requests from another thread."""

from __future__ import annotations

import contextlib
import socket
import weakref
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

import httpx2

from .._concurrency.waits import Wait


def shut_down(connection: socket.socket) -> None:
    """Wakes the thread that waits for a socket."""
    with contextlib.suppress(OSError):  # The socket is already closed.
        # The method of a TLS socket would also remove the encryption, while the other thread may still send.
        socket.socket.shutdown(connection, socket.SHUT_RDWR)


class HttpxSockets:
    """The sockets of a blocking client of httpx2.

    It doesn't report which idle connection a request takes, so the end of a wait shuts down all those to its address.
    """

    def __init__(self) -> None:
        self._addresses: weakref.WeakKeyDictionary[socket.socket, bytes] = weakref.WeakKeyDictionary()

    def add(self, url: httpx2.URL, network_stream: Any) -> None:
        """Records a connection. A mock transport has none."""
        connection = network_stream and network_stream.get_extra_info("socket")
        if isinstance(connection, socket.socket):
            self._addresses[connection] = url.netloc

    def tracer(self, url: httpx2.URL, wait: Wait) -> Callable[[str, Mapping[str, Any]], None]:
        """Lets a wait interrupt a request. Returns its extension ``trace``, which reports new connections."""

        def trace(event: str, details: Mapping[str, Any]) -> None:
            if event.endswith(("connect_tcp.complete", "start_tls.complete")):
                self.add(url, details["return_value"])
                wait.on_end(interrupt)

        wait.on_end(interrupt := partial(self._interrupt, url))
        return trace

    def _interrupt(self, url: httpx2.URL) -> None:
        # Unlike an iteration, this tolerates changes by other threads.
        for reference in self._addresses.keyrefs():
            if (connection := reference()) is not None and self._addresses.get(connection) == url.netloc:
                shut_down(connection)
