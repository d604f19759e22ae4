"""The questions of a run. An answer applies only to the data that was shown, so other data makes another question."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from ..errors import RunFailed
from ._journal import place_of
from ._output_set import canonical_json
from ._parts import Parts
from ._run import with_suffix

Question = Mapping[str, Any]

# A run fails if the data of a question changes this often in a row.
_REPEATS = 5


class Questions:
    def __init__(self, parts: Parts) -> None:
        self.known: dict[str, Question] = {question["id"]: question for question in parts.claimed.questions}
        """The questions of earlier attempts and of this one, by their ids."""
        self.announced = {*self.known}
        """The ids that the server has."""
        self._reached: set[str] = set()
        """The ids that the handler has asked or replaced in this attempt."""
        self._parts = parts

    @property
    def unreached(self) -> list[str]:
        """The open questions of earlier attempts that a replay may still reach."""
        return [question.id for question in self._parts.claimed.run.questions if question.id not in self._reached]

    def reach(self, asked: Question) -> tuple[str, str]:
        """Returns the id of the question with this name and data, and that of the first one that it has replaced."""
        named = [known for known in self.known.values() if (known.get("name") or known["id"]) == asked["id"]]
        text = canonical_json(asked["data"])
        at = next((at for at, known in enumerate(named) if canonical_json(known.get("data")) == text), len(named))
        if at == len(named):
            named.append(self._create(asked, named[-1] if named else None))
        versions = named[max(0, at - named[at].get("repeats", 0)) : at + 1]
        for version in versions:
            self._reached.add(version["id"])
            self._parts.journal.reach(place_of("question", version["id"]), self._parts.driver.scopes.effects)
        return named[at]["id"], versions[0]["id"]

    def announce(self, ids: Iterable[str]) -> list[Question]:
        """Returns questions for a report. The server appends an event for each new one, and has the others' data."""
        questions: list[Question] = []
        for id in ids:
            if id in self.announced:
                questions.append({"id": id})
            else:
                self.announced.add(id)
                if not self.known[id].get("repeats"):
                    self._parts.journal.note_news()
                self._parts.output.add_question(id, self.known[id]["data"])
                questions.append(self.known[id])
        return questions

    def _create(self, asked: Question, last: Question | None) -> Question:
        id = name = asked["id"]
        number = 1
        while id in self.known:
            number += 1
            id = with_suffix(name, f".{number}")
        repeats = 0
        if last and last["id"] not in self._reached:
            repeats = last.get("repeats", 0) + 1
            before, now = (canonical_json(version.get("data"))[:500] for version in (last, asked))
            change = f"the data of question {name!r} has changed from {before} to {now}"
            advice = "compute data that varies, such as a time, within once"
            if repeats > _REPEATS:
                raise self._parts.driver.fail(RunFailed(f"{change}, {repeats} times in a row; {advice}"))
            self._parts.warn(f"{change}, so it is asked again as {id!r}; {advice}")
        self.known[id] = asked if id == name else {**asked, "id": id, "name": name, "repeats": repeats}
        return self.known[id]
