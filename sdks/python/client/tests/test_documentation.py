"""Goal: every exported name and its public members have a doc comment. Method: parse the sources."""

from __future__ import annotations

import ast
from collections.abc import Iterator
from itertools import zip_longest
from pathlib import Path

import agentstate


def test_every_export_has_a_doc_comment() -> None:
    files = [file for file in Path(agentstate.__file__).parent.rglob("*.py") if file.parent.name != "session_log"]
    modules = [ast.parse(file.read_text("utf-8")) for file in files]
    documented = {name: text for module in modules for name, text in doc_comments(module.body)}
    exported = {name: text for name, text in documented.items() if name.split(".")[0] in agentstate.__all__}
    assert {name.split(".")[0] for name in exported} == set(agentstate.__all__)
    assert [name for name, text in exported.items() if not text] == []


def doc_comments(body: list[ast.stmt], owner: str = "") -> Iterator[tuple[str, str | None]]:
    """Yields the public names and their doc comments. That of a variable is a string after it."""
    for node, after in zip_longest(body, body[1:]):
        if isinstance(node, (ast.ClassDef, ast.FunctionDef, ast.AsyncFunctionDef)):
            name, text = node.name, ast.get_docstring(node)
        elif isinstance(node, (ast.Assign, ast.AnnAssign)):
            name = ast.unparse(node.targets[0] if isinstance(node, ast.Assign) else node.target)
            text = ast.unparse(after) if isinstance(after, ast.Expr) else None
        else:
            continue
        if not name.startswith("_"):
            yield owner + name, text
        if isinstance(node, ast.ClassDef):
            yield from doc_comments(node.body, f"{name}.")
