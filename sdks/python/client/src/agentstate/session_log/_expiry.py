"""Keeps every object of a session alive for at least as long as its main head. See sdks/session-log/FORMAT.md."""

from __future__ import annotations

import uuid
from collections.abc import Sequence
from typing import Any

from ..errors import PayloadTooLargeError
from ..models import StoredObject
from ._objects import Objects, Operation, time_of, unchanged

EXPIRING_FORMAT = 2
_MIN_PERIOD_SECONDS = 2
# The time that a writer has to remove the expiry of a session.
_REMOVAL_SECONDS = 3_600
# The server accepts 100 years, and objects live longer than their session.
_MAX_MINUTES = 50 * 365 * 24 * 60
# A batch also has two checks.
_PATCHES_PER_BATCH = 125


class Expiry:
    """The times to live of a writer, in seconds. They are ``None`` if its sessions don't expire."""

    def __init__(self, minutes: float | None) -> None:
        if minutes is not None and (isinstance(minutes, bool) or not 0 < minutes <= _MAX_MINUTES):
            raise ValueError(f"ttl_minutes must be above 0 and at most 50 years, but is {minutes!r}")
        self.head = None if minutes is None else max(1, round(minutes * 60))
        self._period = max(self.head // 2, _MIN_PERIOD_SECONDS) if self.head else _REMOVAL_SECONDS
        self.objects = self.head and self.head + self._period

    def marker(self, id: str) -> dict[str, Any]:
        """Returns the put that starts a period. Commits may extend the life of the head until this object expires."""
        body = {"ttl_seconds": self.head, "period": str(uuid.uuid4())}
        return {"op": "put", "id": id, "type": "session.renewal", "body": body, "ttl_seconds": self._period}

    def allows_commit(self, head: StoredObject, marker: StoredObject | None) -> bool:
        """Whether all objects of the session would outlive this main head after a commit."""
        if self.head is None:
            return head.ttl_seconds is None
        return marker is not None and marker.body == {"ttl_seconds": self.head, "period": head.body.get("period")}


def expiring(put: Operation, seconds: int | None) -> Operation:
    return {**put, "ttl_seconds": seconds} if seconds else put


class Renewal:
    """Gives the objects of a session a new time to live, or removes it."""

    def __init__(self, objects: Objects, expiry: Expiry, prefix: str, head: StoredObject) -> None:
        """``prefix`` covers all logs of the session, and ``head`` is that of its main log."""
        self._objects = objects
        self._expiry = expiry
        self._prefix = prefix
        self._head = head

    async def advance(self, marker_id: str, marker: StoredObject | None) -> None:
        """Takes the next step. The caller reads the head and the marker again, until they allow a commit."""
        expiry, head = self._expiry, unchanged(self._head.id, self._head)
        if marker is None or marker.body["ttl_seconds"] != expiry.head:
            put = {**expiry.marker(marker_id), **unchanged(marker_id, marker)}
            await self._objects.batch({"op": "check", **head}, put)
            return
        check, period = {"op": "check", **unchanged(marker_id, marker)}, None
        if not self._outlives_objects(marker):
            patches = await self._patches(marker)
            for start in range(0, len(patches), _PATCHES_PER_BATCH):
                await self._apply([check, {"op": "check", **head}], patches[start : start + _PATCHES_PER_BATCH])
            period, check = (marker.body["period"], check) if expiry.head else (None, {**check, "op": "delete"})
        patch = {"ttl_seconds": expiry.head, "body": {"format": EXPIRING_FORMAT, "period": period}}
        await self._objects.batch(check, {"op": "patch", **head, "patch": patch})

    def _outlives_objects(self, marker: StoredObject) -> bool:
        """Whether the life of the head must be shortened first."""
        ttl, end = self._expiry.objects, self._head.expires_at
        return ttl is not None and (end is None or (time_of(end) - time_of(marker.ts)).total_seconds() > ttl)

    async def _patches(self, marker: StoredObject) -> list[Operation]:
        ttl, main = self._expiry.objects, self._head.body["generation"]
        patches: list[Operation] = []
        live: tuple[str, ...] = ()
        # In the order of ids, a head precedes the objects of its log.
        for one in await self._objects.query({"prefix": self._prefix, "fields": ["generation", "main"]}):
            patch: dict[str, Any] = {"ttl_seconds": ttl}
            if not one.id.startswith(live):
                is_head = one.id.endswith("/head") and isinstance(one.body, dict) and "generation" in one.body
                if not is_head or one.body.get("main", main) != main:
                    continue
                live = (f"{one.id.removesuffix('head')}log/{one.body['generation']}/",)
                patch["body"] = {"format": EXPIRING_FORMAT, "main": main}
            is_renewed = one.ttl_seconds == ttl and (ttl is None or one.commit_seq > marker.commit_seq)
            if one.id != self._head.id and not is_renewed:
                patches.append({"op": "patch", **unchanged(one.id, one), "patch": patch})
        return patches

    async def _apply(self, checks: Sequence[Operation], patches: Sequence[Operation]) -> None:
        try:
            await self._objects.batch(*checks, *patches)
        except PayloadTooLargeError:
            if not (half := len(patches) // 2):
                raise
            await self._apply(checks, patches[:half])
            await self._apply(checks, patches[half:])
