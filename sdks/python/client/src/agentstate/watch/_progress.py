"""The progress of a watch across its connections."""

from __future__ import annotations

from ..models import ChangeEvent, removal_of


class Progress:
    """Tracks where the next connection resumes, and which events were already delivered.

    Only the last event of a batch carries a position. After a disconnect within a batch, the next connection therefore
    repeats the whole batch in the same order, and the delivered events are counted and skipped. The initial state has
    no positions and starts over, so the ids of its objects are kept until it is complete.
    """

    def __init__(self, position: int | None, initial: bool, is_filtered: bool) -> None:
        self.position = position
        self._is_filtered = is_filtered
        self._batch_seq = 0
        self._delivered = 0
        """The number of delivered events of the batch at ``_batch_seq``; ``_repeated`` of them were received again."""
        self._repeated = 0
        self._initial_ids: dict[str, int] | None = {} if initial else None
        """The versions delivered by id, until the initial state is complete."""
        self._seen: set[str] = set()

    @property
    def wants_initial(self) -> bool:
        """Whether the next connection requests the current state."""
        return self._initial_ids is not None

    def connected(self) -> None:
        """Prepares for the events of a new connection."""
        self._repeated = 0
        self._seen = set()

    def start_over(self) -> None:
        """Starts over from the current state, after compaction."""
        self.position = None
        self._delivered = self._batch_seq = 0
        self._initial_ids = {}

    def record(self, event: ChangeEvent) -> bool:
        """Records an event and returns whether it is new."""
        seq = event.commit_seq
        if self._initial_ids is not None:
            self._seen.add(event.id)
            is_new = self._initial_ids.get(event.id) != seq
            self._initial_ids[event.id] = seq
            return is_new
        if self.position is not None and seq <= self.position:
            return False
        if seq != self._batch_seq:
            self._batch_seq = seq
            self._delivered = self._repeated = 1
            return True
        self._repeated += 1
        if self._repeated <= self._delivered:
            return False
        self._delivered = self._repeated
        return True

    def reached(self, position: int, ns: str) -> list[ChangeEvent]:
        """Records that all events up to the position have arrived.

        Returns the removal of objects that an interrupted initial state delivered and that its repetition lacks.
        """
        # The position never decreases: a node that lags behind the previous one would otherwise repeat events.
        if self.position is None or position > self.position:
            self.position = position
        if self._initial_ids is None:
            return []
        removed_ids = [id_ for id_ in self._initial_ids if id_ not in self._seen]
        self._initial_ids = None
        self._seen = set()
        return [removal_of(ns, id_, position, self._is_filtered) for id_ in removed_ids]
