"""Brings stops and outcomes to the runs of a pool's worker, in place of two watches for each namespace.

News only name objects. Each namespace with unread ones has its own reader, so a failing one delays no other. See
docs/reference/run-workers.md.
"""

from __future__ import annotations

import random
import threading
from collections.abc import Awaitable, Callable, Collection, Coroutine, Iterable, Mapping, Sequence
from functools import partial
from typing import Any

from ..._concurrency.runtimes import result_of
from ..._concurrency.waits import Wait
from ..._retries.attempts import backoff
from ...models import StoredObject
from .._jobs import Flag, Job
from .._protocol.gate import Gate
from .._protocol.routes import Routes
from .obstacles import Obstacles
from .turn import Turn
from .watches import STOPS, outcomes_of

# The server's limit for one request.
_MAX_NAMESPACES = 1_000
# More news during one claim count as missed.
_MAX_OVERTAKING = 1_000
_READS_IN_FLIGHT = 4
# Stands for all objects of a namespace that concern the worker. No id is empty.
_ALL = ""


class News:
    def __init__(
        self,
        routes: Routes,
        listener: str,
        lock: threading.RLock,
        turns: Mapping[str, Collection[Turn]],
        obstacles: Obstacles,
    ) -> None:
        """``turns`` are the current ones of the worker, by namespace. The lock protects them."""
        self._routes = routes
        self._listener = listener
        self._lock = lock
        self._turns = turns
        self._obstacles = obstacles
        self._cursor: str | None = None
        self._unread: dict[str, set[str]] = {}
        self._readers: dict[str, Job] = {}
        self._gate = Gate(routes.is_async, _READS_IN_FLIGHT)
        self._overtaking: set[tuple[str, str]] | None = set()
        """The namespaces and ids of the news since the start of the last claim; ``None`` if some are missing."""
        self._abort = Wait()
        self._closed = Flag()

    async def receive(self, send: Callable[[Coroutine[Any, Any, Any]], Awaitable[Any]]) -> None:
        """Waits for the next response. ``send`` runs its request."""
        with self._lock:
            # The server responds at once, and with nothing else, while the request names a namespace that has left.
            namespaces = [name for name, turns in self._turns.items() if not all(turn.is_draining for turn in turns)]
        if len(namespaces) > _MAX_NAMESPACES:
            namespaces = random.sample(namespaces, _MAX_NAMESPACES)
        fields = {"listener": self._listener, "cursor": self._cursor, "namespaces": namespaces}
        abort = None if self._routes.is_async else self._abort
        news = await send(self._routes.news(fields, abort, partial(self._obstacles.warn, "news")))
        objects = [(changed["namespace"], changed["id"]) for changed in news["objects"]]
        with self._lock:
            self._cursor = news["cursor"]
            if self._overtaking is None or news["missed"] or len(self._overtaking) + len(objects) > _MAX_OVERTAKING:
                self._overtaking = None
            else:
                self._overtaking.update(objects)
            self._read_soon([(name, _ALL) for name in self._turns] if news["missed"] else objects)
            for turn in [turn for name in news["elsewhere"] for turn in self._turns.get(name, ())]:
                turn.drain()

    def begin_claim(self) -> None:
        with self._lock:
            self._overtaking = set()

    def end_claim(self, namespaces: Collection[str]) -> None:
        """Repeats the news that may have overtaken a claim. The caller holds the lock, and has added its turns."""
        if self._overtaking is None:
            self._read_soon((name, _ALL) for name in namespaces)
        else:
            self._read_soon((name, id) for name, id in self._overtaking if name in namespaces)

    def close(self) -> list[Job]:
        """Returns the jobs to cancel."""
        with self._lock:
            self._closed.set()
            self._abort.end()
            return [*self._readers.values()]

    def _read_soon(self, objects: Iterable[tuple[str, str]]) -> None:
        for namespace, id in objects:
            if not self._closed.is_set and any(_concerns(turn, id) for turn in self._turns.get(namespace, ())):
                self._unread.setdefault(namespace, set()).add(id)
                if namespace not in self._readers:
                    self._readers[namespace] = Job(self._routes.is_async, self._read_unread(namespace))

    async def _read_unread(self, namespace: str) -> None:
        """Repeats a failed read, whatever its error, while the worker has runs in the namespace."""
        failures = 0
        while ids := self._take_unread(namespace):
            try:
                async with self._gate.place():
                    objects = await self._read(namespace, ids)
                self._apply(namespace, objects)
                failures = 0
            except Exception as error:
                self._obstacles.warn("reads", error, namespace)
                with self._lock:
                    self._unread[namespace] = {_ALL}
                failures += 1
                await self._closed.wait(self._routes.is_async, backoff(failures, self._routes.reconnects))

    def _take_unread(self, namespace: str) -> set[str]:
        """Without ids, the reader must end."""
        with self._lock:
            ids = self._unread.pop(namespace, None)
            if ids and namespace in self._turns and not self._closed.is_set:
                return ids
            del self._readers[namespace]
            return set()

    async def _read(self, namespace: str, ids: set[str]) -> Sequence[StoredObject]:
        """A session would read from a replica that may be behind the news."""
        ns = self._routes.of(namespace).ns
        if _ALL not in ids:
            return [stored for stored in await result_of(ns.get_many([*ids], consistency="linearizable")) if stored]
        objects: list[StoredObject] = []
        for query in (STOPS, {"prefix": "runs/", "tags": {"listener": self._listener}}):
            objects += await result_of(ns.query(query, consistency="linearizable").all())
        return objects

    def _apply(self, namespace: str, objects: Sequence[StoredObject]) -> None:
        with self._lock:
            # Outcomes arrive in the order of their commits, as in a watch.
            for stored in sorted(objects, key=lambda stored: stored.commit_seq):
                if not isinstance(stored.body, dict):
                    continue
                key, outcomes = outcomes_of(stored)
                # A fork has runs with the same keys, so only those of this namespace count.
                for turn in [*self._turns.get(namespace, ())]:
                    if not turn.attempt.claimed.is_affected_by(key, stored.commit_seq):
                        continue
                    if "stopping" in stored.tags:
                        turn.stop(stored)
                    elif stored.tags.get("listener") == self._listener:
                        turn.attempt.receive(outcomes)


def _concerns(turn: Turn, id: str) -> bool:
    claimed = turn.attempt.claimed
    return id in (_ALL, f"runs/run/{claimed.run.id}") or id.startswith(f"runs/result/{claimed.key}/")
