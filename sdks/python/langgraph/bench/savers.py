"""Runs single requests, short conversations and a long one. Started by ``npm run bench -- langgraph``.

The systems take turns, so changes in the machine's speed affect all of them alike.
"""

import sys
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from random import Random
from statistics import mean, median
from typing import Any

from agentstate import Client
from agentstate_langgraph import AgentStateSaver
from langchain_core.messages import AIMessage
from langgraph.checkpoint.postgres import PostgresSaver
from langgraph.checkpoint.sqlite import SqliteSaver
from langgraph.graph import END, START, MessagesState, StateGraph
from postgres import PG_CTL, postgres
from psycopg.types.json import Jsonb

SYSTEMS = ("AgentState", "PostgreSQL", "SQLite")
REQUESTS = 3_000
SHORT_THREADS = 30
SHORT_STEPS = 30
LONG_STEPS = 1_000
STEPS_PER_TURN = 20
LOADS = 31
BODY = {"status": "running", "note": "x" * 260}
# English words at their natural frequency, so that messages compress about as well as real ones.
WORDS = (Path(__file__).parents[1] / "LICENSE").read_text().split()

Savers = dict[str, Callable[[], Any]]
"""For each system, a function that returns a saver with an empty cache."""


def reply(state: MessagesState) -> MessagesState:
    return {"messages": [AIMessage(" ".join(Random(len(state["messages"])).choices(WORDS, k=80)))]}


def milliseconds(call: Callable[..., object], *arguments: object, **options: object) -> float:
    start = time.perf_counter()
    call(*arguments, **options)
    return (time.perf_counter() - start) * 1_000


def file_bytes(folder: Path, pattern: str) -> int:
    """Counts files without the zeros at their end, because logs reserve space in advance."""
    return sum(len(file.read_bytes().rstrip(b"\0")) for file in folder.glob(pattern) if file.is_file())


def row(label: str, cells: dict[str, float]) -> None:
    ratio = f"{cells['AgentState'] / cells['PostgreSQL']:12.2f}" if "PostgreSQL" in cells else ""
    columns = "".join(f"{cells[name]:12.2f}" if name in cells else " " * 12 for name in SYSTEMS)
    print(f"{label:28}{columns}{ratio}", flush=True)


def warm_medians(turns: list[dict[str, float]]) -> dict[str, float]:
    """Omits the first third of the turns, in which the server still compiles its code."""
    return {name: median(turn[name] for turn in turns[len(turns) // 3 :]) for name in turns[0]}


def graphs_on(savers: Savers, steps: int) -> dict[str, Any]:
    builder = StateGraph(MessagesState).add_node(reply).add_edge(START, "reply")
    builder.add_conditional_edges("reply", lambda state: "reply" if len(state["messages"]) % steps else END)
    return {name: builder.compile(create()) for name, create in savers.items()}


def run_times(graphs: dict[str, Any], config: object, steps: int) -> dict[str, float]:
    input: Any = {"messages": []}
    return {name: milliseconds(one.invoke, input, config, durability="sync") / steps for name, one in graphs.items()}


def load_times(savers: Savers, config: object) -> dict[str, float]:
    return {name: milliseconds(create().get_tuple, config) for name, create in savers.items()}


def single_requests(client: Client, sql: Any) -> None:
    puts: dict[str, Callable[[str], object]] = {"AgentState": lambda id: client.put("tasks", {"id": id, "body": BODY})}
    gets: dict[str, Callable[[str], object]] = {"AgentState": lambda id: client.get("tasks", id)}
    if sql:
        sql.execute("CREATE TABLE tasks (id text PRIMARY KEY, body jsonb)")
        upsert = "INSERT INTO tasks VALUES (%s, %s) ON CONFLICT (id) DO UPDATE SET body = excluded.body"
        puts["PostgreSQL"] = lambda id: sql.execute(upsert, (id, Jsonb(BODY)))
        gets["PostgreSQL"] = lambda id: sql.execute("SELECT body FROM tasks WHERE id = %s", (id,)).fetchone()
    for label, calls in (("put, ms", puts), ("get, ms", gets)):
        ids = [f"task-{number % 200}" for number in range(REQUESTS)]
        row(label, warm_medians([{name: milliseconds(call, id) for name, call in calls.items()} for id in ids]))


def short_conversations(savers: Savers) -> None:
    graphs, steps, loads = graphs_on(savers, SHORT_STEPS), [], []
    for number in range(SHORT_THREADS):
        config = {"configurable": {"thread_id": f"short-{number}"}, "recursion_limit": 2 * SHORT_STEPS}
        steps.append(run_times(graphs, config, SHORT_STEPS))
        loads.append(load_times(savers, config))
    row(f"{SHORT_STEPS} steps: step, ms", warm_medians(steps))
    row(f"{SHORT_STEPS} steps: load, ms", warm_medians(loads))


def long_conversation(savers: Savers, sizes: dict[str, Callable[[], int]]) -> None:
    graphs, config = graphs_on(savers, STEPS_PER_TURN), {"configurable": {"thread_id": "long"}}
    before = {name: size() for name, size in sizes.items()}
    turns = [run_times(graphs, config, STEPS_PER_TURN) for _ in range(LONG_STEPS // STEPS_PER_TURN)]
    assert all(len(graph.get_state(config).values["messages"]) == LONG_STEPS for graph in graphs.values())
    row(f"{LONG_STEPS} steps: step, ms", {name: mean(turn[name] for turn in turns) for name in graphs})
    row(f"{LONG_STEPS} steps: load, ms", warm_medians([load_times(savers, config) for _ in range(LOADS)]))
    row(f"{LONG_STEPS} steps: stored, MB", {name: (size() - before[name]) / 1e6 for name, size in sizes.items()})


def main(endpoint: str, folder: Path) -> None:
    with ExitStack() as stack:
        client, sql = stack.enter_context(Client(endpoint)), None
        sqlite = stack.enter_context(SqliteSaver.from_conn_string(str(folder / "sqlite"))).conn
        savers: Savers = {"AgentState": lambda: AgentStateSaver(client), "SQLite": lambda: SqliteSaver(sqlite)}
        sizes = {"AgentState": lambda: file_bytes(folder, "node/**/*"), "SQLite": lambda: file_bytes(folder, "sqlite")}
        if PG_CTL:
            first = stack.enter_context(PostgresSaver.from_conn_string(stack.enter_context(postgres(tcp=True))))
            first.setup()
            sql = first.conn
            savers["PostgreSQL"] = lambda: PostgresSaver(sql)
            tables = "SELECT sum(pg_total_relation_size(relid)) FROM pg_stat_user_tables"
            sizes["PostgreSQL"] = lambda: int(sql.execute(tables).fetchone()["sum"])
        else:
            print("left out: PostgreSQL is not installed (Debian: postgresql)")
        print(" " * 28 + "".join(f"{name:>12}" for name in (*SYSTEMS, "ratio to PG")))
        single_requests(client, sql)
        short_conversations(savers)
        long_conversation(savers, sizes)


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]))
