"""Goal: a client without a server warns and keeps retrying; a certificate error ends a call at once."""

from __future__ import annotations

import http.server
import logging
import shutil
import ssl
import subprocess
import threading
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Any

import httpx2
import pytest
from blocking import blocking

import agentstate

pytestmark = pytest.mark.parametrize("kind", ["Client", "AsyncClient"])


def client_of(kind: str, url: str, **options: Any) -> AbstractContextManager[agentstate.Client]:
    return agentstate.Client(url, **options) if kind == "Client" else blocking(agentstate.AsyncClient(url, **options))


def test_warns_once_and_keeps_retrying(kind: str, caplog: pytest.LogCaptureFixture) -> None:
    after_warning: list[httpx2.Request] = []

    def respond(request: httpx2.Request) -> httpx2.Response:
        if caplog.records:
            after_warning.append(request)
        if len(after_warning) < 3:
            raise httpx2.ConnectError("Connection refused")
        return httpx2.Response(204)

    def create() -> Any:
        return getattr(httpx2, kind)(transport=httpx2.MockTransport(respond))

    retry = agentstate.Retry(max_retries=200, max_delay=0.05)
    with caplog.at_level(logging.WARNING), client_of(kind, "http://node", retry=retry, http=create) as client:
        client.delete("demo", "a")
    [warning] = caplog.messages
    for text in ("http://node (Connection refused)", "npm start", "agentstate serve"):
        assert text in warning


class Deleting(http.server.BaseHTTPRequestHandler):
    def do_DELETE(self) -> None:
        self.send_response_only(204)
        self.end_headers()


@pytest.mark.skipif(shutil.which("openssl") is None, reason="left out: openssl is not installed")
def test_an_untrusted_certificate_names_the_setting(kind: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -keyout key -out cert"
    names = ["-subj", "/CN=node", "-addext", "subjectAltName=IP:127.0.0.1"]
    subprocess.run([*command.split(), *names], cwd=tmp_path, check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "cert", tmp_path / "key")
    handshakes: list[object] = []
    context.sni_callback = lambda *details: handshakes.append(None)
    with http.server.HTTPServer(("127.0.0.1", 0), Deleting) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            url = f"https://127.0.0.1:{server.server_port}"
            with client_of(kind, url) as client, pytest.raises(agentstate.CertificateError, match="SSL_CERT_FILE"):
                client.delete("demo", "a")
            assert len(handshakes) == 1
            monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "cert"))
            with client_of(kind, url) as client:
                client.delete("demo", "a")
        finally:
            server.shutdown()
