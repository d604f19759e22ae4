"""The calls behind the error of a handler. They determine whether another attempt or a successor would get it again."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from ...errors import RetryLater
from .._stored_errors import causes_of
from .attempt_end import Obstacle
from .calls.effects import FailedCall
from .calls.waits import Cause
from .journal import place_of


class Verdict(NamedTuple):
    obstacle: Obstacle | None
    causes: Sequence[Cause]
    """The calls whose errors are stored. It is empty if a replay would call one of the failed functions again."""


def _encloses(outer: FailedCall, inner: FailedCall) -> bool:
    return place_of("once", inner.name) in outer.nested


def verdict_on(
    error: BaseException, effects: Sequence[FailedCall], waits: Sequence[tuple[BaseException, Cause]]
) -> Verdict:
    """``effects`` are the calls of ``once`` behind the error, and ``waits`` all failed waits with their errors."""
    kept = [call for call in effects if call.is_kept]
    behind = causes_of(error)
    failed_waits = [cause for raised, cause in waits if any(raised is other for other in behind)]

    def is_repeated(call: FailedCall) -> bool:
        """A function that has only passed on a stored error gets it again. One inside a stored error isn't reached."""
        is_of_wait = any(call.error is raised for raised, _ in waits)
        is_nested = any(_encloses(call, other) or _encloses(other, call) for other in kept)
        return not (call.is_kept or is_of_wait or is_nested)

    repeated = [*filter(is_repeated, effects)]
    causes = [] if repeated else [*(Cause(kind="once", name=call.name) for call in kept), *failed_waits]
    requests_retry = isinstance(error, RetryLater) and not any(call.error is error for call in effects)
    given_up = [call for call in repeated if call.is_given_up]
    is_exhausted = all(any(other is call or _encloses(other, call) for other in given_up) for call in repeated)
    first = next(iter([*given_up, *kept]), None)
    if not first or failed_waits or requests_retry or not is_exhausted:
        return Verdict(None, causes)
    return Verdict(Obstacle("given up" if first.is_given_up else "stored", first.name), causes)
