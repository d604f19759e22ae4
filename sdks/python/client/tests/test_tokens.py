"""Goal: a node accepts derived tokens, with exactly their limits. Method: a real node with a key and an issuer."""

from __future__ import annotations

import base64
import json
import subprocess
import time
from collections.abc import Iterator
from datetime import datetime
from typing import Any

import pytest
from blocking import blocking
from nodes import ROOT, cluster_of

import agentstate

KEY = base64.b64encode(bytes(range(32))).decode()
# Publishes a key, and prints its address and one token of each kind. Python's library has no asymmetric signatures.
SIGNER = """
const { publicKey, privateKey } = crypto.generateKeyPairSync('ed25519');
const keys = JSON.stringify({ keys: [publicKey.export({ format: 'jwk' })] });
const server = http.createServer((_, response) => response.end(keys)).listen(0, '127.0.0.1', () => {
  const iss = `http://127.0.0.1:${server.address().port}`;
  const claims = { iss, aud: 'a', sub: 'planner', exp: 1e11, ns: 'team/*', ops: ['PUT', 'GET'] };
  const sign = (key, kid) => require('fast-jwt').createSigner({ key, kid })(claims);
  const provider = sign(privateKey.export({ type: 'pkcs8', format: 'pem' }));
  console.log(JSON.stringify({ iss, provider, capability: sign(Buffer.from(process.argv[1], 'base64'), 'active') }));
});
process.stdin.resume().on('end', () => process.exit());
"""


@pytest.fixture(scope="module")
def setup() -> Iterator[dict[str, str]]:
    command = ["node", "-e", SIGNER, KEY]
    with subprocess.Popen(command, cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as signer:
        assert signer.stdout is not None
        signed = json.loads(signer.stdout.readline())
        rule = {"ns": {"claim": "ns"}, "ops": {"claim": "ops"}}
        issuer = {"issuer": signed["iss"], "jwks_uri": signed["iss"], "audience": "a", "rules": [rule]}
        with cluster_of(1, CAP_KEY_ACTIVE=KEY, OIDC_ISSUERS=json.dumps([issuer])) as cluster:
            yield {**signed, "url": cluster.nodes[0].url}


@pytest.mark.parametrize("kind", ["capability", "provider"])
@pytest.mark.parametrize("is_async", [False, True])
def test_derived_token_has_its_limits(setup: dict[str, str], kind: str, is_async: bool) -> None:
    parent = setup[kind]
    url = setup["url"] if kind == "provider" else "http://unreachable.invalid"
    made = blocking(agentstate.AsyncClient(url, token=parent)) if is_async else agentstate.Client(url, token=parent)
    with made as client:
        child = client.derive_token(ns=["team/a", "other"], ttl_seconds=600)
        # Each request would return another encryption of the signature.
        assert client.derive_token().split("~")[0] == child.split("~")[0]
    assert parent.split(".")[2] not in child
    with agentstate.Client(setup["url"], token=agentstate.derive_token(child, ns="*", ops=["GET"])) as reader:
        shown = json.loads(reader.request("GET", "/v1/token").content)
    assert (shown["sub"], shown["grants"]) == ("planner", [{"ns": ["team/a"], "ops": ["GET"]}])
    assert datetime.fromisoformat(shown["expires_at"].replace("Z", "+00:00")).timestamp() <= time.time() + 601


@pytest.mark.parametrize(
    ("kind", "limits"),
    [("provider", {}), ("url", {}), ("capability", {"namespaces": ["a"]}), ("capability", {"ttl_seconds": 0})],
)
def test_mistakes_are_errors(setup: dict[str, str], kind: str, limits: dict[str, Any]) -> None:
    with pytest.raises(agentstate.ConfigurationError):
        agentstate.derive_token(setup[kind], **limits)


def test_minted_token_has_its_claims(setup: dict[str, str]) -> None:
    token = agentstate.mint_token(f"{KEY}\n", ns="t/a", ops=["GET", "PUT"], sub="ada", max_bytes=50)
    with agentstate.Client(setup["url"], token=token) as client:
        assert client.put("t/a", {"id": "a"}).by == "ada"
        with pytest.raises(agentstate.PayloadTooLargeError):
            client.put("t/a", {"id": "a", "body": "x" * 50})
        with pytest.raises(agentstate.PermissionDeniedError):
            client.put("t/other", {"id": "a"})


@pytest.mark.parametrize(
    "mistake", [{"key": "c2hvcnQ="}, {"key": None}, {"ns": ""}, {"sub": None}, {"region": "eu"}, {"ttl_seconds": 0}]
)
def test_no_token_is_minted_after_a_mistake(mistake: dict[str, Any]) -> None:
    arguments: dict[str, Any] = {"key": KEY, "ns": "a", "ops": ["GET"], **mistake}
    with pytest.raises(agentstate.ConfigurationError):
        agentstate.mint_token(**arguments)
