"""Decides whether a session object may append events after other workers have appended theirs."""

import json
from typing import NamedTuple

from google.adk.errors import StaleSessionError
from google.adk.sessions import Session

from ._encoding import Json, delta_of

_MARKER_PREFIX = "agentstate:"
# The only private name of ADK that the adapter uses. Without it, a stale worker could overwrite another one's state.
if not hasattr(Session(id="id", app_name="app", user_id="user"), "_storage_update_marker"):
    raise ImportError("the sessions of this version of ADK have no _storage_update_marker; upgrade the adapter")


class Revision(NamedTuple):
    """The relation of a session object to the stored session."""

    generation: str
    length: int
    """The number of chunks that the object contains, or that were compared with it."""
    missed_writes: list[str] | None = None
    """The values that other workers have written since the object was loaded. ``None`` if it misses no event."""

    @staticmethod
    def of(session: Session) -> "Revision | None":
        """Returns ``None`` for an object that was built by hand, or by another service."""
        # ADK keeps this attribute when it copies or buffers a session.
        marker = session._storage_update_marker or ""
        return Revision(*json.loads(marker.removeprefix(_MARKER_PREFIX))) if marker.startswith(_MARKER_PREFIX) else None

    def attach(self, session: Session) -> Session:
        session._storage_update_marker = _MARKER_PREFIX + json.dumps(self)
        return session

    def missing(self, events: list[Json]) -> "Revision":
        return self._replace(missed_writes=[*_writes_of(events).union(self.missed_writes or ())]) if events else self

    def check(self, session: Session, missed: list[Json], events: list[Json]) -> None:
        """Raises if the events could overwrite or hide the work of another worker."""
        if self.missed_writes is None:
            return
        if both := _writes_of(events).intersection(self.missed_writes):
            raise stale(session, f"another worker has written {min(both)}")
        if any("rewind_before_invocation_id" in event["actions"] for event in missed):
            raise stale(session, "another worker has rewound it")
        if any(event["actions"].keys() & {"rewind_before_invocation_id", "compaction"} for event in events):
            raise stale(session, "it has events that this rewind or compaction would hide")
        summaries = [event["actions"]["compaction"] for event in missed if "compaction" in event["actions"]]
        if any(event["timestamp"] <= summary["end_timestamp"] for event in events for summary in summaries):
            raise stale(session, "another worker has compacted the time of this event")


def _writes_of(events: list[Json]) -> set[str]:
    """An approval is the result of a call. If two workers could store it, both would run the approved tool."""
    parts = [part for event in events for part in event.get("content", {}).get("parts", [])]
    calls = filter(None, (part.get("function_response", {}).get("id") for part in parts))
    return {f"the state key {key!r}" for key in delta_of(events)} | {f"the result of call {id!r}" for id in calls}


def stale(session: Session, reason: str) -> StaleSessionError:
    return StaleSessionError(f"session {session.id!r} is stale: {reason}; load it again with get_session")
