"""Goal: a session behaves like the SDK's SQLiteSession, also with many writers, large items and crashes.

Method: use it against a real node, and run other calls between two of its requests.
"""

import asyncio
import multiprocessing
import os
import random
from collections.abc import AsyncIterator, Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager, closing
from operator import methodcaller
from typing import Any
from uuid import uuid4

import httpx2
import pytest
from agents import Session, SessionABC, SessionSettings, SQLiteSession
from agentstate import AsyncClient, Client, IntegrityError
from agentstate.session_log import list_sessions, search_sessions
from agentstate_openai_agents import AgentStateSession, copy_session

LARGE = '😀"€' * 150_000


class Sessions:
    """Opens instances that share nothing but the server, like those of different processes."""

    def __init__(self, client: AsyncClient) -> None:
        self.client = client
        self.objects = client.namespace(str(uuid4()))

    def open(self, session_id: str = "s", **options: Any) -> Session:
        return AgentStateSession(self.client, session_id, namespace=self.objects.name, **options)

    @asynccontextmanager
    async def interrupted(self, text: bytes, interruption: Callable[[], Awaitable[object]]) -> AsyncIterator[Session]:
        """Opens a session that runs ``interruption`` before its first request whose path or body contains ``text``."""
        pending = [interruption]

        async def before(request: httpx2.Request) -> None:
            if pending and text in request.url.raw_path + request.content:
                await pending.pop()()

        async with httpx2.AsyncClient(event_hooks={"request": [before]}, trust_env=False) as http:
            yield AgentStateSession(AsyncClient(http=http), "s", namespace=self.objects.name)
        assert not pending


@pytest.fixture
async def sessions() -> AsyncIterator[Sessions]:
    async with AsyncClient() as client:
        yield Sessions(client)


def items(*contents: object) -> list[Any]:
    return [{"role": "user", "content": content} for content in contents]


def contents_of(found: list[Any]) -> list[Any]:
    return [item["content"] for item in found if item is not None]


async def test_it_implements_the_protocol(sessions: Sessions) -> None:
    assert isinstance(sessions.open(), Session)
    assert not isinstance(sessions.open(), SessionABC)


async def test_random_calls_have_the_same_results_as_with_sqlite(sessions: Sessions) -> None:
    seed = 1
    choices = random.Random(seed)
    with closing(SQLiteSession("s")) as model:
        for step in range(200):
            calls = [
                methodcaller("add_items", items(*choices.sample("abcdefgh", choices.randrange(4)))),
                methodcaller("get_items", choices.choice([None, *range(6)])),
                methodcaller("pop_item"),
                methodcaller("clear_session"),
            ]
            [call] = choices.choices(calls, weights=[6, 6, 5, 1])
            assert await call(sessions.open()) == await call(model), f"seed {seed}, step {step}"


@pytest.mark.parametrize("settings", [SessionSettings(limit=1), {"limit": 1}])
async def test_the_settings_contain_the_default_limit(sessions: Sessions, settings: object) -> None:
    session = sessions.open(session_settings=settings)
    await session.add_items(items(*"abc"))
    assert [await session.get_items(limit) for limit in (None, 2, -1)] == [items("c"), items(*"bc"), []]


async def test_concurrent_pops_never_return_the_same_item(sessions: Sessions) -> None:
    for start in range(0, 30, 3):
        await sessions.open().add_items(items(*range(start, start + 3)))
    popped = await asyncio.gather(*(sessions.open().pop_item() for _ in range(33)))
    assert sorted(contents_of(popped)) == list(range(30))
    assert await sessions.objects.count() == 1


async def test_concurrent_appends_are_all_stored_each_in_one_piece(sessions: Sessions) -> None:
    await asyncio.gather(*(sessions.open().add_items(items(number, number)) for number in range(20)))
    stored = contents_of(await sessions.open().get_items())
    assert stored[::2] == stored[1::2]
    assert sorted(stored[::2]) == list(range(20))


async def test_a_clear_keeps_items_that_are_added_during_its_cleanup(sessions: Sessions) -> None:
    await sessions.open().add_items(items("a"))
    async with sessions.interrupted(b"/prefixes", lambda: sessions.open().add_items(items("b"))) as session:
        await session.clear_session()
    assert await sessions.open().get_items() == items("b")
    assert await sessions.objects.count() == 2


def test_threads_with_their_own_event_loops_can_share_an_instance() -> None:
    async def add_and_pop(number: int) -> object:
        await session.add_items(items(number))
        return await session.pop_item()

    with Client() as client, ThreadPoolExecutor(6) as threads:
        session = AgentStateSession(client)
        popped = list(threads.map(lambda number: asyncio.run(add_and_pop(number)), range(24)))
    assert sorted(contents_of(popped)) == list(range(24))


async def test_a_read_starts_again_if_its_chunks_are_replaced(sessions: Sessions) -> None:
    async def replace() -> None:
        await sessions.open().pop_item()
        for content in "bc":
            await sessions.open().add_items(items(content))

    await sessions.open().add_items(items("a"))
    async with sessions.interrupted(b"/chunk/0", replace) as reader:
        assert await reader.get_items(5) == items(*"bc")


async def test_a_large_item_can_be_read_and_popped_which_deletes_its_parts(sessions: Sessions) -> None:
    session = sessions.open()
    await session.add_items(items("a", LARGE, "b"))
    assert await session.get_items(2) == items(LARGE, "b")
    assert [await session.pop_item(), await session.pop_item()] == items("b", LARGE)
    assert await sessions.objects.count() == 2


async def test_a_large_item_follows_a_faster_append(sessions: Sessions) -> None:
    async with sessions.interrupted(b"/chunk/0", lambda: sessions.open().add_items(items("a"))) as writer:
        await writer.add_items(items(LARGE))
    assert await sessions.open().get_items() == items("a", LARGE)


async def test_a_large_item_is_complete_if_the_session_is_cleared_during_its_upload(sessions: Sessions) -> None:
    async with sessions.interrupted(b'/2"', sessions.open().clear_session) as writer:
        await writer.add_items(items(LARGE))
    assert await sessions.open().get_items() == items(LARGE)


async def test_a_cancelled_upload_is_invisible_and_deleted_with_the_session(sessions: Sessions) -> None:
    async def cancel() -> None:
        raise asyncio.CancelledError

    async with sessions.interrupted(b'/2"', cancel) as writer:
        with pytest.raises(asyncio.CancelledError):
            await writer.add_items(items("a", LARGE))
        assert await writer.get_items() == []
        await writer.clear_session()
    assert await sessions.objects.count() == 0


async def test_odd_ids_and_values_are_preserved(sessions: Sessions) -> None:
    ids = ["", "a", "a/log", "..", "\0", "\ud800", "\ud801", "😀" * 999]
    for session_id in ids:
        await sessions.open(session_id).add_items(items(session_id, 2**70 + 1))
    for session_id in ids:
        assert await sessions.open(session_id).get_items() == items(session_id, 2**70 + 1)
        await sessions.open(session_id).clear_session()


async def test_a_missing_chunk_and_an_unknown_format_are_reported(sessions: Sessions) -> None:
    await sessions.open().add_items(items("a"))
    await sessions.objects.delete_matching({"prefix": "s/log/"})
    with pytest.raises(IntegrityError, match="without the adapter"):
        await sessions.open().get_items()
    await sessions.objects.put({"id": "s/head", "body": {"format": 3}})
    with pytest.raises(IntegrityError, match="unknown format"):
        await sessions.open().add_items(items("a"))


@pytest.mark.filterwarnings("ignore:.*use of fork:DeprecationWarning")
@pytest.mark.parametrize("connect", [Client, AsyncClient])
def test_odd_values_pass_through_a_forked_child_and_later_loops(connect: Callable[[], Client | AsyncClient]) -> None:
    session = AgentStateSession(connect(), "cut \ud83c", namespace=str(uuid4()))
    odd: list[Any] = [{"content": value} for value in ("cut \ud83c", 2**64 + 1, float("inf"))]
    asyncio.run(session.add_items(odd[:1]))
    child = multiprocessing.get_context("fork").Process(target=lambda: asyncio.run(session.add_items(odd[1:])))
    child.start()
    child.join()
    assert asyncio.run(session.get_items()) == odd


async def test_a_conversation_moves_from_sqlite_and_back(sessions: Sessions) -> None:
    items: list[Any] = [{"role": "user", "content": text} for text in ("one", LARGE, "three")]
    ours = AgentStateSession(os.environ["AGENTSTATE_ENDPOINT"], "s", namespace=sessions.objects.name)
    with closing(SQLiteSession("s", session_settings={"limit": 1})) as before, closing(SQLiteSession("s")) as after:
        await before.add_items(items[:2])
        assert [await copy_session(before, ours) for _ in range(2)] == [2, 2]
        await ours.add_items(items[2:])
        assert await copy_session(before, ours) == 2
        assert await copy_session(ours, after) == 3
        assert await after.get_items() == items
        await before.add_items(items[:1])
        with pytest.raises(ValueError, match="has other items"):
            await copy_session(before, ours)
        assert await ours.get_items() == items


async def test_a_session_is_listed_with_its_last_message_status_and_expiry(sessions: Sessions) -> None:
    async def listed() -> object:
        [one] = await list_sessions(sessions.client, sessions.objects.name)
        assert (one.session_id, bool(one.expires_at)) == ("a/b", True)
        return one.status, one.last_message

    session = sessions.open("a/b", ttl_minutes=10)
    call: Any = {"type": "function_call", "call_id": "1", "name": "refund", "arguments": "{}"}
    output: Any = {"type": "function_call_output", "call_id": "1", "output": "paid"}
    await session.add_items([*items([{"type": "input_text", "text": "My kettle leaks"}]), call])
    assert await listed() == ("waiting", ("user", "My kettle leaks"))
    await session.add_items([output])
    assert await listed() == ("idle", ("tool", "paid"))
    await session.pop_item()
    assert await listed() == ("waiting", ("user", "My kettle leaks"))
    await session.add_items([call, output])
    assert await listed() == ("idle", ("tool", "paid"))
    [match] = await search_sessions(sessions.client, sessions.objects.name, "kettles")
    assert match.text == "My kettle leaks"


async def test_clearing_a_session_ends_its_runs_and_an_erasure_removes_them(sessions: Sessions) -> None:
    runs, session = sessions.client.runs(sessions.objects.name), sessions.open()
    await asyncio.gather(runs.send("s", "secret"), runs.send("other", None))
    await session.clear_session()
    assert {run.thread: run.status for run in await runs.list()} == {"s": "stopped", "other": "queued"}
    await session.erase()
    assert [run.thread for run in await runs.list()] == ["other"]
