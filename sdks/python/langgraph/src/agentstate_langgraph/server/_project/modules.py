"""Imports the objects that a ``langgraph.json`` names, as ``./file.py:name`` or ``package.module:name``."""

import importlib
import importlib.util
import sys
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType
from typing import Any

from ..._ids import digest


def add_to_path(folder: Path) -> None:
    if str(folder) not in sys.path:
        sys.path.insert(0, str(folder))


def load(reference: str, project: Path) -> Any:
    source, _, name = reference.replace("\\", "/").rpartition(":")
    if not source or not name.isidentifier():
        raise ValueError("write it as ./file.py:name or as package.module:name")
    if source.endswith((".js", ".mjs", ".ts", ".mts")):
        raise ValueError("only Python is supported")
    is_file = source.endswith(".py")
    module = _import_file((project / source).resolve(), project) if is_file else importlib.import_module(source)
    return getattr(module, name)


def _import_file(file: Path, project: Path) -> ModuleType:
    """Prefers the name under which the project's other files import it. A second copy would have its own classes."""
    if not file.is_file():
        raise FileNotFoundError(f"there is no file {file}")
    for root in _roots_of(file, project):
        parts = file.relative_to(root).with_suffix("").parts
        name = ".".join(parts).removesuffix(".__init__")
        if str(root) not in sys.path:
            sys.path.append(str(root))
        if _file_of(name) == file:
            return importlib.import_module(name)
    name = f"{file.stem}_{digest(bytes(file))}"
    if name not in sys.modules:
        spec = importlib.util.spec_from_file_location(name, file)
        assert spec and spec.loader
        sys.modules[name] = importlib.util.module_from_spec(spec)
        spec.loader.exec_module(sys.modules[name])
    return sys.modules[name]


def _roots_of(file: Path, project: Path) -> Iterator[Path]:
    """Yields the folders from which an import could find a file."""
    outside_package = next(folder for folder in file.parents if not (folder / "__init__.py").exists())
    if outside_package != file.parent:
        yield outside_package
    if file.is_relative_to(project):
        yield project


def _file_of(module: str) -> Path | None:
    try:
        spec = importlib.util.find_spec(module)
    except (ModuleNotFoundError, ValueError):
        return None
    return Path(spec.origin).resolve() if spec and spec.origin else None
