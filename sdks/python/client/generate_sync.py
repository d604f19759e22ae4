"""Writes the synchronous modules from the asynchronous ones. With ``--check``, it fails if one is out of date.

The results are committed, so that editors, type checkers and tracebacks see ordinary source files.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Callable
from pathlib import Path

PACKAGE = Path(__file__).parent / "src/agentstate"
Rules = list[tuple[str, str | Callable[[re.Match[str]], str]]]

# Patterns and their replacements, for every module.
SYNTAX: Rules = [
    (r"\b(?:async|await) ", ""),
    (r"\bAsync(?=[A-Z])|(?<=\w)_async\b", ""),
    (r"\b_async_transport\b", "_transport"),
    (r"\ba(close|iter_bytes)\b", r"\1"),
    (r"__a(enter|exit)__", r"__\1__"),
    (r"\basyncio\.sleep\b", "time.sleep"),
]

# The differences beyond syntax. They apply first, and each must match.
CLIENT: Rules = [
    ("The asynchronous client", "The synchronous client"),
    (r"import asyncio\nimport builtins\n", "import builtins\nimport threading\nimport time\n"),
    (r"Awaitable, ", ""),
    (r"Awaitable\[(.+)\]:", r"\1:"),
    (r"concurrency: int = 1", "stop: threading.Event | None = None"),
    (r"handler, concurrency, ", "handler, stop, "),
    (r"Processes tasks until it is cancelled", "Processes tasks, one at a time, until ``stop`` is set"),
    (
        r"If the lease is lost or the worker is cancelled, .*\n.*at the same time\.",
        "``stop`` takes effect after the current task or, without one, within 2 seconds.",
    ),
    (r" for asyncio\. Several tasks and event loops can share it", ". Several threads can share it"),
    (
        r"(?s)import asyncio\n    import agentstate\n.*?asyncio\.run\(main\(\)\)",
        """import agentstate
    client = agentstate.Client("http://127.0.0.1:8080")
    stored = client.put("agent://demo", {"id": "task-1", "body": {"status": "running"}})
    for event in client.watch("agent://demo", after=stored.commit_seq - 1):
        print(event.type, event.id)""",
    ),
    (r"event loop at a time; for more,", "process; for forked processes,"),
    # A blocking call ends before the next call of its thread, so writes need no turns.
    (r"from \._concurrency\.write_order .*\n|, turn\b", ""),
    (r"( +)with turn_of.*\n((?:\1 .*\n)+)", lambda block: re.sub(r"(?m)^    ", "", block[2])),
]
TRANSPORT: Rules = [
    (r", for asyncio\.", "."),
    (r", in any event loop\.", ". Threads and forked processes can share it."),
    (r"import asyncio\n", ""),
    (r"from \._concurrency\.per_loop import PerLoop, within", "from ._concurrency.per_process import PerProcess"),
    (r"PerLoop", "PerProcess"),
    (r"from \._concurrency\.write_order .*\n|, turn: Turn \| None = None| +if turn is not None:\n.*\n", ""),
    # A thread can't be cancelled, so it relies on the timeouts of its sockets.
    (r"within\(timeout, (.+)\)\n", r"\1\n"),
]
MODULES = [("async_client.py", "client.py", CLIENT), ("_async_transport.py", "_transport.py", TRANSPORT)]


def synchronous(source: str, differences: Rules) -> str:
    """Returns the synchronous form of a module."""
    text = (PACKAGE / source).read_text("utf-8")
    for pattern, replacement in differences:
        text, count = re.subn(pattern, replacement, text)
        if count == 0:
            sys.exit(f"{source} does not contain {pattern!r}; update the rule in generate_sync.py")
    for pattern, replacement in SYNTAX:
        text = re.sub(pattern, replacement, text)
    return f"# Generated from {source}. Edit that file, then run `./check.sh generate`.\n{text}"


def main() -> None:
    """Writes or checks all modules."""
    for source, target, differences in MODULES:
        text, file = synchronous(source, differences), PACKAGE / target
        if sys.argv[1:] != ["--check"]:
            file.write_text(text, "utf-8")
        elif file.read_text("utf-8") != text:
            sys.exit(f"{target} differs from {source}; edit only {source}, then run `./check.sh generate`")


if __name__ == "__main__":
    main()
