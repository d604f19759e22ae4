"""Goal: a leader's address gets writes only after it is verified, and never fails one.

Method: an HTTP transport plays an endpoint, which names a leader, and the server at that address.
"""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

import httpx2
import pytest

import agentstate

WRITES = 20
OPTIONS: dict[str, Any] = {"token": "t", "retry": agentstate.Retry(max_retries=0)}


@dataclass
class Servers:
    """A status of ``None`` refuses the connection. ``keys`` has the requests with a token, by their receiver."""

    url: str = "https://leader"
    instance: str = "2-a"
    region: str = "us"
    health: int | None = 200
    write: int | None = 204
    options: dict[str, Any] = field(default_factory=dict)
    endpoints: str = "https://endpoint"
    keys: dict[str, list[str]] = field(default_factory=lambda: {"endpoint": [], "leader": []})

    def respond(self, request: httpx2.Request) -> httpx2.Response:
        if "authorization" in request.headers:
            self.keys[request.url.host].append(request.headers.get("idempotency-key", ""))
        status = self.health if request.url.path == "/health" else self.write
        headers = {"instance": self.instance, "region": self.region}
        if request.url.host == "endpoint":
            status, headers = 204, {"leader": self.url, "leader-instance": "2-a", "region": "us"}
        if status is None:
            raise httpx2.ConnectError("refused")
        named = {f"x-agentstate-{name}": value for name, value in headers.items()}
        return httpx2.Response(status, headers={"x-commit-seq": "1", **named})


def with_threads(servers: Servers) -> None:
    with httpx2.Client(transport=httpx2.MockTransport(servers.respond)) as http:
        client = agentstate.Client(servers.endpoints, http=http, **servers.options, **OPTIONS)
        for _ in range(WRITES):
            client.namespace("demo").delete("a")
            for thread in threading.enumerate():
                if thread.name == "agentstate-leader":
                    thread.join()


def with_asyncio(servers: Servers) -> None:
    async def main() -> None:
        async with httpx2.AsyncClient(transport=httpx2.MockTransport(servers.respond)) as http:
            client = agentstate.AsyncClient(servers.endpoints, http=http, **servers.options, **OPTIONS)
            for _ in range(WRITES):
                await client.namespace("demo").delete("a")
                await asyncio.gather(*(asyncio.all_tasks() - {asyncio.current_task()}))

    asyncio.run(main())


Run = Callable[[Servers], None]
pytestmark = pytest.mark.parametrize("run", [with_threads, with_asyncio])


LISTED_IN_EUROPE: dict[str, Any] = {"region": "eu", "endpoints": "https://endpoint,https://leader"}


@pytest.mark.parametrize("given", [{}, LISTED_IN_EUROPE])
def test_writes_go_to_a_verified_leader(run: Run, given: dict[str, Any]) -> None:
    run(servers := Servers(**given))
    assert len(servers.keys["leader"]) == WRITES - len(servers.keys["endpoint"]) > 1


@pytest.mark.parametrize(
    "given",
    [
        {"health": None},
        {"instance": "2-b"},
        {"region": "eu"},
        {**LISTED_IN_EUROPE, "options": {"region": "us"}},
        {"url": "http://leader"},
        {"options": {"follow_leader": False}},
    ],
)
def test_a_wrong_address_gets_no_write_and_no_token(run: Run, given: dict[str, Any]) -> None:
    run(servers := Servers(**given))
    assert servers.keys["leader"] == []


@pytest.mark.parametrize("status", [None, 401, 503])
def test_the_same_write_goes_to_the_endpoint_if_the_leader_fails(run: Run, status: int | None) -> None:
    run(servers := Servers(write=status))
    [key] = servers.keys["leader"]
    assert key in servers.keys["endpoint"]
    assert len(servers.keys["endpoint"]) == WRITES
