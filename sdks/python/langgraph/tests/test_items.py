"""Goal: the store loses nothing and finds no more than was asked for, whatever the value, the token or the race."""

import json
import os
import secrets
import subprocess
from base64 import b64encode
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import httpx2
import pytest
from agentstate import Client, IntegrityError
from agentstate_langgraph import AgentStateStore
from langgraph.store.base import PutOp, SearchOp

GOLDEN = Path(__file__).parents[3] / "typescript/langgraph/test/golden.json"
LARGE = {"kind": "large", "text": "é😀" * 200_000}
INDEX = {"dims": 3, "embed": lambda texts: [[1.0, len(text.encode()), 0] for text in texts], "fields": ["kind"]}


def keys(store: AgentStateStore, **options: Any) -> list[str]:
    return [one.key for one in store.search((), **options)]


@contextmanager
def interrupted(ns: str, text: bytes, interruption: Callable[[], object]) -> Iterator[AgentStateStore]:
    """Opens a store that runs ``interruption`` before its first request whose body contains ``text``."""
    pending = [interruption]

    def before(request: httpx2.Request) -> None:
        if pending and text in request.url.raw_path + request.content:
            pending.pop()()

    with httpx2.Client(event_hooks={"request": [before]}, trust_env=False) as http:
        yield AgentStateStore(Client(http=http), ns)
    assert not pending


def test_stored_items_stay_readable_and_replaceable(client: Client, ns: str) -> None:
    golden = json.loads(GOLDEN.read_text())
    client.batch(ns, [{"op": "put", **one} for one in golden["objects"]])
    store = AgentStateStore(client, ns, index=INDEX)
    assert store.list_namespaces() == sorted(tuple(item["namespace"]) for item in golden["items"])
    for item in golden["items"]:
        labels, key, value = tuple(item["namespace"]), item["key"], item["value"]
        assert store.get(labels, key).value == value
        for query in (None, "x"):
            assert [one.key for one in store.search(labels, query=query, filter={"kind": value["kind"]})] == [key]
        store.put(labels, key, value)
    assert client.count(ns) == len(golden["objects"])


@pytest.mark.parametrize("labels", [("a",), ("x" * 99,) * 4 + ("x" * 98,), ("x" * 99,) * 9])
def test_a_large_item_leaves_no_parts(client: Client, ns: str, labels: tuple[str, ...]) -> None:
    store, counts = AgentStateStore(client, ns), []
    for value in (LARGE, LARGE, {"kind": "small"}, LARGE, None):
        store.batch([PutOp(labels, "k", value)])
        counts.append(client.count(ns))
    assert counts == [5, 5, 1, 5, 0]


def test_filters_see_all_of_a_large_item(client: Client, ns: str) -> None:
    store = AgentStateStore(client, ns)
    store.put(("a",), "large", LARGE)
    store.put(("a",), "wide", {f"{n:0200}": n for n in range(6_000)})
    assert keys(store, filter={"text": LARGE["text"]}) == keys(store, filter={"text": {"$ne": None}}) == ["large"]
    assert (
        keys(store, filter={f"{5_999:0200}": {"$gt": 5}}) == keys(store, filter={"kind": {"$ne": "large"}}) == ["wide"]
    )


@pytest.mark.parametrize("moment", [b'-2"', b'"outline"', b'"op":"delete"'])
@pytest.mark.parametrize(
    "other", [None, {"kind": "small"}, {**LARGE, "kind": "other"}], ids=["delete", "small", "large"]
)
def test_a_write_during_a_large_put_leaves_one_whole_version(
    client: Client, ns: str, moment: bytes, other: Any
) -> None:
    store = AgentStateStore(client, ns)
    store.put(("a",), "k", {**LARGE, "kind": "old"})
    with interrupted(ns, moment, lambda: store.batch([PutOp(("a",), "k", other)])) as slow:
        slow.put(("a",), "k", LARGE)
    item = store.get(("a",), "k")
    assert (item and item.value) == other
    assert client.count(ns) == (0 if other is None else 5 if "text" in other else 1)


def test_a_read_follows_a_replacement_and_reports_a_lost_part(client: Client, ns: str) -> None:
    store = AgentStateStore(client, ns)
    store.put(("a",), "k", LARGE)
    with interrupted(
        ns, client.list(ns).all()[-1].id[-18:].encode(), lambda: store.put(("a",), "k", {**LARGE, "kind": "new"})
    ) as slow:
        assert slow.search(("a",))[0].value["kind"] == "new"
    client.delete(ns, client.list(ns).all()[-1].id)
    with pytest.raises(IntegrityError, match="a part of item"):
        store.get(("a",), "k")


def test_a_read_restarts_the_time_to_live_of_all_parts(client: Client, ns: str) -> None:
    store = AgentStateStore(client, ns)
    store.put(("a",), "k", LARGE, ttl=60)
    assert store.get(("a",), "k").value == store.get(("a",), "k").value == LARGE
    assert [(one.ttl_seconds, one.commit_seq > one.created_seq) for one in client.list(ns)] == [(3_600, True)] * 5


def test_half_a_character_is_kept(client: Client, ns: str) -> None:
    store, cut = AgentStateStore(client, ns, index=INDEX), "cut \ud83c"
    for text in (cut, "cut \ufffd"):
        store.put((text,), text, {"kind": text, text: 1})
    for query in (None, cut):
        [found] = store.search((), filter={"kind": cut}, query=query)
        assert (found.namespace, found.key, found.value) == ((cut,), cut, {"kind": cut, cut: 1})
    assert store.list_namespaces() == [(cut,), ("cut \ufffd",)]


def test_newest_first_ignores_reads(client: Client, ns: str) -> None:
    store = AgentStateStore(client, ns, order="newest", ttl={"default_ttl": 60})
    for n in [*range(40), 7]:
        store.put(("a", str(n % 3)), str(n), {"n": n if n % 2 else str(n)})
    for n in range(30):
        store.get(("a", str(n % 3)), str(n))
    assert keys(store, limit=3) == keys(store, limit=3) == ["7", "39", "38"]
    assert keys(store, offset=1, limit=3, filter={"n": {"$lt": 20}}) == ["19", "18", "17"]


def test_none_never_widens_a_filter(client: Client, ns: str) -> None:
    store = AgentStateStore(client, ns)
    for key, value in {"assigned": {"owner": "w"}, "missing": {}, "null": {"owner": None}}.items():
        store.put(("a",), key, value)
    assert keys(store, filter={"owner": None}) == keys(store, filter={"owner": {"$in": [None]}}) == ["null"]
    assert keys(store, filter={"owner": {"$nin": [None]}}) == ["assigned"]
    assert keys(store, filter={"owner": {"$gt": None}}) == keys(store, filter={"owner": {"$in": []}}) == []
    with pytest.raises(ValueError, match="is None"):
        store.batch([SearchOp((None,))])


def test_mistakes_are_named_before_any_write(client: Client, ns: str) -> None:
    store = AgentStateStore(client, ns)
    for number in ("NaN", "Infinity", "-Infinity"):
        with pytest.raises(ValueError, match=f"item 'bad' contains {number}"):
            store.batch([PutOp(("a",), "good", {}), PutOp(("a",), "bad", {"list": [float(number)]})])
        with pytest.raises(ValueError, match=f"filter contains {number}"):
            store.search((), filter={"n": {"$lt": float(number)}})
    with pytest.raises(ValueError, match=r"cannot start with \$or"):
        store.search((), filter={"$or": [{"n": 1}]})
    assert keys(store) == []


@pytest.mark.parametrize("admin_on_api_port", ["true", "false"])
def test_semantic_search_needs_no_admin_token(tmp_path: Path, admin_on_api_port: str) -> None:
    program = os.environ["AGENTSTATE_PROGRAM"]
    keyed = {"PATH": os.environ["PATH"], "CAP_KEY_ACTIVE": b64encode(secrets.token_bytes(32)).decode()}
    ports = {"HTTP_HOST": "127.0.0.1", "HTTP_PORT": "0", "ADMIN_PORT": "0", "PEER_PORT": "0"}
    settings = {**keyed, **ports, "DATA_DIR": str(tmp_path), "ADMIN_ON_API_PORT": admin_on_api_port}
    with subprocess.Popen([program, "serve"], env=settings, stdout=subprocess.PIPE, text=True) as server:
        try:
            mint = [program, "token", "mint", "--ns", "own", "--ops", "GET,PUT,DELETE"]
            token = subprocess.check_output(mint, env=keyed, text=True).strip()
            port = json.loads(next(line for line in server.stdout if "is serving" in line))["http_port"]
            with Client(f"http://127.0.0.1:{port}", token=token) as client:
                prepared, unprepared = (AgentStateStore(client, "own", index=INDEX) for _ in range(2))
                prepared.setup()
                for kind in ("a", "long"):
                    prepared.put(("a",), kind, {"kind": kind})
                assert keys(prepared, query="word") == keys(unprepared, query="word") == ["long", "a"]
        finally:
            server.kill()
