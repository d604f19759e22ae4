"""Goal: both clients work through a gateway that changes paths and returns 502. Method: real nginx and a real node."""

from __future__ import annotations

import shutil
import socket
import subprocess
import threading
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
from blocking import blocking
from nodes import Node, _free_ports, cluster_of, until
from scripted_server import CONFORMANCE

import agentstate

NGINX = shutil.which("nginx") or shutil.which("nginx", path="/usr/sbin")
IDS = ["a", "a/history", "b/../a", "a//b", ".", "..", "~2F", "%2F", "a\\b;c", "ü ?#+"]

pytestmark = pytest.mark.skipif(NGINX is None, reason="left out: nginx is not installed (Debian: nginx-light)")


@dataclass
class Gateway:
    url: str
    node: Node
    log: Path


@pytest.fixture(scope="module")
def gateway(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Gateway]:
    folder = tmp_path_factory.mktemp("nginx")
    with cluster_of(1) as cluster:
        [node], [port] = cluster.nodes, _free_ports(1)
        text = (CONFORMANCE / "nginx.conf").read_text().replace("{port}", str(port)).replace("{node}", node.url)
        (folder / "nginx.conf").write_text(text)
        with subprocess.Popen([str(NGINX), "-p", folder, "-c", "nginx.conf", "-e", "error.log"]) as nginx:
            try:
                until("nginx to listen", lambda: listens(port))
                yield Gateway(f"http://127.0.0.1:{port}", node, folder / "access.log")
            finally:
                nginx.kill()


def listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@pytest.mark.parametrize("prefix", ["", "/redirecting"])
@pytest.mark.parametrize("kind", ["Client", "AsyncClient"])
def test_objects_leases_and_streams(gateway: Gateway, kind: str, prefix: str) -> None:
    url, ns = gateway.url + prefix, f"agent://a/../{kind}{prefix}"
    with agentstate.Client(url) if kind == "Client" else blocking(agentstate.AsyncClient(url)) as client:
        for id_ in IDS:
            client.put(ns, {"id": id_, "body": id_})
        assert sorted(one.id for one in client.list(ns).all()) == sorted(IDS)
        for id_ in IDS:
            found = client.get(ns, id_)
            assert (found.ns, found.id, found.body) == (ns, id_, id_)
            with client.lease(ns, id_):
                assert client.lease_holder(ns, id_).key == id_
            client.stream(ns, id_).create(content_type="text/plain").close(id_)
            assert "".join(client.stream(ns, id_)) == id_
            client.delete(ns, id_)
            with pytest.raises(agentstate.NotFoundError):
                client.get(ns, id_)


def test_a_write_and_a_watch_outlast_a_restart(gateway: Gateway) -> None:
    def restart() -> None:
        until("a 502", lambda: " 502 " in gateway.log.read_text())
        gateway.node.start()

    ns = "agent://restart"
    with agentstate.Client(gateway.url, retry=agentstate.Retry(max_retries=600, max_delay=0.2)) as client:
        client.put(ns, {"id": "before"})
        with client.watch(ns, initial=True) as watch:
            assert next(watch).model_dump()["id"] == "before"
            gateway.node.kill()
            restarting = threading.Thread(target=restart)
            restarting.start()
            client.put(ns, {"id": "after"}, if_none_match="*")
            restarting.join()
            assert next(watch).model_dump()["id"] == "after"
