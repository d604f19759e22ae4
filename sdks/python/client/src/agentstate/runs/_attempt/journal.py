"""The results and notes of a run's earlier attempts, how far this attempt has replayed them, and its own notes."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import Any, Literal

from ..._calls import json_of
from .._protocol.outbox import Item, Reports
from .._protocol.routes import ClaimedRun
from .._replay.messages import Note
from .._run import Run
from .scopes import Effect

Result = Mapping[str, Any]
"""A result as the server stores it; see sdks/runs/FORMAT.md."""

_NOTES_NAME = "agentstate.notes"
# So many notes with the longest names fit into a request.
_NOTES_PER_RESULT = 128


def place_of(kind: str, name: str, call: str | None = None) -> str:
    """Names a result or a wait. Names have no line breaks."""
    return f"{kind} {name}" if call is None else f"{kind} {name}\n{call}"


def place_of_result(result: Result) -> str:
    return place_of(result.get("kind", "once"), result["name"], result.get("call"))


def places_of_waits(run: Run) -> set[str]:
    """The places of the open waits of a run."""
    waits = [("sleep" if wait.type == "message" else wait.type, wait.name or "") for wait in run.waits_for]
    return {place_of(kind, name) for kind, name in waits if kind in ("question", "sleep", "child")}


def hints_of(result: Result | None) -> Mapping[str, Any]:
    return (result or {}).get("replay") or {}


def _is_empty_take(result: Result) -> bool:
    return result.get("kind") == "messages" and not result["value"]


class Journal:
    """Its callers hold the lock."""

    def __init__(
        self, claimed: ClaimedRun, reports: Reports, on_reach: Callable[[str], None], on_progress: Callable[[], None]
    ) -> None:
        self.results: dict[str, Result] = {}
        self.skipped: set[str] = set()
        """The places inside functions of ``once`` that were not called again."""
        self._reports = reports
        self._on_reach = on_reach
        self._on_progress = on_progress
        self._unreached = {place_of("question", answer.id) for answer in claimed.run.answers}
        self._unreached_waits = places_of_waits(claimed.run)
        self._pages: dict[int, Sequence[Any]] = {}
        """The notes of earlier attempts, by the number of their result."""
        self._next_page = 0
        self._unsaved_notes: list[Mapping[str, Any]] = []
        self._unsaved_errors: dict[str, Result] = {}
        self._saving: list[Item] = []
        self._latest = (-1, "")
        self._has_news = False
        # The first attempt has no failure to forgive.
        self._has_reported_progress = claimed.run.attempts == 1 and not claimed.is_suspect

    @property
    def is_replaying(self) -> bool:
        return bool(self._unreached)

    @property
    def is_behind(self) -> bool:
        """An earlier attempt has got further, and this one has done nothing new."""
        return not self._has_news and bool(self._unreached or self._unreached_waits)

    @property
    def notes(self) -> list[Any]:
        return [note for number in sorted(self._pages) for note in self._pages[number]]

    @property
    def order_notes(self) -> list[Note]:
        return [note for note in self.notes if "call" in note]

    @property
    def unreached_effects(self) -> list[str]:
        """The stored effects, children and takes that the handler has not called."""
        results = [self.results[place] for place in sorted(self._unreached) if place in self.results]
        return [result["name"] for result in results if result.get("kind") != "sleep" and not _is_empty_take(result)]

    def notes_of(self, type: str) -> list[Any]:
        return [note for note in self.notes if note["type"] == type]

    def earlier_outcomes(self, place: str) -> list[str]:
        """Returns the lane of each call at a place whose outcome an earlier attempt has noted."""
        lanes: dict[tuple[str, str], str] = {}
        for note in self.order_notes:
            if note["type"] == "outcome" and note["call"].partition("\n")[0] == place:
                lanes[note["lane"], note["call"]] = note["lane"]
            elif note["type"] == "revoke":
                lanes.pop((note["lane"], note["call"]), None)
        return [*lanes.values()]

    def load(self, result: Result) -> None:
        if "notes" in hints_of(result):
            number = int(result["call"].split(".")[1])
            self._pages[number] = result["replay"]["notes"]
            self._next_page = max(self._next_page, number + 1)
            return
        self.results[place := place_of_result(result)] = result
        if result.get("kind") != "error" and not result.get("discarded"):
            self._unreached.add(place)
            self._latest = max(self._latest, (result.get("order", 0), place))

    def reach(self, place: str, effects: Sequence[Effect]) -> None:
        self._unreached.discard(place)
        self._unreached_waits.discard(place)
        for effect in effects:
            effect.nested[place] = None
        self._on_reach(place)
        self._check_progress()

    def add_note(self, note: Mapping[str, Any]) -> None:
        self._unsaved_notes.append(note)

    def set_error(self, error: Result) -> None:
        """Without a value, the error no longer counts."""
        place = place_of("error", error["name"], error["call"])
        if "value" in error or place in self.results:
            self._unsaved_errors[place] = error
        else:
            self._unsaved_errors.pop(place, None)

    def set_record(self, name: str, call: Literal["tries", "causes", "spans"], record: Mapping[str, Any]) -> None:
        """Replaces a record of the worker. It has the form of an error without a value, which older workers ignore."""
        self._unsaved_errors[place_of("error", name, call)] = {"name": name, "call": call, "replay": {call: record}}

    def save(self) -> list[Item]:
        """Stores the errors and notes so far. Nothing that depends on them may leave the worker before these items."""
        results = [*self._unsaved_errors.values()]
        self.results |= {place: {**error, "kind": "error"} for place, error in self._unsaved_errors.items()}
        for first in range(0, len(self._unsaved_notes), _NOTES_PER_RESULT):
            notes = self._unsaved_notes[first : first + _NOTES_PER_RESULT]
            results.append({"name": _NOTES_NAME, "call": f"notes.{self._next_page}", "replay": {"notes": notes}})
            self._next_page += 1
        self._unsaved_errors.clear()
        self._unsaved_notes.clear()
        self._saving = [item for item in self._saving if item.error or not item.is_settled]
        with self._reports.together():
            self._saving += [self._reports.result(json_of(result)) for result in results]
        return self._saving.copy()

    def note_news(self) -> None:
        """The attempt has stored a result, or begun a wait."""
        self._has_news = True
        self._check_progress()

    def progress(self) -> None:
        if not self._has_reported_progress:
            self._has_reported_progress = True
            with suppress(Exception):
                self._reports.progress()
            self._on_progress()

    def _check_progress(self) -> None:
        """A handler that names its steps differently in each attempt doesn't progress, or it would never fail."""
        if self._has_news and self._latest[1] not in self._unreached:
            self.progress()
