"""Times ``list_threads`` and ``search_threads`` with many threads, which are copies of the objects of one real run.

Each copy has its head and one checkpoint. Usage: ``PYTHONPATH=../testkit python bench/thread_list.py [THREADS]``.
"""

import sys
import time
from collections.abc import Callable, Sized
from datetime import datetime, timezone
from pathlib import Path
from random import Random
from statistics import median

from agentstate import Client
from agentstate_langgraph import AgentStateSaver
from langgraph.graph import START, MessagesState, StateGraph
from nodes import Node, cluster_of

NAMESPACE = "langgraph"
WORDS = (Path(__file__).parents[1] / "LICENSE").read_text().split()
THREADS_PER_BATCH = 50
THREADS_PER_USER = 20


def fill(client: Client, numbers: range, users: int) -> None:
    """One thread in 50 waits, and one in 1,000 has failed."""
    builder = StateGraph(MessagesState).add_node("reply", lambda _: {"messages": [("ai", "Noted")]})
    graph = builder.add_edge(START, "reply").compile(AgentStateSaver(client, "original"))
    graph.invoke({"messages": ["Hello"]}, {"configurable": {"thread_id": str(numbers.start)}})
    prefix, random = f"thread/{numbers.start}/", Random(1)
    head, checkpoint = (
        client.query("original", {"prefix": prefix, "type": type, "order": "-id"}).first()
        for type in ("langgraph.thread", "langgraph.checkpoint")
    )
    operations = []
    for number in numbers:
        status = "failed" if number % 1_000 == 1 else "idle" if number % 50 else "waiting"
        user = f"user-{number % users}"
        for original, fields, tags in (
            (checkpoint, {"text": " ".join([f"ticket{number}", *random.choices(WORDS, k=20)])}, {}),
            # A search would otherwise compare its hits with the messages, which are those of the original.
            (head, {"metadata": {"user": user}, "opaque": True}, {"status": status, "metadata.user": user}),
        ):
            id = f"thread/{number}/{original.id.removeprefix(prefix)}"
            body = {**original.body, **fields, "thread_id": str(number)}
            operations.append({"op": "put", "id": id, "type": original.type, "body": body, "tags": tags})
        if len(operations) == 2 * THREADS_PER_BATCH or number == numbers[-1]:
            client.batch(NAMESPACE, operations)
            operations = []


def report(label: str, call: Callable[[], Sized], repeats: int = 3) -> None:
    times = []
    for _ in range(repeats):
        start = time.perf_counter()
        found = len(call())
        times.append((time.perf_counter() - start) * 1_000)
    print(f"{label:36}{median(times):10,.0f} ms{found:6} threads", flush=True)


def main(node: Node, client: Client, threads: int) -> None:
    users, saver = max(1, threads // THREADS_PER_USER), AgentStateSaver(client)
    fill(client, range(threads // 2), users)
    middle = datetime.now(timezone.utc)
    fill(client, range(threads // 2, threads), users)
    report("latest", saver.list_threads)
    report("status of 0.1%", lambda: saver.list_threads(status="failed"))
    report("status of 2%", lambda: saver.list_threads(status="waiting"))
    report("active after the middle", lambda: saver.list_threads(active_after=middle))
    report("active before the middle", lambda: saver.list_threads(active_before=middle))
    report("metadata", lambda: saver.list_threads(metadata={"user": "user-0"}))
    client.configure_search(NAMESPACE, text=["$.text"])
    report("first search, which builds the index", lambda: saver.search_threads("ticket7 "), repeats=1)
    report("search for a rare word", lambda: saver.search_threads("ticket7 "))
    report("search for a frequent word", lambda: saver.search_threads("license"))
    node.kill()
    node.start()
    node.wait_ready()
    report("first search after a crash", lambda: saver.search_threads("license"), repeats=1)


if __name__ == "__main__":
    with cluster_of(1) as cluster, Client(cluster.nodes[0].url) as connected:
        main(cluster.nodes[0], connected, int(sys.argv[1]) if len(sys.argv) > 1 else 100_000)
