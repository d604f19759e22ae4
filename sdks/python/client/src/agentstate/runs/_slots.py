"""The capacity of a worker: the slots of its running handlers, and its room for handlers that wait."""

from __future__ import annotations

from collections.abc import Callable

_Callback = Callable[[], object]


class Slots:
    """Its callers hold the lock."""

    def __init__(self, concurrency: int, max_staying: int, on_room: _Callback) -> None:
        self._concurrency = concurrency
        self._max_staying = max_staying
        self._on_room = on_room
        self._requests: dict[object, _Callback] = {}
        """The requests for a slot, the oldest one first."""
        self._holders: set[object] = set()
        self._staying: dict[object, _Callback] = {}
        """The function that evicts each staying handler, the oldest one first."""

    @property
    def free(self) -> int:
        """Staying handlers have priority over new runs, so no slot is free while one of them needs it."""
        return self._concurrency - len(self._holders)

    def take(self, user: object, on_granted: _Callback) -> None:
        """The function is not called if the user is released first."""
        if user in self._holders:
            on_granted()
            return
        self._staying.pop(user, None)
        self._requests[user] = on_granted
        self._grant()

    def rest(self, user: object, evict: _Callback) -> None:
        """Exchanges a slot for room to stay. The handler that has been idle longest is least likely to lose work."""
        self.release(user)
        self._staying[user] = evict
        while len(self._staying) > self._max_staying:
            self._staying.pop(next(iter(self._staying)))()

    def release(self, user: object) -> None:
        self._requests.pop(user, None)
        self._staying.pop(user, None)
        self._holders.discard(user)
        self._grant()
        if self.free > 0:
            self._on_room()

    def _grant(self) -> None:
        while self._requests and self.free > 0:
            self._holders.add(user := next(iter(self._requests)))
            self._requests.pop(user)()
