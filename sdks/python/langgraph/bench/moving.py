"""Copies threads from PostgreSQL to AgentState and back, and prints the time and the peak memory of this process.

With a running node: ``PYTHONPATH=../testkit python bench/moving.py URL [THREADS]``.
"""

import operator
import resource
import sys
import time
from pathlib import Path
from random import Random
from typing import Annotated, Any, TypedDict
from uuid import uuid4

from agentstate_langgraph import AgentStateSaver, copy_threads
from langgraph.checkpoint.postgres import PostgresSaver
from langgraph.graph import START, StateGraph
from langgraph.types import Command, interrupt
from postgres import postgres

STEPS = 50
WORDS = (Path(__file__).parents[1] / "LICENSE").read_text().split()


class State(TypedDict):
    messages: Annotated[list[dict[str, str]], operator.add]


def graph_on(saver: Any) -> Any:
    def reply(state: State) -> State:
        text = " ".join(Random(len(state["messages"])).choices(WORDS, k=30))
        return {"messages": [{"role": "ai", "content": text}]}

    builder = StateGraph(State).add_node(reply).add_edge(START, "reply")
    builder.add_node("ask", lambda _: {"messages": [{"role": "user", "content": interrupt("May I?")}]})
    builder.add_conditional_edges("reply", lambda state: "reply" if len(state["messages"]) < STEPS else "ask")
    return builder.compile(saver)


def fill(saver: Any, threads: int) -> None:
    """Runs one thread up to its interrupt, and repeats its rows."""
    saver.setup()
    graph_on(saver).invoke({"messages": []}, {"configurable": {"thread_id": "0"}})
    for table in ("checkpoints", "checkpoint_blobs", "checkpoint_writes"):
        columns = ", ".join(one.name for one in saver.conn.execute(f"SELECT * FROM {table} LIMIT 0").description[1:])
        rows = f"SELECT n::text, {columns} FROM generate_series(1, {threads - 1}) n, {table} ORDER BY n"
        saver.conn.execute(f"INSERT INTO {table} {rows}")
    saver.conn.execute("ANALYZE")


def peak_memory() -> str:
    peak = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
    return f"peak memory {peak / (1e6 if sys.platform == 'darwin' else 1e6 / 1024):.0f} MB"


def main(url: str, threads: int) -> None:
    with (
        postgres(tcp=True) as first,
        postgres(tcp=True) as second,
        PostgresSaver.from_conn_string(first) as before,
        PostgresSaver.from_conn_string(second) as after,
        AgentStateSaver.from_conn_string(url, namespace=f"bench-{uuid4()}") as ours,
    ):
        fill(before, threads)
        print(f"before the copy: {peak_memory()}", flush=True)
        for label, source, target in (("to AgentState", before, ours), ("to PostgreSQL", ours, after)):
            start = time.perf_counter()
            copied = copy_threads(source, target)
            print(f"{label}: {copied} in {time.perf_counter() - start:.0f} s, {peak_memory()}", flush=True)
        state = graph_on(after).invoke(Command(resume="yes"), {"configurable": {"thread_id": str(threads - 1)}})
        assert len(state["messages"]) == STEPS + 1


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]) if len(sys.argv) > 2 else 1_000)
