"""Both stream protocols give the chunks of the graph."""

import json
from contextlib import aclosing

import agentstate
import httpx
import pytest
from served_project import connect, new_thread, refusal, say, serving, texts, until


async def parts_of(stream, *events):
    return [part for part in [part async for part in stream] if not events or part.event in events]


async def subscribe(url, thread, *channels):
    async with httpx.AsyncClient(timeout=120) as http:
        async with http.stream(
            "POST", f"{url}/threads/{thread}/stream/events", json={"channels": channels}
        ) as response:
            async for line in response.aiter_lines():
                if line.startswith("data: "):
                    yield json.loads(line[6:])


async def until_end(events):
    """Returns the methods and the data of one run's events."""
    found = []
    while not found or found[-1][1].get("event") not in ("completed", "interrupted", "failed"):
        event = await anext(events)
        found.append((event["method"], event["params"]["data"]))
    return found


def command(api, thread, method, **params):
    return api.http.post(f"/threads/{thread}/commands", json={"id": 1, "method": method, "params": params})


async def test_values_can_exceed_a_request_and_are_recorded_once(api, thread, client, ns):
    for letter in "ab":
        await api.runs.wait(thread, "script", input={"log": [letter * 700_000]})
    stream = api.runs.stream(thread, "script", input={"actions": ["nothing"], "rounds": 3, "offer": 1})
    metadata, *values = await parts_of(stream)
    assert [part.data["log"] for part in values][-2:] == [
        ["a" * 700_000, "b" * 700_000, *[None] * count] for count in (2, 3)
    ]
    assert sum(len(json.dumps(event.data)) for event in client.runs(ns).events(metadata.data["run_id"])) < 1_500_000


async def test_a_failed_call_of_a_model_is_removed(api, thread):
    stream = api.runs.stream(thread, "chat", input=say("fail twice"), stream_mode="messages-tuple")
    messages = [part.data[0] for part in await parts_of(stream, "messages")]
    failed, answer = messages[0]["id"], messages[-1]["id"]
    assert [(one["id"], one["content"] or one["type"]) for one in messages[:4]] == [
        (failed, "fail "),
        (failed, "remove"),
        (answer, "fail "),
        (answer, "twice "),
    ]


async def test_the_other_modes(api, thread):
    modes = ["messages", "events", "tasks", "checkpoints", "debug"]
    parts = await parts_of(api.runs.stream(thread, "chat", input=say("a b"), stream_mode=modes))

    def data_of(event):
        return [part.data for part in parts if part.event == event]

    assert [message["content"] for [message] in data_of("messages/partial")][:2] == ["a ", "a b "]
    events = [(one["event"], one["name"]) for one in data_of("events")]
    assert (events[0], events[-1]) == (("on_chain_start", "chat"), ("on_chain_end", "chat"))
    assert ("on_chat_model_stream", "Model") in events
    assert [(one["name"], "result" in one) for one in data_of("tasks")] == [("model", False), ("model", True)]
    assert [one["next"] for one in data_of("checkpoints")] == [["__start__"], ["model"], []]
    assert {one["type"] for one in data_of("debug")} == {"checkpoint", "task", "task_result"}
    assert await refusal(api.runs.create(thread, "chat", input=say("a"), stream_mode="tokens")) == 422


async def test_emit_is_a_custom_event(api, thread):
    stream = api.runs.stream(thread, "script", input={"actions": ["emit"]}, stream_mode="custom")
    assert [part.data for part in await parts_of(stream, "custom")] == ["progress"]


@pytest.mark.parametrize(("choice", "status"), [("cancel", "interrupted"), ("continue", "success")])
async def test_a_client_that_leaves_cancels_its_run_if_it_has_chosen_that(api, url, thread, shop, choice, status):
    body = {"assistant_id": "script", "input": {"actions": ["gate"]}, "on_disconnect": choice}
    async with httpx.AsyncClient() as http, http.stream("POST", f"{url}/threads/{thread}/runs/stream", json=body):
        await shop.reaches_gate()
    if choice == "continue":
        shop.set("gate")
    await until(lambda: api.runs.list(thread, status=status))


async def test_a_subscription_follows_all_runs_of_a_thread_that_does_not_exist_yet(api, url, client, ns):
    thread = "00000000-0000-4000-8000-000000000001"
    async with aclosing(subscribe(url, thread, "lifecycle", "input")) as events:
        await command(api, thread, "run.start", assistant_id="script", input={"actions": ["interrupt"]})
        [_, (_, request), (_, end)] = await until_end(events)
        assert (request["payload"], end["event"]) == ("interrupt", "interrupted")
        assert (await command(api, thread, "input.respond", interrupt_id="0" * 32))["error"] == "no_such_interrupt"
        await command(api, thread, "input.respond", interrupt_id=request["interrupt_id"], response="yes")
        assert (await until_end(events))[1] == ("input.answered", {"interrupt_ids": [request["interrupt_id"]]})
        async with agentstate.AsyncClient() as other:
            await other.runs(ns).send(thread, {"actions": ["fail"]}, agent="script")
        assert (await until_end(events))[-1][1] == {"event": "failed", "graph_name": "script", "error": "out of tea"}


async def test_a_start_answers_an_interrupt_unless_its_input_updates_the_state(api, thread):
    async def start(input):
        run = (await command(api, thread, "run.start", assistant_id="script", input=input))["result"]["run_id"]
        return await api.runs.join(thread, run)

    await start({"actions": ["interrupt"]})
    assert [one["value"] for one in (await start({"actions": ["ask"]}))["__interrupt__"]] == ["40"]
    assert (await start("yes"))["log"] == ["yes"]


async def test_messages_become_content_blocks(api, url, thread):
    await command(api, thread, "run.start", assistant_id="chat", input=say("a b"))
    async with aclosing(subscribe(url, thread, "lifecycle", "messages")) as events:
        found = [data for method, data in await until_end(events) if method == "messages"]
    assert [data.get("delta") or data.get("content") or data["event"] for data in found] == [
        "message-start",
        {"type": "text", "text": ""},
        {"type": "text-delta", "text": "a "},
        {"type": "text-delta", "text": "b "},
        {"type": "text", "text": "a b "},
        "message-finish",
    ]


async def test_a_message_steers_the_running_run_and_gets_the_rest_of_its_stream(ns, shop):
    async with serving("langgraph.json", ns, steering=True) as url, connect(url) as api:
        thread = await new_thread(api)
        await api.runs.create(thread, "drafts", input=say("gate"), stream_mode="messages-tuple")
        await shop.reaches_gate()
        message = await api.runs.create(thread, "drafts", input=say("nuts"))
        shop.set("gate")
        stream = api.runs.join_stream(thread, message["run_id"], stream_mode=["values", "messages-tuple"])
        parts = await parts_of(stream, "values", "messages")
        assert "".join(part.data[0]["content"] for part in parts if part.event == "messages") == "gate nuts "
        assert texts(parts[-1].data) == ["gate", "gate ", "nuts", "gate nuts "]
        assert [run["status"] for run in await api.runs.list(thread)] == ["success", "success"]
