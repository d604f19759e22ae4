"""Goal: the store behaves like those of Pydantic AI, also with many writers, large items and a killed server.

Method: make the same calls on all stores, and run an agent with a scripted model, against a real node.
"""

import asyncio
import random
import sqlite3
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, closing
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from uuid import uuid4

import asyncpg
import httpx2
import pytest
from agentstate import AsyncClient, AsyncNamespace, Client
from agentstate.session_log import list_sessions, search_sessions
from agentstate_pydantic_ai import AgentStateConversationStore, copy_conversations
from nodes import cluster_of, until
from postgres import PG_CTL, postgres
from pydantic_ai import Agent, BinaryContent, DeferredToolRequests, RunUsage, UserError
from pydantic_ai.conversation import Conversation
from pydantic_ai.conversation_store import ConversationConflict, ConversationStore, InMemoryConversationStore
from pydantic_ai.messages import (
    ModelMessage,
    ModelRequest,
    ModelResponse,
    TextPart,
    ToolCallPart,
    ToolReturnPart,
    UserPromptPart,
)
from pydantic_ai.models.function import FunctionModel
from pydantic_ai_harness.conversation_store import PostgresConversationStore, SqliteConversationStore

LARGE = '😀"€' * 150_000
TIME = datetime(2026, 1, 1, tzinfo=UTC)


@pytest.fixture
async def client() -> AsyncIterator[AsyncClient]:
    async with AsyncClient() as opened:
        yield opened


@pytest.fixture
def objects(client: AsyncClient) -> AsyncNamespace:
    return client.namespace(str(uuid4()))


@pytest.fixture
def store(client: AsyncClient, objects: AsyncNamespace) -> AgentStateConversationStore:
    return AgentStateConversationStore(client, objects.name)


def prompts(*contents: Any) -> list[ModelMessage]:
    return [ModelRequest([UserPromptPart(content, timestamp=TIME)]) for content in contents]


async def extend(store: ConversationStore, id: str, messages: list[ModelMessage], **options: Any) -> Conversation:
    conversation = await store.load(id, limit=1) or Conversation(conversation_id=id)
    conversation.messages += messages
    await store.save(conversation, **options)
    return conversation


class Caller:
    """Makes the random calls of a seed, and names the ids of entries in the order of their creation."""

    def __init__(self, store: ConversationStore, seed: int) -> None:
        self.store, self.random = store, random.Random(seed)
        self.held: dict[str, Conversation] = {}
        self.entries: list[str] = []

    async def step(self) -> object:
        try:
            return self.plain(await self.call())
        except (UserError, LookupError) as error:
            return LookupError if isinstance(error, LookupError) else type(error)

    async def call(self) -> object:
        store, pick = self.store, self.random.choice
        id, scope, limit = pick("abcd"), pick([None, None, None, "ada", ""]), pick([None, None, None, 0, 1, 3, -1])
        held, entry = self.held.get(id) or Conversation(conversation_id=id), pick(self.entries[-12:] or ["none"])
        point: Any = pick([{"at": pick(range(4))}, {"from_entry": entry}])
        match pick(["load", "save"] * 3 + ["rewrite", "branch", "branch", "fork", "update", "delete", "list", "entry"]):
            case "load":
                loaded = await store.load(id, limit=limit, scope=scope)
                self.held[id] = loaded or Conversation(conversation_id=id)
                return [loaded, await store.load_entries(id, limit=limit)]
            case "save" | "rewrite" as kind:
                if kind == "rewrite":
                    held = replace(held, messages=held.messages[: pick(range(3))], new_message_index=None)
                held.messages += prompts(*self.random.sample("uvwxyz", pick(range(4))))
                held.usage = RunUsage(requests=pick(range(9)))
                held.deferred_tool_requests = pick([None, DeferredToolRequests(calls=[ToolCallPart("pay", {}, "1")])])
                self.held[id] = held
                saved = await store.save(held, scope=scope)
                self.entries += [one.id for one in saved]
                return saved
            case "branch":
                self.held[id] = await store.branch(id, expected_revision=held.revision, scope=scope, **point)
                return self.held[id]
            case "fork":
                return await store.fork(id, new_conversation_id=pick("abcd"), scope=scope, **pick([point, {}]))
            case "update":
                details: Any = pick([{"title": pick(["t", None])}, {"metadata": {"n": pick(range(3))}}])
                return await store.update(id, scope=scope, **details, **pick([{}, {"expected_title": None}]))
            case "delete":
                return await store.delete(id, scope=scope)
            case "list":
                return await store.list_conversations(scope=scope, limit=limit)
            case _:
                record = await store.read_record(id)
                last = record and pick([record.head_id, *record.branches])
                return await (store.read_history(last, limit=pick([None, 2])) if last else store.read_entry("none"))

    def plain(self, value: Any) -> object:
        if isinstance(value, list):
            return [self.plain(one) for one in value]
        if type(value).__name__.startswith("Conversation"):
            hidden = ("revision", "updated_at")
            return {name: self.plain(one) for name, one in vars(value).items() if name[0] != "_" and name not in hidden}
        return f"entry {self.entries.index(value)}" if value in self.entries else value


async def test_random_calls_have_the_same_results_as_with_the_official_stores(store: ConversationStore) -> None:
    seed = 1
    async with AsyncExitStack() as stack:
        database = stack.enter_context(closing(sqlite3.connect(":memory:", check_same_thread=False)))
        stores = [store, InMemoryConversationStore(), SqliteConversationStore(connection=database)]
        if PG_CTL:
            address = dict(pair.split("=") for pair in stack.enter_context(postgres()).split())
            pool = await stack.enter_async_context(asyncpg.create_pool(**address, min_size=1, max_size=1))
            stores.append(PostgresConversationStore(pool))
        callers = [Caller(one, seed) for one in stores]
        for step in range(500):
            ours, *official = [await caller.step() for caller in callers]
            assert official == [ours] * len(official), f"seed {seed}, step {step}"
    assert len(callers[0].entries) > 50


async def test_an_approval_is_continued_after_the_server_was_killed() -> None:
    def model(messages: list[ModelMessage], _: object) -> ModelResponse:
        result = messages[-1].parts[-1]
        is_done = isinstance(result, ToolReturnPart)
        return ModelResponse([TextPart(str(result.content)) if is_done else ToolCallPart("refund", {"cents": 2**70})])

    agent = Agent(FunctionModel(model), output_type=[str, DeferredToolRequests])

    @agent.tool_plain(requires_approval=True)
    def refund(cents: int) -> str:
        return f"refunded {cents}"

    with cluster_of(1) as cluster, Client(cluster.nodes[0].url) as client:
        [node], store = cluster.nodes, AgentStateConversationStore(client)
        first = await agent.run("My kettle leaks", conversation=Conversation(conversation_id="c"))
        await store.save(first, scope="ada")
        [listed] = await list_sessions(client, "pydantic-ai", status="waiting")
        assert (listed.owner, listed.last_message) == ("ada", ("user", "My kettle leaks"))
        node.kill()
        node.start()
        loaded = await AgentStateConversationStore(client).load("c")
        assert loaded and loaded.deferred_tool_requests and loaded == first.conversation
        approved = loaded.deferred_tool_requests.build_results(approve_all=True)
        second = await agent.run(conversation=loaded, deferred_tool_results=approved)
        await store.save(second)
        assert (second.output, await store.load("c")) == (f"refunded {2**70}", second.conversation)
        [match] = await search_sessions(client, "pydantic-ai", "kettles")
        assert (match.session.status, match.session.last_message) == ("idle", ("assistant", second.output))


async def test_one_of_many_writers_wins_and_the_others_leave_nothing(
    client: AsyncClient, store: ConversationStore, objects: AsyncNamespace
) -> None:
    base = await extend(store, "c", prompts("first"))
    rivals = [replace(base, messages=[*base.messages, *prompts(f"{n}{LARGE[:140_000]}")]) for n in range(6)]
    saves = (AgentStateConversationStore(client, objects.name).save(rival) for rival in rivals)
    *results, _ = await asyncio.gather(*saves, store.update("c", title="kept"), return_exceptions=True)
    [winner] = [rival for rival, result in zip(rivals, results, strict=True) if isinstance(result, list)]
    assert sum(isinstance(result, ConversationConflict) for result in results) == 5
    assert await store.load("c") == winner
    assert [record.title for record in await store.list_conversations()] == ["kept"]
    assert await objects.count() == 5, "a head, two chunks and two parts"


async def test_a_long_history_loads_in_one_request_where_sqlite_needs_a_query_for_each_file(
    store: ConversationStore, objects: AsyncNamespace
) -> None:
    requests: list[object] = []
    queries: list[str] = []
    with closing(sqlite3.connect(":memory:", check_same_thread=False)) as database:
        official = SqliteConversationStore(connection=database)
        for turn in range(20):
            image = BinaryContent(random.Random(turn).randbytes(70_000), media_type="image/png")
            for one in (store, official):
                await extend(one, "c", prompts(*map(str, range(49)), [image]))
        with httpx2.Client(event_hooks={"request": [requests.append]}, trust_env=False) as http:
            ours = await AgentStateConversationStore(Client(http=http), objects.name).load("c")
        database.set_trace_callback(queries.append)
        theirs = await official.load("c")
    assert ours and theirs and len(ours.messages) == 1_000 and ours.messages == theirs.messages
    assert (len(requests), sum("SELECT" in query for query in queries)) == (1, 22)


async def test_a_deletion_removes_large_messages_which_sqlite_keeps(
    store: ConversationStore, objects: AsyncNamespace, tmp_path: Path
) -> None:
    for one in (store, SqliteConversationStore(database=tmp_path / "db")):
        await extend(one, "c", prompts(LARGE))
        await one.fork("c", new_conversation_id="fork")
        await one.delete("c")
        fork = await one.load("fork")
        assert fork and fork.messages == prompts(LARGE)
        await one.delete("fork")
    with closing(sqlite3.connect(tmp_path / "db")) as database:
        assert (await objects.count(), *database.execute("SELECT count(*) FROM media").fetchone()) == (0, 1)


async def test_large_records_odd_names_and_exact_numbers_are_preserved(store: ConversationStore) -> None:
    values = {"numbers": [2**70 + 1, 0.1, 1.0, 5e-324], "text": "\0"}
    messages = [*prompts(LARGE), ModelRequest([ToolReturnPart("look", values, "1", timestamp=TIME)])]
    for id in ("", "a/log", "\0", "😀" * 999):
        await extend(store, id, messages[1:], scope=id)
        assert [record.conversation_id for record in await store.list_conversations(scope=id)] == [id]
    await extend(store, "c", messages[:1])
    await store.update("c", metadata={**values, "large": LARGE * 2})
    await extend(store, "c", messages[1:])
    [record] = await store.list_conversations(limit=1)
    loaded = await store.load("c")
    assert loaded and loaded.messages == messages and repr(values) in repr(loaded.messages[1])
    assert repr(record.metadata) == repr({**values, "large": LARGE * 2})


async def test_a_limited_list_is_ordered_by_saves_not_by_updates(store: ConversationStore) -> None:
    for day in range(60, 0, -1):
        await extend(source := InMemoryConversationStore(), str(day), [])
        [record] = await source.list_conversations()
        await store.write_record(replace(record, updated_at=TIME.replace(year=1950 + day)), expected_revision=None)
    assert [record.conversation_id for record in await store.list_conversations(limit=2)] == ["60", "59"]


async def test_a_conversation_expires_and_its_fork_stays_complete(
    store: ConversationStore, client: AsyncClient, objects: AsyncNamespace
) -> None:
    await extend(store, "c", prompts("a", LARGE))
    await store.fork("c", new_conversation_id="fork")
    await extend(AgentStateConversationStore(client, objects.name, ttl_minutes=10), "c", prompts("b"))
    assert all([one.ttl_seconds async for one in objects.list(prefix="c/")])
    await objects.delete_matching({"prefix": "c/"})
    short = await extend(AgentStateConversationStore(client, objects.name, ttl_minutes=1 / 60), "d", prompts("a"))
    with Client() as blocking:
        until("the expiry", lambda: blocking.count(objects.name, {"prefix": "d/"}) == 0)
    with pytest.raises(ConversationConflict):
        await store.save(short)
    fork = await store.load("fork")
    assert fork and fork.messages == prompts("a", LARGE)


async def test_conversations_move_from_sqlite_and_back(store: ConversationStore, tmp_path: Path) -> None:
    before, after = (SqliteConversationStore(database=tmp_path / name) for name in "ab")
    first = await extend(before, "c", prompts("a", LARGE, "b"), scope="ada")
    await before.fork("c", at=2, new_conversation_id="fork")
    await before.branch("c", at=1, expected_revision=first.revision)
    await before.update("c", title="Kettle", metadata={"order": 2**70})
    held = await extend(before, "c", prompts("c"))
    assert [await copy_conversations(before, store) for _ in range(2)] == [2, 2]
    held.messages += prompts("d")
    await store.save(held)
    assert await copy_conversations(store, after) == 2
    assert await after.list_conversations() == await store.list_conversations()
    [left] = (await after.list_conversations(limit=1))[0].branches
    assert (await after.branch("c", from_entry=left, expected_revision=held.revision)).messages == first.messages
    with pytest.raises(ValueError, match="'c' differs in the target"):
        await copy_conversations(before, store)


async def test_a_deletion_ends_the_runs_of_a_conversation_and_an_erasure_removes_them(
    client: AsyncClient, objects: AsyncNamespace, store: AgentStateConversationStore
) -> None:
    runs = client.runs(objects.name)
    await store.save(Conversation(messages=prompts("hello"), conversation_id="c"))
    run, record = await runs.send("c", "secret"), await store.read_record("c")
    with pytest.raises(ConversationConflict):
        await store.delete_record("c", expected_revision="outdated")
    assert (await runs.get(run.id)).status == "queued"
    await store.delete_record("c", expected_revision=record.revision)
    assert (await runs.get(run.id)).status == "stopped"
    await store.erase("c")
    assert await runs.list() == []
