"""Vectors as base64, which takes a quarter of the space of JSON numbers."""

from __future__ import annotations

import base64
import math
import struct
import time
from collections.abc import Awaitable, Callable

from .errors import ApiError

_PROBE_AGAIN_SECONDS = 60.0
_LARGEST_FLOAT = 3.4e38


class VectorEncoder:
    """Encodes vectors as base64 once every node of the cluster can search them."""

    def __init__(self, probe: Callable[[str], Awaitable[object]]) -> None:
        """``probe`` searches for an encoded vector. Until all nodes are upgraded, they refuse that."""
        self._probe = probe
        self._is_supported = False
        self._next_probe = -math.inf

    async def encode(self, vector: list[float]) -> list[float] | str:
        """Returns base64, or the unchanged vector."""
        if not self._is_supported and time.monotonic() >= self._next_probe:
            try:
                await self._probe(_base64([1.0] * len(vector)))
                self._is_supported = True
            except ApiError:
                self._next_probe = time.monotonic() + _PROBE_AGAIN_SECONDS
        # Base64 would hide NaN, for which the client has a clear error.
        return _base64(vector) if self._is_supported and sum(map(abs, vector)) < _LARGEST_FLOAT else vector

    @staticmethod
    def decode(stored: list[float] | str) -> list[float]:
        """Returns the numbers of a vector in either form."""
        if not isinstance(stored, str):
            return stored
        data = base64.b64decode(stored)
        return list(struct.unpack(f"<{len(data) // 4}f", data))


def _base64(vector: list[float]) -> str:
    return base64.b64encode(struct.pack(f"<{len(vector)}f", *vector)).decode()
