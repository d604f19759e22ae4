"""Goal: both clients behave like every other SDK. Method: the shared cases against the shared scripted server."""

from __future__ import annotations

import asyncio
import itertools
import json
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager
from functools import partial
from typing import Any, cast

import pytest
import yaml
from blocking import blocking, unwrapped
from pydantic import BaseModel
from scripted_server import CONFORMANCE, ScriptedServer
from together import together

import agentstate

Values = dict[str, Any]
NAMESPACE = "agent://demo"


def row_cases(case: Values) -> Iterator[Values]:
    """Yields a case for each row of its table, with the row's values in place of the column names in braces."""
    columns, *rows = case.pop("table", [[], []])
    for row in rows:
        text = json.dumps(case)
        for name, value in zip(columns, row, strict=True):
            text = text.replace(f'"{{{name}}}"', json.dumps(value)).replace(f"{{{name}}}", str(value))
        yield json.loads(text)


CASES = [
    pytest.param(case, id=f"{file.name}: {case['name']}")
    for file in sorted(CONFORMANCE.glob("*.yaml"))
    for template in yaml.safe_load(file.read_text("utf-8"))
    for case in row_cases(template)
]
SECONDS = {"timeout_ms": "timeout", "wait_ms": "wait", "silence_ms": "silence"}


def in_seconds(values: Values) -> Values:
    """Converts the times of the cases from milliseconds to seconds."""
    return {SECONDS.get(name, name): value / 1000 if name in SECONDS else value for name, value in values.items()}


def client_options(case: Values, urls: list[str]) -> Values:
    """Returns the client options of a case, with short retry delays to keep the tests fast."""
    options = in_seconds(case.get("client", {}))
    regions = options.pop("regions", [])
    retry = agentstate.Retry(max_retries=options.pop("max_retries", 8), base_delay=0.002, max_delay=0.02)
    endpoints = [
        agentstate.Endpoint(url, regions[at] if at < len(regions) else None) for at, url in enumerate(urls)
    ]
    token_failures, tokens = options.pop("token_failures", None), itertools.count(1)

    def token() -> str:
        if next(tokens) in token_failures:
            raise OSError("no identity provider")
        return "token"

    return {"token": token if token_failures else False, "endpoints": endpoints, "retry": retry, **options}


class Caller:
    """Translates the calls of a case into calls of a client."""

    def __init__(self, client: agentstate.Client) -> None:
        self.client = client
        self.leases: dict[str, agentstate.Lease] = {}
        self.streams: dict[str, agentstate.Stream] = {}
        self.reader: agentstate.StreamReader | None = None

    def execute(self, call: Values) -> tuple[Any, Exception | None]:
        result: list[Any] = []
        try:
            if call["call"] == "stream_read":
                return self.read_stream(call, result), None
            if call["call"] != "watch":
                return self.result(call), None
            with self.client.watch(NAMESPACE, **self.options(call)) as watch:
                for event in watch:
                    result.append(event)
                    if len(result) == call["take"]:
                        break
        except agentstate.AgentStateError as error:
            return result, error
        return result, None

    def result(self, call: Values) -> Any:
        client, options = self.client, self.options(call)
        ns, id_, key = call.get("ns", NAMESPACE), call.get("id", ""), call.get("key", "")
        calls: dict[str, Callable[[], Any]] = {
            "put": lambda: client.put(ns, call["object"], **options),
            "get": lambda: client.get(ns, id_, **options),
            "get_many": lambda: client.get_many(ns, call["ids"], **options),
            "count": lambda: client.count(ns, call["filter"], **options),
            "prefixes": lambda: client.prefixes(ns, **options).all(),
            "delete_matching": lambda: client.delete_matching(ns, call["filter"], **options),
            "erase": lambda: client.erase(ns, call["filter"], **options),
            "rewind": lambda: client.rewind(ns, **options),
            "list_settings": lambda: client.list_settings(),
            "set_settings": lambda: client.set_settings(ns, call["settings"], **options),
            "delete_settings": lambda: client.delete_settings(ns, **options),
            "remove_namespace": lambda: client.remove_namespace(ns, **options),
            "delete_all": lambda: client.delete_all(ns, **options),
            "namespaces": lambda: client.namespaces(**options).all(),
            "at": lambda: client.at(ns, call["moment"], id_),
            "patch": lambda: client.patch(ns, id_, call["patch"], **options),
            "delete": lambda: client.delete(ns, id_, **options),
            "list": lambda: client.list(ns, **options).all(),
            "query": lambda: client.query(ns, call["query"], **options).all(),
            "history": lambda: client.history(ns, id_, **options).all(),
            "batch": lambda: client.batch(ns, call["operations"], **options),
            "claim": lambda: self.claim(options),
            "work": lambda: client.work(ns, self.handler(call), **options),
            "lease": lambda: self.leases.setdefault(key, client.lease(ns, key, **options)),
            "lease_holder": lambda: client.lease_holder(ns, key),
            "release": lambda: self.leases[key].release(),
            "lost": lambda: self.lost(key),
        }
        return calls[call["call"]]() if call["call"] in calls else self.stream_result(call)

    def stream_result(self, call: Values) -> Any:
        stream, data = self.stream(call), call.get("data")
        calls: dict[str, Callable[[], Any]] = {
            "stream_create": lambda: stream.create(**self.options(call)),
            "stream_append": lambda: stream.append(data),
            "stream_append_all": lambda: stream.append_all(cast(list[Any], data)),
            "stream_close": lambda: stream.close(data),
            "stream_head": lambda: stream.head(),
            "stream_delete": lambda: stream.delete(),
            "stream_fork": lambda: stream.fork(call["to"], **self.stream_options(call)),
            "stream_offset": lambda: cast(agentstate.StreamReader, self.reader).offset,
        }
        return calls[call["call"]]()

    def read_stream(self, call: Values, result: list[Any]) -> Any:
        self.reader = self.stream(call).read(**self.stream_options(call))
        for chunk in self.reader:
            result.append(list(chunk) if isinstance(chunk, bytes) else chunk)
            if len(result) == call.get("take"):
                break
        return "".join(result) if "joined" in call else result

    def stream(self, call: Values) -> agentstate.Stream:
        """Returns the object of a stream; there is one for each in a case."""
        id_ = call.get("id", "none")
        return self.streams.setdefault(id_, self.client.stream(NAMESPACE, id_))

    def stream_options(self, call: Values) -> Values:
        """Renames ``from``, which is a keyword in Python."""
        return {{"from": "offset"}.get(name, name): value for name, value in self.options(call).items()}

    def claim(self, options: Values) -> Any:
        claimed = self.client.claim(NAMESPACE, **options)
        self.leases.update({one.lease.key: one.lease for one in claimed})
        return claimed

    def handler(self, call: Values) -> Any:
        """Returns a handler with the outcome of the case, for either client."""

        def outcome() -> agentstate.WorkResult:
            if "raises" in call:
                raise RuntimeError(call["raises"])
            return cast(agentstate.WorkResult, call.get("returns"))

        def handle(task: agentstate.StoredObject, work: agentstate.Work) -> agentstate.WorkResult:
            if "waits" in call:
                work.lease.wait_lost()
            return outcome()

        async def handle_async(task: agentstate.StoredObject, work: agentstate.AsyncWork) -> agentstate.WorkResult:
            if "waits" in call:
                await asyncio.Event().wait()  # Until it is cancelled.
            return outcome()

        return handle_async if isinstance(unwrapped(self.client), agentstate.AsyncClient) else handle

    def lost(self, key: str) -> None:
        self.leases[key].wait_lost()
        self.leases[key].raise_if_lost()

    def options(self, call: Values) -> Values:
        options = in_seconds(call.get("options", {}))
        return {**options, "lease": self.leases[options["lease"]]} if "lease" in options else options


def plain_value(result: Any) -> Any:
    """Converts a result to plain data, including the ``body`` property of events."""
    result = unwrapped(result)
    if isinstance(result, list):
        return [plain_value(item) for item in result]
    if isinstance(result, (agentstate.Claimed, agentstate.AsyncClaimed)):
        return {"object": plain_value(result.object), "lease": plain_value(result.lease)}
    if isinstance(result, (agentstate.Lease, agentstate.AsyncLease)):
        return {"key": result.key, "owner": result.owner, "token": result.token}
    if isinstance(result, BaseModel):
        plain = result.model_dump()
        return {**plain, "body": result.body} if hasattr(result, "body") else plain
    return result


def describe_error(error: Exception | None) -> Values | None:
    """Converts an error to the format of the cases."""
    return None if error is None else {"type": type(error).__name__, "message": str(error), **vars(error)}


def differences(expected: Any, actual: Any, where: str = "") -> list[str]:
    """Lists the differences between an expected and an actual value. Fields that are not expected are ignored."""
    if isinstance(expected, dict) and isinstance(actual, dict):
        return [
            text
            for name, part in expected.items()
            for text in differences(part, actual.get(name, "nothing"), f"{where}.{name}")
        ]
    if isinstance(expected, list) and isinstance(actual, list) and len(expected) == len(actual):
        return [
            text for at, part in enumerate(expected) for text in differences(part, actual[at], f"{where}[{at}]")
        ]
    return [] if expected == actual else [f"{where}: {actual!r} is not {expected!r}"]


def check(call: Values, result: Any, error: Exception | None, report: Values) -> None:
    assert [text for text in report["problems"] if "not reached" not in text] == [], call
    if "error" not in call:
        assert error is None, call
    else:
        assert differences(call["error"], describe_error(error)) == [], call
    if "result" in call:
        assert differences(call["result"], plain_value(result)) == [], call


@pytest.mark.parametrize("case", CASES)
def test_client(case: Values, server: ScriptedServer) -> None:
    run(case, server, lambda options: agentstate.Client(**options))


@pytest.mark.parametrize("case", CASES)
def test_async_client(case: Values, server: ScriptedServer) -> None:
    run(case, server, lambda options: blocking(agentstate.AsyncClient(**options)))


def start(call: Values, client: Any) -> Any:
    return Caller(client).result(call)


def run(
    case: Values, server: ScriptedServer, create: Callable[[Values], AbstractContextManager[agentstate.Client]]
) -> None:
    script = server.play(case)
    try:
        with create(client_options(case, script.urls)) as client:
            caller = Caller(client)
            for call in case["calls"]:
                if call["call"] == "together":
                    parts = call["calls"]
                    outcomes = together(client, NAMESPACE, [partial(start, part) for part in parts])
                else:
                    parts, outcomes = [call], [caller.execute(call)]
                for part, outcome in zip(parts, outcomes, strict=True):
                    check(part, *outcome, script.report())
    finally:
        report = script.close()
    assert report["problems"] == []
    assert report["flooded_bytes"] <= case.get("flood_limit_bytes", 0)
