"""Reads a `langgraph.json` as projects have it."""

import json
import os
import sys

import pytest
from agentstate_langgraph.server import AgentServer, ProjectError
from served_project import connect, serving

GRAPH = """
from langgraph.graph import START, StateGraph
def of(value):
    return StateGraph(dict).add_node("node", lambda state: {"value": value}).add_edge(START, "node")
"""


@pytest.fixture
def write(tmp_path, monkeypatch):
    monkeypatch.setattr(sys, "path", [*sys.path])
    monkeypatch.setattr(os, "environ", {**os.environ})

    def write(config, files=None, encoding="utf-8"):
        for name, text in (files or {}).items():
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / name).write_text(text, encoding if name == ".env" else "utf-8")
        (tmp_path / "langgraph.json").write_text(config if isinstance(config, str) else json.dumps(config), encoding)
        return tmp_path / "langgraph.json"

    return write


async def test_packages_factories_variables_and_an_index(write, ns, caplog):
    files = {
        ".env": "KETTLE=copper\r\nKEPT=file\r\n",
        "src/kitchen/__init__.py": "",
        "src/kitchen/parts.py": GRAPH + "def embed(texts):\n    return [[text.count('a'), 1] for text in texts]",
        "src/kitchen/graph.py": """
import os
from .parts import of
fixed = of([os.environ["KETTLE"], os.environ["KEPT"]]).compile()
async def factory(config):
    return of(config["configurable"].get("size"))
""",
        "json.py": GRAPH + "graph = of('not the standard library')",
    }
    config = {
        "graphs": {
            "fixed": {"path": ".\\src\\kitchen\\graph.py:fixed", "description": "Boils."},
            "factory": "kitchen.graph:factory",
            "shadowed": "./json.py:graph",
        },
        "env": ".env",
        "python_version": "3.12",
        "store": {"index": {"dims": 2, "embed": "./src/kitchen/parts.py:embed"}, "ttl": {"sweep_interval_minutes": 1}},
        "http": {"app": "./app.py:app"},
    }
    os.environ["KEPT"] = "process"
    async with serving(write(config, files, "utf-8-sig"), ns) as url, connect(url) as api:
        results = [await api.runs.wait(None, graph, input={}, context={"size": 2}) for graph in config["graphs"]]
        assert [one["value"] for one in results] == [["copper", "process"], 2, "not the standard library"]
        assert (await api.assistants.search(graph_id="fixed"))[0]["description"] == "Boils."
        for text in ("x", "aaaa"):
            await api.store.put_item(["words"], text, {"text": text})
        assert (await api.store.search_items(["words"], query="aaa"))["items"][0]["key"] == "aaaa"
    assert "these keys are ignored: python_version, store.ttl.sweep_interval_minutes, http.app" in caplog.text


@pytest.mark.parametrize(
    ("config", "problem"),
    [
        ("{,}", "is not valid JSON: .* line 1 column 2"),
        ({}, "graphs: Field required"),
        ({"graphs": {"a": "./missing.py:graph"}}, "the graph 'a' .* there is no file"),
        ({"graphs": {"a": "./graph.ts:graph"}}, "only Python is supported"),
        ({"graphs": {"a": "os:sep"}}, "use a graph, or a function"),
        ({"graphs": {"a": "os:getcwd"}, "auth": {"path": "os:sep"}}, "it is no langgraph_sdk.Auth"),
        ({"graphs": {"a": "os:getcwd"}, "auth": {"file": "./auth.py:auth"}}, "auth.path: Field required"),
    ],
)
def test_a_wrong_file_is_refused_with_the_reason(write, config, problem):
    with pytest.raises(ProjectError, match=problem):
        AgentServer(write(config))
