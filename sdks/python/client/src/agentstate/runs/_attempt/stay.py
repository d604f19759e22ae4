"""Reports the open waits of a handler to the server, and exchanges its slot while it is idle."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from .._jobs import Alarm, Timers
from .._protocol.outbox import Item
from .._replay.messages import Leave
from .._slots import Slots
from .calls.waits import Waits
from .parts import Parts

# The first delay of the replay of a handler that had to make room. The server raises it with each repetition.
_EVICTION_DELAY_MS = 5_000
# The time between two requests for a place in a namespace that has reached ``max_running``.
_HELD_BACK_SECONDS = 0.2


class Stay:
    """Its callers hold the lock."""

    def __init__(self, parts: Parts, waits: Waits, slots: Slots, timers: Timers) -> None:
        self.is_resting = False
        self._parts = parts
        self._driver = parts.driver
        self._waits = waits
        self._slots = slots
        self._next_wake = Alarm(timers, parts.lock, self.wake)
        self._last_report: list[Item] = []
        self._marked_place: str | None = None
        """The last wait before which the output is marked as valid."""

    def publish(self) -> None:
        self._report(lambda: None)

    def publish_questions(self) -> list[Item]:
        """Returns the items after which the open questions can be answered. The next effect may request an answer."""
        if not self._waits.questions.announced.issuperset(self._waits.names_of("question")):
            self.publish()
        return self._last_report

    def reopen_questions(self) -> list[Item]:
        """An error cancels parallel tasks. Their questions must accept answers until the next attempt."""
        return self._add_report() if self._parts.claimed.may_stay and self._waits.reopen_questions() else []

    def rest(self) -> None:
        def free_slot() -> None:
            if self.is_resting:
                self._free_slot()

        self.is_resting = True
        # The slot is free only after the report, so that no more runs are ``running`` than there are slots.
        self._report(free_slot)

    def wake(self) -> None:
        """Until the handler is awake, the replay machine starts nothing, and limits the time that it waits."""

        def on_stored() -> None:
            if self._parts.reports.is_held_back:
                self._free_slot()
                self._next_wake.set(_HELD_BACK_SECONDS)
            else:
                self._driver.send("awake")

        def on_granted() -> None:
            if self._slots.is_displaced(self._driver):
                self._driver.note_displacement()
            self._report(on_stored)

        self.is_resting = False
        if not self._driver.is_closed:
            self._slots.take(self._driver, on_granted)

    def suspension(self, each_answer: bool) -> dict[str, Any]:
        """Returns the end of a suspended attempt. It closes the questions that the handler has not asked again."""
        output = self._parts.output
        waits = self._waits
        output.restart()
        output.stop_holding()
        return {
            "type": "wait",
            "offset": output.log.count,
            "place": waits.last_place,
            "questions": waits.questions.announce(waits.names_of("question")),
            "sleeps": waits.names_of("sleep"),
            "children": waits.names_of("child"),
            **({"each_answer": True} if each_answer and self._parts.claimed.may_stay else {}),
        }

    def _free_slot(self) -> None:
        self._slots.rest(self._driver, lambda: self._driver.send(Leave(_EVICTION_DELAY_MS)))

    def _report(self, then: Callable[[], None]) -> None:
        def on_stored(error: Exception | None) -> None:
            if error:
                self._driver.fail(error)
            elif not self._driver.is_closed:
                then()

        if not self._driver.is_closed:
            self._parts.reports.store(self._add_report if self._parts.claimed.may_stay else list, on_stored)

    def _add_report(self) -> list[Item]:
        output = self._parts.output
        waits = self._waits
        stay: dict[str, Any] = {"idle": self.is_resting}
        output.restart()
        if self.is_resting and waits.last_place != self._marked_place and not output.is_holding:
            self._marked_place = waits.last_place
            stay |= {"offset": output.log.count, "place": waits.last_place}
        stay["questions"] = waits.questions.announce([*waits.questions.unreached, *waits.names_of("question")])
        self._last_report = [*self._parts.journal.save(), self._parts.reports.stay(stay)]
        return self._last_report
