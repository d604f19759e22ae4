"""Goal: the session service behaves like ADK's own. Method: make the same random calls on each, and compare results."""

import itertools
import json
import os
import random

import pytest
from google.adk.errors.session_not_found_error import SessionNotFoundError
from google.adk.events import Event, EventActions
from google.adk.platform.time import reset_time_provider, set_time_provider
from google.adk.sessions import DatabaseSessionService, InMemorySessionService
from google.adk.sessions.base_session_service import GetSessionConfig
from google.genai.types import Content, Part

APPS = ["shop", "shop/a"]
USERS = ["a", "a/b", ""]
IDS = ["b", "b/head", "..", "Ünï 😀%2F~\n?"]
KEYS = [scope + key for scope in ("", "app:", "user:", "temp:") for key in ("a", "", "__proto__", "user:a/~0")]
VALUES = [None, 0, 1.0, True, -0.0, 2**70 + 1, 0.1 + 0.2, "", "\0😀", [], {"a": None}, {"b": [{}]}, "long" * 5_000]
PARTS = [
    Part(text="hello"),
    Part(text="hm", thought=True, thought_signature=b"\xff\x00"),
    Part.from_bytes(data=b"\x89PNG\xff", mime_type="image/png"),
    Part.from_function_call(name="f", args={"id": 2**64 + 1, "none": None}),
    Part.from_function_response(name="f", response={"ratio": 1.0}),
]
START = 1_700_000_000


@pytest.fixture(autouse=True)
def real_time_afterwards():
    yield
    reset_time_provider()


def random_calls(seed):
    """Yields functions of a service and of the session objects that its earlier calls have returned."""
    rng = random.Random(seed)

    def state():
        return {key: rng.choice(VALUES) for key in rng.sample(KEYS, rng.randrange(4))}

    def event(time):
        content = Content(role="model", parts=rng.sample(PARTS, 2)) if rng.random() < 0.8 else None
        actions, partial = EventActions(state_delta=state()), rng.choice([None, None, False, True])
        return Event(author="agent", content=content, actions=actions, partial=partial, timestamp=time)

    def call(time):
        owner = {"app_name": rng.choice(APPS), "user_id": rng.choice(USERS)}
        key = {**owner, "session_id": rng.choice(IDS)}
        count, age = rng.choice([None, None, 0, 1, 2, 50]), rng.randrange(5)
        events, initial, held = [event(time + part / 4) for part in range(rng.randrange(4))], state(), rng.random()
        set_time_provider(lambda: time)

        async def create(service, sessions):
            session = sessions[tuple(key.values())] = await service.create_session(**key, state=initial)
            return session

        async def append(service, sessions):
            if not sessions:
                return None
            session = list(sessions.values())[int(held**3 * len(sessions))]
            copies = [one.model_copy(deep=True) for one in events]
            if len(copies) == 1:
                return [await service.append_event(session, copies[0]), session]
            return [await service.append_events(session, copies), session]

        def get_held(service, sessions):
            if not sessions:
                return service.get_session(**key)
            one = list(sessions.values())[int(held**3 * len(sessions))]
            after = one.events[-age:][0].timestamp if age and one.events else None
            config = GetSessionConfig(num_recent_events=count, after_timestamp=after)
            return service.get_session(app_name=one.app_name, user_id=one.user_id, session_id=one.id, config=config)

        return rng.choice(
            [
                *[create] * 2,
                *[append] * 5,
                *[get_held] * 3,
                lambda service, _: service.get_session(**key),
                lambda service, _: service.list_sessions(**owner),
                lambda service, _: service.list_sessions(app_name=owner["app_name"]),
                lambda service, _: service.get_user_state(**owner),
                lambda service, _: service.delete_session(**key),
            ]
        )

    return map(call, itertools.count(START))


async def outcome(call, service, sessions):
    try:
        result = await call(service, sessions)
    except Exception as error:
        if isinstance(error, SessionNotFoundError):
            sessions.clear()
        return type(error).__name__
    # As text, 1 differs from 1.0 and from True.
    return json.dumps(result, sort_keys=True, default=lambda one: repr(one) if type(one) is bytes else one.model_dump())


@pytest.mark.parametrize("seed", range(int(os.environ.get("SEEDS", 1))))
async def test_random_calls(seed, ours):
    errors = set()
    async with DatabaseSessionService("sqlite+aiosqlite:///:memory:") as database:
        services = [(ours(), {}), (InMemorySessionService(), {}), (database, {})]
        for step, call in enumerate(itertools.islice(random_calls(seed), 300)):
            found, in_memory, in_database = [await outcome(call, *service) for service in services]
            assert found == in_memory == in_database, f"seed {seed}, step {step}"
            errors |= {found} if found.endswith("Error") else set()
    assert {"AlreadyExistsError"} <= errors <= {"AlreadyExistsError", "SessionNotFoundError"}
