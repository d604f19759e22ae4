"""The capacity of a worker: the slots of its running handlers, and its room for handlers that wait."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from weakref import WeakSet

_Callback = Callable[[], object]


class Slots:
    """Its callers hold the lock.

    Waking handlers get a slot before new runs. In a pool, that would let one tenant keep all slots, so they alternate
    with claims.
    """

    def __init__(self, concurrency: int, max_staying: int, on_room: _Callback) -> None:
        self._concurrency = concurrency
        self._max_staying = max_staying
        self._on_room = on_room
        self._requests: dict[object, _Callback] = {}
        """The requests for a slot, the oldest one first."""
        self._holders: set[object] = set()
        self._staying: dict[object, _Callback] = {}
        """The function that evicts each staying handler, the oldest one first."""
        self._grants_per_claim = 1
        """The requests that are granted between two claims of a pool."""
        self._grants_before_claim: int | None = None
        """Those that remain, while a claim needs a slot."""
        self._last_holder: object | None = None
        self._displaced = WeakSet[object]()
        """With one slot: the handlers after which another one has had it."""
        self.suspect: object | None = None
        """The run that may have killed its last workers. A second one could be killed by it."""

    @property
    def free(self) -> int:
        return self._concurrency - len(self._holders)

    def acquit(self, user: object) -> None:
        """The run has made progress, or has left the worker."""
        if self.suspect is user:
            self.suspect = None

    def is_displaced(self, user: object) -> bool:
        return user in self._displaced

    def reserve_for_claim(self) -> None:
        """Keeps one of the next free slots for a pool's claim."""
        if self._grants_before_claim is None:
            self._grants_before_claim = self._grants_per_claim

    def begin_claim(self) -> bool:
        """Returns whether the claim may wait for work. It must not if a handler needs its slot."""
        if not self._requests:
            self._grants_before_claim = None
        return not self._requests

    def end_claim(self, of_same_tenants: Iterable[object] = ()) -> None:
        """After another run of a tenant whose handlers need slots, all of those go first, or its runs could pile up."""
        is_crowded = any(user in self._requests for user in of_same_tenants)
        self._grants_per_claim = len(self._requests) if is_crowded else 1
        self._grants_before_claim = None
        self._grant()

    def admit(self, user: object, on_granted: _Callback) -> None:
        """Like ``take``, for a run that has just been claimed. It can have the slot of its claim."""
        if self.free > 0:
            self._hold(user)
        self.take(user, on_granted)

    def take(self, user: object, on_granted: _Callback) -> None:
        """The function is not called if the user is released first."""
        if user in self._holders:
            on_granted()
            return
        self._staying.pop(user, None)
        self._requests[user] = on_granted
        self._grant()

    def take_spare(self, user: object) -> bool:
        """Takes a slot that no other handler or claim waits for. Returns whether there was one."""
        is_wanted = bool(self._requests) or self._grants_before_claim is not None
        if self.free <= 0 or is_wanted or self.is_displaced(user):
            return False
        self.take(user, lambda: None)
        return True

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

    def _hold(self, user: object) -> None:
        self._holders.add(user)
        if self._concurrency > 1:
            return
        if self._last_holder not in (None, user):
            self._displaced.add(self._last_holder)
        self._last_holder = user

    def _grant(self) -> None:
        while self._requests and self.free > (1 if self._grants_before_claim == 0 else 0):
            if self._grants_before_claim:
                self._grants_before_claim -= 1
            self._hold(user := next(iter(self._requests)))
            self._requests.pop(user)()
