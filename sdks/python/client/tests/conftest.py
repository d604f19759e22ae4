from __future__ import annotations

from collections.abc import Iterator

import pytest
from nodes import Node, _build_if_missing, cluster_of
from scripted_server import ScriptedServer, scripted_server


@pytest.fixture(scope="session")
def server() -> Iterator[ScriptedServer]:
    with scripted_server() as running:
        yield running


@pytest.fixture(scope="module")
def node() -> Iterator[Node]:
    with cluster_of(1) as cluster:
        yield cluster.nodes[0]


@pytest.fixture(scope="module")
def url(node: Node) -> str:
    return node.url


@pytest.fixture(autouse=True)
def clean_environment(monkeypatch: pytest.MonkeyPatch) -> None:
    """Removes the shell's endpoints, tokens and settings, which would affect the tests."""
    for name in ("AGENTSTATE_ENDPOINT", "AGENTSTATE_TOKEN", "AGENTSTATE_API_KEY", "AGENTSTATE_SUSPEND_AFTER_SECONDS"):
        monkeypatch.delenv(name, raising=False)


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_setupnodes() -> None:
    """Builds the server before the processes of pytest-xdist start, which would otherwise build it at the same time."""
    _build_if_missing()
