"""Goal: the client has no circles of imports, and adapters use only its public API. Method: parse the sources."""

from __future__ import annotations

import ast
from collections.abc import Iterable, Iterator
from graphlib import TopologicalSorter
from pathlib import Path

import pytest

import agentstate

SDKS = Path(__file__).parents[2]
CLIENT = SDKS / "client/src/agentstate"
ADAPTERS = sorted(folder for folder in SDKS.glob("*/src/agentstate_*") if folder.is_dir())


def nodes_of(file: Path) -> Iterator[ast.AST]:
    return ast.walk(ast.parse(file.read_text("utf-8")))


def imports_of(file: Path) -> Iterator[Path]:
    """Yields the client's files that a file imports, even if only for its types."""
    for node in nodes_of(file):
        if isinstance(node, ast.ImportFrom) and node.level:
            for name in [node.module] if node.module else [one.name for one in node.names]:
                target = file.parents[node.level - 1].joinpath(*name.split("."))
                yield target / "__init__.py" if target.is_dir() else target.with_suffix(".py")


def test_neither_files_nor_folders_import_each_other_in_a_circle() -> None:
    files = {file: set(imports_of(file)) for file in CLIENT.rglob("*.py")}
    folders: dict[str, set[str]] = {}
    for file, imported in files.items():
        own = file.relative_to(CLIENT).parts[0]
        folders.setdefault(own, set()).update({one.relative_to(CLIENT).parts[0] for one in imported} - {own})
    assert "_carriers" in folders["_retries"]
    TopologicalSorter(files).prepare()
    TopologicalSorter(folders).prepare()


@pytest.mark.parametrize("adapter", ADAPTERS, ids=lambda folder: folder.name)
def test_the_files_of_an_adapter_import_each_other_in_no_circle(adapter: Path) -> None:
    TopologicalSorter({file: set(imports_of(file)) for file in adapter.rglob("*.py")}).prepare()


@pytest.mark.parametrize("adapter", ADAPTERS, ids=lambda folder: folder.name)
def test_an_adapter_uses_no_private_name_of_the_client(adapter: Path) -> None:
    def defined(files: Iterable[Path]) -> set[str]:
        nodes = [node for file in files for node in nodes_of(file)]
        stored = {node.attr for node in nodes if isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store)}
        return stored | {node.name for node in nodes if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef))}

    public = [*CLIENT.glob("[a-z]*.py"), *CLIENT.glob("[a-z]*/__init__.py"), *CLIENT.glob("session_log/*.py")]
    of_client = defined(public) - defined(adapter.rglob("*.py"))
    used: list[str] = []
    for node in (node for file in adapter.rglob("*.py") for node in nodes_of(file)):
        if isinstance(node, ast.ImportFrom) and not node.level:
            used += [f"{node.module}.{one.name}" for one in node.names]
        elif isinstance(node, ast.Import):
            used += [one.name for one in node.names]
        elif isinstance(node, ast.Attribute):
            used.append(f"agentstate.{node.attr}" if node.attr in of_client else ast.unparse(node))
    assert [name for name in used if name.startswith("agentstate.") and "._" in name and "__" not in name] == []


def test_the_langgraph_adapter_0_1_0_finds_its_private_names(url: str) -> None:
    from agentstate._answers import Request
    from agentstate._calls import Page, query_page, random_name
    from agentstate._concurrency import AsyncWaiter, Waiter  # noqa: F401
    from agentstate._per_process import PerProcess  # noqa: F401

    with agentstate.Client(url) as client:
        assert client._transport.run(query_page(random_name(), {}, 1, None, {}, None)) == Page([], None)
        assert client._transport.send(Request("GET", "/health", {}, None, fits_channel=False)).status == 200
