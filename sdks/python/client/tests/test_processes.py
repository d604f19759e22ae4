"""Goal: a forked child uses only its own connections, threads and locks. Method: real forks and a real node."""

from __future__ import annotations

import asyncio
import gc
import os
import signal
import threading
import traceback
from collections.abc import Callable, Iterator
from pathlib import Path

import httpx2
import pytest
from nodes import until

import agentstate

pytestmark = pytest.mark.filterwarnings("ignore:.*use of fork:DeprecationWarning")
# Generous, because it only stops a child that hangs.
DEADLINE_SECONDS = 60


@pytest.fixture
def ns(url: str, request: pytest.FixtureRequest) -> Iterator[agentstate.Namespace]:
    with agentstate.Client(url) as client:
        yield client.namespace(request.node.originalname)


def in_child(work: Callable[[], object]) -> None:
    """Runs the work in a forked child, and fails if it raises or hangs."""
    pid = os.fork()
    if pid == 0:
        try:
            signal.alarm(DEADLINE_SECONDS)
            work()
            os._exit(0)
        except BaseException:
            os.write(2, traceback.format_exc().encode())
        finally:
            os._exit(1)
    assert os.waitpid(pid, 0)[1] == 0


def local_address(response: httpx2.Response) -> object:
    return response.extensions["network_stream"].get_extra_info("client_addr")


def test_a_child_has_its_own_connection(url: str) -> None:
    addresses: list[object] = []

    def create() -> httpx2.Client:
        return httpx2.Client(event_hooks={"response": [lambda response: addresses.append(local_address(response))]})

    def child() -> None:
        client.count("demo")
        assert addresses[1] != addresses[0]
        client.close()

    with agentstate.Client(url, http=create) as client:
        client.count("demo")
        in_child(child)
        client.count("demo")


def test_children_and_threads_get_their_own_responses(ns: agentstate.Namespace) -> None:
    stop = threading.Event()
    wrong: list[str] = []

    def read(id_: str) -> None:
        for _ in range(10):
            assert ns.get(id_).body == id_

    def keep_reading() -> None:
        while not stop.is_set():
            if ns.get("parent").body != "parent":
                wrong.append("parent")

    for id_ in ("parent", "child"):
        ns.put({"id": id_, "body": id_})
    threads = [threading.Thread(target=keep_reading) for _ in range(3)]
    for thread in threads:
        thread.start()
    try:
        for _ in range(10):
            in_child(lambda: read("child"))
    finally:
        stop.set()
        for thread in threads:
            thread.join()
    assert wrong == []


def test_an_http_client_of_the_caller_serves_one_process(url: str) -> None:
    def refused() -> None:
        with pytest.raises(agentstate.ConfigurationError, match="http=lambda"):
            client.session().count("demo")

    with httpx2.Client() as http, agentstate.Client(url, http=http) as client:
        in_child(lambda: client.count("demo"))  # It has no connection yet.
        client.count("demo")
        in_child(refused)


def test_a_child_writes_with_a_lease_but_does_not_release_it(ns: agentstate.Namespace) -> None:
    def child() -> None:
        ns.put({"id": "a"}, lease=lease)
        assert not lease.is_held
        with pytest.raises(agentstate.ConfigurationError, match="parent process"):
            lease.wait_lost()
        lease.release()

    with ns.lease("key") as lease:
        in_child(child)
        assert ns.lease_holder("key").token == lease.token


def test_a_watch_continues_in_both_processes(ns: agentstate.Namespace, tmp_path: Path) -> None:
    def next_id() -> str:
        return str(next(watch).model_dump()["id"])

    def close() -> None:
        watch.close()
        gc.collect()

    def read() -> None:
        ns.put({"id": "d"})
        assert next_id() == "d"

    for id_ in "abc":
        ns.put({"id": id_})
    lost: list[Exception] = []
    checkpoint = agentstate.FileCheckpoint(tmp_path / "position")
    with ns.watch(from_commit=1, checkpoint=checkpoint, checkpoint_interval=1e12, on_disconnect=lost.append) as watch:
        assert [next_id() for _ in range(3)] == ["a", "b", "c"]
        in_child(close)
        assert checkpoint.load() is None
        in_child(read)
        assert next_id() == "d"
    assert lost == []


def test_a_mirror_stays_current_in_both_processes(ns: agentstate.Namespace) -> None:
    def child() -> None:
        ns.put({"id": "child"})
        until("the child's copy", lambda: "child" in mirror)
        mirror.close()

    with ns.mirror() as mirror:
        mirror.wait_ready()
        in_child(mirror.close)
        in_child(child)
        ns.put({"id": "parent"})
        until("the parent's copy", lambda: len(mirror) == 2)


def test_appends_of_a_child_are_kept_while_a_thread_of_the_parent_appends(url: str) -> None:
    parent, sending, proceed = os.getpid(), threading.Event(), threading.Event()

    def hold(request: httpx2.Request) -> None:
        if request.method == "POST" and os.getpid() == parent:
            sending.set()
            proceed.wait()

    with agentstate.Client(url, http=lambda: httpx2.Client(event_hooks={"request": [hold]})) as client:
        stream = client.stream("demo", "shared").create(content_type="application/json")
        appending = threading.Thread(target=stream.append, args=("parent",))
        appending.start()
        try:
            sending.wait()
            in_child(lambda: stream.append("first"))
            in_child(lambda: stream.append("second"))
        finally:
            proceed.set()
            appending.join()
        assert list(stream.read(live=False)) == ["first", "second", "parent"]


def test_a_child_leaves_the_connections_of_the_parents_loop_alone(url: str) -> None:
    async def child() -> None:
        async with client:
            await client.put("loops", {"id": "child"})

    client, loop = agentstate.AsyncClient(url, retry=agentstate.Retry(max_retries=0)), asyncio.new_event_loop()
    try:
        loop.run_until_complete(client.put("loops", {"id": "parent"}))
        in_child(lambda: asyncio.run(child()))
        assert loop.run_until_complete(client.count("loops")) == 2
    finally:
        loop.run_until_complete(loop.shutdown_asyncgens())
        loop.close()
