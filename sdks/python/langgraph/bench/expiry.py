"""Lets finished threads expire without a worker, and prints the data that remains on a node with default settings.

To let hours and days pass, the node restarts with a clock that is ahead.
Usage: ``PYTHONPATH=../testkit python bench/expiry.py [THREADS]``.
"""

import json
import shutil
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

from agentstate import Client
from agentstate_langgraph import AgentStateSaver
from langgraph.graph import START, MessagesState, StateGraph
from nodes import cluster_of

NAMESPACE = "langgraph"
WORDS = (Path(__file__).parents[1] / "LICENSE").read_text().split()
# One thread in this many has a message that is large enough for a stream.
LARGE_EVERY = 1_000
COLUMNS = ("objects", "streams", "objects MB", "history MB", "tables MB", "state MB", "log MB", "snapshots MB")
# Longer than a node's pause between two compactions.
QUIET_SECONDS = 30


@contextmanager
def node_after(hours: int, folder: Path, **settings: str) -> Iterator[Client]:
    clock = f"--import=data:text/javascript,globalThis.Date.now=(now=>()=>now()+{hours * 3_600_000})(Date.now)"
    with (
        cluster_of(1, DATA_DIR=str(folder), NODE_OPTIONS=clock, **settings) as cluster,
        Client(cluster.nodes[0].url) as client,
    ):
        yield client


def run_threads(client: Client, threads: int) -> None:
    random = Random(1)
    builder = StateGraph(MessagesState)
    builder.add_node("reply", lambda _: {"messages": [("ai", " ".join(random.choices(WORDS, k=80)))]})
    graph = builder.add_edge(START, "reply").compile(AgentStateSaver(client, NAMESPACE, ttl_minutes=60))
    for number in range(threads):
        text = "My kettle leaks" if number % LARGE_EVERY else random.randbytes(300_000).hex()
        graph.invoke({"messages": [text]}, {"configurable": {"thread_id": str(number)}})
    # A namespace without objects is not listed.
    client.put(NAMESPACE, {"id": "other"})


def usage(client: Client, folder: Path) -> list[float]:
    def on_disk(*patterns: str) -> float:
        """Includes the space that logs reserve in advance."""
        files = (file for pattern in patterns for file in folder.glob(pattern))
        return sum(file.stat().st_blocks * 512 for file in files if file.is_file()) / 1e6

    [totals] = json.loads(client.request("GET", "/v1/namespaces").content)
    streams = json.loads(client.request("GET", f"/v1/{NAMESPACE}/streams").content)
    reported = [totals["objects"] - 1, len(streams), totals["bytes"] / 1e6, totals["history_bytes"] / 1e6]
    files = [("groups/**/*.sst", "groups/**/*.blob"), ("groups/**/*",), ("wal/*",), ("snapshots/**/*",)]
    return [round(value, 1) for value in (*reported, *(on_disk(*patterns) for patterns in files))]


def report(label: str, client: Client, folder: Path) -> None:
    """Waits until the node has finished its background work."""
    last, since = [], time.monotonic()
    while time.monotonic() - since < QUIET_SECONDS:
        time.sleep(1)
        if (current := usage(client, folder)) != last:
            last, since = current, time.monotonic()
    print(f"{label:36}" + "".join(f"{value:13,}" for value in last), flush=True)


def main(threads: int, folder: Path, copy: Path) -> None:
    print(" " * 36 + "".join(f"{column:>13}" for column in COLUMNS))
    with node_after(0, folder) as client:
        run_threads(client, threads)
        report("after the last run", client, folder)
    with node_after(2, folder) as client:
        report("after 2 hours", client, folder)
    shutil.copytree(folder, copy)
    with node_after(8 * 24, folder) as client:
        report("after 8 days", client, folder)
    for hours in (4, 25):
        with node_after(hours, copy, HISTORY_RETENTION_SECONDS="3600") as client:
            report(f"history of 1 hour: after {hours} hours", client, copy)


if __name__ == "__main__":
    with TemporaryDirectory() as temporary:
        main(int(sys.argv[1]) if len(sys.argv) > 1 else 10_000, Path(temporary, "node"), Path(temporary, "copy"))
