"""Up-to-date copies of a namespace in memory."""

from __future__ import annotations

import threading
from abc import ABC, abstractmethod
from collections.abc import Callable, ItemsView
from functools import partial
from types import TracebackType

from ._concurrency.per_loop import Background, Signal, has_running_loop
from ._concurrency.per_process import PerProcess, current_process
from ._transport import AsyncTransport, Transport
from .errors import AgentStateError
from .models import BookmarkEvent, ChangeEvent, PutEvent, ResyncEvent, StoredObject, WatchEvent, removal_of
from .options import FilterOptions, WatchOptions, compares_objects
from .watch import AsyncWatch, Watch

MirrorListener = Callable[[ChangeEvent], None]
"""Called with each change after the copy includes it."""

# In a forked child, the first read waits at most this many seconds for a current copy, then uses the inherited one.
_RELOAD_SECONDS = 2.0


class _Copy(ABC):
    """The state at ``position``. The changes of a batch are applied one after another."""

    def __init__(self, is_filtered: bool) -> None:
        self._is_filtered = is_filtered
        self._objects: dict[str, StoredObject] = {}
        self._loading: dict[str, StoredObject] | None = {}
        """The objects of an incomplete initial state. Reads use the old copy until it is complete."""
        self._listeners: list[MirrorListener] = []
        self._position = 0
        self._is_complete = False
        self._is_closed = False
        self._error: Exception | None = None

    def get(self, id: str) -> StoredObject | None:
        """Returns an object of the copy, or ``None`` if there is none."""
        self._keep_following()
        return self._objects.get(id)

    def __contains__(self, id: object) -> bool:
        self._keep_following()
        return id in self._objects

    def __len__(self) -> int:
        self._keep_following()
        return len(self._objects)

    def entries(self) -> ItemsView[str, StoredObject]:
        """Returns all objects by id, as a snapshot."""
        self._keep_following()
        return dict(self._objects).items()

    @property
    def position(self) -> int:
        """The commit position of the copy; 0 before it is complete."""
        self._keep_following()
        return self._position

    def subscribe(self, listener: MirrorListener) -> Callable[[], None]:
        """Calls the listener for each further change, in the mirror's thread or task. The result removes it.

        A ``Mirror`` may load its objects before this call. To miss none, read ``entries()`` after it.
        """
        self._listeners.append(listener)
        self._keep_following()
        return lambda: self._listeners.remove(listener) if listener in self._listeners else None

    def raise_if_ended(self) -> None:
        """Raises the error that ended the mirror, for example an expired token."""
        if self._error is not None:
            raise self._error

    @abstractmethod
    def _keep_following(self) -> None:
        """Starts a new watch if the thread or task of the old one is gone."""

    def _reload(self) -> None:
        """Prepares for the initial state of a new watch."""
        self._loading, self._is_complete, self._error = {}, False, None

    def _process(self, event: WatchEvent) -> None:
        if isinstance(event, ResyncEvent):
            if event.reason == "compacted":
                self._loading = {}
        elif isinstance(event, BookmarkEvent):
            self._complete(event.commit_seq)
        elif self._loading is not None:
            _apply(self._loading, event)
        else:
            _apply(self._objects, event)
            self._position = event.commit_seq
            self._notify(event)

    def _complete(self, position: int) -> None:
        """A bookmark completes an initial state. Listeners receive its differences from the old copy as changes."""
        self._position = position
        if self._loading is None:
            return
        before, self._objects, self._loading = self._objects, self._loading, None
        self._is_complete = True
        if not self._listeners:
            return
        for current in self._objects.values():
            old = before.get(current.id)
            if old is None or old.commit_seq != current.commit_seq:
                put = PutEvent(
                    type="PUT",
                    ns=current.ns,
                    id=current.id,
                    commit_seq=current.commit_seq,
                    ts=current.ts,
                    object=current,
                )
                self._notify(put)
        for removed in before.values():
            if removed.id not in self._objects:
                self._notify(removal_of(removed.ns, removed.id, position, self._is_filtered, removed))

    def _notify(self, event: ChangeEvent) -> None:
        for listener in list(self._listeners):
            listener(event)


def _apply(objects: dict[str, StoredObject], event: ChangeEvent) -> None:
    if isinstance(event, PutEvent):
        objects[event.id] = event.object
    else:
        objects.pop(event.id, None)


def _options(prefix: str | None, filter: FilterOptions) -> WatchOptions:
    options: WatchOptions = {"initial": True, "bookmarks": True, "resync": "continue"}
    options.update(filter)  # type: ignore[typeddict-item]
    if prefix is not None:
        options["prefix"] = prefix
    return options


class Mirror(_Copy):
    """An up-to-date copy of a namespace, maintained by a thread. It stays readable while the connection is down.

    In a forked child, its first use starts a thread of that process.
    """

    def __init__(self, transport: Transport, ns: str, prefix: str | None, filter: FilterOptions) -> None:
        super().__init__(compares_objects(filter))
        self._ns = ns
        self._new_watch = partial(Watch, transport, ns, _options(prefix, filter), self.get)
        self._starting = PerProcess(threading.Lock)
        self._start()

    def wait_ready(self, timeout: float | None = None) -> bool:
        """Waits until the copy is complete or the timeout ends (``False``). Raises the error that ended the mirror."""
        self._start_if_inherited()
        if not self._ready.wait(timeout):
            return False
        self.raise_if_ended()
        if not self._is_complete:
            raise AgentStateError("the mirror was closed before it was complete")
        return True

    def close(self) -> None:
        """Closes the mirror. The copy stays readable."""
        self._is_closed = True
        if self._owner == current_process():
            self._watch.close()
            self._thread.join()

    def __enter__(self) -> Mirror:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def _start(self) -> None:
        self._reload()
        self._watch = self._new_watch()
        self._ready = threading.Event()
        self._thread = threading.Thread(target=self._follow, name=f"agentstate mirror {self._ns}", daemon=True)
        self._owner = current_process()
        self._thread.start()

    def _start_if_inherited(self) -> bool:
        if self._owner == current_process() or self._is_closed:
            return False
        with self._starting.get():
            if self._owner != current_process():
                self._start()
        return True

    def _keep_following(self) -> None:
        if self._start_if_inherited():
            self._ready.wait(_RELOAD_SECONDS)

    def _follow(self) -> None:
        try:
            for event in self._watch:
                self._process(event)
                if self._is_complete:
                    self._ready.set()
        except Exception as error:
            self._error = error
        finally:
            self._ready.set()


class AsyncMirror(_Copy):
    """An up-to-date copy of a namespace, maintained by a task. It stays readable while the connection is down.

    After the end of its event loop, its next use in another loop starts a task there.
    """

    def __init__(self, transport: AsyncTransport, ns: str, prefix: str | None, filter: FilterOptions) -> None:
        super().__init__(compares_objects(filter))
        self._ns = ns
        self._new_watch = partial(AsyncWatch, transport, ns, _options(prefix, filter), self.get)
        self._start()

    async def wait_ready(self) -> None:
        """Waits until the copy is complete, or raises the error that ended the mirror."""
        self._keep_following()
        await self._ready.wait()
        self.raise_if_ended()
        if not self._is_complete:
            raise AgentStateError("the mirror was closed before it was complete")

    async def aclose(self) -> None:
        """Closes the mirror. The copy stays readable."""
        self._is_closed = True
        await self._follower.stop()
        self._ready.set()

    async def __aenter__(self) -> AsyncMirror:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self.aclose()

    def _start(self) -> None:
        self._reload()
        self._ready = Signal()
        self._follower = Background(self._follow(self._new_watch()), f"agentstate mirror {self._ns}")

    def _keep_following(self) -> None:
        if self._follower.is_stranded and not self._is_closed and has_running_loop():
            self._start()

    async def _follow(self, watch: AsyncWatch) -> None:
        ready = self._ready
        try:
            async with watch:
                async for event in watch:
                    self._process(event)
                    if self._is_complete:
                        ready.set()
        except Exception as error:
            self._error = error
        finally:
            ready.set()
