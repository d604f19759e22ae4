"""The calls of ``receive``: each waits until messages are queued behind the run, and takes them; see docs/adr/0285.

The wait is a sleep, so it can lose a race or be cancelled. The take follows only when the replay machine has delivered
that sleep, and the machine delivers no other outcome until the handler has the messages.
"""

from __future__ import annotations

import copy
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property, partial
from typing import Any

from ....errors import api_error
from ..._jobs import Flag, current_caller
from ..._protocol.outbox import Item
from ..._replay.messages import Cancel, Finish, Outcome, Repeat
from ..._run import RunMessage, RunTask
from ..driver import Pending
from ..journal import place_of
from ..parts import Parts
from .left_takes import LeftTakes, Visit
from .receive_rounds import ReceiveRounds, Series
from .waits import Waits

_MAX_UNREAD_TAKES = 8
_NOT_READY = "this cluster has no messages; upgrade all its nodes, or check run.can_receive first"


@dataclass(eq=False)
class _Round:
    name: str
    lane: str
    visit: Visit
    is_inherited: bool
    is_async: bool
    waits: bool
    """Whether the server must announce messages before the take."""
    take: Pending
    parent: int | None
    caller: object = field(default_factory=current_caller)
    call_id: int | None = None
    """The number of its sleep in the replay machine, once that is delivered."""
    last_call_id: int | None = None
    """The handler's last call before the take."""
    responded: Flag = field(default_factory=Flag)
    ended: Flag = field(default_factory=Flag)
    """Set when its caller has got the outcome, or has left."""
    error: Exception | None = None
    is_left: bool = False

    @property
    def selector(self) -> Mapping[str, str]:
        topic = self.visit.series.topic
        return {"name": self.name} if topic is None else {"name": self.name, "topic": topic}


class Inbox:
    def __init__(self, parts: Parts, waits: Waits) -> None:
        self._parts = parts
        self._waits = waits
        self._immediate: dict[int, _Round] = {}
        """The open rounds that don't wait, by the numbers of their sleeps."""
        self._takes: dict[int, _Round] = {}
        """The rounds whose takes have not started, by the numbers of those."""
        self._unreturned: _Round | None = None
        """The round of the last take that this attempt has sent, until a call returns its messages."""
        self._has_handler_returned = False

    @property
    def has_immediate_call(self) -> bool:
        return bool(self._immediate)

    @cached_property
    def _rounds(self) -> ReceiveRounds:
        return ReceiveRounds(self._parts.journal, self._waits.rounds)

    @cached_property
    def _left(self) -> LeftTakes:
        return LeftTakes(self._parts.journal)

    async def receive(self, is_async: bool, name: str, topic: str | None, seconds: float | None) -> list[RunMessage]:
        parts = self._parts
        if not parts.claimed.can_receive:
            raise api_error({"status": 503, "code": "not_ready", "detail": _NOT_READY})
        task = parts.callers.task_of()
        # The caller may just have cancelled the task of that take, which then leaves it in a later iteration.
        if (taking := self._unreturned) and taking.visit.series.topic == topic:
            await taking.ended.wait(is_async)
        while True:
            with parts.lock:
                round = self._begin(is_async, task, name, topic, seconds)
            try:
                await self._wait(round, task, seconds)
                if self._has_timed_out(round):
                    return []
                messages = await self._take(round)
            except BaseException:
                self._close(round)
                raise
            finally:
                round.ended.set()
            with parts.lock:
                if messages or not (round.is_inherited or self._rounds.continues_after(round.name, round.waits)):
                    # The handler gets a copy, because another try of its step needs the same value.
                    return [RunMessage.model_validate(message) for message in copy.deepcopy(messages)]
            # The announced messages were stopped, or another branch has taken them.
            announcement = self._announcement_of(round)
            if round.waits and announcement.get("messages"):
                seconds = announcement.get("left_seconds")

    def start(self, id: int) -> None:
        """The callers of this and the following public methods hold the lock."""
        if round := self._immediate.get(id):
            self._parts.driver.send(Finish(id, Outcome(place_of("sleep", round.name))))
        elif round := self._takes.pop(id, None):
            self._request(round)

    def deliver(self, id: int) -> None:
        if round := self._immediate.get(id):
            # In an earlier attempt, the call may have had time to wait.
            if self._parts.output.reach(place_of("sleep", round.name)):
                self._parts.output.pass_last_wait()
            self._on_delivered(round, id)

    def note_return(self) -> None:
        """The handler has returned."""
        self._has_handler_returned = True
        self._replay_if_unreturned()

    def unread_takes(self) -> list[str]:
        """Returns the takes whose messages no call has returned. The server queues those again."""
        last = [self._unreturned.name] if self._unreturned else []
        names = [name for name in dict.fromkeys([*self._left.names, *last]) if self._messages_of(name) != []]
        if len(names) > _MAX_UNREAD_TAKES:
            self._parts.warn(
                f"the handler has returned without the messages of {len(names)} cancelled calls of receive, and only "
                f"{_MAX_UNREAD_TAKES} are queued again; end those calls with timeout_seconds or race"
            )
        return names[:_MAX_UNREAD_TAKES]

    def _begin(
        self, is_async: bool, task: RunTask | None, name: str, topic: str | None, seconds: float | None
    ) -> _Round:
        driver = self._parts.driver
        driver.raise_if_interrupted()
        driver.raise_if_lost_race(is_wait=True)
        effects = driver.scopes.effects
        suffix = f"\n{task.id}" if task else ""
        series = Series((effects[-1].name if effects else "") + suffix, name, topic)
        # Unlike the lane of the replay machine, this one doesn't depend on the effects that run in other threads.
        lane = (effects[-1].path if effects else "") + suffix
        visit = self._left.visit(lane, series)
        inherited = self._left.inherit(visit)
        return _Round(
            name=inherited or self._rounds.begin(lane, series, seconds),
            lane=lane,
            visit=visit,
            is_inherited=inherited is not None,
            is_async=is_async,
            waits=seconds != 0 and inherited is None,
            take=Pending(driver.next_id(), None, driver.scopes.current),
            parent=driver.scopes.parent or next(iter(driver.scopes.possible_parents), None),
        )

    async def _wait(self, round: _Round, task: RunTask | None, seconds: float | None) -> None:
        """A round that doesn't wait needs no request for that, but it has its turn among the calls."""
        parts = self._parts
        driver = parts.driver
        call_name = round.visit.series.name
        place = place_of("sleep", round.name)
        if taken := parts.journal.results.get(place_of("messages", round.name)):
            driver.send(Outcome(place, taken.get("order")))
        if round.waits:
            start = {"type": "receive", **round.selector, **({} if seconds is None else {"seconds": seconds})}
            return await self._waits.until_messages(
                round.is_async, call_name, start, partial(self._on_delivered, round)
            )
        with parts.lock:
            driver.raise_if_interrupted()
            driver.raise_if_lost_race(is_wait=True)
            event = parts.callers.event(round.is_async, task, "sleep", call_name, place)
            parts.journal.reach(place, driver.scopes.effects)
            self._immediate[event.id] = round
            [call] = driver.open(event)
        try:
            await driver.wait(round.is_async, call)
        except BaseException:
            # After an uncaught timeout, the machine opens other waits again. The server can't end this one.
            driver.cancel([call], are_losers=True)
            raise
        finally:
            del self._immediate[event.id]

    def _on_delivered(self, round: _Round, call_id: int) -> None:
        """A task takes when it runs, because it may be cancelled until then. Other outcomes could overtake a thread."""
        round.call_id = call_id
        if not self._parts.driver.is_loop(round.take.thread) and not self._has_timed_out(round):
            self._open_take(round)

    def _open_take(self, round: _Round) -> None:
        if self._messages_of(round.name) is None:
            driver = self._parts.driver
            round.last_call_id = driver.last_call_id
            self._takes[round.take.id] = round
            driver.open_take(round.take, round.parent, round.caller)

    async def _take(self, round: _Round) -> Sequence[Mapping[str, Any]]:
        parts = self._parts
        driver = parts.driver
        if driver.is_loop(round.take.thread):
            with parts.lock:
                driver.raise_if_interrupted()
                driver.raise_if_lost_race(is_wait=True)
                self._open_take(round)
        if round.last_call_id is not None:
            await driver.wait(round.is_async, round.take, until_start=True)
            await round.responded.wait(round.is_async)
        with parts.lock:
            driver.raise_if_lost_race(is_wait=True)
            is_used = round.is_inherited and self._left.was_returned(round.name)
            messages = () if is_used else self._messages_of(round.name) or ()
            # The handler of a stopped run can still save the messages that it has taken.
            if not messages:
                driver.raise_if_interrupted()
            if round.error:
                raise round.error
            parts.journal.reach(place_of("messages", round.name), driver.scopes.effects)
            self._left.end(round.visit, round.name)
            if self._unreturned and self._unreturned.name == round.name and not self._has_handler_returned:
                self._unreturned = None
            if round.take.is_started:
                driver.finish_take(round.take)
            return messages

    def _request(self, round: _Round) -> None:
        parts = self._parts
        items: list[Item] = []

        def add() -> list[Item]:
            items.extend([*parts.journal.save(), parts.reports.take_messages(round.selector)])
            return items

        def on_stored(error: Exception | None) -> None:
            if items and not items[-1].error:
                result = {"name": round.name, "kind": "messages", "value": items[-1].messages}
                parts.journal.results[place_of("messages", round.name)] = result
                parts.journal.note_news()
            round.error = error
            round.responded.set()
            self._replay_if_unreturned()
            if round.is_left:
                parts.driver.finish_take(round.take)

        self._unreturned = round
        parts.reports.store(add, on_stored)

    def _close(self, round: _Round) -> None:
        """The caller doesn't get the outcome of its round."""
        driver = self._parts.driver
        with self._parts.lock:
            is_sent = round.take.is_started
            if round.call_id is not None and not round.error:
                driver.send(Cancel(round.call_id))
            has_take = (is_sent and not round.error) or round.is_inherited
            if not driver.is_closed and (has_take or self._left.was_left(round.visit, round.name)):
                self._left.leave(round.visit, round.name)
            elif not round.is_inherited:
                self._rounds.close(round.lane, round.visit.series, round.name)
            round.is_left = True
            if is_sent and round.responded.is_set:
                driver.finish_take(round.take)

    def _replay_if_unreturned(self) -> None:
        """A replay gets the messages at once, before the cancellation. After another call, it could change its path."""
        driver = self._parts.driver
        round = self._unreturned
        if not round or not self._has_handler_returned or round.last_call_id != driver.last_call_id:
            return
        if round.call_id is not None and self._messages_of(round.name):
            driver.send(Repeat(round.call_id))

    def _has_timed_out(self, round: _Round) -> bool:
        """The timeout of a closed round can arrive after a call without time to wait has used that round."""
        return self._announcement_of(round).get("messages") is False and self._messages_of(round.name) is None

    def _announcement_of(self, round: _Round) -> Mapping[str, Any]:
        """Even a round that doesn't wait can have one: in an earlier attempt, ``due - now`` was positive."""
        result = None if round.is_inherited else self._parts.journal.results.get(place_of("sleep", round.name))
        return (result or {}).get("value") or {}

    def _messages_of(self, name: str) -> Sequence[Mapping[str, Any]] | None:
        result = self._parts.journal.results.get(place_of("messages", name))
        return None if result is None else result["value"]
