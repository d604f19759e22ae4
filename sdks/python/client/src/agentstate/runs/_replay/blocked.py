"""A replay that waits for a recorded event: its time limit, and its end if the event doesn't come."""

from __future__ import annotations

import math
from collections.abc import Sequence

from .calls import Blocked
from .lane import Call
from .messages import Close, Note

# A replay is stuck if a recorded event takes this much longer than it did.
_STUCK_FACTOR = 1.5
_STUCK_MARGIN_MS = 3_000


def name_of(key: str) -> str:
    """For example, ``once "pay"``."""
    kind, _, name = key.partition("\n")[0].partition(" ")
    return f'{kind} "{name}"'


def _recorded_ms(blocked: Blocked) -> int:
    note = blocked.note
    if blocked.state != "new":
        return note.get("ms", 0)
    return note["required"]["ms"] if "required" in note else 0


def patience_ms(blocked: Sequence[Blocked]) -> int:
    recorded = [_recorded_ms(entry) for entry in blocked]
    return math.ceil(max(recorded) * _STUCK_FACTOR) + _STUCK_MARGIN_MS if recorded else 0


def failure_of(blocked: Sequence[Blocked]) -> Close | None:
    """Returns the end of a replay that stays blocked in this way."""
    for call, note, state in blocked:
        if state == "new":
            return Close("divergence", expected=name_of(note["call"]), actual=name_of(call.key))
    return next((stuck(call, note) for call, note, state in blocked if state == "ended"), None)


def stuck(call: Call, note: Note) -> Close:
    event = "cancellation" if note["type"] == "cancel" else note["type"]
    return Close("stuck", expected=f"the {event} of {name_of(note['call'])}", actual=name_of(call.key))
