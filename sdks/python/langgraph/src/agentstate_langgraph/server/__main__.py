"""The command ``python -m agentstate_langgraph.server``."""

import argparse
import asyncio
import ipaddress
import logging
import os
import signal
import socket
import sys
import traceback
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path

import uvicorn
from agentstate import AgentStateError, AsyncClient, Retry

from ._agent_server import DEFAULT_CONCURRENCY, DEFAULT_NAMESPACE, DEFAULT_RETENTION_SECONDS, AgentServer
from ._project.config import Project, ProjectError

_LOG = logging.getLogger("agentstate")
_ENDPOINT = "AGENTSTATE_ENDPOINT"
# Streams last as long as their runs, so a stop doesn't wait for them. Their clients reconnect.
_STOP_SECONDS = 1


class _StartError(Exception):
    pass


class _WebServer(uvicorn.Server):
    @contextmanager
    def capture_signals(self) -> Iterator[None]:
        """Uvicorn would end the process before the worker has handed its runs over."""
        yield


def _parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m agentstate_langgraph.server",
        description=f"Serves the graphs of a langgraph.json to LangGraph's clients, with the node in {_ENDPOINT}.",
    )
    add = parser.add_argument
    add("--config", default="langgraph.json", metavar="FILE", help="default: %(default)s")
    add("--host", default="127.0.0.1", help="default: %(default)s")
    add("--port", type=int, default=2024, help="default: %(default)s")
    add("--only", choices=["web", "worker"], help="only answer requests, or only execute runs")
    add("--namespace", default=DEFAULT_NAMESPACE, help="default: %(default)s; for each user: 'users/{identity}'")
    add("--steering", action="store_true", help="give messages to the model of a busy thread before its next call")
    add("--concurrency", type=int, default=DEFAULT_CONCURRENCY, metavar="N", help="runs at once; default: %(default)s")
    add("--ttl-seconds", type=float, default=15, metavar="S", help="until a dead worker's runs continue; default: 15")
    add(
        "--retention-seconds", type=int, default=DEFAULT_RETENTION_SECONDS, metavar="S", help="of runs; default: 7 days"
    )
    return parser.parse_args()


def _ensure_node(project_folder: Path, options: argparse.Namespace, stack: ExitStack) -> None:
    if os.environ.get(_ENDPOINT):
        return
    if options.only or not find_spec("agentstate_server"):
        remedy = "" if options.only else ", or install the package agentstate-server for an embedded one"
        raise _StartError(f"{_ENDPOINT} is not set; set it to the URL of a node{remedy}")
    embedded, folder = import_module("agentstate_server"), project_folder / ".agentstate"
    try:
        node = stack.enter_context(embedded.start(data_dir=folder))
    except embedded.ServerStartError as error:
        raise _StartError(error) from None
    # The project's own code then reaches the same node.
    os.environ[_ENDPOINT] = node.url
    _LOG.info("the embedded node stores its data in %s; its console is at %s/ui", folder, node.url)


def _listen(project: Project, host: str, port: int) -> socket.socket:
    try:
        listener = socket.create_server((host, port), family=socket.AF_INET6 if ":" in host else socket.AF_INET)
    except (OSError, OverflowError) as error:
        raise _StartError(f"can't listen on {host}:{port}: {error}") from None
    # Otherwise a token can wait for the acknowledgement of the previous one.
    listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    if not project.guard and not ipaddress.ip_address(listener.getsockname()[0]).is_loopback:
        _LOG.warning("%s has no auth, so each client that reaches %s can read all threads", project.file.name, host)
    return listener


async def _check_node(namespace: str) -> None:
    """A wrong endpoint or token ends the start, instead of failing each request."""
    prefix, is_template, _ = namespace.partition("{")
    async with AsyncClient(retry=Retry(max_retries=6)) as client:
        try:
            await client.runs(f"{prefix}*" if is_template else prefix).list(status="running", limit=1)
        except AgentStateError as error:
            raise _StartError(f"can't use the node at {os.environ[_ENDPOINT]}: {error}") from None


async def _serve(project: Project, options: argparse.Namespace) -> None:
    async with AsyncClient() as client:
        server = AgentServer(
            project,
            client,
            namespace=options.namespace,
            steering=options.steering,
            retention_seconds=options.retention_seconds,
        )
        await _check_node(options.namespace)
        tasks = []
        config = uvicorn.Config(server, lifespan="off", log_level="warning", timeout_graceful_shutdown=_STOP_SECONDS)
        web = _WebServer(config)
        if options.only != "worker":
            listener = _listen(project, options.host, options.port)
            tasks.append(asyncio.create_task(web.serve([listener])))
            _LOG.info("serving %s at http://%s:%s", ", ".join(project.graphs), options.host, listener.getsockname()[1])
        worker = None
        if options.only != "web":
            worker = asyncio.create_task(server.work(options.concurrency, ttl_seconds=options.ttl_seconds))
            tasks.append(worker)
            _LOG.info("executing the runs of %s", ", ".join(project.graphs))

        def stop(*_: object) -> None:
            web.should_exit = True
            if worker:
                worker.get_loop().call_soon_threadsafe(worker.cancel)

        for number in (signal.SIGINT, signal.SIGTERM):
            signal.signal(number, stop)
        await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        if not web.should_exit:
            stop()
        for task in tasks:
            with suppress(asyncio.CancelledError):
                await task


def main() -> None:
    options = _parse()
    logging.basicConfig(format="%(asctime)s %(levelname)s %(message)s")
    _LOG.setLevel(logging.INFO)
    try:
        with ExitStack() as stack:
            project = Project(options.config, lambda folder: _ensure_node(folder, options, stack))
            asyncio.run(_serve(project, options))
    except (ProjectError, _StartError, AgentStateError, ValueError) as error:
        if isinstance(error, ProjectError) and error.__cause__:
            traceback.print_exception(error.__cause__)
        sys.exit(f"error: {error}")


if __name__ == "__main__":
    main()
