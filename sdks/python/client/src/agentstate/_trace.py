"""The OpenTelemetry API, if the program uses it."""

from __future__ import annotations

import importlib
import sys
from types import ModuleType


def open_telemetry() -> ModuleType | None:
    """Returns the package with its modules ``context``, ``propagate`` and ``trace``, if the program has imported it."""
    if "opentelemetry.context" not in sys.modules:
        return None
    importlib.import_module("opentelemetry.propagate")
    importlib.import_module("opentelemetry.trace")
    return sys.modules["opentelemetry"]


def trace_headers() -> dict[str, str]:
    """The handler of a run continues the trace of its sender."""
    carrier: dict[str, str] = {}
    if api := open_telemetry():
        api.propagate.inject(carrier)
    return {name: value for name, value in carrier.items() if name == "traceparent"}
