"""Decides which calls share a request, without I/O. Both clients share it.

A client's only call doesn't come here. Another call is sent at once while few requests of its namespace are under way.
Otherwise it joins a group, which is sent when one of them ends.

No thread or task runs in the background: the first caller of a group sends its request. If that caller is cancelled or
interrupted, the next one sends the same request again.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Mapping

from .._answers import Request
from .format import Outcome, Part, shared_request

# A few callers are faster with requests in parallel than with small groups that take turns.
_REQUESTS_BEFORE_GATHERING = 4
# A slow request or a distant node delays a group by at most this many seconds for each request under way.
_WAIT_PER_REQUEST = 0.001
_MAX_WAIT = 0.02
_MAX_CALLS = 256
_MAX_GROUP_BYTES = 256 * 1024
# A larger call gains nothing from sharing, and would delay the others.
_MAX_CALL_BYTES = 32 * 1024
# Seconds without shared requests after a node or gateway has refused one.
_PAUSE = 60.0


class Support:
    """Whether the server accepts shared requests."""

    def __init__(self) -> None:
        self.max_calls = 0
        self._paused_until = 0.0

    def learn(self, headers: Mapping[str, str]) -> None:
        """Records the announcement in a response."""
        if not self.max_calls and (announced := headers.get("x-agentstate-calls", "")).isdecimal():
            self.max_calls = min(int(announced[:9]), _MAX_CALLS)

    def pause(self) -> None:
        """Stops sharing for a while."""
        self._paused_until = time.monotonic() + _PAUSE

    def allows(self, request: Request) -> bool:
        """Whether a call may share a request."""
        return (
            self.max_calls > 1
            and len(request.content or b"") <= _MAX_CALL_BYTES
            and time.monotonic() >= self._paused_until
        )


class Member:
    """A call that can share a request."""

    part: Part
    wake: Callable[[], None]
    group: Group | None = None
    is_done = False
    outcome: Outcome = None
    may_repeat = False
    """Whether an error in ``outcome`` is subject to the retry rules, in a request of its own."""

    def __init__(self, request: Request) -> None:
        self.lane = request.path.split("/", 3)[2], request.op == "get"
        """The namespace as in a path, and whether the call reads. Reads never wait for writes."""


class Group:
    """The calls of one request."""

    def __init__(self, key: tuple[str | None, bool], wait: float) -> None:
        self.key = key
        self.size = 0
        self.members: list[Member] = []
        """The calls that still wait. The first one sends the request."""
        self.sent: list[Member] = []
        """The calls in the request."""
        self.request: Request | None = None
        self.due = time.monotonic() + wait

    def hurry(self) -> None:
        """Ends the wait for more calls."""
        if self.due and self.members:
            self.due = 0.0
            self.members[0].wake()


class _Lane:
    def __init__(self) -> None:
        self.senders: set[Member] = set()
        self.open_groups: dict[tuple[str | None, bool], Group] = {}


class Gathering:
    """The groups of one process or event loop."""

    def __init__(self) -> None:
        self._lanes: dict[tuple[str, bool], _Lane] = {}
        # A signal handler or a finalizer can make a call while its thread holds the lock.
        self._lock = threading.RLock()

    def start_alone(self, member: Member) -> bool:
        """Returns whether the call is sent at once. In any case, ``leave`` has to follow."""
        with self._lock:
            lane = self._lane(member)
            if lane.open_groups or len(lane.senders) >= _REQUESTS_BEFORE_GATHERING:
                return False
            lane.senders.add(member)
            return True

    def join(self, member: Member, token: str | None, max_calls: int) -> Group:
        """Adds a call to the open group for its token and consistency."""
        key = token, member.part.min_seq is None
        with self._lock:
            lane = self._lane(member)
            group = lane.open_groups.get(key)
            if group is None:
                # A request may have ended since `start_alone`.
                busy = len(lane.senders) if len(lane.senders) >= _REQUESTS_BEFORE_GATHERING else 0
                group = lane.open_groups[key] = Group(key, min(busy * _WAIT_PER_REQUEST, _MAX_WAIT))
            member.group = group
            group.members.append(member)
            group.size += len(member.part.head) + len(member.part.body)
            if len(group.members) >= max_calls or group.size >= _MAX_GROUP_BYTES:
                del lane.open_groups[key]
                group.hurry()
            return group

    def depart(self, member: Member, group: Group) -> Request | None:
        """Closes a group for its first member, and returns its request; ``None`` if no other call has joined."""
        with self._lock:
            lane = self._lane(member)
            lane.senders.add(member)
            if lane.open_groups.get(group.key) is group:
                del lane.open_groups[group.key]
            group.due = 0.0
            if group.request is None and len(group.members) > 1:
                group.sent = group.members.copy()
                group.request = shared_request(*member.lane, [one.part for one in group.sent])
            return group.request

    def finish(self, group: Group, outcomes: list[Outcome]) -> None:
        """Gives each call of a request its result."""
        with self._lock:
            for member, outcome in zip(group.sent, outcomes, strict=True):
                if not member.is_done:
                    member.outcome, member.is_done = outcome, True
                member.wake()

    def leave(self, member: Member) -> None:
        """Removes a call that has ended or was cancelled. If its group wasn't sent yet, it is sent without the call."""
        with self._lock:
            lane, group = self._lane(member), member.group
            if group is not None and member in group.members:
                was_first = group.members[0] is member
                group.members.remove(member)
                if was_first and group.members:
                    group.members[0].wake()
                if not group.members and lane.open_groups.get(group.key) is group:
                    del lane.open_groups[group.key]
            member.group = None
            if member in lane.senders:
                lane.senders.remove(member)
                for waiting in list(lane.open_groups.values()):
                    waiting.hurry()
            if not lane.senders and not lane.open_groups:
                self._lanes.pop(member.lane, None)

    def _lane(self, member: Member) -> _Lane:
        return self._lanes.get(member.lane) or self._lanes.setdefault(member.lane, _Lane())
