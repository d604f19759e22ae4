"""Goal: both stored formats open, a step and a load take one request, and concurrent writers lose nothing."""

import asyncio
import json
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from random import Random

import httpx2
import pytest
from agentstate import AsyncClient, Client
from agentstate_langgraph import AgentStateSaver, _group_commit
from langgraph.checkpoint.serde.jsonplus import JsonPlusSerializer
from langgraph.graph import END, START, MessagesState, StateGraph
from threads import history, interleaved, put, streams_in, thread, values, written

GOLDEN = json.loads((Path(__file__).parents[3] / "typescript/langgraph/test/golden-threads.json").read_text())
LARGE = Random(1).randbytes(300_000)


class JsonSerializer(JsonPlusSerializer):
    """Stores JSON, like TypeScript, which has written the golden threads."""

    def dumps_typed(self, value: object) -> tuple[str, bytes]:
        return "json", json.dumps(value).encode()


@pytest.mark.parametrize("ttl_minutes", [None, 60])
@pytest.mark.parametrize("format", ["1", "2"])
def test_a_thread_of_typescript_is_not_written(client: Client, ns: str, format: str, ttl_minutes: int | None) -> None:
    stored = client.batch(ns, [{"op": "put", **one} for one in GOLDEN[format]])
    saver = AgentStateSaver(client, ns, ttl_minutes=ttl_minutes)
    for write in (
        lambda: put(saver, thread(), a=LARGE),
        lambda: put(saver, history(saver)[0], a=1),
        lambda: saver.put_writes(history(saver)[0], [("__resume__", "yes")], "task"),
    ):
        with pytest.raises(ValueError, match="as TypeScript does"):
            write()
    assert ({one.commit_seq for one in client.list(ns)}, streams_in(client, ns)) == ({stored.commit_seq}, [])
    saver.delete_thread("t")
    assert values(saver, put(saver, thread(), a=1)) == {"a": 1}


@pytest.mark.parametrize("ttl_minutes", [None, 60])
@pytest.mark.parametrize("format", ["1", "2"])
def test_a_golden_thread_is_read_and_continued(client: Client, ns: str, format: str, ttl_minutes: int | None) -> None:
    client.batch(ns, [{"op": "put", **one} for one in GOLDEN[format]])
    saver = AgentStateSaver(client, ns, ttl_minutes=ttl_minutes, serde=JsonSerializer())
    states = [
        {"messages": [{"role": "user", "content": f"turn {at}"} for at in range(count)], "notes": "ab" * 1_500 * count}
        for count in (3, 2, 1)
    ]
    assert written(saver, thread()) == ["approve?"]
    states.insert(0, {**states[0], "notes": "ab" * 9_000})
    put(saver, history(saver)[0], **states[0])
    assert [values(AgentStateSaver(client, ns), config) for config in history(saver)] == states
    assert [one.thread_id for one in saver.list_threads()] == ["t"]
    assert {one.expires_at is None for one in client.list(ns)} == {ttl_minutes is None}


def test_a_later_format_is_refused(saver: AgentStateSaver, client: Client, ns: str) -> None:
    put(saver, thread())
    client.patch(ns, "thread/t/c//~", {"body": {"format": 3}})
    for call in (lambda: saver.get_tuple(thread()), lambda: put(saver, thread()), saver.list_threads):
        with pytest.raises(ValueError, match="has format 3; upgrade"):
            call()


async def test_a_step_and_a_load_take_one_request(ns: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_group_commit, "_DELAY_SECONDS", 60)
    routes: list[str] = []

    async def note(request: httpx2.Request) -> None:
        routes.append(request.url.path.rpartition("/")[2])

    async def model(state: MessagesState):
        return {"messages": [("ai", Random(len(state["messages"])).randbytes(700).hex())]}

    builder = StateGraph(MessagesState).add_node(model).add_edge(START, "model")
    builder.add_conditional_edges("model", lambda state: END if len(state["messages"]) > 40 else "model")
    async with httpx2.AsyncClient(event_hooks={"request": [note]}) as http, AsyncClient(http=http) as client:
        graph = builder.compile(AgentStateSaver(client, ns))
        state = await graph.ainvoke({"messages": ["hi"]}, {**thread(), "recursion_limit": 50}, durability="sync")
        # Before the 40 steps, LangGraph stores the input with three calls that overlap in varying ways.
        assert routes in [["query"] * 2 + ["batch"] * (40 + for_input) for for_input in (1, 2, 3)]
        routes.clear()
        assert (await AgentStateSaver(client, ns).aget(thread()))["channel_values"] == state
        assert routes == ["query"]


def test_a_step_without_a_new_part_restores_a_missing_bundle(saver: AgentStateSaver, client: Client, ns: str) -> None:
    config = put(saver, thread(), data=LARGE[:9_000])
    client.delete_matching(ns, {"type": "langgraph.bundle"})
    put(AgentStateSaver(client, ns), config, data=LARGE[:9_100])
    requests: list[httpx2.Request] = []
    assert values(interleaved(ns, requests.append), thread()) == {"data": LARGE[:9_100]}
    assert len(requests) == 1


async def test_concurrent_writers_lose_nothing(either: Client | AsyncClient, saver: AgentStateSaver, ns: str) -> None:
    config = put(saver, thread())
    savers = [AgentStateSaver(either, ns) for _ in range(3)]
    await asyncio.gather(*(savers[at % 3].aput_writes(config, [("a", at)], f"{at:03}") for at in range(150)))
    assert written(saver, thread()) == list(range(150))


async def test_a_cancelled_writer_does_not_stop_the_others(saver: AgentStateSaver, ns: str) -> None:
    config, sending = put(saver, thread()), asyncio.Queue()

    async def stall_once(_: httpx2.Request) -> None:
        if sending.empty() and not tasks[0].cancelled():
            sending.put_nowait(asyncio.current_task().cancel())
            await asyncio.Event().wait()

    async with httpx2.AsyncClient(event_hooks={"request": [stall_once]}) as http, AsyncClient(http=http) as client:
        writer = AgentStateSaver(client, ns)
        tasks = [asyncio.create_task(writer.aput_writes(config, [("a", at)], str(at))) for at in range(3)]
        await asyncio.wait(tasks)
    done = {at for at, task in enumerate(tasks) if not task.cancelled() and task.result() is None}
    assert len(done) == 2 and done <= set(written(saver, thread()))


def test_a_rejected_put_does_not_fail_the_writes_in_its_commit(
    saver: AgentStateSaver, client: Client, ns: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_group_commit, "_DELAY_SECONDS", 0.5)
    first = put(saver, thread())
    second = put(saver, first)
    client.delete(ns, f"thread/t/c//{second['configurable']['checkpoint_id']}!")
    with ThreadPoolExecutor(1) as pool:
        writes = pool.submit(saver.put_writes, first, [("a", 1)], "task")
        assert values(saver, put(saver, second, a=2)) == {"a": 2}
        writes.result()
    assert written(saver, first) == [1]


@pytest.mark.parametrize("moment", range(8))
def test_a_deletion_during_a_large_put(saver: AgentStateSaver, client: Client, ns: str, moment: int) -> None:
    state = {"large": LARGE, **{f"c{at}": Random(at).randbytes(200_000) for at in range(4)}}
    requests = iter(range(1_000))
    put(saver, thread())
    # Without a parent, only the upload marker reveals the deletion.
    put(interleaved(ns, lambda _: next(requests) == moment and saver.delete_thread("t")), thread(), **state)
    assert next(requests) > moment
    assert values(saver, thread()) == state
    saver.delete_thread("t")
    assert (client.count(ns), streams_in(client, ns)) == (0, [])


def test_a_write_completes_an_interrupted_deletion(saver: AgentStateSaver, client: Client, ns: str) -> None:
    old = put(saver, thread(), a=LARGE)

    def fail(request: httpx2.Request) -> None:
        if request.url.path.endswith("/query"):
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        interleaved(ns, fail).delete_thread("t")
    assert (saver.get_tuple(thread()), saver.list_threads()) == (None, [])
    assert [put(saver, old, a=1)] == history(saver)
    assert streams_in(client, ns) == []


def test_every_write_has_an_author(saver: AgentStateSaver, client: Client, ns: str) -> None:
    saver.put_writes(put(saver, thread(), a=LARGE), [("a", 1)], "task")
    with Client(actor="worker-1") as named:
        put(AgentStateSaver(named, ns), thread("u"))
    authors = {(one.id.split("/")[1], one.by) for one in client.list(ns)}
    assert authors == {("t", "langgraph"), ("u", "worker-1")}
