"""Goal: the store keeps the SDK's contract, also with many writers and odd input. Method: use it against a real node."""

import asyncio
import json
import multiprocessing
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest
from agentstate import AsyncClient, AsyncNamespace, Client
from agentstate.session_log import list_sessions
from agentstate_claude_agent_sdk import AgentStateSessionStore, backfill_sessions
from claude_agent_sdk import SessionKey, import_session_to_store, list_sessions_from_store
from claude_agent_sdk.testing import run_session_store_conformance
from interference import slow_network

KEY: SessionKey = {"project_key": "p", "session_id": "s"}
GOLDEN = Path(__file__).parents[3] / "typescript/claude-agent-sdk/test/golden.json"
Open = Callable[[], AgentStateSessionStore]


@pytest.fixture
async def client() -> AsyncIterator[AsyncClient]:
    async with AsyncClient() as opened:
        yield opened


@pytest.fixture
def objects(client: AsyncClient) -> AsyncNamespace:
    return client.namespace(str(uuid4()))


@pytest.fixture
def store(client: AsyncClient, objects: AsyncNamespace) -> Open:
    """Opens stores that share nothing but the server, like those of different processes."""
    return lambda: AgentStateSessionStore(client, namespace=objects.name)


def entries(*uuids: object) -> list[Any]:
    return [{"type": "user", "uuid": str(uuid)} for uuid in uuids]


async def test_a_backfill_lists_an_earlier_session_with_its_time(
    client: AsyncClient, objects: AsyncNamespace, store: Open
) -> None:
    await objects.batch([{"op": "put", **one} for one in json.loads(GOLDEN.read_text())])
    deferred = [{"type": "attachment", "attachment": {"type": "hook_deferred_tool"}}]
    await objects.patch("p/s/main/log/g/chunk/0", {"body": {"text": json.dumps(deferred)}})
    await objects.patch("p/s/main/log/g/part/u/0", {"body": {"text": '[{"type":"last-prompt",'}})
    before = await store().list_sessions("p"), await store().load(KEY)
    assert [await backfill_sessions(client, objects.name) for _ in range(2)] == [1, 0]
    assert [(one.session_id, one.status) for one in await list_sessions(client, objects.name)] == [("s", "waiting")]
    assert (await store().list_sessions("p"), await store().load(KEY)) == before


async def test_the_14_official_contracts_with_an_async_client(client: AsyncClient) -> None:
    await run_session_store_conformance(lambda: AgentStateSessionStore(client, namespace=str(uuid4())))


async def test_the_14_official_contracts_with_a_sync_client() -> None:
    with Client() as blocking:
        await run_session_store_conformance(lambda: AgentStateSessionStore(blocking, namespace=str(uuid4())))


async def test_the_14_official_contracts_with_expiry(client: AsyncClient) -> None:
    await run_session_store_conformance(lambda: AgentStateSessionStore(client, str(uuid4()), ttl_minutes=10))


async def test_subagent_transcripts_expire_with_their_session(client: AsyncClient, objects: AsyncNamespace) -> None:
    store, sub = AgentStateSessionStore(client, objects.name, ttl_minutes=10), SessionKey(**KEY, subpath="agent")
    await store.append(sub, entries("a"))
    assert [await store.list_sessions("p"), await store.list_subkeys(KEY)] == [[], ["agent"]]
    assert (await objects.get("p/s/main/head")).ttl_seconds == 600
    await objects.delete("p/s/main/head")
    assert [await store.load(sub), await store.list_subkeys(KEY)] == [None, []]
    await store.delete(KEY)
    assert await objects.count() == 0


async def test_a_session_is_listed_with_its_status(store: Open, client: AsyncClient, objects: AsyncNamespace) -> None:
    steps: list[Any] = [
        ("idle", {"type": "user", "message": {"role": "user", "content": [{"type": "text", "text": "Refund"}]}}),
        ("waiting", {"type": "attachment", "attachment": {"type": "hook_deferred_tool"}}),
        ("waiting", {"type": "last-prompt"}),
        ("failed", {"type": "assistant", "isApiErrorMessage": True}),
    ]
    for status, entry in steps:
        await store().append(KEY, [entry])
        [one] = await list_sessions(client, objects.name)
        assert (one.session_id, one.status, one.last_message) == ("s", status, ("user", "Refund"))


async def test_repeated_uuids_are_dropped_and_entries_without_one_are_kept(store: Open) -> None:
    tag: Any = {"type": "tag"}
    await store().append(KEY, [*entries(*"aba"), tag])
    await store().append(KEY, [*entries(*"bc"), tag])
    assert await store().load(KEY) == [*entries(*"ab"), tag, *entries("c"), tag]


async def test_many_entries_share_one_object_and_a_replay_stores_nothing(store: Open, objects: AsyncNamespace) -> None:
    for _ in range(2):
        await store().append(KEY, entries(*range(500)))
    assert await objects.count() == 2


async def test_appends_keep_their_call_order(store: Open) -> None:
    one = store()
    await asyncio.gather(*(one.append(KEY, entries(uuid)) for uuid in range(30)))
    assert await one.load(KEY) == entries(*range(30))


async def test_concurrent_writers_store_each_entry_once_with_a_matching_summary(store: Open) -> None:
    async def write(writer: str) -> None:
        own = store()
        for step in range(8):
            title: Any = {"type": "custom-title", "uuid": f"{writer}-{step}", "customTitle": f"{writer}-{step}"}
            await own.append(KEY, [*entries(f"shared-{step}"), title])

    await asyncio.gather(*map(write, "abcdef"))
    uuids = [entry["uuid"] for entry in await store().load(KEY) or []]
    for writer in ["shared", *"abcdef"]:
        assert [uuid for uuid in uuids if uuid.startswith(writer)] == [f"{writer}-{step}" for step in range(8)]
    [summary] = await store().list_session_summaries("p")
    assert summary["data"]["custom_title"] == uuids[-1]


async def test_uuids_can_be_used_again_after_another_store_deleted_the_session(store: Open) -> None:
    first = store()
    for uuid in "ab":
        await first.append(KEY, entries(uuid))
    await store().delete(KEY)
    for uuid in "cd":
        await store().append(KEY, entries(uuid))
    await first.append(KEY, entries(*"ac"))
    assert await first.load(KEY) == entries(*"cda")


async def test_an_entry_and_a_summary_can_exceed_the_request_limit(store: Open, objects: AsyncNamespace) -> None:
    key: SessionKey = {"project_key": "-project", "session_id": str(uuid4())}
    large: list[Any] = [
        {"type": "last-prompt", "uuid": "a", "lastPrompt": "😀" * 600_000},
        {"type": "custom-title", "uuid": "b", "customTitle": "large"},
    ]
    await asyncio.gather(store().append(key, large), store().append(key, large))
    assert await store().load(key) == large
    assert len([stored async for stored in objects.list() if stored.id.endswith("/1")]) == 1, "one upload remains"
    assert [info.custom_title for info in await list_sessions_from_store(store(), "/project")] == ["large"]
    await store().delete(key)
    assert await objects.count() == 0


async def test_any_string_can_be_a_part_of_a_key_or_of_an_entry(store: Open) -> None:
    names = ["a", "a/a", "a%2Fa", "main", "..", "a\n", "\0", "\ud800", "\\\ud801", "x" * 120, "😀" * 999]
    keys = {name: SessionKey(project_key=name, session_id=name) for name in names}
    for name, key in keys.items():
        await store().append(key, entries(name))
        await store().append({**key, "subpath": name}, entries("sub"))
    for name, key in keys.items():
        assert await store().load(key) == entries(name)
        assert [listed["session_id"] for listed in await store().list_sessions(name)] == [name]
        assert await store().list_subkeys(key) == [name]
        await store().delete(key)


async def test_the_golden_transcript_can_be_continued(store: Open, objects: AsyncNamespace) -> None:
    for stored in json.loads(GOLDEN.read_bytes()):
        await objects.put(stored)
    assert [listed["session_id"] for listed in await store().list_sessions("p")] == ["s"]
    assert await store().list_subkeys(KEY) == ["subagents/ü"]
    assert await store().load({**KEY, "subpath": "subagents/ü"}) == entries("c")
    await store().append(KEY, entries(*"bd"))
    assert await store().load(KEY) == entries(*"abd")


async def test_the_golden_session_with_expiry_needs_no_renewal(client: AsyncClient, objects: AsyncNamespace) -> None:
    for stored in json.loads(GOLDEN.with_name("golden-expiring.json").read_bytes()):
        await objects.put(stored)
    store, sub = AgentStateSessionStore(client, objects.name, ttl_minutes=10), SessionKey(**KEY, subpath="agent")
    await store.append(sub, entries("c"))
    assert [await store.load(KEY), await store.load(sub)] == [entries("a"), entries(*"bc")]
    assert len(await objects.history("p/s/main/log/g/chunk/0").all()) == 1


async def test_a_missing_name_selects_nothing(store: Open) -> None:
    missing: Any = None
    await store().append(KEY, entries("a"))
    for subpath in (missing, ""):
        with pytest.raises(ValueError, match="leave the key out"):
            await store().delete({**KEY, "subpath": subpath})
    with pytest.raises(TypeError, match="project key is None"):
        await store().list_sessions(missing)
    assert await store().load(KEY) == entries("a")


async def test_numbers_that_json_lacks_are_named(store: Open) -> None:
    odd: Any = {"type": "user", "cost": float("-inf")}
    with pytest.raises(ValueError, match="cannot store -Infinity"):
        await store().append(KEY, [*entries("a"), odd])
    await store().append(KEY, entries("NaN"))
    assert await store().load(KEY) == entries("NaN")


@pytest.mark.filterwarnings("ignore:.*use of fork:DeprecationWarning")
@pytest.mark.parametrize("connect", [Client, AsyncClient])
def test_a_store_works_in_later_loops_and_in_a_forked_child(connect: Callable[[], Client | AsyncClient]) -> None:
    store = AgentStateSessionStore(connect(), namespace=str(uuid4()))
    asyncio.run(store.append(KEY, entries("parent")))
    child = multiprocessing.get_context("fork").Process(
        target=lambda: asyncio.run(store.append(KEY, entries("parent", "child")))
    )
    child.start()
    child.join()
    asyncio.run(store.append(KEY, entries("child", "later")))
    assert asyncio.run(store.load(KEY)) == entries("parent", "child", "later")


async def test_the_sdk_imports_a_local_session(store: Open, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("CLAUDE_CONFIG_DIR", str(tmp_path))
    id = str(uuid4())
    (tmp_path / f"projects/p/{id}/subagents").mkdir(parents=True)
    for name, uuids in ((id, "abc"), (f"{id}/subagents/agent-1", "d")):
        (tmp_path / f"projects/p/{name}.jsonl").write_text("".join(f"{json.dumps(one)}\n" for one in entries(*uuids)))
    for _ in range(2):
        await import_session_to_store(id, store(), batch_size=2)
    assert await store().load({"project_key": "p", "session_id": id}) == entries(*"abc")
    assert await store().load({"project_key": "p", "session_id": id, "subpath": "subagents/agent-1"}) == entries("d")


async def test_a_cancelled_append_does_not_follow_a_deletion(objects: AsyncNamespace) -> None:
    async with slow_network(AsyncClient, b"late") as (network, client):
        store = AgentStateSessionStore(client, objects.name)
        await network.abandon(store.append(KEY, entries("late")), is_cancelled=True)
        await store.delete(KEY)
        await network.deliver()
    assert await objects.count() == 0


async def test_only_the_deletion_of_a_whole_session_ends_its_runs(
    client: AsyncClient, objects: AsyncNamespace, store: Open
) -> None:
    runs = client.runs(objects.name)
    run = await runs.send("s", "secret")
    await store().erase({**KEY, "subpath": "subagents/a"})
    assert (await runs.get(run.id)).status == "queued"
    await store().delete(KEY)
    assert (await runs.get(run.id)).status == "stopped"
    await store().erase(KEY)
    assert await runs.list() == []


async def test_an_erasure_includes_the_sessions_that_children_have_created(
    client: AsyncClient, objects: AsyncNamespace, store: Open
) -> None:
    async def handle(run: Any) -> None:
        if run.input == "parent":
            return await run.call("research", "child")
        for session in ("generated", "shared"):
            await store().append({**KEY, "session_id": session}, entries("secret"))

    await store().append({**KEY, "session_id": "shared"}, entries("earlier"))
    runs = client.runs(objects.name)
    worker = asyncio.create_task(runs.serve(handle, concurrency=2))
    assert (await runs.wait((await runs.send("s", "parent")).id)).status == "done"
    worker.cancel()
    await asyncio.wait([worker])
    await store().erase(KEY)
    assert await objects.prefixes(prefix="p/").all() == ["shared"]
