"""Makes writes that have an id in common take effect in the order of their calls."""

from __future__ import annotations

import asyncio
import concurrent.futures
import threading
from collections.abc import Awaitable, Callable, Hashable, Iterable, Mapping
from typing import Any, TypeVar

from .per_loop import PerLoop
from .per_process import PerProcess

Value = TypeVar("Value")
# A future of asyncio or of threads, which is done when a write has ended.
End = Any
# The future that the successors of a write wait for. Most writes have no successor, and then need no future.
Successors = list[End]


class Turn:
    """The place of a write in the order. The write waits for its turn, and ends it by leaving ``with``."""

    def __init__(self, earlier: list[End], release: Callable[[], None]) -> None:
        self._earlier = earlier
        self._release = release

    async def wait(self) -> None:
        """Waits for the earlier writes of an event loop."""
        if self._earlier:
            await asyncio.wait(self._earlier)

    def block(self) -> None:
        """Waits for the earlier writes of threads."""
        if self._earlier:
            concurrent.futures.wait(self._earlier)

    async def complete(self, write: Callable[[], Awaitable[Value]]) -> Value:
        """Runs a write in its turn. If the caller is cancelled during the write, later writes wait for its end."""
        await self.wait()
        task = asyncio.ensure_future(write())
        self._earlier = [task]
        return await asyncio.shield(task)

    def end(self, *_: object) -> None:
        """A write can fail before its turn. Later ones must still wait for the earlier ones."""
        running = next((one for one in self._earlier if not one.done()), None)
        if running is None:
            self._release()
        else:
            running.add_done_callback(self.end)

    def __enter__(self) -> Turn:
        return self

    __exit__ = end


class WriteOrder:
    """The end of the last write to each id and prefix. Ids of different scopes are unrelated."""

    def __init__(self, new_end: Callable[[], End]) -> None:
        self._new_end = new_end
        self._ids: dict[tuple[Hashable, str], Successors] = {}
        self._prefixes: dict[tuple[Hashable, str], Successors] = {}
        # A signal handler can write while its thread holds the lock.
        self._lock = threading.RLock()

    @staticmethod
    def of_loop() -> WriteOrder:
        """Returns the order of the tasks of the running loop."""
        return _OF_LOOPS.get()

    @staticmethod
    def of_threads() -> WriteOrder:
        """Returns the order of the threads of this process."""
        return _OF_THREADS.get()

    def turn(self, scope: Hashable, ids: Iterable[str] = (), *, prefix: str | None = None) -> Turn:
        """Returns the next place for a write to some ids, or to all with a prefix."""
        ends = self._ids if prefix is None else self._prefixes
        end: Successors = []
        keys = [(scope, name) for name in (ids if prefix is None else [prefix])]
        with self._lock:
            if prefix is None:
                earlier = [ends[key] for key in keys if key in ends]
            else:
                running = [*self._ids.items(), *ends.items()]
                earlier = [one for (own, name), one in running if own == scope and name.startswith(prefix)]
            for (own, start), one in list(self._prefixes.items()):
                if own == scope and any(name.startswith(start) for _, name in keys):
                    earlier.append(one)
            for one in earlier:
                if not one:
                    one.append(self._new_end())
            ends.update(dict.fromkeys(keys, end))

        def release() -> None:
            with self._lock:
                for key in keys:
                    if ends.get(key) is end:
                        del ends[key]
            for future in end:
                future.set_result(None)

        return Turn([one[0] for one in earlier], release)


_OF_LOOPS = PerLoop(lambda: WriteOrder(asyncio.get_running_loop().create_future))
_OF_THREADS = PerProcess(lambda: WriteOrder(concurrent.futures.Future))


def turn_of(scope: Hashable, writes: Iterable[object] = (), *, prefix: object = None) -> Turn:
    """Returns the next place in the running loop for objects or batch operations, which the server has yet to check."""
    ids = [str(one["id"]) for one in writes if isinstance(one, Mapping) and one.get("id") is not None]
    return WriteOrder.of_loop().turn(scope, ids, prefix=None if prefix is None else str(prefix))
