"""Goal: a search finds the memories of one user in one app, and no others. Method: compare with ADK's own service."""

import itertools
import os
import random

import httpx2
import pytest
from agentstate import AsyncClient, Client
from agentstate_google_adk import AgentStateMemoryService
from google.adk.events import Event, EventActions
from google.adk.memory import InMemoryMemoryService
from google.adk.memory.memory_entry import MemoryEntry
from google.adk.sessions import Session
from google.genai.types import Content, Part
from interference import busy_default_executor

USER = {"app_name": "shop", "user_id": "ada"}
WORDS = ["apple", "berlin", "cello", "dune", "éclair", "茶"]


@pytest.fixture
def memory(client, namespace):
    return AgentStateMemoryService(client, namespace=namespace, max_results=1_000)


async def texts(memory, query, owner=USER):
    return [one.content.parts[0].text for one in (await memory.search_memory(**owner, query=query)).memories]


def entry(text, **fields):
    return MemoryEntry(content=Content(parts=[Part(text=text)]), **fields)


@pytest.mark.parametrize("seed", range(int(os.environ.get("SEEDS", 1))))
async def test_random_calls(seed, memory):
    rng, reference, compared = random.Random(seed), InMemoryMemoryService(), 0
    sessions = [Session(app_name=a, user_id=u, id=s) for a, u, s in itertools.product("ab", ["u", "u/1"], ["s", "s/1"])]
    for step in range(150):
        session, action = rng.choice(sessions), rng.random()
        owner = {"app_name": session.app_name, "user_id": session.user_id}
        parts = [Part(text=rng.choice(WORDS)), Part(text=rng.choice(WORDS), thought=True)]
        event = Event(
            id=f"é/{step}", invocation_id=str(step), author="cello", content=Content(role="user", parts=parts)
        )
        earlier = rng.choice(session.events or [event])
        if action < 0.1:
            event = Event(actions=EventActions(rewind_before_invocation_id=earlier.invocation_id))
        session.events.append(event)
        query, found = " ".join(rng.sample(WORDS, 2)), []
        for service in (memory, reference):
            if action < 0.5:
                await service.add_session_to_memory(session)
            elif action < 0.8:
                await service.add_events_to_memory(**owner, session_id=session.id, events=[event])
            elif earlier.id in [one.id for one in (await service.search_memory(**owner, query=query)).memories]:
                await service.delete_memory(**owner, memory_id=earlier.id)
            found.append(sorted((await service.search_memory(**owner, query=query)).memories, key=lambda one: one.id))
        # ADK's service returns at most ten.
        if len(found[1]) < 10:
            assert found[0] == found[1], f"seed {seed}, step {step}"
            compared += len(found[1])
    assert compared > 100


@pytest.mark.parametrize("embed", [None, lambda texts: [[1, 0] for _ in texts]])
async def test_no_memory_reaches_another_user_or_app(client, namespace, embed):
    memory = AgentStateMemoryService(client, namespace=namespace, embed=embed)
    names = ["", "a", "A", "a ", "ab", "a/b", "a/", "~deleted", "*", "x" * 200, "x" * 201]
    owners = [{"app_name": app, "user_id": user} for app in ["", "a", "a/b"] for user in names]
    for n, owner in enumerate(owners):
        await memory.add_memory(**owner, memories=[entry(f"secret {n}", id="same")])
    await memory.delete_memory(**owners[0], memory_id="same")
    for n, owner in enumerate(owners):
        assert await texts(memory, "secret", owner) == ([f"secret {n}"] if n else [])
    with pytest.raises(TypeError):
        await memory.search_memory(app_name="a", user_id=None, query="secret")


async def test_only_the_text_matches_and_metadata_is_kept(memory):
    stored = entry("Ada has allergies", id="fact", author="nurse", custom_metadata={"id": 2**70, "ratio": 1.0})
    await memory.add_memory(**USER, memories=[stored], custom_metadata={"source": "clinic"})
    stored.custom_metadata = {"source": "clinic", **stored.custom_metadata}
    assert repr((await memory.search_memory(**USER, query="any allergy?")).memories) == repr([stored])
    for query in ("nurse", "clinic", "fact", "all", "", " ", "?!", "\ud83d", "😀" * 10_000):
        assert await texts(memory, query) == []


async def test_an_explicit_memory_is_replaced_and_can_return_after_a_deletion(memory):
    for text in ("lives in Rome", "lives in Oslo"):
        await memory.add_memory(**USER, memories=[entry(text, id="home")])
        assert await texts(memory, "lives") == [text]
    await memory.delete_memory(**USER, memory_id="home")
    await memory.add_memory(**USER, memories=[entry("lives in Oslo", id="home")])
    assert await texts(memory, "lives") == ["lives in Oslo"]
    with pytest.raises(ValueError, match="no text"):
        await memory.add_memory(**USER, memories=[entry(" ")])


async def test_a_large_text_is_found_in_passages(client, namespace):
    memory = AgentStateMemoryService(client, namespace=namespace, max_results=1_000)
    text = "".join(f"{n} {'😀' * 500} line\n" for n in range(1_500)) + "needle \ud83d"
    name = "x" * 120
    owner = {"app_name": name, "user_id": name}
    await memory.add_events_to_memory(**owner, session_id=name, events=[Event(id=name, message=text)])
    [passage] = await texts(memory, "needle", owner)
    assert len(passage) <= 8_000
    assert sum(map(len, await texts(memory, "line needle", owner))) == len(text)
    await memory.delete_memory(**owner, memory_id=name)
    assert await texts(memory, "line", owner) == []


@pytest.mark.parametrize("is_async", [False, True])
async def test_meaning_is_found_and_each_text_is_embedded_once(namespace, is_async):
    embedded = []

    def embed(texts):
        embedded.extend(texts)
        return [[1, 0] if text in ("I own a poodle", "dog") else [0, 1] for text in texts]

    async def embed_async(texts):
        return embed(texts)

    with Client() as client:
        memory = AgentStateMemoryService(
            client, namespace=namespace, embed=embed_async if is_async else embed, max_results=1
        )
        session = Session(**USER, id="s")
        for text in ("It rains", "I own a poodle"):
            session.events.append(Event(message=text))
            await memory.add_session_to_memory(session)
        assert await texts(memory, "dog") == ["I own a poodle"]
    assert embedded == ["It rains", "I own a poodle", "dog"]


async def test_a_deletion_during_an_addition_wins(memory, namespace):
    events = [Event(id=word, message=word) for word in ("apple", "berlin", "cello")]

    async def before(request):
        if request.url.path.endswith("/batch"):
            await memory.delete_memory(**USER, memory_id="berlin")

    async with httpx2.AsyncClient(event_hooks={"request": [before]}, trust_env=False) as http:
        adding = AgentStateMemoryService(AsyncClient(http=http), namespace=namespace)
        await adding.add_events_to_memory(**USER, events=events)
    assert sorted(await texts(memory, "apple berlin cello")) == ["apple", "cello"]


async def test_a_model_does_not_wait_for_the_default_executor(client, namespace):
    memory = AgentStateMemoryService(client, namespace=namespace, embed=lambda texts: [[1.0] for _ in texts])
    with busy_default_executor():
        await memory.add_memory(**USER, memories=[entry("apple")])
