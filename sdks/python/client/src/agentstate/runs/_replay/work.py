"""The work that an attempt has started. A function with an open call inside doesn't work: it waits for that call."""

from __future__ import annotations

from collections.abc import Container, Sequence


class StartedWork:
    def __init__(self) -> None:
        self._ancestors: dict[int, Sequence[int]] = {}
        """The running functions around each call or block, the innermost one first."""
        self._open_calls: dict[int, int] = {}
        """The number of open calls inside each running function."""
        self._working: set[int] = set()

    @property
    def is_under_way(self) -> bool:
        return bool(self._working)

    def includes_any(self, ids: Container[int]) -> bool:
        return any(id in ids for id in self._working)

    def is_running(self, id: int | None) -> bool:
        return id in self._open_calls

    def ancestors_of(self, id: int) -> Sequence[int]:
        return self._ancestors.get(id, ())

    def add(self, id: int, parent: int | None, possible_parents: Sequence[int] = ()) -> None:
        certain = () if parent is None else (parent, *self.ancestors_of(parent))
        if certain or possible_parents:
            self._ancestors[id] = [*dict.fromkeys((*certain, *possible_parents))]

    def start(self, id: int) -> None:
        self._open_calls[id] = 0
        self._working.add(id)

    def finish(self, id: int) -> None:
        self._open_calls.pop(id, None)
        self._working.discard(id)

    def count(self, id: int, change: int) -> None:
        """A call has opened or ended."""
        for ancestor in filter(self.is_running, self.ancestors_of(id)):
            self._open_calls[ancestor] += change
            if self._open_calls[ancestor] == 0:
                self._working.add(ancestor)
            else:
                self._working.discard(ancestor)
