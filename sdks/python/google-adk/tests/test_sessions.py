"""Goal: no state is lost with many workers, large values, expiry and copies. Method: compare with ADK's database."""

import asyncio
import math
from datetime import date

import httpx2
import pytest
from agentstate import AsyncClient, Client, PayloadTooLargeError
from agentstate.session_log import list_sessions, search_sessions
from agentstate_google_adk import AgentStateSessionService, copy_sessions
from google.adk.errors import StaleSessionError
from google.adk.errors.already_exists_error import AlreadyExistsError
from google.adk.errors.session_not_found_error import SessionNotFoundError
from google.adk.events import Event, EventActions
from google.adk.sessions import BufferedSessionService, InMemorySessionService, Session
from google.adk.sessions.base_session_service import GetSessionConfig
from google.genai.types import Content, Part
from sqlalchemy.event import listen
from sqlalchemy.util import await_only

USER = {"app_name": "shop", "user_id": "ada"}
KEY = {**USER, "session_id": "s"}
LARGE = '😀"€' * 300_000


def compaction(end):
    summary = {"start_timestamp": 0, "end_timestamp": end, "compacted_content": Content(parts=[Part(text="summary")])}
    return Event(actions=EventActions(compaction=summary))


def rewind():
    return Event(actions=EventActions(rewind_before_invocation_id="first"))


async def load_twice(service):
    return await service.create_session(**KEY), await service.get_session(**KEY)


async def test_workers_append_to_one_session_where_the_database_refuses(ours, database):
    async def work(service, session, worker):
        for step in range(5):
            state = {f"{scope}{worker}": step for scope in ("", "user:", "app:")}
            await service.append_event(session, Event(author=f"w{worker}", state=state))

    async def run(open_service):
        await open_service().create_session(**KEY)
        workers = [(service, await service.get_session(**KEY)) for service in (open_service() for _ in range(6))]
        await work(*workers[0], 0)
        others = (work(*workers[worker], worker) for worker in range(1, 6))
        return await asyncio.gather(*others, return_exceptions=True), await open_service().get_session(**KEY)

    results, session = await run(ours)
    assert results == [None] * 5
    assert session.state == {f"{scope}{worker}": 4 for scope in ("", "user:", "app:") for worker in range(6)}
    for worker in range(6):
        own = [event.actions.state_delta[str(worker)] for event in session.events if event.author == f"w{worker}"]
        assert own == [0, 1, 2, 3, 4]

    results, session = await run(database)
    assert [type(result) for result in results] == [StaleSessionError] * 5
    assert len(session.events) == 5


async def test_no_increment_is_lost(ours):
    await ours().create_session(**KEY, state={"count": 0})

    async def increment(service):
        while True:
            session = await service.get_session(**KEY)
            # This append skips the increments of others, which must still count as conflicts afterwards.
            await service.append_event(session, Event(message="counting"))
            try:
                return await service.append_event(session, Event(state={"count": session.state["count"] + 1}))
            except StaleSessionError as error:
                assert "the state key 'count'" in str(error)

    await asyncio.gather(*(increment(ours()) for _ in range(6)))
    assert (await ours().get_session(**KEY)).state == {"count": 6}


async def test_sessions_change_shared_state_at_the_same_time(ours):
    states = [{f"app:{n}": n, f"user:{n}": n} for n in range(12)]
    await asyncio.gather(*(ours().create_session(**USER, state=state) for state in states))
    assert len((await ours().create_session(**USER)).state) == 24


async def test_one_worker_creates_a_session(ours):
    calls = (ours().create_session(**KEY, state={f"user:{n}": n}) for n in range(5))
    results = await asyncio.gather(*calls, return_exceptions=True)
    assert sum(isinstance(result, AlreadyExistsError) for result in results) == 4
    assert len(await ours().get_user_state(**USER)) == 1


async def test_events_and_all_state_change_in_one_commit(ours, client, namespace):
    service = ours()
    session = await service.create_session(**KEY, state={"user:n": 0})
    await service.append_events(session, [Event(state={"n": 1, "user:n": 1}), Event(state={"app:n": 1})])
    stored = await client.list(namespace).all()
    assert len(stored) == 4
    assert {(one.commit_seq, one.by) for one in stored} == {(stored[0].commit_seq, "google-adk")}


@pytest.mark.parametrize("ttl_minutes", [None, 60])
async def test_a_read_sees_one_moment_where_the_database_mixes_several(ours, database, namespace, ttl_minutes):
    async def counter(service):
        session = await service.create_session(**KEY)

        async def count(*_):
            await service.append_event(
                session, Event(state=dict.fromkeys(["n", "user:n", "app:n"], len(session.events) + 1))
            )

        await count()
        return count

    def counts(session):
        return {len(session.events), *session.state.values()}

    count = await counter(ours(ttl_minutes=ttl_minutes))
    async with httpx2.AsyncClient(event_hooks={"request": [count]}, trust_env=False) as http:
        reader = AgentStateSessionService(AsyncClient(http=http), namespace=namespace, ttl_minutes=ttl_minutes)
        assert len(counts(await reader.get_session(**KEY))) == 1

    count, reader = await counter(database()), database()
    await reader.prepare_tables()
    listen(reader.db_engine.sync_engine, "before_cursor_execute", lambda *_: await_only(count()))
    assert len(counts(await reader.get_session(**KEY))) > 1


@pytest.mark.parametrize(
    ("first", "second"),
    [
        (Event(state={"user:a": 1}), Event(state={"user:a": 1})),
        (Event(), compaction(end=2e9)),
        (Event(), rewind()),
        (rewind(), Event()),
        (compaction(end=10), Event(timestamp=10)),
    ],
)
async def test_an_append_that_could_lose_work_is_refused(ours, first, second):
    service = ours()
    one, other = await load_twice(service)
    await service.append_event(one, first)
    with pytest.raises(StaleSessionError):
        await service.append_events(other, [Event(state={"app:b": 1}), second])
    stored = await service.get_session(**KEY)
    assert (stored.events, other.events, stored.state) == ([first], [], one.state)
    await service.append_event(stored, second)


async def test_a_conflict_is_detected_after_further_appends(ours):
    one, other = await load_twice(ours())
    for key in "ab":
        await ours().append_event(one, Event(state={key: 1}))
        await ours().append_event(other, Event())
    with pytest.raises(StaleSessionError, match="the state key 'a'"):
        await ours().append_event(other, Event(state={"a": 2}))


async def test_a_run_continues_after_the_compaction_of_older_events(ours):
    one, other = await load_twice(ours())
    await ours().append_event(one, compaction(end=10))
    await ours().append_event(other, Event(timestamp=11))


async def test_stale_and_deleted_sessions_raise_the_errors_of_the_database(ours, database):
    for service in (ours(reject_stale=True), database()):
        one, other = await load_twice(service)
        await service.append_event(one, Event())
        with pytest.raises(StaleSessionError):
            await service.append_event(other, Event())
        await service.delete_session(**KEY)
        with pytest.raises(SessionNotFoundError):
            await service.append_event(one, Event())
        await service.create_session(**KEY)
        with pytest.raises(StaleSessionError):
            await service.append_event(other, Event())


async def test_a_session_that_was_sent_as_json_is_checked_by_its_events(ours):
    service = ours()
    session = await service.create_session(**KEY)
    for state in ({"a": 1}, {"b": 1}):
        await service.append_event(session, Event(state=state))
    recent = await service.get_session(**KEY, config=GetSessionConfig(num_recent_events=1))
    await service.append_event(session, Event(state={"c": 1}))
    received = Session.model_validate_json(recent.model_dump_json())
    await service.append_event(received, Event(state={"a": 2, "b": 2}))
    with pytest.raises(StaleSessionError):
        await service.append_event(received, Event(state={"c": 2}))


async def test_a_repeated_append_is_stored_once(ours):
    service = ours()
    session, unaware = await load_twice(service)
    event = Event(state={"a": 1})
    for one in (session, session, unaware):
        await service.append_event(one, event)
    assert (await service.get_session(**KEY)).events == session.events == unaware.events == [event]


async def test_parallel_branches_share_a_session_object(namespace):
    with Client() as client:
        service = AgentStateSessionService(client, namespace=namespace, reject_stale=True)
        session = await service.create_session(**KEY)
        await asyncio.gather(*(service.append_event(session, Event(state={"n": n})) for n in range(10)))
        assert await service.get_session(**KEY) == session
        assert session.state == {"n": 9}


@pytest.mark.filterwarnings("ignore:.*EXPERIMENTAL")
async def test_buffered_writes(ours):
    service = BufferedSessionService(ours(reject_stale=True))
    session = await service.create_session(**KEY)
    for n in range(6):
        await service.append_event(session, Event(state={"n": n}))
        if n % 2:
            await service.flush()
    assert (await ours().get_session(**KEY)).events == session.events


async def test_large_events_and_state(ours, client, namespace):
    service = ours()
    session = await service.create_session(**KEY, state={"first": LARGE, "small": 1})
    assert (await service.get_session(**KEY)).events == []
    image = Part.from_bytes(data=bytes(range(256)) * 8_000, mime_type="image/png")
    await service.append_event(session, Event(content=Content(parts=[image]), state={"second": LARGE}))
    await service.append_event(session, Event(state={"small": 2, "user:note": "x" * 500_000}))
    assert await service.get_session(**KEY) == session
    assert (await service.list_sessions(**USER)).sessions[0].state == session.state
    await service.delete_session(**KEY)
    assert [one.id for one in await client.list(namespace).all()] == ["state/shop/user/ada"]


async def test_too_much_shared_state_changes_nothing(ours):
    service = ours()
    session = await service.create_session(**KEY, state={"user:a": "x" * 600_000})
    for value in ("x" * 600_000, LARGE):
        with pytest.raises(PayloadTooLargeError):
            await service.append_event(session, Event(state={"n": 1, "user:b": value}))
    assert await service.get_session(**KEY) == session
    await service.append_event(session, Event(state={"user:a": None}))


@pytest.mark.parametrize("scope", ["", "user:", "app:"])
async def test_values_are_converted_as_in_the_database(ours, database, scope):
    exact = [2**100 + 1, 1.0, 5e-324, math.inf, math.nan, "\ud83d"]
    for value in (exact, date(2026, 1, 2), b"text", b"\xff", {1}, {2: (3,)}, print):
        found = []
        for service in (ours(), database()):
            session = await service.create_session(**USER)
            await service.append_event(session, Event(state={f"{scope}a": value}))
            found.append(repr((await service.get_session(**USER, session_id=session.id)).state[f"{scope}a"]))
        assert found[0] == found[1]
        assert value is not exact or found[0] == repr(exact)


async def test_long_and_similar_ids_stay_distinct(ours):
    service, names = ours(), ["a", " a", "A", "x" * 120, "x" * 121, "😀" * 2_048, "\0"]
    for name in names:
        await service.create_session(app_name=name, user_id=name, session_id=name, state={"large": LARGE[:150_000]})
    for name in names:
        [session] = (await service.list_sessions(app_name=name)).sessions
        assert (session.app_name, session.user_id, session.id) == (name, name, name)
    with pytest.raises(ValueError, match="exceeds 2048 characters"):
        await service.create_session(**USER, session_id="x" * 2_049)


async def test_a_session_expires_as_a_whole_and_shared_state_stays(ours, client, namespace):
    session = await ours().create_session(**KEY, state={"large": LARGE[:150_000]})
    await ours().append_event(session, Event(state={"old": 1}))
    service = ours(ttl_minutes=2 / 60)
    await service.append_event(session, Event(state={"user:a": 1}))
    async with asyncio.timeout(30):
        while await client.count(namespace) > 1:
            assert await service.get_session(**KEY) in (session, None)
            await asyncio.sleep(0.1)
    assert (await service.list_sessions(**USER)).sessions == []
    with pytest.raises(SessionNotFoundError):
        await service.append_event(session, Event())
    assert (await service.create_session(**KEY)).state == {"user:a": 1}


async def test_lists_show_the_status_and_searches_find_messages(ours, client, namespace):
    service = ours()
    session = await service.create_session(**KEY)
    for event, status in [
        (Event(author="agent", message="May I refund it?", long_running_tool_ids={"1"}), "waiting"),
        (Event(author="agent"), "waiting"),
        (Event(author="user", message="Yes"), "idle"),
        (Event(author="agent", error_code="SAFETY"), "failed"),
    ]:
        await service.append_event(session, event)
        assert [one.status for one in await list_sessions(client, namespace)] == [status]
    [(found, _)] = await search_sessions(client, namespace, "refund")
    assert (found.session_id, found.owner, found.last_message) == ("s", "ada", ("user", "Yes"))


async def contents(service):
    listed = (await service.list_sessions(app_name="shop")).sessions
    loaded = [await service.get_session(app_name="shop", user_id=one.user_id, session_id=one.id) for one in listed]
    return {(one.user_id, one.id): (one.state, [event for event in one.events if event.content]) for one in loaded}


async def test_copy_from_the_database_and_back(ours, database):
    source = database()
    first = await source.create_session(**KEY, state={"initial": 2**70, "app:initial": 1.0})
    second = await source.create_session(**USER)
    await source.create_session(app_name="shop", user_id="bob", state={"user:name": "Bob"})
    await source.create_session(app_name="other", user_id="ada")
    # A replay in the order of timestamps would give other values.
    for session, n, time in [(first, 1, 30), (second, 2, 40), (first, 3, 20)]:
        await source.append_event(session, Event(message="hi", state={"n": n, "user:n": n}, timestamp=time))
    assert await copy_sessions(source, ours(), app_name="shop", user_id="ada") == 2
    await source.append_event(first, Event(message="later", state={"m": 1}))
    assert await copy_sessions(source, ours(), app_name="shop") == 3
    assert await contents(ours()) == await contents(source)
    assert (await ours().list_sessions(app_name="other")).sessions == []

    await ours().append_event(await ours().get_session(**KEY), Event(message="new", state={"app:n": 4}))
    with pytest.raises(ValueError, match="has other events"):
        await copy_sessions(source, ours(), app_name="shop")
    for target in (source, InMemorySessionService()):
        assert await copy_sessions(ours(), target, app_name="shop") == 3
        assert await contents(target) == await contents(ours())


async def test_a_deletion_ends_the_runs_of_a_session_and_an_erasure_removes_them(ours, client, namespace):
    runs = client.runs(namespace)
    run = await runs.send("s", "secret")
    await ours().delete_session(**KEY)
    assert (await runs.get(run.id)).status == "stopped"
    await ours().erase_session(**KEY)
    assert await runs.list() == []
