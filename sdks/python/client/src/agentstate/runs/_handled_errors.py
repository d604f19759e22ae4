"""The errors of ``once`` become part of a run's past when its handler continues after them."""

from __future__ import annotations

import sys
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from .._calls import json_of
from ._activity import Activity, settle_seconds
from ._jobs import pause
from ._outbox import Item, Reports


@dataclass(eq=False)
class _Raised:
    result: Mapping[str, Any]
    error: BaseException | None
    is_certain: bool
    """The branch that has got it continues, and not only a parallel one. Otherwise, it is stored as ``tentative``."""
    is_stored: bool
    is_open: bool = True
    """The handler has not continued yet."""


class HandledErrors:
    def __init__(self, activity: Activity, reports: Reports) -> None:
        self._activity = activity
        self._reports = reports
        self._raised: list[_Raised] = []
        self._last: Item | None = None

    def add(self, result: Mapping[str, Any], error: BaseException | None, is_certain: bool) -> None:
        """A result with a ``kind`` is a tentative error of an earlier attempt."""
        with self._reports.lock:
            self._raised.append(_Raised(result, error, is_certain and "kind" not in result, "kind" in result))

    def forget(self, path: str) -> None:
        """Forgets the errors within a function that has ended. It is not called again, or it repeats these calls."""
        with self._reports.lock:
            self._raised = [one for one in self._raised if not one.result["call"].startswith(path)]

    async def confirm(self, is_async: bool) -> None:
        """The handler continues with another effect, or past a wait. Returns when its errors are stored."""
        if opened := [one for one in self._raised if one.is_open]:
            caught = sys.exc_info()[1]
            # The caller may be a parallel branch, while the error is about to fail the attempt.
            await pause(is_async, settle_seconds(is_async))
            if self._activity.ending == "ended" and not self._activity.scope:
                return
            with self._reports.lock:
                for one in opened:
                    one.is_certain |= caught is not None and one.error is caught
                    self._store(one)
        if self._last:
            await self._reports.stored(is_async, self._last)

    def keep(self, is_waiting: bool) -> None:
        """The attempt waits or moves, and its handler must get the same errors again."""
        for one in [one for one in self._raised if not one.is_stored]:
            one.is_certain &= is_waiting
            with suppress(Exception):
                self._store(one)

    def revoke(self, causes: Sequence[BaseException]) -> None:
        """The attempt has failed. The functions of the errors that it may not have handled are called again."""
        for one in self._raised:
            if one.is_stored and not one.is_certain and (one.is_open or any(one.error is cause for cause in causes)):
                with suppress(Exception):
                    self._reports.result(json_of({name: one.result[name] for name in ("name", "call")}))

    def _store(self, one: _Raised) -> None:
        if one.is_open:
            one.is_open, one.is_stored = False, True
            result = {name: one.result[name] for name in ("name", "call", "value")}
            replay = {**one.result.get("replay", {}), "tentative": not one.is_certain}
            self._last = self._reports.result(json_of({**result, "replay": replay}))
