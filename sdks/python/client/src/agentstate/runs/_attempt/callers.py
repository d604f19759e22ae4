"""Identifies the caller of ``once`` or of a wait for the replay machine: its lane, its branch and its parents."""

from __future__ import annotations

import asyncio
import sys
import threading
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, nullcontext
from weakref import WeakKeyDictionary

from .._replay.messages import ROOT_LANE, Activity, CallEvent, CallKind, Rule
from .._run import RunTask
from .._stored_errors import causes_of
from .driver import Driver

_MAIN_BRANCH = 0
# A thread without the context may belong to a function of ``once``, so a replay can skip any of its calls.
_STRAY_LANE = "threads"


class Callers:
    def __init__(self, driver: Driver) -> None:
        self.task_of: Callable[[], RunTask | None] = lambda: None
        self.around_wait: Callable[[], AbstractContextManager[object]] = nullcontext
        self.is_resumed = False
        """A framework continues from a stored step."""
        self.errors: dict[CallEvent, BaseException] = {}
        """The errors that calls of ``once`` have raised."""
        self.root_calls: set[str] = set()
        """The calls that earlier attempts have noted in the lane of the handler."""
        self._cancelled_lanes: set[str] = set()
        self._has_threads = False
        self._unwinding: list[tuple[int, BaseException]] = []
        """The calls of ``once`` in ``except`` or ``finally`` since the last wait, with the errors in flight."""
        self._driver = driver
        self._branches = WeakKeyDictionary[object, int]()

    def lane_of(self, task: RunTask | None) -> str:
        effects = self._driver.scopes.effects
        outermost = _STRAY_LANE if not effects and self._driver.scopes.may_be_in_effect else ROOT_LANE
        path = effects[-1].path if effects else outermost
        return f"{path}/{task.id}" if task else path

    def event(self, is_async: bool, task: RunTask | None, kind: CallKind, name: str, place: str) -> CallEvent:
        """The caller holds the lock."""
        driver = self._driver
        id = driver.next_id()
        self._has_threads |= threading.get_ident() != driver.main_thread
        if kind != "once":
            self._unwinding.clear()
        elif (caught := sys.exc_info()[1]) is not None:
            self._unwinding.append((id, caught))
        lane = self.lane_of(task)
        if lane == _STRAY_LANE and f"{kind} {name}" in self.root_calls:
            lane = ROOT_LANE
        # A replay runs a cancelled block again, and may finish it. It must not have the effects of both paths.
        is_required = lane in self._cancelled_lanes and kind in ("once", "child")
        self._cancelled_lanes.discard(lane)
        may_skip_calls = lane == _STRAY_LANE or (self.is_resumed and lane == ROOT_LANE)
        rule: Rule | None = "resumed" if may_skip_calls else None
        return CallEvent(
            id=id,
            kind=kind,
            name=name,
            place=place,
            lane=lane,
            rule="tool" if is_required or (task and task.is_tool) else rule,
            parent=driver.scopes.parent,
            possible_parents=driver.scopes.possible_parents,
            branch=self._branch_of(is_async, id),
            task=task.id if task else None,
            is_racing=any(scope.branch for scope in driver.scopes.current),
        )

    def first_call_during(self, errors: Sequence[BaseException]) -> int | None:
        return next((id for id, caught in self._unwinding if any(caught is error for error in errors)), None)

    def may_have_other_branch(self) -> bool:
        """A parallel thread can be between two of its calls, so it counts even while none is open."""
        self._has_threads |= threading.get_ident() != self._driver.main_thread
        return self._has_threads or bool(self._driver.pending)

    def note_activity(self) -> None:
        """The caller holds the lock."""
        if self._driver.pending and not self.is_resumed:
            self._driver.send(Activity(self.lane_of(self.task_of()), self._driver.current_batch()))

    def note_cancelled_hold(self) -> None:
        """A framework cancels its own blocks, and stores its path in a checkpoint."""
        if not self.is_resumed:
            self._cancelled_lanes.add(self.lane_of(self.task_of()))

    def _branch_of(self, is_async: bool, id: int) -> int | None:
        # An ``except`` or a ``finally`` continues the branch of its error, also in another task.
        caught = sys.exc_info()[1]
        causes = [] if caught is None else causes_of(caught)
        for call, error in reversed(self.errors.items()) if causes else ():
            if any(error is cause for cause in causes):
                return call.branch
        if is_async:
            return self._branches.setdefault(asyncio.current_task(), id)
        # A pool uses each thread for many branches.
        return _MAIN_BRANCH if threading.get_ident() == self._driver.main_thread else id
