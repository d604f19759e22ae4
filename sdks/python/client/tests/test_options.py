"""Goal: options and environment variables configure a client, and its token never leaks."""

from __future__ import annotations

import pickle
import traceback

import pytest

import agentstate
from agentstate.options import Endpoints, Settings, Token, settings_of


def settings(endpoints: Endpoints | None = None, token: Token = None) -> Settings:
    return settings_of(
        endpoints, region=None, token=token, timeout=1.0, retry=None, follow_leader=True, max_response_bytes=1
    )


def test_default_retries_last_at_least_thirty_seconds() -> None:
    retry = agentstate.Retry()
    delays = [min(retry.base_delay * 2**at, retry.max_delay) for at in range(retry.max_retries)]
    # Half of each delay is random.
    assert sum(delays) / 2 >= 30


def test_endpoints_come_from_the_options_then_the_environment_then_the_default(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def urls(endpoints: Endpoints | None = None) -> list[str]:
        return [one.url for one in settings(endpoints).endpoints]

    assert urls() == ["http://127.0.0.1:8080"]
    monkeypatch.setenv("AGENTSTATE_ENDPOINT", "http://a:1/, https://b/base/")
    assert urls() == ["http://a:1", "https://b/base"]
    assert urls(["http://c", agentstate.Endpoint("http://d", "eu")]) == ["http://c", "http://d"]


def test_tokens_come_from_the_option_then_the_environment(monkeypatch: pytest.MonkeyPatch) -> None:
    assert settings().token() is None
    monkeypatch.setenv("AGENTSTATE_API_KEY", "key")
    assert settings().token() == "key"
    monkeypatch.setenv("AGENTSTATE_TOKEN", "token")
    assert settings().token() == "token"
    assert settings(token="given").token() == "given"
    assert settings(token=lambda: "fresh").token() == "fresh"
    assert settings(token=False).token() is None


@pytest.mark.parametrize("endpoint", ["ftp://x", "x", "http://", "http://h:x", "http://u:s3cret@host"])
def test_an_invalid_endpoint_is_rejected(endpoint: str) -> None:
    with pytest.raises(agentstate.ConfigurationError) as raised:
        agentstate.Client(endpoint)
    assert "s3cret" not in str(raised.value)


@pytest.mark.parametrize("token", ["s3cret\n", "s3cret é", " s3cret"])
def test_an_invalid_token_is_rejected_with_an_error_that_does_not_contain_it(token: str) -> None:
    with pytest.raises(agentstate.ConfigurationError) as raised:
        agentstate.Client(token=token)
    assert "s3cret" not in str(raised.value)
    client = agentstate.Client(token=lambda: token)
    with pytest.raises(agentstate.ConfigurationError) as later:
        client.get("ns", "id")
    assert "s3cret" not in str(later.value)


def test_clients_and_errors_do_not_contain_the_token() -> None:
    client = agentstate.Client("http://127.0.0.1:1", token="s3cret", retry=agentstate.Retry(max_retries=0))
    assert "s3cret" not in repr(client) + repr(vars(client)) + repr(vars(client._transport))
    with pytest.raises(agentstate.ConnectionError) as raised:
        client.get("ns", "id")
    assert "s3cret" not in "".join(traceback.format_exception(raised.value))


def test_errors_can_be_pickled() -> None:
    error = agentstate.NotFoundError({"status": 404, "code": "not_found", "detail": "no", "request_id": "r"})
    copy = pickle.loads(pickle.dumps(error))
    assert (type(copy), copy.status, copy.code, str(copy)) == (type(error), 404, "not_found", str(error))


def test_a_model_can_be_written_and_read_as_a_body() -> None:
    from agentstate._calls import put

    class Task(agentstate.StoredObject):
        pass

    call = put("ns", {"id": "a", "body": Task(id="x", ns="n", commit_seq=1)}, {})
    assert call.request.content is not None and b'"commit_seq":1' in call.request.content
    stored = agentstate.StoredObject(id="a", ns="n", commit_seq=1, body={"id": "x", "ns": "n", "commit_seq": 5})
    assert stored.body_as(Task).commit_seq == 5


def test_a_call_without_a_lease_raises_the_error_of_the_token_function_at_once() -> None:
    errors = [KeyError("no user")]

    def token() -> str:
        raise errors.pop()

    with pytest.raises(KeyError, match="no user"):
        agentstate.Client("http://unreachable.invalid", token=token).get("ns", "id")
