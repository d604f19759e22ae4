"""Goal: concurrent calls share requests, and each keeps its own result and is applied once, whatever fails.

Method: a real node behind a gateway that records the requests, and can hold or lose their responses.
"""

from __future__ import annotations

import asyncio
import contextvars
import http.client
import http.server
import json
import signal
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, closing, suppress
from typing import NamedTuple

import httpx2
import pytest
from blocking import either
from nodes import Node, until
from together import busy, gathered_tasks, together

import agentstate
from agentstate._sharing.gathering import _REQUESTS_BEFORE_GATHERING

Connect = Callable[..., AbstractContextManager[agentstate.Client]]
PATIENT = agentstate.Retry(max_retries=600, base_delay=0.01, max_delay=0.2)
# Generous, because it only stops a test that hangs.
DEADLINE_SECONDS = 60


class Seen(NamedTuple):
    path: str
    key: str | None
    token: str | None
    body: bytes

    @property
    def ids(self) -> list[str]:
        return [head.get("id") for head in json.loads(self.body.split(b"\n")[0])]


class Gateway(http.server.ThreadingHTTPServer):
    """After the node has responded, ``on_response`` decides whether the client gets the response."""

    request_queue_size = 128

    def __init__(self, node: Node) -> None:
        super().__init__(("127.0.0.1", 0), Forwarding)
        self.node = node
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.seen: list[Seen] = []
        self.on_response: Callable[[Seen], bool] = lambda seen: True

    @property
    def shared(self) -> list[Seen]:
        return [one for one in self.seen if one.path.endswith("/calls")]

    def lose_first_shared_response(self, then: Callable[[], object] = lambda: None) -> None:
        def decide(seen: Seen) -> bool:
            is_lost = any(seen is first for first in self.shared[:1])
            if is_lost:
                then()
            return not is_lost

        self.on_response = decide


class Forwarding(http.server.BaseHTTPRequestHandler):
    server: Gateway

    def forward(self) -> None:
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        seen = Seen(self.path, self.headers["idempotency-key"], self.headers["authorization"], body)
        self.server.seen.append(seen)
        address = self.server.node.url.removeprefix("http://")
        with suppress(OSError, http.client.HTTPException), closing(http.client.HTTPConnection(address)) as node:
            node.request(self.command, self.path, body or None, dict(self.headers))
            response = node.getresponse()
            content = response.read()
            if self.server.on_response(seen):
                self.send_response_only(response.status)
                for name, value in response.getheaders():
                    if name.lower() not in ("connection", "transfer-encoding"):
                        self.send_header(name, value)
                self.end_headers()
                self.wfile.write(content)

    do_DELETE = do_GET = do_HEAD = do_PATCH = do_POST = do_PUT = forward


@pytest.fixture
def gateway(node: Node) -> Iterator[Gateway]:
    with Gateway(node) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield server
        server.shutdown()


@pytest.fixture
def ns(request: pytest.FixtureRequest) -> str:
    return f"agent://{request.node.name[-100:].replace('[', '/').replace(']', '')}"


@pytest.fixture(params=["Client", "AsyncClient"])
def connect(request: pytest.FixtureRequest, gateway: Gateway) -> Connect:
    def create(**options) -> AbstractContextManager[agentstate.Client]:
        return either(request.param, gateway.url, retry=PATIENT, **options)

    return create


def creating(ns: str, ids: str) -> list[Callable]:
    """Returns calls that fail if they are applied twice."""
    return [lambda client, id_=id_: client.put(ns, {"id": id_}, if_none_match="*") for id_ in ids]


def test_each_call_has_its_own_result(gateway: Gateway, connect: Connect, ns: str) -> None:
    with connect(actor="zoë") as client, client.lease(ns, " clé ") as lease:
        for id_ in "pqrd":
            client.put(ns, {"id": id_, "body": {"n": 1}})
        held = client.lease_holder(ns, lease.key)
        stale = held.model_copy(update={"token": held.token + 1})
        writes = [
            lambda client: client.put(ns, {"id": "a/ü ?%", "body": "one\ntwo"}, lease=held),
            lambda client: client.put(ns, {"id": "b"}, lease=stale),
            lambda client: client.put(ns, {"id": "q"}, if_match=999),
            lambda client: client.put(ns, {"id": "x" * 600}),
            lambda client: client.put(ns, {"body": 2**63}),
            lambda client: client.patch(ns, "r", {"body": {"m": 2}}),
            lambda client: client.patch(ns, "p", [{"op": "remove", "path": "/body/n"}]),
            lambda client: client.delete(ns, "d"),
            lambda client: client.delete(ns, "e"),
            lambda client: client.batch(ns, [{"op": "put", "id": ".."}]),
        ]
        results, errors = zip(*together(client, ns, writes), strict=True)
        assert {at: type(error) for at, error in enumerate(errors) if error} == {
            1: agentstate.FenceStaleError,
            2: agentstate.PreconditionFailedError,
            3: agentstate.InvalidRequestError,
            8: agentstate.NotFoundError,
        }
        positions = [result.commit_seq for result in results if result]
        assert positions == sorted(set(positions))
        assert (results[0].by, results[4].body, results[5].body) == ("zoë", 2**63, {"n": 1, "m": 2})
        reads = [lambda client, id_=id_: client.get(ns, id_) for id_ in ("a/ü ?%", "d", "p")]
        [(first, _), (_, missing), (patched, _)] = together(client, ns, reads)
        assert (first, type(missing), patched) == (results[0], agentstate.NotFoundError, results[6])
    assert [len(one.ids) for one in gateway.shared] == [len(writes), len(reads)]


def test_appends_share_a_request(gateway: Gateway, connect: Connect, ns: str) -> None:
    data = {"text/plain": "é\n", "application/json": {"a": "\n"}, "application/octet-stream": b"\xff\n"}
    with connect() as client:
        streams = [client.stream(ns, kind).create(content_type=kind) for kind in data]
        own = [getattr(stream, "_target", stream) for stream in streams]
        closes = [lambda _, one=one: one.close(data[one.id]) for one in own]
        assert together(client, ns, closes) == [(None, None)] * 3
        assert [list(stream) for stream in streams] == [[one] for one in data.values()]
    assert [one.ids for one in gateway.shared] == [list(data)]


def test_calls_that_need_their_own_request(gateway: Gateway, connect: Connect, ns: str) -> None:
    with connect() as client:
        seq = client.put(ns, {"id": "old"}).commit_seq
        calls = [
            lambda client: client.put(ns, {"id": "large", "body": "x" * 40_000}),
            lambda client: client.put(ns, {"id": "keyed"}, idempotency_key="mine"),
            lambda client: client.put(ns, {"id": "named"}, request_id="mine"),
            lambda client: client.get(ns, "old", at_seq=seq),
            lambda client: client.get(ns, "old", min_seq=seq),
        ]
        assert [error for _, error in together(client, ns, calls * 2 + creating(ns, "ab"))] == [None] * 12
    assert [one.ids for one in gateway.shared] == [["a", "b"]]


def test_calls_with_different_tokens_never_share(gateway: Gateway, connect: Connect, ns: str) -> None:
    token = contextvars.ContextVar("token", default="none")

    def put(client, id_: str):
        token.set(id_[0])
        return client.put(ns, {"id": id_})

    with connect(token=token.get) as client:
        client.count(ns)
        together(client, ns, [lambda client, id_=id_: put(client, id_) for id_ in ("a1", "b1", "a2", "b2")])
    assert {one.token: one.ids for one in gateway.shared} == {"Bearer a": ["a1", "a2"], "Bearer b": ["b1", "b2"]}


@pytest.mark.parametrize(("option", "requests"), [(None, 0), (True, 1)])
def test_an_http_client_of_the_caller_shares_on_request(gateway: Gateway, ns: str, option, requests: int) -> None:
    with agentstate.Client(gateway.url, http=httpx2.Client, share_requests=option) as client:
        client.count(ns)
        together(client, ns, creating(ns, "ab"))
    assert len(gateway.shared) == requests


@pytest.mark.parametrize("kills", [False, True])
def test_a_lost_response_applies_each_write_once(gateway: Gateway, connect: Connect, ns: str, kills: bool) -> None:
    def restart() -> None:
        if kills:
            gateway.node.kill()
            gateway.node.start()

    gateway.lose_first_shared_response(restart)
    with connect() as client:
        client.count(ns)
        assert together(client, ns, creating(ns, "abc")) == [(client.get(ns, id_), None) for id_ in "abc"]
    assert len(gateway.shared) > 1
    assert len(set(gateway.shared)) == 1


def test_cancelled_calls_leave_the_others_alone(gateway: Gateway, ns: str) -> None:
    async def main() -> None:
        def cancel_sender() -> None:
            loop.call_soon_threadsafe(calls[1].cancel)
            until("the second attempt", lambda: len(gateway.shared) > 1)

        loop = asyncio.get_running_loop()
        gateway.lose_first_shared_response(cancel_sender)
        async with agentstate.AsyncClient(gateway.url, retry=agentstate.Retry(max_retries=0)) as client:
            await client.count(ns)
            calls = await gathered_tasks(client, ns, creating(ns, "abcd"))
            calls[0].cancel()
            await asyncio.wait(calls)
            assert [call.cancelled() or call.result().id for call in calls] == [True, True, "c", "d"]

    asyncio.run(main())
    first, second = gateway.shared
    assert (first, first.ids) == (second, ["b", "c", "d"])


def test_ctrl_c_leaves_the_calls_of_other_threads_alone(gateway: Gateway, ns: str) -> None:
    def interrupt() -> None:
        signal.pthread_kill(main, signal.SIGINT)
        until("the second attempt", lambda: len(gateway.shared) > 1)

    def others() -> agentstate.StoredObject:
        with busy(client, ns) as joined:
            is_busy.set()
            until("the first call", joined)
            call = threads.submit(second, client)
            until("the second call", lambda: joined() == 2)
        return call.result(DEADLINE_SECONDS)

    main, is_busy, [first, second] = threading.get_ident(), threading.Event(), creating(ns, "ab")
    gateway.lose_first_shared_response(interrupt)
    previous = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        with agentstate.Client(gateway.url) as client, ThreadPoolExecutor(2) as threads:
            client.count(ns)
            other = threads.submit(others)
            is_busy.wait()
            with pytest.raises(KeyboardInterrupt):
                first(client)
            assert other.result().id == "b"
    finally:
        signal.signal(signal.SIGINT, previous)
    assert gateway.shared[0] == gateway.shared[1]


def test_slow_requests_hold_up_no_other_call(gateway: Gateway, ns: str) -> None:
    proceed, slow = threading.Event(), _REQUESTS_BEFORE_GATHERING + 1
    with agentstate.Client(gateway.url, timeout=2 * DEADLINE_SECONDS) as client, ThreadPoolExecutor(9) as threads:
        client.count(ns)
        gateway.on_response = lambda seen: not seen.path.endswith("/slow") or proceed.wait()
        try:
            for _ in range(slow):
                threads.submit(client.put, ns, {"id": "slow"})
            until("the slow requests", lambda: len(gateway.seen) == slow + 1)
            assert threads.submit(client.put, ns, {"id": "fast"}).result(DEADLINE_SECONDS).id == "fast"
        finally:
            proceed.set()


@pytest.mark.parametrize("kind", ["Client", "AsyncClient"])
def test_calls_share_a_request_while_others_are_under_way(
    gateway: Gateway, ns: str, kind: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    # A group is then sent when it has two calls, and no earlier.
    for name, value in {"_MAX_CALLS": 2, "_WAIT_PER_REQUEST": 600, "_MAX_WAIT": 600}.items():
        monkeypatch.setattr(f"agentstate._sharing.gathering.{name}", value)
    proceed, slow = threading.Event(), _REQUESTS_BEFORE_GATHERING + 1
    client = getattr(agentstate, kind)(gateway.url, timeout=2 * DEADLINE_SECONDS)

    async def run(threads: ThreadPoolExecutor) -> None:
        def start(method: Callable, *args: object) -> asyncio.Future:
            if kind == "Client":
                return asyncio.wrap_future(threads.submit(method, *args))
            return asyncio.ensure_future(method(*args))

        await start(client.count, ns)
        gateway.on_response = lambda seen: not seen.path.endswith("slow") or proceed.wait()
        held = []
        try:
            while len(held) < slow:
                held.append(start(client.put, ns, {"id": f"{len(held)}-slow"}))
                await asyncio.to_thread(until, "the slow request", lambda: len(gateway.seen) == len(held) + 1)
            await asyncio.gather(*(start(client.put, ns, {"id": id_}) for id_ in "ab"))
        finally:
            proceed.set()
            await asyncio.gather(*held)
            await start(client.close if kind == "Client" else client.aclose)

    with ThreadPoolExecutor(slow + 2) as threads:
        asyncio.run(run(threads))
    assert [sorted(one.ids) for one in gateway.shared] == [["a", "b"]]


def test_many_threads_and_tasks_count_exactly_despite_lost_responses(gateway: Gateway, ns: str) -> None:
    workers, rounds, step = 24, 10, [{"op": "add", "path": "/body/-", "value": 1}]

    def first_calls(ids: list[str]) -> list[Callable]:
        """These are made to share a request. Whether the later calls do depends on the scheduler."""
        return [lambda client, id_=id_: client.put(ns, {"id": id_, "body": []}, if_none_match="*") for id_ in ids]

    def in_thread(id_: str) -> list[int]:
        return [len(client.patch(ns, id_, step).body) for _ in range(rounds)]

    async def in_tasks() -> list[list[int]]:
        async def count(id_: str) -> list[int]:
            return [len((await client.patch(ns, id_, step)).body) for _ in range(rounds)]

        async with agentstate.AsyncClient(gateway.url, retry=PATIENT) as client:
            ids = [f"task-{at}" for at in range(workers)]
            await client.put(ns, {"id": "warm-up"})
            await asyncio.gather(*await gathered_tasks(client, ns, first_calls(ids)))
            return await asyncio.gather(*map(count, ids))

    gateway.on_response = lambda seen: sum(one.key == seen.key for one in gateway.seen) > 1
    with agentstate.Client(gateway.url, retry=PATIENT) as client, ThreadPoolExecutor(workers) as threads:
        ids = [f"thread-{at}" for at in range(workers)]
        client.put(ns, {"id": "warm-up"})
        assert not any(error for _, error in together(client, ns, first_calls(ids)))
        counts = list(threads.map(in_thread, ids))
    of_threads = len(gateway.shared)
    assert counts + asyncio.run(in_tasks()) == [list(range(1, rounds + 1))] * 2 * workers
    assert 0 < of_threads < len(gateway.shared)
