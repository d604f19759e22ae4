"""A sleep that is called again after it has returned waits again. Each round has its own name on the server."""

from __future__ import annotations

from collections import Counter

from ..._replay.messages import ROOT_LANE
from ..._run import with_suffix
from ..journal import Journal, place_of

# A worker of 0.3 has returned from a repeated sleep at once, and has taken no notes. A replay does the same until it
# has caught up, but only so often, because a deploy may have removed the missing step.
_PASSED_ROUNDS = 1_000


def name_of_round(name: str, round: int) -> str:
    return name if round == 1 else with_suffix(name, f" (round {round})")


class SleepRounds:
    def __init__(self, journal: Journal) -> None:
        notes = [note for note in journal.notes if note["type"] == "sleep"]
        self._journal = journal
        self._recorded = {(note["lane"], note["name"], note["count"]): note["round"] for note in notes}
        """The rounds of earlier attempts, by their calls."""
        self._recorded_names = {name_of_round(note["name"], note["round"]) for note in notes}
        self._counts = Counter[tuple[str, str]]()
        self._latest_rounds: dict[str, int] = {}
        self._returned: set[str] = set()
        self._begun: set[str] = set()
        self._reserved = {name_of_round(note["name"], note["round"]) for note in journal.notes_of("receive")}
        """The names of the rounds of ``receive``."""

    def begin(self, lane: str, name: str) -> str:
        """Returns the name of the round for which a call waits."""
        self._counts[lane, name] += 1
        count = self._counts[lane, name]
        round = self._recorded.get((lane, name, count))
        if round is None:
            round = self._latest_rounds.get(name, 1)
            was_passed = (
                lane == ROOT_LANE and not self._recorded and self._journal.is_behind and count <= _PASSED_ROUNDS
            )
            while (round_name := name_of_round(name, round)) in self._reserved or (
                not was_passed and self._is_over(lane, round_name)
            ):
                round += 1
            # A replay can skip other lanes, so it can't count their rounds. The first note shows that the run has some.
            is_first = not self._recorded and not self._latest_rounds
            if lane != ROOT_LANE or was_passed or is_first:
                self._journal.add_note({"type": "sleep", "lane": lane, "name": name, "count": count, "round": round})
        self._latest_rounds[name] = round
        self._begun.add(name_of_round(name, round))
        return name_of_round(name, round)

    def end(self, round_name: str) -> None:
        self._returned.add(round_name)

    def reserve(self, round_name: str) -> None:
        """Keeps sleeps from using a name."""
        self._reserved.add(round_name)

    def has(self, round_name: str) -> bool:
        return round_name in self._begun or round_name in self._recorded_names or round_name in self._reserved

    def _is_over(self, lane: str, round_name: str) -> bool:
        place = place_of("sleep", round_name)
        is_of_other_call = place in self._journal.skipped if lane == ROOT_LANE else round_name in self._recorded_names
        return round_name in self._returned or (is_of_other_call and place in self._journal.results)
