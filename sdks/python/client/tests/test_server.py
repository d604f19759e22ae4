"""Goal: both clients support the whole API. Method: one test per subject against a real node."""

from __future__ import annotations

import asyncio
import io
import random
from collections.abc import Iterator
from datetime import datetime
from pathlib import Path
from typing import Any

import pytest
from blocking import either
from pydantic import BaseModel

import agentstate


@pytest.fixture(params=["Client", "AsyncClient"])
def client(url: str, request: pytest.FixtureRequest) -> Iterator[agentstate.Client]:
    with either(request.param, url, token=False) as made:
        yield made


@pytest.fixture
def tasks(client: agentstate.Client, request: pytest.FixtureRequest) -> agentstate.Namespace:
    """Returns a separate namespace for each test."""
    return client.namespace(f"agent://{request.node.originalname}/{request.node.callspec.id}")


def test_forks(client: agentstate.Client, tasks: agentstate.Namespace) -> None:
    first = tasks.put({"id": "a", "body": 1})
    tasks.batch([{"op": "put", "id": "a", "body": 2}, {"op": "put", "id": "b"}])
    then = first.commit_seq
    assert tasks.list(at_seq=then).all() == tasks.query({"prefix": "a"}, at_seq=then).all() == [first]
    assert tasks.count(at_seq=then) == 1
    assert [(one.id, one.change) for one in tasks.diff(from_=then, page_size=1).all()] == [("a", "changed"), ("b", "added")]

    fork = client.fork(tasks.name, f"{tasks.name}/retry", at_seq=then)
    assert (fork.from_, fork.objects) == (tasks.name, 1)
    assert client.timeline(fork.ns).oldest.commit_seq == fork.commit_seq
    with pytest.raises(agentstate.NamespaceNotEmptyError):
        tasks.fork(fork.ns)
    client.put(fork.ns, {"id": "a", "body": 3})
    with pytest.raises(agentstate.MergeConflictError) as failed:
        tasks.merge(fork.ns)
    assert failed.value.conflicts[0]["theirs"]["body"] == 3
    assert client.merge(tasks.name, fork.ns, on_conflict="theirs").changed == 1
    assert [one.id for one in client.diff(tasks.name, with_=fork.ns).all()] == ["b"]


def test_writes(tasks: agentstate.Namespace) -> None:
    expected: agentstate.PutObject = {"id": "a", "type": "task", "body": {"n": 1, "old": True}, "tags": {"kind": "x"}}
    first = tasks.put(expected, if_none_match="*")
    with pytest.raises(agentstate.PreconditionFailedError) as there:
        tasks.put({"id": "a"}, if_none_match="*")
    assert there.value.current_commit_seq == first.commit_seq

    merged = tasks.patch("a", {"body": {"old": None, "m": 2}, "tags": {"kind": "y"}}, if_match=first.commit_seq)
    assert (merged.body, merged.tags, merged.type) == ({"n": 1, "m": 2}, {"kind": "y"}, "task")
    stepped = tasks.patch("a", [{"op": "test", "path": "/body/n", "value": 1}, {"op": "remove", "path": "/body/m"}])
    assert (stepped.body, stepped.created_seq) == ({"n": 1}, first.commit_seq)
    with pytest.raises(agentstate.PreconditionFailedError):
        tasks.patch("a", {"body": None}, if_match=first.commit_seq)
    with pytest.raises(agentstate.NotFoundError):
        tasks.patch("none", {"body": 1})

    once = tasks.put({"body": "made"}, idempotency_key="one-write")
    assert tasks.put({"body": "made"}, idempotency_key="one-write").id == once.id
    with pytest.raises(agentstate.IdempotencyKeyReusedError):
        tasks.put({"body": "another"}, idempotency_key="one-write")
    assert tasks.delete("a", if_match=stepped.commit_seq).commit_seq > once.commit_seq
    with pytest.raises(agentstate.NotFoundError):
        tasks.get("a")
    with pytest.raises(agentstate.NotFoundError):
        tasks.delete("a")


def test_earlier_versions(tasks: agentstate.Namespace) -> None:
    first = tasks.put({"id": "a", "body": 1})
    second = tasks.put({"id": "a", "body": 2})
    while second.ts == first.ts:  # A read by time needs different milliseconds.
        second = tasks.put({"id": "a", "body": 2})
    gone = tasks.delete("a")
    third = tasks.put({"id": "a", "body": 3})

    assert tasks.at(first.commit_seq, "a").body == 1
    assert tasks.get("a", at_seq=second.commit_seq).commit_seq == second.commit_seq
    assert tasks.at(first.ts, "a").body == 1
    assert tasks.get("a", at=datetime.fromisoformat(second.ts.replace("Z", "+00:00"))).body == 2
    with pytest.raises(agentstate.NotFoundError):
        tasks.at(gone.commit_seq, "a")

    versions = tasks.history("a", page_size=2).all()
    assert [version.commit_seq for version in versions] == sorted((one.commit_seq for one in versions), reverse=True)
    assert [getattr(version, "body", "deleted") for version in versions[:3]] == [3, "deleted", 2]
    assert isinstance(versions[1], agentstate.DeletedVersion)
    assert (versions[0].commit_seq, versions[-1].commit_seq) == (third.commit_seq, first.commit_seq)
    assert len(tasks.history("a", limit=2).all()) == 2


QUERIES: list[tuple[agentstate.Query, list[str]]] = [
    ({}, ["a", "b", "c", "d"]),
    ({"tags": {"kind": "even"}}, ["b", "d"]),
    ({"type": "task", "prefix": "a"}, ["a"]),
    ({"where": {"$.n": 2}}, ["b"]),
    ({"where": {"$.n": {"gt": 1, "lte": 3}}}, ["b", "c"]),
    ({"where": {"$.n": {"ne": 2}, "$.deep.word": "x"}}, ["a", "c"]),
    ({"where": {"$.n": {"in": [1, 4, 9]}}}, ["a", "d"]),
    ({"where": {"$.deep": {"exists": False}}}, ["d"]),
    ({"where": {"$.n": {"gte": 3}}, "tags": {"kind": "odd"}}, ["c"]),
    ({"order": "-commit_seq"}, ["d", "c", "b", "a"]),
]


def test_queries(tasks: agentstate.Namespace) -> None:
    for n, id_ in enumerate("abcd", 1):
        body: dict[str, Any] = {"n": n} if id_ == "d" else {"n": n, "deep": {"word": "x"}}
        tasks.put({"id": id_, "type": "task", "body": body, "tags": {"kind": "odd" if n % 2 else "even"}})
    found = [[one.id for one in tasks.query(query, page_size=3)] for query, _ in QUERIES]
    assert found == [expected for _, expected in QUERIES]
    assert [one.body for one in tasks.query({"fields": ["n"], "prefix": "a"})] == [{"n": 1}]
    assert [one.id for one in tasks.query({"where": {"$.n": {"gt": 1}}}, limit=2, page_size=1)] == ["b", "c"]
    assert [one.id for one in tasks.list(prefix="b")] == ["b"]
    last = tasks.query({"order": "-commit_seq"}).first()
    assert last is not None and last.id == "d"
    with pytest.raises(agentstate.InvalidRequestError) as refused:
        tasks.query({"where": {"n": 1}}).all()
    assert refused.value.problem["errors"]


class Counter(BaseModel):
    n: int


def test_batches(tasks: agentstate.Namespace) -> None:
    first = tasks.put({"id": "a", "body": {"n": 1}})
    steps = [{"op": "replace", "path": "/body/n", "value": 3}]
    done = tasks.batch(
        [
            {"op": "check", "id": "none", "if_none_match": "*"},
            {"op": "put", "id": "b", "body": {"n": 2}, "if_none_match": "*"},
            {"op": "patch", "id": "a", "if_match": first.commit_seq, "patch": steps},
        ]
    )
    assert len(done.results) == 3
    assert [(one.id, one.commit_seq, one.body_as(Counter).n) for one in tasks.list()] == [
        ("a", done.commit_seq, 3),
        ("b", done.commit_seq, 2),
    ]
    with pytest.raises(agentstate.PreconditionFailedError):
        tasks.batch([{"op": "delete", "id": "b"}, {"op": "check", "id": "a", "if_match": first.commit_seq}])
    assert tasks.get("b").commit_seq == done.commit_seq
    changes = []
    with tasks.watch(after=first.commit_seq, bookmarks=True) as watch:
        for event in watch:
            if isinstance(event, (agentstate.PutEvent, agentstate.DeleteEvent)):
                changes.append((event.id, event.commit_seq))
            elif isinstance(event, agentstate.BookmarkEvent) and event.commit_seq >= done.commit_seq:
                break
    assert changes == [("b", done.commit_seq), ("a", done.commit_seq)]


def test_leases(tasks: agentstate.Namespace) -> None:
    with tasks.lease("report", ttl_seconds=30, owner="w") as lease:
        fence = tasks.lease_holder("report")
        assert (fence.owner, fence.token, lease.is_held) == ("w", lease.token, True)
        with pytest.raises(agentstate.LeaseHeldError) as held:
            tasks.lease("report", owner="x")
        assert held.value.owner == "w"
        assert tasks.put({"id": "a", "body": 1}, lease=lease).body == 1
        assert tasks.fenced_by(lease).patch("a", {"body": 2}).body == 2
    with pytest.raises(agentstate.NotFoundError):
        tasks.lease_holder("report")
    with tasks.lease("report", owner="x") as next_lease:
        assert next_lease.token > fence.token
        with pytest.raises(agentstate.FenceStaleError):
            tasks.put({"id": "a", "body": 3}, lease=fence)
        assert tasks.fenced_by(next_lease).delete("a").commit_seq > 0


def test_a_session_a_watch_and_a_mirror(client: agentstate.Client, request: pytest.FixtureRequest) -> None:
    ns = f"agent://mirror/{request.node.callspec.id}"
    with client.session() as session:
        written = [session.put(ns, {"id": id_, "body": n, "tags": {"id": id_}}) for n, id_ in enumerate("ab")]
        assert [session.get(ns, one.id).commit_seq for one in written] == [one.commit_seq for one in written]
        assert session.position(ns) == written[-1].commit_seq
    with client.mirror(ns) as mirror, client.watch(ns, initial=True, tags={"id": "b"}) as watch:
        mirror.wait_ready()
        assert {id_: one.body for id_, one in mirror.entries()} == {"a": 0, "b": 1}
        events = iter(watch)
        assert next(events).id == "b"
        client.delete(ns, "a")
        gone = client.delete(ns, "b")
        event = next(events)
        assert isinstance(event, agentstate.DeleteEvent)
        assert (event.id, event.body, event.reason, event.commit_seq) == ("b", None, "delete", gone.commit_seq)
        with client.watch(ns, after=gone.commit_seq - 1) as later:
            assert next(iter(later)).id == "b"


def test_streams(client: agentstate.Client, request: pytest.FixtureRequest) -> None:
    ns = f"agent://streams/{request.node.callspec.id}"
    answer = client.stream(ns, "a/1").create(content_type="text/plain", ttl_seconds=60)
    words = [f"Wört {n} " for n in range(500)]
    answer.append_all(words)
    answer.append("€")
    answer.close(".")
    assert "".join(client.stream(ns, "a/1")) == "".join(words) + "€."
    info = answer.head()
    assert (info.content_type, info.closed, info.ttl_seconds) == ("text/plain", True, 60)
    with pytest.raises(agentstate.ConflictError) as closed:
        answer.append("x")
    assert closed.value.problem["closed"]
    without_data = client.stream(ns, "a/2").create(content_type="text/plain")
    without_data.append("x")
    without_data.close()
    with pytest.raises(agentstate.ConflictError) as closed:
        without_data.append("x")
    assert closed.value.problem["closed"]
    answer.delete()
    answer.delete()
    with pytest.raises(agentstate.NotFoundError):
        answer.head()

    chat = client.stream(ns, "chat").create(content_type="application/json")
    chat.append_all([1, {"n": 2}, 3])
    reader = chat.read(live=False)
    for value in reader:
        if value == {"n": 2}:
            break
    fork = chat.fork("other", offset=reader.offset)
    fork.close(4)
    assert [list(fork), list(chat.read(live=False)), list(reader)] == [[1, {"n": 2}, 4], [1, {"n": 2}, 3], [3]]


def test_files(client: agentstate.Client, request: pytest.FixtureRequest, tmp_path: Path) -> None:
    ns = f"agent://files/{request.node.callspec.id}"
    content = random.Random(1).randbytes(3_000_001)
    source, target = tmp_path / "source", tmp_path / "target"
    source.write_bytes(content)
    file = client.stream(ns, "file")
    file.put_file(source, content_type="text/x-log")
    file.put_file(source, content_type="text/x-log")
    file.get_file(target)
    assert target.read_bytes() == content
    with pytest.raises(agentstate.ConflictError):
        file.put_file(io.BytesIO(b"other"))

    # Both directions continue where they stopped.
    copy = client.stream(ns, "copy").create(content_type=file.head().content_type)
    copy.append(content[:2_000_000])
    with pytest.raises(agentstate.IntegrityError):
        copy.get_file(target)
    copy.put_file(io.BytesIO(content), content_type="text/x-log")
    received = io.BytesIO()
    copy.get_file(received)
    assert received.getvalue() == content
    assert [one.name for one in tmp_path.iterdir() if one.name not in ("source", "target")] == []


def test_search(client: agentstate.Client, tasks: agentstate.Namespace) -> None:
    calls: list[int] = []

    def embed(texts: list[str]) -> list[list[float]]:
        calls.append(len(texts))
        return [[float(text.split()[0])] for text in texts]

    client.configure_search(tasks.name, vector={"path": "$.embedding", "dimensions": 1, "metric": "euclidean"})
    memories = client.namespace(tasks.name, embed=embed)
    bodies = [{"text": f"{n} peanuts"} for n in range(100)]
    memories.batch([{"op": "put", "id": str(n), "body": body} for n, body in enumerate(bodies)])
    assert (calls, bodies[0]) == ([64, 36], {"text": "0 peanuts"})

    memories.patch("1", {"body": {"text": "900 almonds"}})
    memories.put({"id": "own", "body": {"text": "no number", "embedding": [500]}})
    assert [hit.object.id for hit in memories.search("899", limit=2)] == ["1", "own"]
    [hit] = client.search(tasks.name, "almond", highlight=True)
    assert (hit.object.body, hit.highlights) == ({"text": "900 almonds"}, ["900 <mark>almonds</mark>"])
    with pytest.raises(agentstate.ConfigurationError, match="0 vectors for 1 texts"):
        client.namespace(tasks.name, embed=lambda texts: []).search("almond")


def test_fence_with_a_key_outside_ascii(tasks: agentstate.Namespace) -> None:
    with tasks.lease("tâche-任务") as lease:
        assert tasks.put({"id": "a"}, lease=lease).id == "a"


def test_concurrent_writes_take_effect_in_the_order_of_their_calls(url: str) -> None:
    async def main() -> list[int]:
        async def embed(texts: list[str]) -> list[list[float]]:
            await started.wait()
            return [[1.0]]

        async with agentstate.AsyncClient(url, token=False) as client:
            notes, body, started = client.namespace("order"), {"n": 2}, asyncio.Event()
            writes = [
                client.namespace("order", embed=embed).put({"id": "a/1", "body": {"n": 1, "text": "x" * 40_000}}),
                notes.put({"id": "a/1", "body": {"n": -1}}),
                client.put("order", {"id": "a/1", "body": body}),
                notes.patch("a/1", {"body": {"n": 3}}),
                notes.delete_matching({"prefix": "a/"}),
                notes.batch([{"op": "put", "id": "a/1", "body": {"n": 4}}]),
                notes.delete("a/1"),
                notes.put({"id": "a/1", "body": {"n": 5}}),
                notes.delete_all(),
            ]
            tasks = [asyncio.create_task(write) for write in writes]
            await asyncio.sleep(0)
            body["n"] = -1
            tasks.pop(1).cancel()
            started.set()
            await asyncio.gather(*tasks)
            return [getattr(one, "body", {"n": 0})["n"] for one in await notes.history("a/1").all()]

    assert asyncio.run(main())[::-1] == [1, 2, 3, 0, 4, 0, 5, 0]
