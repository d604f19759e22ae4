"""Goal: direct connections read every form of HTTP/1.1, never mix up responses, and leave special cases to httpx2.

Method: a server that sends given bytes, and records the requests of each connection.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import gzip
import queue
import signal
import socket
import socketserver
import sys
import threading
import time
import traceback
import zlib
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager

import httpcore2
import httpx2
import pytest
from blocking import either

import agentstate
from agentstate._carriers.proxies import Proxies
from agentstate._carriers.messages import has_plain_headers

Connect = Callable[..., AbstractContextManager[agentstate.Client]]
NO_RETRY = agentstate.Retry(max_retries=0)


def ok(body: bytes = b"hello", headers: bytes = b"") -> bytes:
    return b"HTTP/1.1 200 OK\r\n%bContent-Length: %d\r\n\r\n%b" % (headers, len(body), body)


class Server(socketserver.ThreadingTCPServer):
    """Sends the next of ``responses``. After a response in a tuple, it closes the connection."""

    daemon_threads = True

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_address[1]}"
        self.responses: list[bytes | tuple[bytes] | Callable[[], bytes]] = []
        self.requests: list[bytes] = []
        self.ports: list[int] = []
        self.closed: queue.Queue[None] = queue.Queue()


class Handler(socketserver.StreamRequestHandler):
    server: Server

    def handle(self) -> None:
        with contextlib.suppress(OSError):
            while head := b"".join(iter(lambda: self.rfile.readline().rstrip(b"\r\n"), b"")):
                self.server.requests.append(head)
                self.server.ports.append(self.client_address[1])
                response = self.server.responses.pop(0)
                if isinstance(response, tuple):
                    self.wfile.write(response[0])
                    self.connection.shutdown(socket.SHUT_RDWR)
                    break
                self.wfile.write(response() if callable(response) else response)
        self.server.closed.put(None)


@pytest.fixture
def node() -> Iterator[Server]:
    with Server() as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield server
        server.shutdown()


@pytest.fixture(params=["Client", "AsyncClient"])
def connect(request: pytest.FixtureRequest, node: Server) -> Connect:
    def create(url: str = node.url, **options) -> AbstractContextManager[agentstate.Client]:
        return either(request.param, url, retry=NO_RETRY, **options)

    return create


def text(client: agentstate.Client) -> bytes:
    return client.request("GET", "/x").content


@pytest.mark.parametrize(
    ("response", "connections"),
    [
        (ok(), 1),
        (b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhe\r\n3;x\r\nllo\r\n0\r\nA: b\r\n\r\n", 1),
        (b"HTTP/1.1 103 Early Hints\r\nContent-Encoding: gzip\r\n\r\n" + ok(), 1),
        (ok(gzip.compress(b"hello", mtime=0), b"Content-Encoding: gzip\r\n"), 1),
        (ok(zlib.compress(b"hello"), b"Content-Encoding: deflate\r\n"), 1),
        (ok(zlib.compress(b"hello")[2:-4], b"Content-Encoding: deflate\r\n"), 1),
        (ok(headers=b"Connection: close\r\n"), 2),
        ((b"HTTP/1.0 200 OK\r\n\r\nhello",), 2),
        (ok() + ok(b"stray"), 2),
        (ok(headers=b"A: \xc3\xbc\r\n"), 1),
        (ok(headers=b"CONNECTION: x, CLOSE\r\n"), 2),
    ],
)
def test_forms_of_a_response(node: Server, connect: Connect, response: bytes, connections: int) -> None:
    node.responses = [response, ok(b"next")]
    with connect() as client:
        assert [text(client), text(client)] == [b"hello", b"next"]
    assert len(set(node.ports)) == connections
    assert b"agentstate-python" in node.requests[0]


@pytest.mark.parametrize("status", [b"200 OK", b"201 Created"])
def test_forms_of_a_header(node: Server, connect: Connect, status: bytes) -> None:
    lines = b"A: 1\r\nX-A:Mixed: Case \t\r\nEmpty:\r\na:  2\r\n"
    node.responses = [ok(headers=lines).replace(b"200 OK", status)]
    with connect() as client:
        headers = dict(client.request("GET", "/x").headers)
    assert headers == {"a": "1, 2", "x-a": "Mixed: Case", "empty": "", "content-length": "5"}


def test_the_response_to_head_has_no_body(node: Server, connect: Connect) -> None:
    node.responses = [ok(headers=b"A: 1\r\na: 2\r\n")[:-5], ok()]
    with connect() as client:
        assert client.request("HEAD", "/x").headers["A"] == "1, 2"
        assert text(client) == b"hello"
    assert len(set(node.ports)) == 1


def test_a_closed_idle_connection_costs_no_attempt(node: Server, connect: Connect) -> None:
    node.responses = [(ok(),), ok()]
    with connect() as client:
        text(client)
        node.closed.get(timeout=60)
        assert text(client) == b"hello"


@pytest.mark.parametrize(
    ("response", "error"),
    [
        ((ok()[:-1],), agentstate.ConnectionError),
        ((b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhe\r\n",), agentstate.ConnectionError),
        ((b"",), agentstate.ConnectionError),
        (b"SSH-2.0\r\n", agentstate.ConnectionError),
        (b"HTTP/1.1 200 OK\r\n" + b"A: b\r\n" * 10 + b"B: " + b"x" * 2**21, agentstate.ConnectionError),
        (ok(gzip.compress(b"hello")[:-9], b"Content-Encoding: gzip\r\n"), agentstate.ConnectionError),
        (ok(gzip.compress(bytes(101)), b"Content-Encoding: gzip\r\n"), agentstate.ProtocolError),
        (ok(bytes(101)), agentstate.ProtocolError),
        (ok(headers=b"Content-Length: 9\r\n"), agentstate.ConnectionError),
    ],
    ids=["short", "short chunks", "none", "not HTTP", "long header", "corrupt", "large when plain", "large", "lengths"],
)
def test_a_bad_response_fails_only_its_call(node: Server, connect: Connect, response: bytes, error: type) -> None:
    node.responses = [response, ok()]
    with connect(max_response_bytes=100) as client:
        with pytest.raises(error) as raised:
            text(client)
        assert raised.type is error
        assert text(client) == b"hello"


def test_a_timeout_closes_the_connection(node: Server, connect: Connect) -> None:
    node.responses = [ok()[:-1]]
    with connect(timeout=0.05) as client:
        with pytest.raises(agentstate.TimeoutError):
            text(client)
        node.closed.get(timeout=60)


def test_ctrl_c_closes_the_connection(node: Server) -> None:
    def interrupt() -> bytes:
        signal.pthread_kill(main, signal.SIGINT)
        return ok()[:-1]

    main = threading.get_ident()
    node.responses = [interrupt, ok(b"next")]
    previous = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        with agentstate.Client(node.url, retry=NO_RETRY) as client:
            with pytest.raises(KeyboardInterrupt):
                text(client)
            node.closed.get(timeout=60)
            assert text(client) == b"next"
    finally:
        signal.signal(signal.SIGINT, previous)


def test_a_cancellation_closes_the_connection(node: Server) -> None:
    async def main() -> None:
        def cancel() -> bytes:
            loop.call_soon_threadsafe(call.cancel)
            return ok()[:-1]

        loop, node.responses = asyncio.get_running_loop(), [cancel, ok(b"next")]
        async with agentstate.AsyncClient(node.url, retry=NO_RETRY) as client:
            call = asyncio.create_task(client.request("GET", "/x"))
            await asyncio.wait([call])
            assert call.cancelled()
            await asyncio.to_thread(node.closed.get, timeout=60)
            assert (await client.request("GET", "/x")).content == b"next"

    asyncio.run(main())


def functions_of_main_thread() -> list[str]:
    top = sys._current_frames()[threading.main_thread().ident]
    return [frame.f_code.co_name for frame, _ in traceback.walk_stack(top)]


@pytest.mark.parametrize("kind", [TimeoutError, ConnectionResetError])
@pytest.mark.parametrize("is_wrapped", [False, True])
@pytest.mark.parametrize("way", ["direct", "httpx2", "watch"])
def test_the_exception_of_a_signal_handler_is_not_retried(node: Server, kind: type, is_wrapped: bool, way: str) -> None:
    error, raised = kind("of the program"), threading.Event()

    def handler(number, frame) -> None:
        if not is_wrapped:
            del frame
        raised.set()
        raise error

    def interrupt() -> bytes:
        # While httpx2 writes a request, it discards every OSError, and waits for a response.
        while way != "direct" and "_receive_response_headers" not in functions_of_main_thread():
            time.sleep(0.001)
        signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)
        # A signal that arrives just before a blocking read is handled only after that read.
        return b"" if raised.wait(1) else ok()

    node.responses = [interrupt]
    previous = signal.signal(signal.SIGUSR1, functools.partial(handler) if is_wrapped else handler)
    try:
        with agentstate.Client(node.url, retry=NO_RETRY, http=httpx2.Client if way == "httpx2" else None) as client:
            with pytest.raises(kind) as caught:
                next(client.watch("demo")) if way == "watch" else text(client)
    finally:
        signal.signal(signal.SIGUSR1, previous)
    assert caught.value is error


def test_a_line_break_in_a_header_is_never_sent(node: Server, connect: Connect) -> None:
    with connect() as client, pytest.raises(agentstate.AgentStateError):
        client.get("demo", "a", request_id="a\r\nx-actor: b")
    assert node.requests == []


@pytest.mark.parametrize(
    ("headers", "is_plain"),
    [
        ({"a": "b c", "d-1": "ü"}, True),
        ({"a": "b ", "d": "e"}, False),
        ({"a": "b", "d": " e"}, False),
        ({"a": "b", "d": "e\tf"}, False),
        ({"a": "b", "d": 1}, False),
        ({"a": "b", "D": "e"}, False),
        ({"a": "b", "host": "e"}, False),
    ],
)
def test_each_header_is_checked_before_it_bypasses_httpx(headers, is_plain) -> None:
    assert has_plain_headers(headers) == is_plain


def test_a_path_is_escaped(node: Server, connect: Connect) -> None:
    node.responses = [ok()]
    with connect() as client:
        client.request("GET", "/ü x")
    assert node.requests[0].startswith(b"GET /%C3%BC%20x HTTP/1.1")


@pytest.mark.parametrize(("exempt", "is_proxied"), [("", True), ("other", True), ("other, 127.0.0.1", False)])
def test_proxy_variables(
    node: Server, connect: Connect, monkeypatch: pytest.MonkeyPatch, exempt: str, is_proxied: bool
) -> None:
    monkeypatch.setenv("http_proxy", node.url)
    monkeypatch.setenv("no_proxy", exempt)
    node.responses = [ok()]
    with connect() as client:
        text(client)
    assert node.requests[0].startswith(b"GET http://") == is_proxied
    assert (b"agentstate-python" in node.requests[0]) != is_proxied


@pytest.mark.parametrize("scheme", ["socks5", "socks"])
@pytest.mark.parametrize("variables", [{"all_proxy": "{}", "no_proxy": "127.0.0.1"}, {"https_proxy": "{}"}])
def test_a_socks_proxy_for_other_hosts_is_ignored(
    node: Server, connect: Connect, monkeypatch: pytest.MonkeyPatch, scheme: str, variables: dict[str, str]
) -> None:
    monkeypatch.delenv("http_proxy", raising=False)
    for name, value in variables.items():
        monkeypatch.setenv(name, value.format(node.url.replace("http", scheme)))
    node.responses = [ok()] * 2
    with connect() as client:
        # The second path needs httpx2.
        assert [client.request("GET", path).content for path in ("/x", "/ü")] == [b"hello"] * 2


def test_an_unusable_proxy_is_reported(node: Server, connect: Connect, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("http_proxy", node.url.replace("http", "socks"))
    monkeypatch.setenv("no_proxy", "")
    with connect() as client, pytest.raises(agentstate.ConfigurationError, match="NO_PROXY"):
        text(client)
    assert node.requests == []


@pytest.mark.parametrize(
    ("url", "exempting", "others"),
    [
        ("http://a.b.test:81", "* b.test .b.test *.b.test A.b.test:81 http://a.b.test", ".a.b.test b.test:82 est"),
        ("https://[::1]:81", "::1 [::1] [::1]:81 ::1/128", "::2 http://[::1]"),
    ],
)
def test_the_forms_of_no_proxy(monkeypatch: pytest.MonkeyPatch, url: str, exempting: str, others: str) -> None:
    monkeypatch.setenv(f"{url.partition(':')[0]}_proxy", "proxy.test")
    for entry in f"{exempting} {others}".split():
        monkeypatch.setenv("no_proxy", f"other.test, {entry},")
        assert Proxies().of(httpx2.URL(url)) == (None if entry in exempting.split() else "http://proxy.test"), entry


def test_the_cookie_of_a_gateway_is_returned(node: Server, connect: Connect) -> None:
    node.responses = [ok(headers=b"Set-Cookie: node=1\r\n")] * 3
    with connect() as client:
        for _ in range(3):
            text(client)
    assert b"node=1" in node.requests[-1]


@pytest.mark.parametrize("copies_attributes", [False, True])
@pytest.mark.parametrize("is_before_client", [False, True])
@pytest.mark.parametrize("layer", ["Client", "HTTPTransport", "ConnectionPool"])
def test_an_instrumentation_of_httpx2_sees_the_calls(
    node: Server, connect: Connect, monkeypatch: pytest.MonkeyPatch, layer, is_before_client, copies_attributes
) -> None:
    """Sentry and ddtrace wrap the client; OpenTelemetry, pytest-httpx and vcrpy the transport; respx the pool."""
    seen = []

    def instrument(owner: type, name: str) -> None:
        original = getattr(owner, name)

        def traced(self, request, **options):
            seen.append(request)
            return original(self, request, **options)

        monkeypatch.setattr(owner, name, functools.wraps(original)(traced) if copies_attributes else traced)

    def instrument_both() -> None:
        module = httpcore2 if layer == "ConnectionPool" else httpx2
        instrument(getattr(module, layer), "send" if layer == "Client" else "handle_request")
        instrument(getattr(module, f"Async{layer}"), "send" if layer == "Client" else "handle_async_request")

    node.responses = [ok()] * 3
    if is_before_client:
        instrument_both()
    with connect() as client:
        text(client)
        if not is_before_client:
            instrument_both()
        text(client)
        monkeypatch.undo()
        text(client)
    assert len(seen) == 1 + is_before_client
    assert b"user-agent: agentstate-python" in node.requests[-1]
