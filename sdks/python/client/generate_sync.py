"""Writes the synchronous client from the asynchronous one. With ``--check``, it fails if it is out of date.

The result is committed, so that editors, type checkers and tracebacks see an ordinary source file.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Callable
from pathlib import Path

PACKAGE = Path(__file__).parent / "src/agentstate"
SOURCE, TARGET = "async_client.py", "client.py"
Rules = list[tuple[str, str | Callable[[re.Match[str]], str]]]

# Patterns and their replacements.
SYNTAX: Rules = [
    (r"\b(?:async|await) ", ""),
    (r"\bAsync(?=[A-Z])|(?<=\w)_async\b", ""),
    (r"\baclose\b", "close"),
    (r"__a(enter|exit)__", r"__\1__"),
    (r"\basyncio\.sleep\b", "time.sleep"),
]

# The differences beyond syntax. They apply first, and each must match.
DIFFERENCES: Rules = [
    ("The asynchronous client", "The synchronous client"),
    (r"import asyncio\nimport builtins\n", "import builtins\nimport threading\nimport time\n"),
    (r"Awaitable, ", ""),
    (r"Awaitable\[(.+)\](:|\]\n)", r"\1\2"),
    (r"concurrency: int = 1", "stop: threading.Event | None = None"),
    (r", concurrency, ", ", stop, "),
    (
        r"If it is lost, the handler is cancelled\.",
        "Call ``lease.raise_if_lost()`` before each step that must not run twice.",
    ),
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


def main() -> None:
    """Writes or checks the synchronous client."""
    text = (PACKAGE / SOURCE).read_text("utf-8")
    for pattern, replacement in DIFFERENCES:
        text, count = re.subn(pattern, replacement, text)
        if count == 0:
            sys.exit(f"{SOURCE} does not contain {pattern!r}; update the rule in generate_sync.py")
    for pattern, replacement in SYNTAX:
        text = re.sub(pattern, replacement, text)
    text = f"# Generated from {SOURCE}. Edit that file, then run `./check.sh generate`.\n{text}"
    if sys.argv[1:] != ["--check"]:
        (PACKAGE / TARGET).write_text(text, "utf-8")
    elif (PACKAGE / TARGET).read_text("utf-8") != text:
        sys.exit(f"{TARGET} differs from {SOURCE}; edit only {SOURCE}, then run `./check.sh generate`")


if __name__ == "__main__":
    main()
