"""Prints the public names of the packages in some source folders as JSON. Reads the code, so needs no frameworks."""

import ast
import json
import re
import sys
from collections.abc import Iterator
from pathlib import Path

Function = ast.FunctionDef | ast.AsyncFunctionDef
Definitions = dict[str, ast.ClassDef | Function]


def is_public(name: str) -> bool:
    return not name.startswith("_") or name.endswith("__")


def parameters(function: Function) -> Iterator[str]:
    """Yields `name` for keywords, and `0:name` for positions, which callers rely on too."""
    arguments = function.args
    positional = [one.arg for one in arguments.posonlyargs + arguments.args if one.arg not in ("self", "cls")]
    yield from (f"{at}:{name}" for at, name in enumerate(positional) if is_public(name))
    yield from (one.arg for one in arguments.args + arguments.kwonlyargs if one.arg not in ("self", "cls"))


def members(definition: ast.ClassDef, definitions: Definitions) -> Iterator[str]:
    for base in definition.bases:
        parent = definitions.get(ast.unparse(base).split("[")[0].split(".")[-1])
        if isinstance(parent, ast.ClassDef) and parent is not definition:
            yield from members(parent, definitions)
    for node in definition.body:
        if isinstance(node, Function) and is_public(node.name):
            yield node.name
            yield from (f"{node.name}({name})" for name in parameters(node) if is_public(name))
        elif isinstance(node, ast.AnnAssign) and is_public(ast.unparse(node.target)):
            yield ast.unparse(node.target)


def shape(definition: ast.ClassDef) -> str | None:
    """Returns all fields of a named tuple as one name. A program that unpacks the tuple breaks even if it gains one."""
    if not any(ast.unparse(base).split(".")[-1] == "NamedTuple" for base in definition.bases):
        return None
    return f"({','.join(ast.unparse(node.target) for node in definition.body if isinstance(node, ast.AnnAssign))})"


def exports_of(module: ast.Module) -> list[str]:
    lists = (node for node in module.body if isinstance(node, ast.Assign) and ast.unparse(node.targets[0]) == "__all__")
    return [name for node in lists for name in ast.literal_eval(node.value)]


def tuples(package: Path, modules: dict[Path, ast.Module]) -> Iterator[tuple[str, str]]:
    """Yields the shapes of the tuples that a public module exports, or that their fields and public methods return."""
    classes = {node.name: node for tree in modules.values() for node in tree.body if isinstance(node, ast.ClassDef)}
    public = (tree for file, tree in modules.items() if is_public(file.parent.name) and is_public(file.stem))
    pending = [name for tree in public for name in exports_of(tree)]
    seen: set[str] = set()
    while pending:
        if (name := pending.pop()) in seen or name not in classes:
            continue
        seen.add(name)
        if fields := shape(classes[name]):
            yield f"python {package.name} tuple {name}", fields
        for node in classes[name].body:
            if isinstance(node, Function) and is_public(node.name) and node.returns:
                pending += re.findall(r"\w+", ast.unparse(node.returns))
            elif isinstance(node, ast.AnnAssign) and is_public(ast.unparse(node.target)):
                pending += re.findall(r"\w+", ast.unparse(node.annotation))


def names(package: Path) -> Iterator[tuple[str, str]]:
    modules = {file: ast.parse(file.read_text(encoding="utf-8")) for file in sorted(package.rglob("*.py"))}
    definitions: Definitions = {
        node.name: node for tree in modules.values() for node in tree.body if isinstance(node, ast.ClassDef | Function)
    }
    yield from tuples(package, modules)
    for name in exports_of(modules[package / "__init__.py"]):
        yield f"python {package.name}", name
        definition = definitions.get(name)
        if definition is not None:
            parts = members(definition, definitions) if isinstance(definition, ast.ClassDef) else parameters(definition)
            yield from ((f"python {package.name}.{name}", part) for part in parts)


if __name__ == "__main__":
    packages = [file.parent for source in sys.argv[1:] for file in Path(source).glob("*/__init__.py")]
    print(json.dumps([name for package in packages for name in names(package)]))
