"""The session service. See FORMAT.md."""

import json
from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any

from agentstate import AsyncClient, Client, Erasure, StoredObject
from agentstate.adapters import ScopedStore
from agentstate.session_log import (
    Message,
    ScopedLogs,
    SessionLog,
    SessionStatus,
    json_text,
    segment,
)
from google.adk.errors.already_exists_error import AlreadyExistsError
from google.adk.errors.session_not_found_error import SessionNotFoundError
from google.adk.events import Event
from google.adk.platform.time import get_time
from google.adk.platform.uuid import new_uuid
from google.adk.sessions import BaseSessionService, Session, State
from google.adk.sessions.base_session_service import GetSessionConfig, ListSessionsResponse

from ._encoding import Json, delta_of, encode_event, encode_state, session_part, visible_text
from ._revision import Revision, stale

# Every append rewrites the head. A larger state is rebuilt from the events instead.
_HEAD_STATE_CHARACTERS = 16_384
_NAME_CHARACTERS = 2_048


class AgentStateSessionService(ScopedStore, BaseSessionService):
    """Stores sessions with their events and state. Pass it to a ``Runner`` as ``session_service``."""

    def __init__(
        self,
        client: Client | AsyncClient | str,
        *,
        namespace: str = "google-adk",
        ttl_minutes: float | None = None,
        reject_stale: bool = False,
        shared: bool = False,
    ) -> None:
        """``client`` can be a URL. A ``Client`` sends its requests from threads.

        - ``ttl_minutes``: a session expires as a whole after this time without a write. App and user state stay.
        - ``reject_stale``: raises ``StaleSessionError`` after any append of another worker, as ADK's database service
          does. By default, it is only raised if that worker's changes could be lost.

        With a pattern as ``namespace``, such as ``t/*``, use the result of ``for_run``. In a pool, a fixed namespace
        other than the run's fails the run, unless ``shared`` lets all tenants use it.
        """
        client = Client(client) if isinstance(client, str) else client
        self._tenants: ScopedLogs = ScopedLogs(
            client, namespace, framework="google-adk", ttl_minutes=ttl_minutes, shared=shared
        )
        self._reject_stale = reject_stale

    async def create_session(
        self, *, app_name: str, user_id: str, state: Json | None = None, session_id: str | None = None
    ) -> Session:
        """Creates a session, and changes app and user state in the same commit. Raises ``AlreadyExistsError``."""
        session = Session(app_name=app_name, user_id=user_id, id=session_id or new_uuid(), last_update_time=get_time())
        if max(map(len, (app_name, user_id, session.id))) > _NAME_CHARACTERS:
            raise ValueError(f"an app name, user id or session id exceeds {_NAME_CHARACTERS} characters; shorten it")
        initial = encode_state(state or {})
        own = session_part(initial)

        async def create(log: SessionLog) -> Revision:
            if _exists(log.fields):
                raise AlreadyExistsError(f"Session with id {session.id} already exists.")
            is_large = len(json_text(own)) > _HEAD_STATE_CHARACTERS
            return await self._commit(log, session, [{"actions": {"state_delta": own}}] if is_large else [], initial)

        async with self._tenants.order.lock(prefix := _prefix(app_name, user_id, session.id)):
            revision = await self._tenants.logs.transact(prefix, create)
        session.state = own | _shared_state(await self._tenants.objects.get(_shared_ids(app_name, user_id)))
        return revision.attach(session)

    async def get_session(
        self, *, app_name: str, user_id: str, session_id: str, config: GetSessionConfig | None = None
    ) -> Session | None:
        """Returns the events in the order of their appends. Events and all state are those of one moment."""
        ids = [f"{_prefix(app_name, user_id, session_id)}head", *_shared_ids(app_name, user_id)]
        while True:
            head, *shared = await self._tenants.objects.get(ids)
            if head is None or not _exists(head.body):
                return None
            if session := await self._load(head, shared, config or GetSessionConfig()):
                return session

    async def list_sessions(self, *, app_name: str, user_id: str | None = None) -> ListSessionsResponse:
        """Returns sessions with their state and without events, the most recently updated last."""
        tags = _tags(app_name, user_id or "")
        tag = "app" if user_id is None else "user"
        heads = await self._tenants.objects.tagged({tag: tags[tag]})
        ids = [_shared_ids(app_name, json.loads(head.body["ids"])[1]) for head in heads]
        distinct = list({id for pair in ids for id in pair})
        shared = dict(zip(distinct, await self._tenants.objects.get(distinct), strict=True))
        config = GetSessionConfig(num_recent_events=0)
        loaded = [
            await self._load(head, [shared[id] for id in pair], config) for head, pair in zip(heads, ids, strict=True)
        ]
        sessions = sorted(filter(None, loaded), key=lambda one: (one.last_update_time, one.user_id, one.id))
        return ListSessionsResponse(sessions=sessions)

    async def delete_session(self, *, app_name: str, user_id: str, session_id: str) -> None:
        """Deletes a session, if it exists, and ends the runs whose thread is its id. App and user state stay."""
        await self._delete(_prefix(app_name, user_id, session_id), session_id)

    async def _delete(self, prefix: str, session_id: str) -> str | None:
        """Returns the thread whose runs it has ended."""
        async with self._tenants.order.lock(prefix):
            runs_of = await self._tenants.objects.end_runs(session_id)
            await self._tenants.logs.delete(prefix)
            return runs_of

    async def erase_session(self, *, app_name: str, user_id: str, session_id: str, wait: bool = False) -> Erasure:
        """Like ``delete_session``, and also erases the history and the runs from the files of every node.

        With ``wait``, it waits for the receipt, which needs every node to be up.
        """
        prefix = _prefix(app_name, user_id, session_id)
        return await self._tenants.logs.erase(prefix, wait=wait, runs_of=await self._delete(prefix, session_id))

    async def get_user_state(self, *, app_name: str, user_id: str) -> Json:
        """Returns the state of a user, without the prefix ``user:``."""
        state = _shared_state(await self._tenants.objects.get(_shared_ids(app_name, user_id)[1:]))
        return {key.removeprefix(State.USER_PREFIX): value for key, value in state.items()}

    async def append_event(self, session: Session, event: Event) -> Event:
        """Stores an event and its changes of session, user and app state in one commit.

        Other workers can append at the same time. Raises ``StaleSessionError`` if their changes could be lost.
        """
        await self._append(session, [event])
        return event

    async def append_events(self, session: Session, events: list[Event]) -> list[Event]:
        """Like ``append_event``, with one commit for all events."""
        await self._append(session, events)
        return list(events)

    async def _append(self, session: Session, events: list[Event]) -> None:
        # Equal events are stored once, so that a caller can repeat an append whose outcome is unknown.
        by_text = {json_text(encode_event(event)): event for event in events if not event.partial}
        if not by_text:
            return
        prefix = _prefix(session.app_name, session.user_id, session.id)
        async with self._tenants.order.lock(prefix):
            known = {event.id for event in session.events}
            write = partial(self._write, session, by_text, any(event.id in known for event in by_text.values()))
            revision, written, session.last_update_time = await self._tenants.logs.transact(prefix, write)
            revision.attach(session)
            for text, event in by_text.items():
                if text in written or event.id not in known:
                    await super().append_event(session, event)

    async def _write(
        self, session: Session, by_text: dict[str, Event], is_repeated: bool, log: SessionLog
    ) -> tuple[Revision, dict[str, Event], float]:
        """Returns the new revision, the events that were not stored yet, and the time of the last event."""
        if not _exists(log.fields):
            raise SessionNotFoundError(f"Session {session.id} not found.")
        revision, later = await _events_since_load(session, log)
        stored = set(map(json_text, _events_in(await log.read()) if is_repeated else later))
        written = {text: event for text, event in by_text.items() if text not in stored}
        items = [json.loads(text) for text in written]
        missed = [item for item in later if json_text(item) not in by_text]
        revision = revision.missing(missed)
        if self._reject_stale and revision.missed_writes is not None:
            raise stale(session, "another worker has appended an event")
        revision.check(session, missed, items)
        if not items:
            return revision, written, log.fields["updated"]
        committed = await self._commit(log, session, items, delta_of(items), list(written.values()))
        return committed._replace(missed_writes=revision.missed_writes), written, items[-1]["timestamp"]

    async def _commit(
        self, log: SessionLog, session: Session, items: list[Json], delta: Json, events: Sequence[Event] = ()
    ) -> Revision:
        length = log.length + bool(items)
        state, state_length = log.fields.get("state", "{}"), log.fields.get("state_length", 0)
        if state_length == log.length:
            changed = json_text(json.loads(state) | session_part(delta))
            if len(changed) <= _HEAD_STATE_CHARACTERS:
                state, state_length = changed, length
        revision = Revision(log.generation, length)
        await log.commit(
            json_text(items) if items else None,
            name=session.id,
            owner=session.user_id,
            messages=[
                Message("user" if one.author == "user" else "assistant", visible_text(one.content)) for one in events
            ],
            status=_status_after(log.head, events),
            tags=_tags(session.app_name, session.user_id),
            fields={
                "ids": json_text([session.app_name, session.user_id, session.id]),
                "updated": events[-1].timestamp if events else session.last_update_time,
                "state": state,
                "state_length": state_length,
            },
            operations=await self._shared_writes(session, delta),
        )
        return revision

    async def _shared_writes(self, session: Session, delta: Json) -> list[Json]:
        """The server merges these patches, so sessions that change shared state don't conflict."""
        bodies = {
            id: body
            for id, scope in zip(
                _shared_ids(session.app_name, session.user_id), (State.APP_PREFIX, State.USER_PREFIX), strict=True
            )
            if (body := {key: json_text(value) for key, value in delta.items() if key.startswith(scope)})
        }
        return [
            {"op": "patch", "id": id, "patch": {"body": body}}
            if stored
            else {"op": "put", "id": id, "type": "google-adk.state", "body": body, "if_none_match": "*"}
            for (id, body), stored in zip(bodies.items(), await self._tenants.objects.get(list(bodies)), strict=True)
        ]

    async def _load(
        self, head: StoredObject, shared: Sequence[StoredObject | None], config: GetSessionConfig
    ) -> Session | None:
        """Returns the session as of this head, or ``None`` if it was deleted since."""
        fields, count, after = head.body, config.num_recent_events, config.after_timestamp
        length: int = fields["length"]
        # Each chunk has at least one event, except that of a large initial state.
        start = 0 if count is None or (count and after is not None) else max(length - count, 0)
        start = min(start, fields["state_length"])

        async def read(log: SessionLog) -> list[str] | None:
            return (await log.read(start))[: length - start] if log.generation == fields["generation"] else None

        chunks = (
            await self._tenants.logs.transact(head.id.removesuffix("head"), read, head=head) if start < length else []
        )
        if chunks is None:
            return None
        replayed = [item for chunk in chunks[fields["state_length"] - start :] for item in json.loads(chunk)]
        events = [item for item in _events_in(chunks) if after is None or item["timestamp"] >= after]
        app_name, user_id, session_id = json.loads(fields["ids"])
        session = Session(
            app_name=app_name,
            user_id=user_id,
            id=session_id,
            state=json.loads(fields["state"]) | session_part(delta_of(replayed)) | _shared_state(shared),
            events=[
                Event.model_validate(item) for item in events[0 if count is None else max(len(events) - count, 0) :]
            ],
            last_update_time=fields["updated"],
        )
        return Revision(fields["generation"], length).attach(session)


async def _events_since_load(session: Session, log: SessionLog) -> tuple[Revision, list[Json]]:
    """Returns the stored events that were not yet compared with a session object."""
    if revision := Revision.of(session):
        if revision.generation != log.generation or revision.length > log.length:
            raise stale(session, "it was deleted and created again")
        return revision._replace(length=log.length), _events_in(await log.read(revision.length))
    events, known = _events_in(await log.read()), {event.id for event in session.events}
    if not known and session.last_update_time >= log.fields["updated"]:
        return Revision(log.generation, log.length), []
    # The object can have been loaded with only its recent events.
    first = next((index for index, event in enumerate(events) if event["id"] in known), 0)
    return Revision(log.generation, log.length), [event for event in events[first:] if event["id"] not in known]


def _events_in(chunks: list[str]) -> list[Json]:
    return [item for chunk in chunks for item in json.loads(chunk) if "id" in item]


def _exists(fields: Mapping[str, Any]) -> bool:
    """A log gets an empty head while a large initial state is uploaded."""
    return "ids" in fields


def _status_after(head: StoredObject | None, events: Sequence[Event]) -> SessionStatus:
    is_waiting = head is not None and head.tags.get("status") == "waiting"
    for event in events:
        is_continued = (event.author == "user" and event.content) or event.actions.rewind_before_invocation_id
        is_waiting = bool(event.long_running_tool_ids) or (is_waiting and not is_continued)
    return "failed" if events and events[-1].error_code else "waiting" if is_waiting else "idle"


def _prefix(app_name: str, user_id: str, session_id: str) -> str:
    return f"session/{segment(app_name)}/{segment(user_id)}/{segment(session_id)}/"


def _tags(app_name: str, user_id: str) -> dict[str, str]:
    return {"app": segment(app_name), "user": f"{segment(app_name)}/{segment(user_id)}"}


def _shared_ids(app_name: str, user_id: str) -> list[str]:
    return [f"state/{segment(app_name)}/app", f"state/{segment(app_name)}/user/{segment(user_id)}"]


def _shared_state(objects: Sequence[StoredObject | None]) -> Json:
    return {key: json.loads(text) for stored in objects if stored for key, text in stored.body.items()}
