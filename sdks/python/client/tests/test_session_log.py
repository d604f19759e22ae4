"""Goal: a session is complete until it expires, and can be listed and searched.

Method: use the log against a real node, and interrupt writers between their requests. The tests of the adapters cover
concurrent appends, pops and deletions.
"""

from __future__ import annotations

import asyncio
import functools
import json
import random
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager, suppress
from datetime import datetime, timezone
from typing import Any
from uuid import uuid4

import httpx2
import pytest
from agentstate import AsyncClient, AsyncRunContext, Client, Namespace, StorageFullError
from agentstate.session_log import Message, SessionLog, SessionLogs, label_session, list_sessions, search_sessions
from interference import busy_default_executor, slow_network
from nodes import ROOT, until

MAIN, OTHER = "p/s/main/", "p/s/other/"
LARGE = "é" * 140_000


class Crash(Exception):
    pass


class Sessions:
    def __init__(self, client: Client, url: str) -> None:
        self.client, self.url = client, url
        self.objects: Namespace = client.namespace(str(uuid4()))

    def logs(self, ttl_minutes: float | None = None, client: Client | AsyncClient | None = None) -> SessionLogs:
        return SessionLogs(client or self.client, self.objects.name, framework="test", ttl_minutes=ttl_minutes)

    @contextmanager
    def watched(self, before: Callable[[httpx2.Request], None]) -> Iterator[Client]:
        with httpx2.Client(event_hooks={"request": [before]}, trust_env=False) as http:
            yield Client(self.url, http=http)

    def put_golden(self) -> None:
        for stored in json.loads((ROOT / "sdks/typescript/claude-agent-sdk/test/golden.json").read_bytes()):
            self.objects.put(stored)


@pytest.fixture
def sessions(url: str) -> Iterator[Sessions]:
    with Client(url) as client:
        yield Sessions(client, url)


def in_loop(test: Callable[..., Awaitable[None]]) -> Callable[..., None]:
    return functools.wraps(test)(lambda **fixtures: asyncio.run(test(**fixtures)))


async def append(logs: SessionLogs, prefix: str, text: str | None, **options: Any) -> None:
    await logs.transact(prefix, lambda log: log.commit(text, **{"name": prefix, **options}), main=main_of(prefix))


async def read(logs: SessionLogs, prefix: str) -> list[str]:
    return await logs.transact(prefix, SessionLog.read, load=True, main=main_of(prefix))


def main_of(prefix: str) -> str | None:
    return MAIN if prefix.startswith("p/s/") else None


@in_loop
async def test_a_text_that_exceeds_the_quota_leaves_no_parts(sessions: Sessions) -> None:
    settings = {"quota": {"bytes": 400_000}}
    httpx2.put(f"{sessions.url}/admin/namespaces/{sessions.objects.name}", json=settings).raise_for_status()
    with pytest.raises(StorageFullError):
        await append(sessions.logs(), "a/", LARGE * 2)
    assert [one.id for one in sessions.objects.query({"fields": []})] == ["a/head"]


@in_loop
async def test_no_object_expires_before_its_session_whichever_request_is_the_last(sessions: Sessions) -> None:
    seed = 1
    choices = random.Random(seed)
    expected: dict[str, list[str]] = {MAIN: [], OTHER: []}

    def check() -> None:
        ends = {one.id: one.expires_at or "never" for one in sessions.objects.query({"fields": []})}
        end = ends.get(f"{MAIN}head", "")
        assert [id for id in ends if ends[id] < end and id != f"{MAIN}renewal"] == [], f"seed {seed}"

    def check_and_crash(request: httpx2.Request) -> None:
        if request.url.path.endswith("/batch"):
            check()
            if choices.random() < 0.15:
                raise Crash

    with sessions.watched(check_and_crash) as client:
        for step in range(40):
            prefix, minutes = choices.choice([MAIN, OTHER]), choices.choice([None, 10, 10, 12, 60])
            text = LARGE if step % 20 == 5 else str(step)
            if choices.random() < 0.2:
                sessions.objects.delete_matching({"type": "session.renewal"})
            with suppress(Crash):
                await append(sessions.logs(minutes, client), prefix, text)
                expected[prefix].append(text)
                ttls = {one.ttl_seconds for one in sessions.objects.query({"type": "session.chunk", "fields": []})}
                assert ttls == {minutes and minutes * 90}, f"seed {seed}, step {step}"
    check()
    assert {prefix: await read(sessions.logs(), prefix) for prefix in expected} == expected


@in_loop
async def test_a_commit_after_the_end_of_a_period_renews_all_objects(sessions: Sessions) -> None:
    for prefix in (OTHER, MAIN):
        await append(sessions.logs(10), prefix, "old")
    position = sessions.objects.timeline().newest.commit_seq
    pending = [{"type": "session.renewal"}]

    def end_period(request: httpx2.Request) -> None:
        if pending and request.url.path.endswith("/batch"):
            sessions.objects.delete_matching(pending.pop())

    with sessions.watched(end_period) as client:
        await append(sessions.logs(10, client), MAIN, "new")
    assert [one.id for one in sessions.objects.list() if one.commit_seq <= position] == []


@in_loop
async def test_a_session_expires_completely_without_a_worker(sessions: Sessions) -> None:
    for prefix in (OTHER, MAIN):
        await append(sessions.logs(2 / 60), prefix, LARGE)
    until("the expiry", lambda: sessions.objects.count() == 0)


@in_loop
async def test_a_session_of_the_first_format_gets_expiry_in_all_its_logs(sessions: Sessions) -> None:
    sessions.put_golden()
    before = await read(sessions.logs(), MAIN)
    await append(sessions.logs(10), OTHER, "last")
    stored = sessions.objects.list().all()
    assert all(one.ttl_seconds for one in stored)
    assert [one.body["format"] for one in stored if one.id.endswith("/head")] == [2, 2, 2], "older adapters refuse it"
    assert await read(sessions.logs(), MAIN) == before


@in_loop
async def test_other_logs_end_with_the_main_log_and_keep_it_alive(sessions: Sessions) -> None:
    logs = sessions.logs(10)
    await append(logs, OTHER, "a")
    await append(logs, OTHER, "b")
    main, other = sessions.objects.get_many([f"{MAIN}head", f"{OTHER}head"])
    assert main and other and main.commit_seq == other.commit_seq
    assert await logs.unexpired([other], MAIN) == [other]
    sessions.objects.delete(main.id)
    await append(logs, MAIN, "again")
    assert [await read(logs, OTHER), await logs.unexpired([other], MAIN)] == [[], []]
    await append(sessions.logs(20), MAIN, "renewed")
    await append(logs, OTHER, "c")
    assert await read(logs, OTHER) == ["c"]


@in_loop
async def test_a_log_that_never_had_expiry_keeps_the_first_format(sessions: Sessions) -> None:
    sessions.put_golden()
    await append(sessions.logs(), MAIN, '["é"]')
    body = sessions.objects.get(f"{MAIN}head").body
    assert (body["format"], body["size"]) == (1, len("".join(await read(sessions.logs(), MAIN)).encode()))


@in_loop
async def test_further_operations_share_the_commit_and_its_retries(sessions: Sessions) -> None:
    async def count(log: SessionLog) -> None:
        [counter] = await logs.objects.get(["counter"])
        put = {"op": "put", "id": "counter", "body": counter.body + 1, "if_match": counter.commit_seq}
        await log.commit("[]", operations=[put, {"op": "put", "id": log.id_of("note")}])

    sessions.objects.put({"id": "counter", "body": 0})
    async with AsyncClient(sessions.url) as client:
        logs = sessions.logs(10, client)
        await asyncio.gather(*(logs.transact(f"{number}/", count) for number in range(8)))
    counter = sessions.objects.get("counter")
    assert (counter.body, counter.ttl_seconds) == (8, None)
    assert {one.ttl_seconds for one in sessions.objects.list() if one.id.endswith("/note")} == {900}
    for number in range(8):
        await sessions.logs().transact(f"{number}/", SessionLog.delete)
    assert sessions.objects.count() == 1


@in_loop
async def test_a_history_loads_in_one_request(sessions: Sessions) -> None:
    texts = [*map(str, range(20)), LARGE]
    for text in texts:
        await append(sessions.logs(), "s/", text)
    requests: list[httpx2.Request] = []
    with sessions.watched(requests.append) as client:
        assert await read(sessions.logs(client=client), "s/") == texts
    assert len(requests) == 1


@in_loop
async def test_sessions_are_listed_and_searched(sessions: Sessions) -> None:
    async def listed(**options: Any) -> list[str]:
        return [one.session_id for one in await list_sessions(sessions.client, sessions.objects.name, **options)]

    async def found(words: str) -> list[tuple[str, str]]:
        matches = await search_sessions(sessions.client, sessions.objects.name, words)
        return [(match.session.session_id, match.text) for match in matches]

    logs, messages = sessions.logs(), [Message("user", "My <kettle>\nleaks"), Message("assistant", "\ud800" + LARGE)]
    await append(logs, "a/", '["json"]', name="a\ud800", messages=messages[:1], status="waiting", owner="ada")
    await append(logs, "b/", "[1]", messages=messages[1:])
    await append(logs, "b/", "[2]")
    await append(logs, OTHER, "[]", messages=messages[:1])
    b, a = await list_sessions(sessions.client, sessions.objects.name)
    assert (a.session_id, a.status, a.owner, a.last_message) == ("a\ud800", "waiting", "ada", messages[0])
    assert (b.steps, b.size, b.last_message) == (2, 6, Message("assistant", " " + "é" * 199))
    assert [await listed(status="waiting"), await listed(limit=1)] == [["a\ud800"], ["b/"]]
    assert [await listed(active_after=a.updated_at), await listed(active_before=b.updated_at)] == [["b/"], ["a\ud800"]]
    assert await listed(active_after=datetime.max.replace(tzinfo=timezone.utc)) == []
    assert [await found("leak"), await found("json")] == [[("a\ud800", "My <kettle>\nleaks")], []]
    await append(logs, "a/", None, keep=0)
    assert await found("leak") == []
    assert (await list_sessions(sessions.client, sessions.objects.name))[0][5:9] == (0, 0, "ada", None)


@in_loop
async def test_a_session_is_waiting_while_its_run_waits_for_an_answer(sessions: Sessions) -> None:
    async def listed(**options: Any) -> list[str]:
        found = await list_sessions(sessions.client, sessions.objects.name, **options)
        return [f"{one.prefix} {one.status}" for one in found]

    async def handle(run: AsyncRunContext) -> None:
        if run.thread == "b":
            # This run stays running, because another branch works.
            await asyncio.gather(run.ask("ok"), run.once("work", asyncio.Event().wait))
        await (run.sleep("day", 86_400) if run.thread == "sleeps" else run.ask("ok"))

    for prefix, name in {"a/": "a", "chat/b/": "b", "other/a/": "a", "sleeps/": "sleeps"}.items():
        await append(sessions.logs(), prefix, "[]", name=name, owner="ada", messages=[Message("user", "kettle")])
    async with AsyncClient(sessions.url) as client:
        runs = client.runs(sessions.objects.name)
        worker = asyncio.create_task(runs.serve(handle, concurrency=2, drain_seconds=0))
        for id in ("sleeps", "a", "b", "without-session"):
            await runs.send(id, None, id=id)
        for id in ("a", "without-session"):
            await runs.wait(id)
        async for event in runs.events("b"):
            if event.type == "waiting":
                break
        waiting, idle = ["chat/b/ waiting", "a/ waiting"], ["sleeps/ idle", "other/a/ idle"]
        assert await listed() == idle + waiting
        for options in ({}, {"owner": "ada"}, {"words": "kettle"}):
            assert [await listed(status=one, **options) for one in ("waiting", "idle")] == [waiting, idle]
        assert await listed(owner="bob", status="waiting") == []
        await runs.answer("a", "ok", True)
        await runs.terminate("b")
        assert await listed(status="waiting") == []
        worker.cancel()
        await asyncio.wait([worker])


@in_loop
async def test_the_sessions_of_an_owner_are_listed_and_searched_in_pages(sessions: Sessions) -> None:
    client, namespace, logs = sessions.client, sessions.objects.name, sessions.logs(10)

    async def pages(owner: str, words: str | None = None) -> list[str]:
        found, cursor = [], None
        while page := await list_sessions(client, namespace, owner=owner, words=words, cursor=cursor, limit=2):
            found.append(" ".join(one.session_id for one in page))
            cursor = page[-1].cursor
        return found

    for name, owner in (("a/", "ada é"), ("b/", None), ("c/", "bob"), ("d/", "ada é")):
        await append(logs, name, "[]", owner=owner, messages=[Message("user", "kettle")])
    await label_session(client, namespace, "b/", owner="ada é", title="Toaster")
    await append(logs, "b/", "[]", status="waiting")
    assert await pages("ada é") == await pages("ada é", "kettle") == ["b/ d/", "a/"]
    assert [await pages("ada é", "toaster"), await pages("bob", "toaster")] == [["b/"], []]
    await label_session(client, namespace, "b/", owner="")
    [b] = await list_sessions(client, namespace, limit=1)
    assert (b.owner, b.title, b.status, b.steps, b.expires_at is None) == (None, "Toaster", "waiting", 2, False)
    assert await pages("ada é", "kettle") == ["d/ a/"]
    with pytest.raises(ValueError, match="no session has the prefix"):
        await label_session(client, namespace, "e/", title="None")
    with pytest.raises(ValueError, match="the cursor is invalid"):
        await list_sessions(client, namespace, cursor="2")


@in_loop
async def test_the_framework_is_the_author_unless_the_client_names_one(sessions: Sessions) -> None:
    await append(sessions.logs(), "a/", LARGE)
    assert {one.by for one in sessions.objects.list()} == {"test"}
    with Client(sessions.url, actor="ada") as client:
        await append(sessions.logs(client=client), "b/", "[]")
    assert sessions.objects.get("b/head").by == "ada"


@pytest.mark.parametrize("minutes", [0, -1, True, float("nan"), 1e9])
def test_an_invalid_time_to_live_is_refused(sessions: Sessions, minutes: float) -> None:
    with pytest.raises(ValueError, match="ttl_minutes must be above 0"):
        sessions.logs(minutes)


@pytest.mark.parametrize("connect", [Client, AsyncClient])
def test_calls_do_not_wait_for_the_default_executor(sessions: Sessions, connect: type[Client | AsyncClient]) -> None:
    async def main() -> None:
        # A name needs a thread for its resolution.
        client = connect(sessions.url.replace("127.0.0.1", "localhost"))
        with busy_default_executor():
            await sessions.logs(client=client).transact(MAIN, lambda log: log.commit("[1]"))
        client.close() if isinstance(client, Client) else await client.aclose()

    asyncio.run(main())


@pytest.mark.parametrize("connect", [Client, AsyncClient])
@pytest.mark.parametrize("is_cancelled", [True, False])
def test_an_abandoned_write_does_not_follow_a_deletion(
    sessions: Sessions, connect: type[Client | AsyncClient], is_cancelled: bool
) -> None:
    async def main() -> None:
        async with slow_network(connect, b"late", sessions.url) as (network, client):
            write = sessions.logs(client=client).transact(MAIN, lambda log: log.commit('["late"]'))
            await network.abandon(write, is_cancelled=is_cancelled)
            await sessions.logs(client=client).delete(MAIN)
            await network.deliver()

    asyncio.run(main())
    assert sessions.objects.count() == 0
