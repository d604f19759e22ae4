"""Runs real AgentState nodes as processes on loopback, which tests can kill."""

from __future__ import annotations

import json
import os
import random
import secrets
import shutil
import signal
import socket
import subprocess
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import IO, Any, TypeVar

ROOT = Path(__file__).resolve().parents[3]
Value = TypeVar("Value")
# Generous, because it only stops a test that hangs.
_DEADLINE_SECONDS = 120.0
_POLL_SECONDS = 0.05
# Below the range for outgoing connections, so that the system does not reuse the port of a stopped node.
# Each process of pytest-xdist has its own part of them.
_WORKER = int(os.environ.get("PYTEST_XDIST_WORKER", "gw0").removeprefix("gw"))
_PORTS = range(20_000 + _WORKER, 30_000, int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", "1")))


class Node:
    """One node. It keeps its folder and ports across restarts."""

    def __init__(self, name: str, folder: Path, environment: dict[str, str]) -> None:
        self.name = name
        self.url = f"http://127.0.0.1:{environment['HTTP_PORT']}"
        self._folder = folder
        self._environment = environment
        self._process: subprocess.Popen[bytes] | None = None
        self._log: IO[bytes] | None = None

    def start(self) -> None:
        """Starts the process unless it is running. Does not wait until the node is ready."""
        if self._process is not None:
            return
        self._folder.mkdir(parents=True, exist_ok=True)
        # The node does not inherit other variables, because keys or ports from the shell would affect the tests.
        environment = {name: os.environ[name] for name in ("PATH", "HOME") if name in os.environ}
        environment |= {"DEV_MODE": "true", "DATA_DIR": str(self._folder / "data"), **self._environment}
        self._log = (self._folder / "log").open("ab")
        self._process = subprocess.Popen(
            [str(ROOT / "bin/agentstate"), "serve"],
            env=environment,
            stdin=subprocess.DEVNULL,
            stdout=self._log,
            stderr=subprocess.STDOUT,
        )

    def kill(self) -> None:
        """Kills the process without a shutdown, as in a power failure."""
        if self._process is None or self._log is None:
            return
        self._process.kill()
        self._process.wait()
        self._log.close()
        self._process = self._log = None

    @contextmanager
    def frozen(self) -> Iterator[None]:
        """Stops the process during the context. Its connections stay open, as with a stalled machine."""
        assert self._process is not None
        self._process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self._process.send_signal(signal.SIGCONT)

    def wait_ready(self) -> None:
        """Waits until every group has a leader and this node has caught up."""
        until(f"{self.name} to be ready", self._is_ready)

    def is_leader(self) -> bool:
        """Whether this node reports itself as the leader of the data group."""
        groups = self.get_json("/admin/cluster")["groups"]
        return any(group["group_id"] == 1 and group["leader"] == self.name for group in groups)

    def get_json(self, path: str) -> Any:
        """Sends a GET request and returns the JSON response."""
        with urllib.request.urlopen(self.url + path, timeout=10) as response:
            return json.load(response)

    def _is_ready(self) -> bool:
        if self._process is None or self._process.poll() is not None:
            raise RuntimeError(f"{self.name} has exited:\n{(self._folder / 'log').read_text()}")
        try:
            self.get_json("/ready")
        except OSError:
            return False
        return True


class Cluster:
    """A cluster with a fixed list of initial members."""

    def __init__(self, nodes: list[Node]) -> None:
        self.nodes = nodes

    def start(self) -> None:
        """Starts all nodes and waits until they are ready."""
        for node in self.nodes:
            node.start()
        for node in self.nodes:
            node.wait_ready()

    def leader(self) -> Node:
        """Waits for a leader and returns it."""
        return until("a leader", lambda: next((node for node in self.nodes if node.is_leader()), None))

    def urls_from(self, first: Node) -> list[str]:
        """Returns the URLs of all nodes, starting with this one."""
        return [first.url, *(node.url for node in self.nodes if node is not first)]


@contextmanager
def cluster_of(count: int, regions: Sequence[str] = (), **variables: str) -> Iterator[Cluster]:
    """Starts a cluster, and removes its processes and files at the end."""
    _build_if_missing()
    names = [f"node-{at + 1}" for at in range(count)]
    ports = iter(_free_ports(3 * count))
    ports_of = {name: {"HTTP_PORT": next(ports), "ADMIN_PORT": next(ports), "PEER_PORT": next(ports)} for name in names}
    region_of = dict(zip(names, regions or ["local"] * count, strict=True))
    members = ",".join(f"{name}=127.0.0.1:{ports_of[name]['PEER_PORT']}@{region_of[name]}" for name in names)
    secret = secrets.token_urlsafe(32)
    with ExitStack() as stack:
        folder = Path(tempfile.mkdtemp(prefix="agentstate-python-"))
        stack.callback(shutil.rmtree, folder)
        nodes = []
        for name in names:
            environment = {setting: str(port) for setting, port in ports_of[name].items()}
            if count > 1:
                environment |= {"CLUSTER_NODES": members, "CLUSTER_SECRET": secret, "PEER_HOST": "127.0.0.1"}
                environment |= {"RAFT_GROUPS": "1", "REGION": region_of[name]}
            nodes.append(Node(name, folder / name, {"NODE_ID": name, **environment, **variables}))
            stack.callback(nodes[-1].kill)
        cluster = Cluster(nodes)
        cluster.start()
        yield cluster


def until(what: str, look: Callable[[], Value | None]) -> Value:
    """Calls ``look`` until it returns a true value, and returns that value."""
    deadline = time.monotonic() + _DEADLINE_SECONDS
    while time.monotonic() < deadline:
        found = look()
        if found:
            return found
        time.sleep(_POLL_SECONDS)
    raise TimeoutError(f"timed out after {_DEADLINE_SECONDS} s while waiting for {what}")


def _build_if_missing() -> None:
    """Builds the server if needed, because these tests may run first in a fresh clone."""
    if not (ROOT / "dist/program/agentstate.js").exists():
        subprocess.run(["npm", "run", "--silent", "build"], cwd=ROOT, check=True)


def _free_ports(count: int) -> list[int]:
    """Finds distinct free ports."""
    found: list[int] = []
    for port in random.sample(_PORTS, len(_PORTS)):
        with socket.socket() as probe:
            try:
                probe.bind(("127.0.0.1", port))
            except OSError:
                continue
        found.append(port)
        if len(found) == count:
            return found
    raise OSError("no free port; stop other programs")
