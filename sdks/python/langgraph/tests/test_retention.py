"""Goal: threads expire as a whole, and ``keep_last`` deletes old checkpoints without changing a run."""

from random import Random

import httpx2
import pytest
from agentstate import Client
from agentstate_langgraph import AgentStateSaver
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.types import Command
from test_saver import LINES, graph_on, grow
from threads import history, interleaved, put, streams_in, thread, values, written

LARGE = Random(1).randbytes(300_000)
HEAD, MARKER = "thread/t/c//~", "thread/t/r"
SUBGRAPH = {"configurable": {"thread_id": "t", "checkpoint_ns": "inner:1"}}


def assert_head_expires_first(client: Client, ns: str) -> None:
    ends = {one.id: one.expires_at or "never" for one in client.list(ns) if one.id != MARKER}
    assert min(ends.values()) == ends[HEAD]


def test_an_idle_thread_disappears_with_its_streams(client: Client, ns: str) -> None:
    put(AgentStateSaver(client, ns, ttl_minutes=2 / 60), thread(), a=LARGE)
    [stream] = streams_in(client, ns)
    assert client.request("HEAD", f"/v1/{ns.replace('/', '%2F')}/streams/{stream}").headers["stream-ttl"] == "4"
    for event in client.watch(ns, from_commit=1):
        if event.type == "DELETE" and client.count(ns) == 0:
            break


@pytest.mark.parametrize(("before", "after"), [(60, 60), (None, 60), (60, None), (60, 600), (600, 60)])
def test_a_write_renews_all_objects(client: Client, ns: str, before: int | None, after: int | None) -> None:
    first = AgentStateSaver(client, ns, ttl_minutes=before)
    old = put(first, grow(first, 9), a=LARGE, **{f"c{at}": LINES[0] * 5 for at in range(130)})
    for number in [1, 2, 3, 1]:
        first.put_writes(old, [("__resume__", number)], "task")
    seq = client.delete_matching(ns, {"prefix": MARKER}).commit_seq
    streams = {id: len(b"".join(client.stream(ns, id).read(live=False))) for id in streams_in(client, ns)}
    saver = interleaved(ns, lambda _: assert_head_expires_first(client, ns), ttl_minutes=after)
    put(saver, old, a=LARGE)
    others = [one for one in client.list(ns) if one.id not in (HEAD, MARKER)]
    assert {(one.ttl_seconds, one.commit_seq > seq) for one in others} == {(after and after * 90, True)}
    assert client.get(ns, HEAD).ttl_seconds == (after and after * 60)
    assert (values(first, old)["a"], written(first, old), len(history(first))) == (LARGE, [1], 11)
    for stream in streams_in(client, ns):
        assert len(b"".join(client.stream(ns, stream).read(live=False))) > streams.get(stream, 0)
        headers = client.request("HEAD", f"/v1/{ns.replace('/', '%2F')}/streams/{stream}").headers
        assert headers.get("stream-ttl") == (after and str(after * 90))


@pytest.mark.parametrize("ttl_minutes", [None, 60])
def test_the_rest_of_an_expired_thread_is_never_read(client: Client, ns: str, ttl_minutes: int | None) -> None:
    first, saver = AgentStateSaver(client, ns, ttl_minutes=60), AgentStateSaver(client, ns, ttl_minutes=ttl_minutes)
    old = grow(first, 9)
    put(first, SUBGRAPH, a=1)
    client.delete(ns, HEAD)
    saver.copy_thread("t", "copy")
    assert [saver.get_tuple(config) for config in (thread(), old, SUBGRAPH)] == [None] * 3
    assert list(saver.list(None)) == saver.list_threads() == []
    assert [put(saver, old, lines=LINES[:10])] == [one.config for one in saver.list(None)]
    assert values(saver, thread()) == {"lines": LINES[:10]}


@pytest.mark.parametrize("durability", ["sync", "async", "exit"])
def test_keep_last_does_not_change_a_run(client: Client, ns: str, durability: str) -> None:
    def run(graph):
        for turn in "abcdef":
            for input in [{"plain": [turn], "delta": [turn]}, Command(resume=turn), Command(resume="!")]:
                yield (
                    graph.invoke(input, thread(), durability=durability).get("topic"),
                    graph.get_state(thread()).values,
                )

    saver = AgentStateSaver(client, ns, keep_last=1)
    assert list(run(graph_on(saver))) == list(run(graph_on(InMemorySaver())))
    assert {one.config["configurable"]["checkpoint_ns"] for one in saver.list(None)} == {""}
    assert len(history(saver)) < 10


def test_keep_last_deletes_unused_values(client: Client, ns: str) -> None:
    saver = AgentStateSaver(client, ns, keep_last=2)
    last = put(saver, put(saver, put(saver, grow(saver, 30), a=LARGE), a=1), a=2)
    assert [values(saver, config) for config in history(saver)] == [{"a": 2}, {"a": 1}]
    assert (history(saver)[0], client.count(ns, {"prefix": "thread/t/v/"}), streams_in(client, ns)) == (last, 0, [])


@pytest.mark.parametrize("option", [{"ttl_minutes": 0}, {"ttl_minutes": float("nan")}, {"keep_last": 0}])
def test_invalid_options_are_named(client: Client, option: dict) -> None:
    with pytest.raises(ValueError, match=next(iter(option))):
        AgentStateSaver(client, **option)


@pytest.mark.parametrize("strategy", ["keep_latest", "delete"])
def test_a_rewind_just_before_the_deletion_of_a_stream_keeps_its_value(client, ns, saver, strategy):
    first = put(saver, thread(), document=LARGE)
    moments = [client.put(ns, {"id": "mark", "body": 1}).commit_seq]
    put(saver, first, document=b"short")

    def rewind(request: httpx2.Request) -> None:
        if moments and request.method == "DELETE":
            client.rewind(ns, at_seq=moments.pop())

    def die(response: httpx2.Response) -> None:
        if response.request.method == "DELETE":
            raise InterruptedError

    hooks = {"request": [rewind], "response": [die]}
    with Client(http=lambda: httpx2.Client(event_hooks=hooks)) as job, pytest.raises(InterruptedError):
        AgentStateSaver(job, ns).prune(["t"], strategy=strategy)
    assert values(AgentStateSaver(client, ns), thread()) == {"document": LARGE}
