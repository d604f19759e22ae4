"""Goal: a busy client with default options moves to a channel, and its program can't tell.

Method: a real node behind a TCP relay, which counts frames and changes or drops responses. Unless it acts as a gateway,
it hides from the node by putting its own address into the client's probe.
"""

from __future__ import annotations

import contextlib
import re
import select
import socket
import socketserver
import struct
import threading
import uuid
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager

import pytest
from blocking import either
from nodes import Node, cluster_of, until

import agentstate
from agentstate._carriers.channels import FrameReader
from agentstate._carriers.messages import InvalidResponse

Connect = Callable[..., AbstractContextManager[agentstate.Client]]


class Relay(socketserver.ThreadingTCPServer):
    """``change`` returns the bytes that replace a response, or ``None`` to close the connection."""

    daemon_threads = True

    def __init__(self, node: Node) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_address[1]}"
        self.target = "127.0.0.1", int(node.url.rpartition(":")[2])
        self.openings = self.frames = 0
        self.is_gateway = False
        self.change: Callable[[bytes, bool], bytes | None] = lambda response, is_on_channel: response


class Handler(socketserver.BaseRequestHandler):
    server: Relay

    def handle(self) -> None:
        client, relay, is_channel = self.request, self.server, False
        with contextlib.suppress(OSError), socket.create_connection(relay.target) as node:
            while data := (source := select.select([client, node], [], [])[0][0]).recv(2**20):
                if source is client:
                    is_channel = data[0] == 0
                    relay.openings += data.startswith(b"CONNECT ")
                    relay.frames += is_channel
                    own = b"x-agentstate-client: 127.0.0.1 %d" % node.getsockname()[1]
                    probe = b"x-agentstate-client: 127.0.0.1 %d\\b" % self.client_address[1]
                    node.sendall(data if relay.is_gateway else re.sub(probe, own, data))
                elif (changed := relay.change(data, is_channel)) is None:
                    return
                else:
                    client.sendall(changed)


@contextlib.contextmanager
def relay_to(node: Node) -> Iterator[Relay]:
    with Relay(node) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            yield server
        finally:
            server.shutdown()


@pytest.fixture
def relay(node: Node) -> Iterator[Relay]:
    with relay_to(node) as server:
        yield server


@pytest.fixture
def ns() -> str:
    return f"agent://{uuid.uuid4()}"


@pytest.fixture(params=["Client", "AsyncClient"])
def connect(request: pytest.FixtureRequest, relay: Relay) -> Connect:
    def create(**options) -> AbstractContextManager[agentstate.Client]:
        return either(request.param, relay.url, **options)

    return create


def become_busy(client: agentstate.Client, relay: Relay, max_puts: int = 100) -> None:
    """Puts objects until one has used a channel."""
    frames = relay.frames
    for _ in range(max_puts):
        if relay.frames == frames:
            client.put("busy", {"id": "a"})


def test_a_channel_carries_puts_gets_queries_and_their_errors(relay: Relay, connect: Connect, ns: str) -> None:
    large = "ü" * 300_000
    with connect(actor="Zoë €") as client:
        client.put(ns, {"id": "large", "body": large})
        become_busy(client, relay)
        stored = client.put(ns, {"id": "../a?b ü", "body": {"big": 2**64}})
        assert (stored.by, stored.body) == ("Zoë €", {"big": 2**64})
        assert client.get(ns, "../a?b ü") == stored
        with pytest.raises(agentstate.NotFoundError):
            client.get(ns, "..")
        with pytest.raises(agentstate.PreconditionFailedError) as raised:
            client.put(ns, {"id": "large"}, if_match=10**6, request_id="mine")
        assert raised.value.request_id == "mine"
        assert client.get(ns, "large").body == large
        assert client.count(ns, {"prefix": ".."}) == 1
        assert client.delete(ns, "../a?b ü").commit_seq > stored.commit_seq
        assert (relay.openings, relay.frames) == (1, 8)

        client.put(ns, {"id": "large", "body": large})
        assert len(list(client.history(ns, "large"))) == 2
        assert relay.frames == 8


def test_a_large_response_fails_only_its_call(relay: Relay, connect: Connect, ns: str) -> None:
    with connect() as client:
        client.put(ns, {"id": "large", "body": "x" * 2000})
    with connect(max_response_bytes=1000) as client:
        become_busy(client, relay)
        with pytest.raises(agentstate.ProtocolError, match="max_response_bytes"):
            client.get(ns, "large")
        assert relay.frames == 2
        assert client.get("busy", "a").id == "a"


@pytest.mark.parametrize(
    "change",
    [lambda _: None, lambda frame: frame[:8] + b"x" * (len(frame) - 8), lambda _: b""],
    ids=["lost", "corrupt", "late"],
)
def test_a_write_without_a_valid_response_is_applied_once(
    relay: Relay, connect: Connect, ns: str, change: Callable[[bytes], bytes | None]
) -> None:
    with connect(timeout=5) as client:
        become_busy(client, relay)
        relay.change = lambda response, is_on_channel: change(response) if is_on_channel else response
        client.put(ns, {"id": "a"})
        assert relay.frames > 1
        assert len(list(client.history(ns, "a"))) == 1


@pytest.mark.parametrize(
    ("change", "openings"),
    [
        (lambda response: response.replace(b"200 OK\r\nx-agentstate-channel", b"405 No\r\nx"), 1),
        (lambda response: None if b"x-agentstate-channel" in response else response, 1),
        (lambda response: re.sub(rb"(channel: 1\r\nx-agentstate-instance: )\S+", rb"\1other", response), 1),
        (lambda response: response.replace(b"x-agentstate-direct: 1\r\n", b""), 0),
    ],
    ids=["refused", "closed", "another node", "older node"],
)
def test_an_endpoint_without_channels_costs_no_attempt(
    relay: Relay, connect: Connect, change: Callable[[bytes], bytes | None], openings: int
) -> None:
    relay.change = lambda response, _: change(response)
    with connect(retry=agentstate.Retry(max_retries=0)) as client:
        become_busy(client, relay, 60)
    assert (relay.openings, relay.frames) == (openings, 0)


def test_a_gateway_that_changes_no_byte_gets_no_connect(relay: Relay, connect: Connect) -> None:
    relay.is_gateway = True
    with connect(retry=agentstate.Retry(max_retries=0)) as client:
        become_busy(client, relay, 60)
    assert (relay.openings, relay.frames) == (0, 0)


def frame_of(head: bytes, body: bytes = b"") -> bytes:
    return struct.pack(">II", len(head), len(body)) + head + body


RESPONSE = frame_of(b'[200,{"etag":"1"}]', b"{}")


def test_a_write_without_a_quorum_is_not_confirmed() -> None:
    with cluster_of(3) as cluster, relay_to(leader := cluster.leader()) as relay:
        with agentstate.Client(relay.url, retry=agentstate.Retry(max_retries=0)) as client:

            def has_channel() -> bool | None:
                with contextlib.suppress(agentstate.ApiError):  # The leader may change.
                    become_busy(client, relay)
                return relay.frames > 0 or None

            until("a channel", has_channel)
            for node in cluster.nodes:
                if node is not leader:
                    node.kill()
            with pytest.raises((agentstate.ApiError, agentstate.TimeoutError)):
                client.put("busy", {"id": "lost"})


@pytest.mark.parametrize("size", [1, 7, 1000])
def test_a_response_is_complete_with_its_last_byte(size: int) -> None:
    reader = FrameReader(100)
    *early, last = (reader.feed(RESPONSE[at : at + size]) for at in range(0, len(RESPONSE), size))
    assert (any(early), last, reader.is_reusable) == (False, (200, {"etag": "1"}, b"{}"), True)


@pytest.mark.parametrize(
    "chunks", [[RESPONSE[:-1], b""], [frame_of(b"")], [frame_of(b'["other",200,{}]')]], ids=["cut", "empty", "unknown"]
)
def test_frames_without_a_response_are_an_error(chunks: list[bytes]) -> None:
    reader = FrameReader(100)
    assert not any(reader.feed(chunk) for chunk in chunks[:-1])
    with pytest.raises(InvalidResponse):
        reader.feed(chunks[-1])
    assert not reader.is_reusable
