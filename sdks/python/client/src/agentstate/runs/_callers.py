"""Identifies the caller of ``once`` or of a wait for the replay machine: its lane, its branch and its parents."""

from __future__ import annotations

import asyncio
import sys
import threading
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from weakref import WeakKeyDictionary

from ._driver import Driver
from ._replay.machine import ROOT_LANE
from ._replay.messages import CallEvent, CallKind, Rule
from ._run import RunTask
from ._scopes import HAS_CONTEXT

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
        self._driver = driver
        self._branches = WeakKeyDictionary[object, int]()

    def lane_of(self, task: RunTask | None) -> str:
        effects = self._driver.scopes.effects
        outermost = ROOT_LANE if HAS_CONTEXT.get() else _STRAY_LANE
        path = effects[-1].path if effects else outermost
        return f"{path}/{task.id}" if task else path

    def event(self, is_async: bool, task: RunTask | None, kind: CallKind, name: str, place: str) -> CallEvent:
        """The caller holds the lock."""
        driver = self._driver
        id = driver.next_id()
        lane = self.lane_of(task)
        may_skip_calls = lane == _STRAY_LANE or (self.is_resumed and lane == ROOT_LANE)
        rule: Rule | None = "resumed" if may_skip_calls else None
        return CallEvent(
            id=id,
            kind=kind,
            name=name,
            place=place,
            lane=lane,
            rule="tool" if task and task.is_tool else rule,
            parent=driver.scopes.parent,
            possible_parents=driver.scopes.possible_parents,
            branch=self._branch_of(is_async, id),
            is_in_thread=not is_async or threading.get_ident() != driver.main_thread,
        )

    def _branch_of(self, is_async: bool, id: int) -> int | None:
        if is_async:
            return self._branches.setdefault(asyncio.current_task(), id)
        if threading.get_ident() == self._driver.main_thread:
            return _MAIN_BRANCH
        # A pool uses a thread for many branches, so only an ``except`` or a ``finally`` proves that one continues.
        caught = sys.exc_info()[1]
        return next((call.branch for call, error in self.errors.items() if error is caught), id)
