"""Goal: wrapping a framework's function changes nothing outside runs, and a changed function causes a warning."""

import sys
from types import SimpleNamespace

import pytest

from agentstate.adapters import wrap_in_sections


@pytest.mark.parametrize(("name", "warnings"), [("same", 0), ("changed", 1), ("removed", 1), ("removed.method", 1)])
def test_only_a_changed_function_causes_a_warning(name, warnings, monkeypatch, caplog) -> None:
    framework = SimpleNamespace(same=lambda tool: tool, changed=lambda call: call)
    monkeypatch.setitem(sys.modules, "framework", framework)
    wrap_in_sections(f"framework.{name}", lambda original, tool: "wrapped", "tools repeat")
    assert caplog.messages == [f"framework.{name} has changed, so tools repeat; upgrade the adapter"] * warnings
    assert (framework.same("a"), framework.changed("b")) == ("a", "b")
