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
# After an early wake, a handler waits this long for the outcome of its sleep before it counts as idle again.
_OUTCOME_DELAY_SECONDS = 0.1


class Stay:
    """Its callers hold the lock."""

    def __init__(self, parts: Parts, waits: Waits, slots: Slots, timers: Timers) -> None:
        self.is_resting = False
        self._parts = parts
        self._driver = parts.driver
        self._waits = waits
        self._slots = slots
        self._next_wake = Alarm(timers, parts.lock, self.wake)
        self._sleep_end = Alarm(timers, parts.lock, self._wake_early)
        self._late_outcome = Alarm(timers, parts.lock, self._rest_again)
        self._early_wake: list[Item] | None = None
        """The report of ``_wake_early``."""
        self._last_rest = object()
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
        has_reopened = self._parts.claimed.may_stay and self._waits.reopen_questions()
        return self._add_report(self.is_resting) if has_reopened else []

    def rest(self) -> None:
        def free_slot() -> None:
            if not self.is_resting:
                return
            self._free_slot()
            seconds = self._waits.sleep_ends.remaining_seconds
            if self._last_rest is this_rest and seconds is not None and not self._driver.is_closed:
                self._sleep_end.set(seconds)

        this_rest = self._last_rest = object()
        self.is_resting = True
        self._early_wake = None
        self.clear_timers()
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
            sent = self._early_wake
            self._early_wake = None
            self._report(on_stored, sent)

        self.is_resting = False
        self.clear_timers()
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

    def clear_timers(self) -> None:
        self._sleep_end.clear()
        self._late_outcome.clear()

    def _wake_early(self) -> None:
        """Reports the wake at the end of a sleep, instead of after its outcome.

        The server then stores both in one commit, or in two that overlap. The handler still continues only after the
        outcome.
        """

        def add() -> list[Item]:
            report.extend(self._add_report(is_idle=False))
            return report

        def on_stored(error: Exception | None) -> None:
            if self._early_wake is not report or self._driver.is_closed:
                return
            # After a failure, the next report gets the error.
            if error is not None or self._parts.reports.is_held_back:
                self._early_wake = None
                self._free_slot()
            else:
                self._late_outcome.set(_OUTCOME_DELAY_SECONDS)

        self._waits.sleep_ends.forget_first()
        # The handler may close a question before it wakes, and this report would leave that open.
        if self._driver.is_closed or self._waits.names_of("question") or not self._slots.take_spare(self._driver):
            return
        report: list[Item] = []
        self._early_wake = report
        self._parts.reports.store(add, on_stored)

    def _rest_again(self) -> None:
        """The watch is slow, or the server's clock is behind. The wait must not count as work, or keep the slot."""
        self._marked_place = None
        self.rest()

    def _free_slot(self) -> None:
        self._slots.rest(self._driver, lambda: self._driver.send(Leave(_EVICTION_DELAY_MS)))

    def _report(self, then: Callable[[], None], sent: list[Item] | None = None) -> None:
        """With ``sent``, it waits for that report instead of adding one."""

        def add() -> list[Item]:
            if sent is not None:
                return sent
            return self._add_report(self.is_resting) if self._parts.claimed.may_stay else []

        def on_stored(error: Exception | None) -> None:
            if error:
                self._driver.fail(error)
            elif not self._driver.is_closed:
                then()

        if not self._driver.is_closed:
            self._parts.reports.store(add, on_stored)

    def _add_report(self, is_idle: bool) -> list[Item]:
        output = self._parts.output
        waits = self._waits
        stay: dict[str, Any] = {"idle": is_idle}
        output.restart()
        if is_idle and waits.last_place != self._marked_place and not output.is_holding:
            self._marked_place = waits.last_place
            stay |= {"offset": output.log.count, "place": waits.last_place}
        stay["questions"] = waits.questions.announce([*waits.questions.unreached, *waits.names_of("question")])
        self._last_report = [*self._parts.journal.save(), self._parts.reports.stay(stay)]
        return self._last_report
