"""Goal: threads of format 1 join lists and searches, and concurrent changes win.

Method: remove the additions of format 2 from real threads, and run other calls before a write of the backfill.
"""

import os
import secrets
import subprocess
from base64 import b64encode
from contextlib import suppress

import httpx2
import pytest
from agentstate import AsyncClient, Client
from agentstate_langgraph import AgentStateSaver
from langgraph.checkpoint.serde.encrypted import EncryptedSerializer
from langgraph.types import Command
from nodes import cluster_of
from test_thread_list import Reversing, ids, run
from threads import history, interleaved


def earlier(client: Client, ns: str, id: str, text: str = "ask", serde=None, **body):
    """Returns the thread's entry in format 2."""
    source = f"{ns}/{id}"
    saver = AgentStateSaver(client, source, serde=serde)
    with suppress(RuntimeError):
        run(saver, id, text, user="ada")
    for one in client.query(source, {"order": "commit_seq"}):
        if one.type == "langgraph.checkpoint":
            one.body.update(format=1, text="", said=None, **body)
        if one.type not in ("langgraph.thread", "langgraph.bundle"):
            client.batch(ns, [{"op": "put", "id": one.id, "type": one.type, "body": one.body}])
    return saver.list_threads()[0]._replace(updated_at=None)


async def test_the_first_list_adds_earlier_threads(either: Client | AsyncClient, client: Client, ns: str) -> None:
    expected = [earlier(client, ns, text, text) for text in ("kettle", "fail", "ask")]
    objects, saver = client.count(ns), AgentStateSaver(either, ns, ttl_minutes=5)
    owner = await saver.aclaim_write_ownership("other")
    assert [one._replace(updated_at=None) for one in await owner.alist_threads()] == expected[::-1]
    assert [one.thread.thread_id for one in await saver.asearch_threads("kettle")] == ["kettle"]
    assert (await saver.abackfill_threads(), client.count(ns)) == (0, objects + 3)
    requests: list[httpx2.Request] = []
    later = interleaved(ns, requests.append)
    # Each list also reads the queue of the failed thread.
    assert (ids(later), len(requests), ids(later), len(requests)) == (ids(later), 4, ids(later), 6)


def test_lists_use_the_time_of_the_last_write(client: Client, ns: str, saver: AgentStateSaver) -> None:
    for id in "ba":
        earlier(client, ns, id)
    run(saver, "c", "hello")
    c, a, _ = saver.list_threads()
    assert (ids(saver), ids(saver, limit=1), ids(saver, active_after=a.updated_at)) == ("cab", "c", "c")
    assert ids(saver, active_before=c.updated_at) == "ab"
    run(saver, "b", Command(resume="yes"))
    assert (ids(saver), ids(saver, active_before=saver.list_threads()[0].updated_at)) == ("bca", "ca")


def test_unreadable_threads_are_left_to_another_saver(client: Client, ns: str, saver: AgentStateSaver) -> None:
    serde = EncryptedSerializer(Reversing())
    earlier(client, ns, "a", type="json")
    earlier(client, ns, "b", data="AAAA")
    earlier(client, ns, "c", "secret", serde)
    earlier(client, ns, "d")
    assert (ids(saver), ids(AgentStateSaver(client, ns, serde=serde))) == ("d", "dc")
    assert "secret" not in repr(list(client.list(ns)))


@pytest.mark.parametrize("other", ["delete", "resume", "crash"])
def test_a_call_before_the_write(client: Client, ns: str, saver: AgentStateSaver, other: str) -> None:
    for id in "ab":
        earlier(client, ns, id)
    calls = {"delete": lambda: saver.delete_thread("b"), "resume": lambda: run(saver, "b", Command(resume="yes"))}
    pending = [calls.get(other, lambda: 1 / 0)]

    def before(request: httpx2.Request) -> None:
        if pending and b"backfilled" in request.content and b"thread/b/" in request.content:
            pending.pop()()

    with suppress(ZeroDivisionError):
        assert interleaved(ns, before).backfill_threads() == 1
    expected = {"delete": [], "resume": ["idle"], "crash": ["waiting"]}[other]
    assert [one.status for one in saver.list_threads()] == [*expected, "waiting"]


def test_a_thread_that_an_earlier_adapter_continues_is_updated(client: Client, ns: str, saver: AgentStateSaver) -> None:
    earlier(client, ns, "a", "hello")
    assert ids(saver, status="idle") == "a"
    earlier(client, ns, "a", "ask")
    assert (saver.backfill_threads(), ids(saver, status="waiting")) == (1, "a")


@pytest.mark.parametrize("ttl_minutes", [None, 5])
def test_a_thread_that_was_continued_without_a_checkpoint(client: Client, ns: str, ttl_minutes: int | None) -> None:
    earlier(client, ns, "t")
    saver = AgentStateSaver(client, ns, ttl_minutes=ttl_minutes)
    saver.put_writes(history(saver)[0], [("__interrupt__", "really?")], "task")
    expiry = [one.expires_at for one in client.list(ns)]
    assert saver.backfill_threads() == (0 if ttl_minutes else 1)
    assert [one.expires_at for one in client.list(ns)] == expiry


def test_a_read_only_token_lists_with_a_warning(caplog: pytest.LogCaptureFixture) -> None:
    key = {"CAP_KEY_ACTIVE": b64encode(secrets.token_bytes(32)).decode()}
    mint = [os.environ["AGENTSTATE_PROGRAM"], "token", "mint", "--ns", "own*", "--ops"]
    write, read = (
        subprocess.check_output([*mint, ops], env={**os.environ, **key}, text=True).strip()
        for ops in ("GET,PUT,DELETE", "GET")
    )
    with cluster_of(1, HTTP_HOST="127.0.0.1", **key) as cluster:
        with Client(cluster.nodes[0].url, token=write) as writer, Client(cluster.nodes[0].url, token=read) as reader:
            earlier(writer, "own", "a")
            saver = AgentStateSaver(reader, "own")
            assert [ids(one) for one in (saver, saver, AgentStateSaver(writer, "own"), saver)] == ["", "", "a", "a"]
    assert caplog.text.count("call backfill_threads") == 1
