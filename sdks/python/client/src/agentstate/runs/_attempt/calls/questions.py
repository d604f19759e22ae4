"""The questions of a run. An answer applies only to the data that was shown, so other data makes another question."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from ....errors import RunFailed
from ..._run import with_suffix
from ..journal import place_of
from ..output.output_set import canonical_json
from ..parts import Parts

Question = Mapping[str, Any]

# A run fails if the data of a question changes this often in a row.
_REPEATS = 5


def _number_of(question: Question) -> int:
    """Returns its place among the questions with its name: 1 for ``approve``, 2 for ``approve.2``."""
    id: str = question["id"]
    number = id.rpartition(".")[2]
    return int(number) if (question.get("name") or id) != id and number.isdecimal() else 1


class Questions:
    def __init__(self, parts: Parts) -> None:
        closed = parts.claimed.fields["unanswered"]
        self._discarded = {entry["id"] for entry in closed if entry.get("discarded") and not entry.get("timed_out")}
        """The ids that a retry has freed. The server opens such a question again, with new data."""
        kept = [question for question in parts.claimed.questions if question["id"] not in self._discarded]
        self.known: dict[str, Question] = {question["id"]: question for question in kept}
        """The questions of earlier attempts and of this one, by their ids."""
        self.announced = {*self.known}
        """The ids that the server has."""
        self._reached: set[str] = set()
        """The ids that the handler has asked or replaced in this attempt."""
        self._timeouts: dict[str, list[str]] = {}
        """By the ids of questions: the lane of each call that has got their timeout in this attempt."""
        self._parts = parts

    @property
    def unreached(self) -> list[str]:
        """The open questions of earlier attempts that a replay may still reach."""
        return [question.id for question in self._parts.claimed.run.questions if question.id not in self._reached]

    def reach(self, asked: Question, lane: str) -> tuple[str, str]:
        """Returns the id of the question with this name and data, and that of the first one that it has replaced."""
        named = [known for known in self.known.values() if (known.get("name") or known["id"]) == asked["id"]]
        named.sort(key=_number_of)
        text = canonical_json(asked["data"])
        equal = [at for at, known in enumerate(named) if canonical_json(known.get("data")) == text]
        at = next((at for at in equal if not self._has_got_timeout(named[: at + 1], lane)), len(named))
        if at == len(named):
            named.append(self._create(asked, named[-1] if named else None))
        versions = named[max(0, at - named[at].get("repeats", 0)) : at + 1]
        for version in versions:
            self._reached.add(version["id"])
            self._parts.journal.reach(place_of("question", version["id"]), self._parts.driver.scopes.effects)
        return named[at]["id"], versions[0]["id"]

    def note_outcome(self, id: str, lane: str) -> None:
        if self.known[id].get("timed_out"):
            self._timeouts.setdefault(id, []).append(lane)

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

    def _has_got_timeout(self, versions: Sequence[Question], lane: str) -> bool:
        """A question that is asked after its timeout is a new one. This concerns the last of the versions.

        A replay gets that timeout as often as the notes of its lane have it. It may skip the lane that has got it.
        """
        question = versions[-1]
        if not question.get("timed_out"):
            return False
        first = versions[max(0, len(versions) - 1 - question.get("repeats", 0))]
        noted = self._parts.journal.earlier_outcomes(place_of("question", first["id"]))
        got = self._timeouts.get(question["id"], [])
        is_used_up = got.count(lane) >= noted.count(lane) if lane in noted else bool(got or noted)
        if is_used_up:
            self._reached.add(question["id"])
        return is_used_up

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
        first = {**asked, "repeats": repeats} if id in self._discarded else asked
        self.known[id] = first if id == name else {**asked, "id": id, "name": name, "repeats": repeats}
        return self.known[id]
