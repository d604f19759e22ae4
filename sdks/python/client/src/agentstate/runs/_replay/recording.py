"""The notes that earlier attempts have taken in one lane, and how far this attempt has repeated them."""

from __future__ import annotations

from collections.abc import Container, Iterator
from dataclasses import dataclass

from .messages import Note


@dataclass(eq=False)
class Entry:
    note: Note
    position: int
    earlier: Entry | None = None
    """An earlier entry of the same call. A replay notes a call again if it has become required."""
    is_repeated: bool = False


@dataclass
class RecordedCall:
    """The entries of one call. Its outcome waits for those from ``since`` up to its ``end``."""

    since: int | None = None
    call: Entry | None = None
    activity: Note | None = None
    end: Entry | None = None


class Recording:
    def __init__(self) -> None:
        self._entries: list[Entry] = []
        self._calls: dict[str, RecordedCall] = {}
        self._required: dict[Entry, None] = {}
        """The required calls that this attempt has not made yet."""
        self._followers: dict[str, list[Entry]] = {}
        """All required calls, by the keys of the errors and cancellations that they have followed."""
        self._optional: set[Entry] = set()
        """These entries came after a revoked one, so the handler may not repeat them."""
        self._repeated_count = 0
        self._awaited: dict[str, Entry] = {}
        """The ``open`` notes of the calls that this attempt has not made yet, oldest first."""

    def add(self, note: Note) -> None:
        if note["type"] == "revoke":
            return self.revoke(note["call"])
        recorded = self._calls.setdefault(note["call"], RecordedCall())
        entry = Entry(note, len(self._entries))
        if note["type"] == "open":
            if recorded.since is None:
                recorded.since = entry.position
                self._awaited.setdefault(note["call"], entry)
            return
        if note["type"] == "activity":
            recorded.activity = note
            return
        if note["type"] == "call":
            entry.earlier = recorded.call
            recorded.call = entry
        else:
            self.repeat(recorded.end)
            recorded.end = entry
        self._entries.append(entry)
        if "required" in note:
            self._required[entry] = None
            if (after := note["required"].get("after")) is not None:
                self._followers.setdefault(after, []).append(entry)

    def has(self, key: str) -> bool:
        return key in self._calls

    def of(self, key: str) -> RecordedCall:
        return self._calls.get(key) or RecordedCall()

    def repeat(self, entry: Entry | None) -> None:
        if not entry:
            return
        self.repeat(entry.earlier)
        entry.is_repeated = True
        self._required.pop(entry, None)
        while self._repeated_count < len(self._entries) and self._entries[self._repeated_count].is_repeated:
            self._repeated_count += 1

    def revoke(self, key: str) -> None:
        """Forgets the end of a call and the events before it, because it is made again."""
        recorded = self.of(key)
        self.stop_awaiting(key)
        recorded.since = None
        recorded.activity = None
        if not recorded.end:
            return
        self._optional.update(self._entries[recorded.end.position :])
        for entry in self.followers_of(key):
            del self._required[entry]
        self.repeat(recorded.end)
        recorded.end = None

    def followers_of(self, key: str) -> list[Entry]:
        """Returns the calls that have followed an error or a cancellation, and that this attempt has not made yet."""
        return [entry for entry in self._followers.get(key, ()) if entry in self._required]

    def were_called_together(self, key: str, other: str) -> bool:
        """Whether two calls that were open at the same time had one batch. Otherwise, the later one has a note."""
        return not self.of(key).call and not self.of(other).call

    def first_required(self) -> Note | None:
        """Returns a call that must be made before any new one."""
        for entry in self._required:
            after = entry.note["required"].get("after")
            if after is None or ((end := self.of(after).end) and end.is_repeated):
                return entry.note
        return None

    def stop_awaiting(self, key: str) -> None:
        self._awaited.pop(key, None)

    def rivals_of(self, key: str) -> Iterator[Note]:
        """Yields the calls that were open when a call was made, and that this attempt has not made yet."""
        if not (own := self.of(key).call):
            return
        for other, entry in self._awaited.items():
            if entry.position > own.position:
                return
            if not (end := self.of(other).end) or end.position > own.position:
                yield {**entry.note, "ms": own.note.get("ms", 0)}

    def before(self, key: str, open: Container[str], may_skip_calls: bool) -> Iterator[Note]:
        """Yields the events that came while a call was open, and that this attempt has not repeated yet."""
        recorded = self.of(key)
        if recorded.since is None:
            return
        until = recorded.end.position if recorded.end else len(self._entries)
        for position in range(max(recorded.since, self._repeated_count), until):
            entry = self._entries[position]
            is_skipped = (may_skip_calls or entry in self._optional) and entry.note["call"] not in open
            if not entry.is_repeated and not is_skipped:
                yield entry.note
