"""Rebuilds the error that a call of ``once`` has got in an earlier attempt."""

from __future__ import annotations

import math
from collections.abc import Callable

from ....errors import RunFailed
from ..._replay.messages import Repeat
from ..._stored_errors import Rebuilder
from ..journal import Result, place_of
from ..parts import Parts
from .step import Step


class ReplayedErrors:
    """Its callers hold the lock."""

    def __init__(self, parts: Parts, has_called_function: Callable[[], bool]) -> None:
        self._parts = parts
        self._has_called_function = has_called_function

    def rebuild(self, id: int, step: Step, stored: Result) -> BaseException:
        driver = self._parts.driver

        def on_missing(missing: str) -> BaseException:
            problem = f"step {step.name!r} has failed in an earlier attempt, and {missing} can't be rebuilt"
            advice = (
                "catch it within the function and return a JSON value, or pass a missing class in the option errors"
            )
            with self._parts.lock:
                if driver.is_closed:
                    return LookupError(problem)
                if not step.repeat or self._has_effect_after(stored):
                    return driver.fail(RunFailed(f"{problem}; {advice}"))
                self._parts.warn(f"{problem}, so its function is called again with the same key; {advice}")
                driver.send(Repeat(id))
            return driver.interruption(problem)

        error = Rebuilder(step.errors, on_missing).error(stored["value"])
        return on_missing(f"its class {stored['value'].get('class')}") if error is None else error

    def _has_effect_after(self, error: Result) -> bool:
        """Whether an effect or a child may have started because of an error."""
        journal = self._parts.journal

        def is_later(result: Result) -> bool:
            is_effect = "value" in result if result.get("kind") == "error" else result.get("kind") != "sleep"
            is_own = result["name"] == error["name"] and result.get("call") == error["call"]
            return is_effect and not is_own and result.get("order", math.inf) > error.get("order", 0)

        required = [note for note in journal.order_notes if "required" in note]
        place = place_of("once", error["name"])
        followers = [note["call"] for note in required if note["required"].get("after", "").split("\n")[0] == place]
        return (
            self._has_called_function()
            or any(wait.type == "child" for wait in self._parts.claimed.run.waits_for)
            or any(call.startswith(("once ", "child ")) for call in followers)
            or any(map(is_later, journal.results.values()))
        )
