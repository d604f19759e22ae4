"""Continues the trace of a run's sender in its handler, if the program uses OpenTelemetry."""

from __future__ import annotations

import importlib
import sys


def trace_headers() -> dict[str, str]:
    carrier: dict[str, str] = {}
    if "opentelemetry.context" in sys.modules:
        importlib.import_module("opentelemetry.propagate").inject(carrier)
    return {name: value for name, value in carrier.items() if name == "traceparent"}


def continue_trace(traceparent: str | None) -> None:
    """Applies to the current task or thread."""
    if traceparent and (context := sys.modules.get("opentelemetry.context")):
        context.attach(importlib.import_module("opentelemetry.propagate").extract({"traceparent": traceparent}))
