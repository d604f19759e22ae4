"""Goal: the ``StoreBackend`` of deepagents works on this store as on LangGraph's, and a deep agent survives a crash."""

from collections.abc import Callable, Iterator
from dataclasses import asdict
from random import Random
from typing import Any

import pytest
from agentstate import AsyncClient, Client
from agentstate_langgraph import AgentStateSaver, AgentStateStore, copy_items
from langchain_core.language_models import BaseChatModel
from langchain_core.messages import AIMessage
from langchain_core.outputs import ChatGeneration, ChatResult
from langgraph.store.base import BaseStore
from langgraph.store.memory import InMemoryStore
from langgraph.store.postgres import PostgresStore
from langgraph.types import Command
from nodes import cluster_of
from postgres import PG_CTL, postgres
from traffic import counting

deepagents = pytest.importorskip("deepagents", reason="deepagents needs Python 3.11")

SEED = 1
FILES = ("users", "ada@example")
FOLDERS = ["/", "/a/", "/a/b/", "/a b/", "/é😀/", f"/{'long' * 40}/"]
NAMES = ["x.md", "X.md", "y.txt", "%41:+.md", "z.png"]
TEXTS = ["", "one\n", "one\r\ntwo one\n\n", "é😀 \"'\\ two", '{"id": 1187340923451236419, "ratio": 1.10}']
LARGE = 'é"😀\\ line\n' * 150_000


@pytest.fixture(autouse=True)
def no_tracing(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("LANGSMITH_TRACING_V2", "false")


@pytest.fixture(scope="module")
def sql() -> Iterator[PostgresStore]:
    if PG_CTL is None:
        pytest.skip("PostgreSQL is not installed (Debian: postgresql)")
    with postgres() as url, PostgresStore.from_conn_string(url) as store:
        store.setup()
        yield store


def backend_on(store: BaseStore | None, labels: tuple[str, ...] = FILES) -> Any:
    return deepagents.backends.StoreBackend(store=store, namespace=lambda _: labels)


def random_call(random: Random) -> tuple[str, tuple[object, ...]]:
    folder, text = random.choice(FOLDERS), random.choice(TEXTS)
    path = folder + random.choice(NAMES)
    calls: list[tuple[str, tuple[object, ...]]] = [
        *[("write", (path, text))] * 4,
        ("upload_files", ([(path, random.randbytes(20))],)),
        ("edit", (path, "one", text, random.random() < 0.5)),
        ("read", (path, random.randrange(2), random.randrange(1, 4))),
        ("download_files", ([path],)),
        ("delete", (path if random.random() < 0.8 else folder,)),
        ("ls", (folder,)),
        ("glob", (random.choice(["*.md", "**/*.md", "**/[xy].*"]), folder)),
        ("grep", (random.choice(["one", "😀", "419"]), folder)),
    ]
    return random.choice(calls)


def comparable(result: Any) -> object:
    """Omits times, and the order of matches, in which LangGraph's stores differ from each other."""
    if isinstance(result, list):
        return sorted((comparable(one) for one in result), key=repr)
    fields = asdict(result) if hasattr(result, "__dataclass_fields__") else result
    if isinstance(fields, dict):
        return {name: comparable(fields[name]) for name in sorted(fields) if not name.endswith("_at")}
    return result


async def test_results_equal_those_of_the_official_stores(
    either: Client | AsyncClient, ns: str, sql: PostgresStore
) -> None:
    random, labels = Random(SEED), (type(either).__name__,)
    ours, *official = (backend_on(one, labels) for one in (AgentStateStore(either, ns), InMemoryStore(), sql))
    for step in range(300):
        name, arguments = random_call(random)
        is_async = isinstance(either, AsyncClient)
        found = comparable(await getattr(ours, f"a{name}")(*arguments) if is_async else getattr(ours, name)(*arguments))
        expected = [comparable(getattr(one, name)(*arguments)) for one in official]
        assert [found, found] == expected, f"seed {SEED}, step {step}: {name}{arguments}"


def test_listing_reads_each_file_once(client: Client, ns: str) -> None:
    paths = [f"/{number:04}.md" for number in range(1_000)]
    backend_on(AgentStateStore(client, ns)).upload_files([(path, b"text") for path in paths])
    with counting() as (counted, returned):
        assert [one["path"] for one in backend_on(AgentStateStore(counted, ns)).ls("/").entries] == paths
    # Each of the ten counts returns one id.
    assert sum(returned) == 1_000 + 10


def test_large_files_and_exact_numbers_are_copied_from_postgres_and_back(
    client: Client, ns: str, sql: PostgresStore
) -> None:
    files = {"/large.txt": LARGE.encode(), "/binary.png": Random(SEED).randbytes(1_200_000), "/n": TEXTS[-1].encode()}
    labels, ours, back = ("copied",), AgentStateStore(client, ns), InMemoryStore()
    backend_on(sql, labels).upload_files(list(files.items()))
    sql.put(labels, "/other", {"content": "", "id": 2**63 - 1})
    copy_items(sql, ours)
    assert backend_on(ours, labels).ls("/") == backend_on(sql, labels).ls("/")
    assert ours.get(labels, "/other").value["id"] == 2**63 - 1
    assert backend_on(ours, labels).edit("/large.txt", "line", "row", replace_all=True).occurrences == 150_000
    files["/large.txt"] = LARGE.replace("line", "row").encode()
    copy_items(ours, back)
    copy_items(ours, sql)
    for store in (ours, back, sql):
        assert {one.path: one.content for one in backend_on(store, labels).download_files(list(files))} == files


def test_files_expire_with_all_their_parts(client: Client, ns: str) -> None:
    backend = backend_on(AgentStateStore(client, ns, ttl={"default_ttl": 1 / 60, "refresh_on_read": False}))
    start = client.put(ns, {"id": "other"}).commit_seq
    backend.upload_files([("/small.md", b"text"), ("/large.md", LARGE.encode())])
    next(event for event in client.watch(ns, after=start) if event.type == "DELETE" and client.count(ns) == 1)
    assert (backend.ls("/").entries, backend.read("/small.md").error) == ([], "File '/small.md' not found")


class ScriptedModel(BaseChatModel):
    """Makes the tool calls of its script in turn, and then repeats the last result."""

    script: list[tuple[str, dict[str, str]]]
    before: Callable[[int], None] = lambda _: None

    @property
    def _llm_type(self) -> str:
        return "scripted"

    def bind_tools(self, *_: object, **__: object) -> "ScriptedModel":
        return self

    def _generate(self, messages: list[Any], *_: object, **__: object) -> ChatResult:
        turn = sum(message.type == "ai" for message in messages)
        self.before(turn)
        calls = [{"name": name, "args": args, "id": f"call-{turn}"} for name, args in self.script[turn : turn + 1]]
        reply = AIMessage("" if calls else f"Noted: {messages[-1].text}", tool_calls=calls)
        return ChatResult(generations=[ChatGeneration(message=reply)])


def agent_on(client: Client, model: ScriptedModel) -> Any:
    backend = deepagents.backends.CompositeBackend(deepagents.backends.StateBackend(), {"/memories/": backend_on(None)})
    stores = {"checkpointer": AgentStateSaver(client), "store": AgentStateStore(client)}
    return deepagents.create_deep_agent(model, backend=backend, interrupt_on={"edit_file": True}, **stores)


def test_a_deep_agent_survives_a_killed_server() -> None:
    script = [
        ("write_file", {"file_path": "/memories/ada.md", "content": "Ada likes tea"}),
        ("write_file", {"file_path": "/draft.md", "content": "only in this thread"}),
        ("edit_file", {"file_path": "/memories/ada.md", "old_string": "tea", "new_string": "coffee"}),
        ("read_file", {"file_path": "/draft.md"}),
    ]
    config = {"configurable": {"thread_id": "1"}}
    with cluster_of(1) as cluster, Client(cluster.nodes[0].url) as client:
        [node] = cluster.nodes

        def crash(turn: int) -> None:
            if turn == 1:
                node.kill()
                node.start()

        waiting = agent_on(client, ScriptedModel(script=script, before=crash)).invoke({"messages": "Hello"}, config)
        assert "__interrupt__" in waiting
        [match] = AgentStateSaver(client).search_threads("hello")
        assert (match.thread.status, match.thread.last_message.role) == ("waiting", "ai")
        node.kill()
        cluster.start()
        approval = Command(resume={"decisions": [{"type": "approve"}]})
        messages = agent_on(client, ScriptedModel(script=script)).invoke(approval, config)["messages"]
        assert [one.type for one in messages] == ["human", *["ai", "tool"] * 4, "ai"]
        assert "only in this thread" in messages[-1].text
        reader = agent_on(client, ScriptedModel(script=[("read_file", {"file_path": "/memories/ada.md"})]))
        recalled = reader.invoke({"messages": "Who am I?"}, {"configurable": {"thread_id": "2"}})
        assert "Ada likes coffee" in recalled["messages"][-1].text
