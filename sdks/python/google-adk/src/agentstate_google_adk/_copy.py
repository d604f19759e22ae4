"""Copies sessions between two session services."""

import json
import uuid

from google.adk.events import Event, EventActions
from google.adk.sessions import BaseSessionService, Session

from ._encoding import Json, encode_event, encode_state, is_shared, session_part

_CORRECTION_PREFIX = "copied-state-"


async def copy_sessions(
    source: BaseSessionService, target: BaseSessionService, *, app_name: str, user_id: str | None = None
) -> int:
    """Copies the sessions of an app or of one user, with app and user state, and returns their verified number.

    A second call adds the events that are missing. Raises ``ValueError`` if a session of the target has other events.
    """
    copied = 0
    for listed in (await source.list_sessions(app_name=app_name, user_id=user_id)).sessions:
        if original := await _reload(source, listed):
            await _copy(original, target)
            copied += 1
    return copied


async def _copy(original: Session, target: BaseSessionService) -> None:
    app_name, user_id, state = original.app_name, original.user_id, encode_state(original.state)
    copy = await _reload(target, original) or await target.create_session(
        app_name=app_name, user_id=user_id, session_id=original.id, state=session_part(state)
    )
    events = _events_of(original)
    if not _events_of(copy).items() <= events.items():
        raise ValueError(f"session {original.id!r} of user {user_id!r} has other events in the target; delete it there")
    present = {event.id for event in copy.events}
    await target.append_events(copy, [event for event in original.events if event.id not in present])

    # A database returns events by their timestamps. If that is not the order of appends, a replay differs.
    changed = _differences(state, copy.state)
    if own := session_part(changed):
        correction = Event(
            id=f"{_CORRECTION_PREFIX}{uuid.uuid4()}", author="user", actions=EventActions(state_delta=own)
        )
        correction.timestamp = original.last_update_time
        await target.append_event(copy, correction)
    if shared := {key: value for key, value in changed.items() if is_shared(key)}:
        # Only a new session can set app and user state without an event.
        carrier = await target.create_session(app_name=app_name, user_id=user_id, state=shared)
        await target.delete_session(app_name=app_name, user_id=user_id, session_id=carrier.id)

    stored = await _reload(target, original)
    if stored is None or _events_of(stored) != events or _differences(state, stored.state):
        raise ValueError(f"session {original.id!r} of user {user_id!r} differs in the target; delete it there")


async def _reload(service: BaseSessionService, session: Session) -> Session | None:
    return await service.get_session(app_name=session.app_name, user_id=session.user_id, session_id=session.id)


def _events_of(session: Session) -> dict[str, str]:
    events = [event for event in session.events if not event.id.startswith(_CORRECTION_PREFIX)]
    return {event.id: _comparable(encode_event(event)) for event in events}


def _differences(wanted: Json, state: Json) -> Json:
    found = {key: _comparable(value) for key, value in encode_state(state).items()}
    return {key: value for key, value in wanted.items() if found.get(key) != _comparable(value)}


def _comparable(value: object) -> str:
    """As text, NaN equals NaN, and 1 differs from True."""
    return json.dumps(value, sort_keys=True)
