"""The command ``agentstate``."""

from __future__ import annotations

import os
import signal
import sys

from ._launch import ServerStartError, command


def main() -> None:
    """Replaces this process with the program, so that signals and the exit code are its own."""
    try:
        arguments, variables = command(sys.argv[1:])
    except ServerStartError as error:
        sys.exit(f"agentstate: {error}")
    # Python ignores this signal, and the program would inherit that.
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    os.execve(arguments[0], arguments, os.environ | variables)
