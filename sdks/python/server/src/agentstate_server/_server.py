"""A temporary node in a child process."""

from __future__ import annotations

import http.client
import json
import os
import selectors
import subprocess
import tempfile
from collections.abc import Mapping
from contextlib import closing
from datetime import datetime, timedelta
from urllib.parse import urlsplit

from ._launch import ServerStartError, command

# A node stops within 10 s.
_STOP_SECONDS = 15
# Other variables of the shell, such as a signing key, would change the node.
_INHERITED = ("PATH", "HOME", "TMPDIR", "LD_LIBRARY_PATH")


class Server:
    """A running node. Leaving its ``with`` block stops it."""

    def __init__(self, process: subprocess.Popen[bytes], url: str) -> None:
        self.url = url
        """The address of the API, such as ``http://127.0.0.1:41234``."""
        self._process = process
        self._owner = os.getpid()

    def advance(
        self, seconds: float | timedelta, *, wait_seconds: float | None = None, token: str | None = None
    ) -> datetime:
        """Skips time, from timer to timer, and waits for the connected workers at each. Returns the node's new time.

        The node needs ``env={"TEST_CLOCK": "true"}``. ``wait_seconds`` limits each wait in real time (default 10).
        A node with a signing key needs a ``token`` with ``ADMIN``. Raises `RuntimeError` if the node refuses.

        The call blocks. If the worker runs in the same event loop, use ``await asyncio.to_thread(server.advance, 60)``.
        """
        skipped = seconds.total_seconds() if isinstance(seconds, timedelta) else seconds
        body = json.dumps({"advance_seconds": skipped, "wait_seconds": wait_seconds})
        headers = {"Content-Type": "application/json"}
        if token:
            headers["Authorization"] = f"Bearer {token}"
        with closing(http.client.HTTPConnection(urlsplit(self.url).netloc)) as connection:
            connection.request("POST", "/admin/clock", body, headers)
            response = json.load(connection.getresponse())
        if "now" not in response:
            raise RuntimeError(f"The clock did not advance: {response['detail']}")
        return datetime.fromisoformat(response["now"].replace("Z", "+00:00"))

    def stop(self) -> None:
        """Stops the node and deletes its temporary data. Does nothing the second time, or in a forked process."""
        if os.getpid() == self._owner:
            _stop(self._process)

    def __enter__(self) -> Server:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()


def start(
    *,
    port: int = 0,
    data_dir: str | os.PathLike[str] | None = None,
    env: Mapping[str, str] | None = None,
    timeout: float = 60,
) -> Server:
    """Starts an open node on loopback, and returns when it is ready. The node ends with this process at the latest.

    By default it has a free port and a temporary folder. A ``data_dir`` is kept. ``env`` sets variables of the server,
    such as ``MAX_BODY_BYTES``. Raises `ServerStartError` if the node fails, or isn't ready after ``timeout`` seconds.
    """
    storage = ["--temporary"] if data_dir is None else ["--data-dir", os.fspath(data_dir)]
    arguments, variables = command(["dev", "--attached", "--port", str(port), *storage])
    inherited = {name: os.environ[name] for name in _INHERITED if name in os.environ}
    # A file, because nothing reads the log of a node that has started, and a full pipe would block it.
    with tempfile.TemporaryFile() as log:
        process = subprocess.Popen(
            arguments,
            env={**inherited, **variables, **(env or {})},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=log,
            # Ctrl-C is for the tests, whose cleanup may still need the node.
            start_new_session=True,
        )
        assert process.stdout is not None
        try:
            with selectors.DefaultSelector() as selector:
                selector.register(process.stdout, selectors.EVENT_READ)
                has_output = bool(selector.select(timeout))
            line = process.stdout.readline() if has_output else b""
            if line:
                return Server(process, json.loads(line)["url"])
        except BaseException:
            _stop(process)
            raise
        _stop(process)
        log.seek(0)
        problem = "The node did not start" if has_output else f"The node was not ready after {timeout} s"
        raise ServerStartError(f"{problem}: {log.read().decode(errors='replace').strip()}")


def _stop(process: subprocess.Popen[bytes]) -> None:
    with process:
        process.terminate()
        try:
            process.wait(_STOP_SECONDS)
        except subprocess.TimeoutExpired:
            process.kill()
