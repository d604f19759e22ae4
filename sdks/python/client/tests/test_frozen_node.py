"""Goal: a frozen node stops no call, and is used again after it has recovered.

Method: clients of each kind wait on the first of three real nodes, whose process is then stopped. Their timeouts are so
long that only probes can end a wait. They run at the same time, because each waits for some seconds.
"""

from __future__ import annotations

import threading
from concurrent.futures import Future
from contextlib import ExitStack, suppress
from typing import Any

import httpx2
from blocking import either
from nodes import cluster_of, until

import agentstate

HOUR = 3600.0
CLIENTS: list[tuple[str, Any]] = [
    ("Client", None),
    ("AsyncClient", None),
    ("Client", httpx2.Client),
    ("AsyncClient", httpx2.AsyncClient),
]
# Enough for a connection to become a channel.
WARM_UP = 20


def node_of(client: agentstate.Client) -> str:
    return client.request("GET", "/v1/namespaces").headers["x-agentstate-node"]


def test_calls_leave_a_frozen_node_and_return_to_it() -> None:
    with cluster_of(3) as cluster, ExitStack() as stack:
        leader = cluster.leader()
        sick = next(node for node in cluster.nodes if node is not leader)
        other = stack.enter_context(agentstate.Client(leader.url))
        other.stream("streams", "log").create(content_type="application/json").append(1)
        uses = [(use, kind, http) for use in ("put", "watch", "claim", "read") for kind, http in CLIENTS]
        # Each barrier is passed by all clients and by this thread.
        prepared, frozen, served = (threading.Barrier(len(uses) + 1, timeout=90) for _ in range(3))

        def run(ns: str, use: str, kind: str, http: Any) -> None:
            with either(kind, cluster.urls_from(sick), timeout=HOUR, follow_leader=False, http=http) as client:
                first = client.put(ns, {"id": "before"})
                if use == "watch":
                    events = iter(client.watch(ns, after=first.commit_seq - 1, silence=HOUR))
                    assert next(events).id == "before"
                for _ in range(WARM_UP if use == "put" else 0):
                    client.get(ns, "before")
                prepared.wait()
                frozen.wait()
                (client if use == "put" else other).put(ns, {"id": "after"}, if_none_match="*")
                if use == "watch":
                    assert next(events).id == "after"
                if use == "claim":
                    [claimed] = client.claim(ns, filter={"prefix": "after"}, wait=50, ttl_seconds=HOUR)
                if use == "read":
                    assert next(iter(client.stream("streams", "log").read())) == 1
                served.wait()
                until("the return to the node", lambda: node_of(client) == sick.name)
                if use == "claim":
                    # The node has now read the claim that the client abandoned.
                    assert other.lease_holder(ns, "after").token == claimed.lease.token
                    claimed.lease.release()

        def start(*arguments: Any) -> Future[None]:
            """Uses a daemon thread, so that a client that hangs fails only this test."""
            result: Future[None] = Future()

            def settle() -> None:
                try:
                    result.set_result(run(*arguments))
                except Exception as error:
                    result.set_exception(error)

            threading.Thread(target=settle, daemon=True).start()
            return result

        results = {use: start(f"ns-{at}", *use) for at, use in enumerate(uses)}
        with suppress(threading.BrokenBarrierError):
            prepared.wait()
            with sick.frozen():
                frozen.wait()
                served.wait()
        assert {use: error for use, result in results.items() if (error := result.exception(90))} == {}
