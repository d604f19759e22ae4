"""The input and the output of the replay machine. A place names an outcome, such as ``once pay``, but has no value."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Literal, NamedTuple

from typing_extensions import NotRequired, TypedDict

ROOT_LANE = ""
"""The lane of the handler itself."""

CallKind = Literal["once", "question", "sleep", "child"]
Rule = Literal["tool", "resumed"]
ErrorState = Literal["new", "tentative", "final"]
NoteType = Literal["open", "call", "activity", "outcome", "cancel", "revoke"]


class Requirement(TypedDict):
    after: NotRequired[str]
    ms: int


class Note(TypedDict):
    """A fact about the order of an attempt; see sdks/runs/FORMAT.md, "Notes"."""

    type: NoteType
    lane: str
    call: str
    ms: NotRequired[int]
    """The time since the start of its attempt."""
    required: NotRequired[Requirement]
    """A replay must make this call before a new one: always, or ``after`` the error or cancellation of another call."""


@dataclass(eq=False, kw_only=True)
class CallEvent:
    """The handler calls ``once``, ``ask``, ``sleep`` or ``call``. A round of ``receive`` is a sleep."""

    id: int
    kind: CallKind
    name: str
    place: str
    error_place: str | None = None
    """The place of this call's own error, which has priority."""
    lane: str
    batch: int = 0
    """Grows whenever a timer of the handler can have fired since the previous call. Within it, no call overtakes."""
    rule: Rule | None = None
    """A replay repeats all calls of a ``tool``. In a ``resumed`` lane, a framework can skip any call."""
    parent: int | None = None
    """The running function of ``once`` or ``hold`` that makes the call."""
    possible_parents: Sequence[int] = ()
    """The running functions to which a thread without the context may belong. All count as its parents."""
    branch: int | None = None
    """The task or the thread of the caller."""
    is_racing: bool = False
    """A branch of ``race`` makes the call, so its outcome can keep the other branches from making theirs."""
    suspends: bool = False
    """A new answer to this question is left to a replay."""
    cancelled_ms: int | None = None
    """A stored error records that the call was cancelled after this time."""
    is_new: bool = False
    """No earlier attempt has stored this effect or sent this child, so it waits for the required steps."""
    task: str | None = None
    """The task of a framework that makes the call."""


class Outcome(NamedTuple):
    """The outcome at a place is durable."""

    place: str
    order: float | None = None
    """Its rank among the outcomes of the run. Default: the last one."""
    error: ErrorState | None = None
    """A failed attempt can revoke an error that is ``new`` or ``tentative``. A ``new`` one is not stored yet."""


class Step(NamedTuple):
    """An earlier attempt has stored an effect, or sent a child."""

    place: str
    is_required: bool = False
    """No new effect or child may start before the handler has called it. With a ``task``, that applies only there."""
    task: str | None = None
    called_ms: int | None = None
    """The time of its call, since the start of its attempt."""


class Skip(NamedTuple):
    """A step is inside a function that is not called again."""

    place: str


class End(NamedTuple):
    """The handler has returned or raised."""

    causes: Sequence[int] | None = None
    """Set if it has raised: the calls whose errors are among the causes."""
    may_be_timeout: bool = False
    cleanup_from: int | None = None
    """The calls from this one on were made while a timeout was already unwinding the handler, as in ``finally``."""


class Hold(NamedTuple):
    """The handler calls ``hold``. With ``is_started``, the block can't wait for its ``start``."""

    id: int
    parent: int | None = None
    is_started: bool = False
    is_commit: bool = False
    """The block is a commit of output."""


class Take(NamedTuple):
    """A ``receive`` that has got its outcome needs the messages. No other outcome is delivered until its ``Finish``."""

    id: int
    parent: int | None = None


class Activity(NamedTuple):
    """A handler without a framework calls ``emit`` or ``hold``, so its timer may have overtaken the open calls."""

    lane: str
    batch: int


class Finish(NamedTuple):
    """The work of a ``start`` is over: a block, a take, the storing of a wait, or a function with its ``outcome``."""

    id: int
    outcome: Outcome | None = None
    causes: Sequence[int] = ()


class Cancel(NamedTuple):
    id: int
    is_loser: bool = False
    """``race`` has closed the wait."""


class Repeat(NamedTuple):
    """A replayed error can't be rebuilt, and its function may be called again. Or the replay must be slower.

    Or the handler has returned without the messages that this call has taken.
    """

    id: int


class Leave(NamedTuple):
    """The worker stops, or has too many staying handlers."""

    delay_ms: float | None = None


PlainEvent = Literal["settled", "awake", "timer", "displaced", "output", "fail", "deadline"]
"""
- ``settled``, ``awake``, ``timer``: the responses to ``settle``, ``wake`` and ``Timer``.
- ``displaced``: the handler has got the only slot of its worker back, and another one has had it since this one began.
- ``output``: the handler has emitted output.
- ``fail``: the run must fail, even if the handler catches the error.
- ``deadline``: the time for the running functions of an ending attempt is over.
"""
Event = CallEvent | Outcome | Step | Skip | End | Hold | Take | Activity | Finish | Cancel | Repeat | Leave | PlainEvent


class Close(NamedTuple):
    """The last action. Report the end, and then interrupt the handler. The attempt ends in one of these ways:

    - ``result``, ``failure``: with the handler's value or error; with the error of ``fail``.
    - ``suspension``: until a wait is over. With ``lost``, all waits may have lost races, so other work may be cut off.
    - ``handover``: with a replay, whether or not a wait is over.
    - ``divergence``: the handler has made the call ``actual``, or has returned, instead of a required call.
    - ``stuck``: the call ``actual`` has waited in vain for a recorded event.
    """

    as_: Literal["result", "failure", "suspension", "handover", "divergence", "stuck"]
    each_answer: bool | None = None
    lost: str | None = None
    delay_ms: float | None = None
    expected: str | None = None
    actual: str | None = None


class Start(NamedTuple):
    """Store the notes and errors so far. Then call the function or begin the block or the wait, and send ``Finish``."""

    id: int


class Deliver(NamedTuple):
    """Return or raise the outcome."""

    id: int
    place: str


class Abort(NamedTuple):
    """Cancel the function, or close the wait."""

    id: int


class TakeNote(NamedTuple):
    note: Note


class Keep(NamedTuple):
    """Store the error or the cancellation of a call of ``once``."""

    id: int
    is_tentative: bool


class Drop(NamedTuple):
    """Remove the error or the cancellation of a call of ``once``."""

    id: int


class Timer(NamedTuple):
    """Replaces the previous timer."""

    ms: float


PlainAction = Literal["settle", "publish", "rest", "wake"]
"""
- ``settle``: send ``settled`` when the handler has run as far as it can without I/O or timers.
- ``publish``: report the open questions.
- ``rest``: also report the run as idle, and free its slot. ``wake`` reverses that.
"""
Action = Start | Deliver | Abort | TakeNote | Keep | Drop | Timer | Close | PlainAction
Act = Callable[[Action], None]
