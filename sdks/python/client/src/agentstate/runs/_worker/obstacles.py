"""Logs the reasons for which a worker gets no runs, stops or outcomes."""

from __future__ import annotations

import logging
import math
import time
from typing import Literal

from .._jobs import Flag

Activity = Literal["claims", "stops", "outcomes", "news", "reads"]

_LOG = logging.getLogger("agentstate")
_REPEAT_SECONDS = 30.0
_PROBLEMS: dict[Activity, str] = {
    "claims": "a claim has failed, so runs may stay queued",
    "stops": "the watch of stops has failed, so runs may stay queued, or continue after a stop",
    "outcomes": "the watch of outcomes has failed, so waiting runs may continue late",
    "news": "the request for news has failed, so stops and outcomes may arrive late",
    "reads": "a read of stops and outcomes has failed, so they may arrive late",
}


class Obstacles:
    """The first failure of an activity is logged at once, and further ones at a bounded rate."""

    def __init__(self, name: str, ending: Flag) -> None:
        """``name`` is the namespace or the pattern of the worker."""
        self._name = name
        self._ending = ending
        self._logged_at: dict[Activity, float] = {}

    def warn(self, activity: Activity, cause: object, namespace: str | None = None) -> None:
        """Any thread can call it."""
        now = time.monotonic()
        if not self._ending.is_set and now - self._logged_at.get(activity, -math.inf) >= _REPEAT_SECONDS:
            self._logged_at[activity] = now
            _LOG.warning("worker of %r: %s; retrying: %s", namespace or self._name, _PROBLEMS[activity], cause)
