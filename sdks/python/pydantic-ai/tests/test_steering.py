"""Goal: a message that is sent during a run reaches the model before its next call, and the conversation exactly once.

Method: tools send the messages, a scripted model checks the pairing of calls and results, and workers are disturbed.
"""

import asyncio
import os
import uuid
from contextlib import asynccontextmanager

import pydantic_ai as ai
import pytest
from agentstate import AsyncClient, ConfigurationError, RunFailed
from agentstate_pydantic_ai import AgentStateConversationStore, run_agent
from pydantic_ai.exceptions import ModelRequestRejectedError
from pydantic_ai.models.function import DeltaToolCall, FunctionModel
from served import DEADLINE_SECONDS, World

DECLINED = "The user has sent a new message instead of a response."


@pytest.fixture
async def client():
    async with AsyncClient() as client:
        yield client


def lines(messages):
    parts = [part for one in messages for part in one.parts]
    return [f"@{part.tool_name}" if part.part_kind == "tool-call" else part.content for part in parts]


class Chat:
    """The model calls the tools that the last prompt names with ``@``. ``look`` sends the messages of ``during``."""

    def __init__(self, client, *during, steering=True, namespace=None, **fields):
        self.namespace = namespace or str(uuid.uuid4())
        self.client, self.during, self.steering = client, during, steering
        self.runs, self.store = client.runs(self.namespace), AgentStateConversationStore(client, self.namespace)
        self.requests, self.refunds = [], 0
        self.is_stalled = asyncio.Event()
        tools = [self.look, self.stall, self.fail, ai.Tool(self.refund, requires_approval=True)]
        self.agent = ai.Agent(FunctionModel(stream_function=self.respond), tools=tools, **fields)

    async def respond(self, messages, info):
        parts = [part for one in messages for part in one.parts]
        open_calls = set()
        for part in parts:
            assert not (open_calls and part.part_kind == "user-prompt"), lines(messages)
            if part.part_kind == "tool-call":
                open_calls.add(part.tool_call_id)
            elif part.part_kind == "tool-return":
                open_calls.remove(part.tool_call_id)
        self.requests.append(lines(messages))
        if "poison" in lines(messages):
            raise ModelRequestRejectedError("script", "poison")
        words = parts[-1].content.split() if parts[-1].part_kind == "user-prompt" else []
        names = [word[1:] for word in words if word.startswith("@")]
        for at, name in enumerate(names):
            yield {at: DeltaToolCall(name, "{}", tool_call_id=f"call-{len(parts)}-{at}")}
        if not names:
            yield "Done."

    async def look(self):
        for at, message in enumerate(self.during):
            await self.runs.send("chat", message, id=f"message-{at}", if_busy="join")
        return "found"

    async def stall(self):
        self.is_stalled.set()
        await asyncio.Future()

    async def fail(self):
        raise RunFailed("out of stock")

    async def refund(self):
        self.refunds += 1
        return "paid"

    def handler(self, client):
        return run_agent(self.agent, AgentStateConversationStore(client, self.namespace), steering=self.steering)

    @asynccontextmanager
    async def served(self, handler=None):
        options = {"version": "1", "retry_delay": 0, "drain_seconds": 0, "on_error": lambda *_: None}
        worker = asyncio.create_task(self.runs.serve(handler or self.handler(self.client), **options))
        try:
            async with asyncio.timeout(DEADLINE_SECONDS):
                yield
        finally:
            worker.cancel()
            await asyncio.wait([worker])

    async def send(self, input):
        return await self.runs.send("chat", input, if_busy="join")

    async def turn(self, input):
        return await self.runs.wait((await self.send(input)).id)

    async def end_of(self, id):
        return [event async for event in self.runs.events(id)][-1].data

    async def state(self):
        return lines((await self.store.load("chat")).messages)


@pytest.mark.parametrize("output_type", [str, [str, ai.DeferredToolRequests]])
async def test_messages_follow_the_results_of_tools(client, output_type):
    chat = Chat(client, "no nuts", {"size": 2}, output_type=output_type)
    async with chat.served():
        run = await chat.turn("@look")
        await chat.turn("next")
    steered = ["@look", "@look", "found", "no nuts", '{"size":2}']
    assert chat.requests == [["@look"], steered, [*steered, "Done.", "next"]]
    assert await chat.state() == [*steered, "Done.", "next", "Done."]
    assert (await chat.end_of("message-0"))["taken_by"] == run.id


async def test_queued_messages_join_the_first_request(client):
    chat = Chat(client, system_prompt="Be kind.")
    first, _ = await chat.send("one"), await chat.send("two")
    reply = await chat.runs.send("chat", "reply", if_busy="join", topic="mail")
    async with chat.served():
        assert (await chat.runs.wait(first.id)).output == "Done."
        assert (await chat.runs.wait(reply.id)).taken_by is None
    assert chat.requests[0] == ["Be kind.", "one", "two"]


async def test_without_the_option_a_message_is_the_next_run(client):
    chat = Chat(client, "no nuts", steering=False)
    async with chat.served():
        await chat.turn("@look")
        assert (await chat.runs.wait("message-0")).output == "Done."
    assert await chat.state() == ["@look", "@look", "found", "Done.", "no nuts", "Done."]


def test_unknown_option_is_refused():
    with pytest.raises(ConfigurationError, match="use True, False or 'decline'"):
        run_agent(ai.Agent("test"), None, steering="deny")


@pytest.mark.parametrize("output_type", [str, [str, ai.DeferredToolRequests]])
@pytest.mark.parametrize(("steering", "result"), [(True, "paid"), ("decline", DECLINED)])
async def test_message_during_an_approval(client, output_type, steering, result):
    chat = Chat(client, steering=steering, output_type=output_type)
    async with chat.served():
        run = await chat.turn("@refund")
        message = await chat.send("no nuts")
        if steering is True:
            assert (await chat.runs.get(message.id)).status == "queued"
            await chat.runs.answer(run.id, run.questions[0].id, True)
        assert (await chat.end_of(run.id))["status"] == "done"
    assert chat.requests[1:] == [["@refund", "@refund", result, "no nuts"]]
    assert (await chat.state(), chat.refunds) == ([*chat.requests[1], "Done."], int(steering is True))


async def test_decline_keeps_the_answers_so_far(client):
    chat = Chat(client, steering="decline")
    async with chat.served():
        run = await chat.turn("@refund @refund")
        await chat.runs.answer(run.id, run.questions[0].id, True)
        await chat.send("@refund")
        async for event in chat.runs.events(run.id):
            if event.type == "waiting" and event.data["id"] not in [one.id for one in run.questions]:
                await chat.runs.answer(run.id, event.data["id"], True)
    assert (await chat.state())[3:] == ["paid", DECLINED, "@refund", "@refund", "paid", "Done."]


@pytest.mark.parametrize("is_stopped", [True, False])
async def test_next_run_adds_the_messages_of_a_taker_that_has_stored_nothing(client, is_stopped):
    async def take(run):
        await run.receive("all")
        if is_stopped:
            await chat.runs.stop(run.id)
            await asyncio.Future()
        raise RunFailed("the worker is broken")

    chat, texts = Chat(client, system_prompt="Be kind."), [f"message {at}" for at in range(6)]
    first, *_ = [await chat.send(text) for text in ["lost", *texts]]
    async with chat.served(take):
        assert (await chat.end_of(first.id))["status"] == ("stopped" if is_stopped else "failed")
    async with chat.served():
        await chat.turn("next")
        await chat.turn("last")
    assert await chat.state() == ["Be kind.", *texts, "next", "Done.", "last", "Done."]


@pytest.mark.parametrize("message", ["@stall now", "@fail now"])
async def test_next_run_does_not_repeat_a_stored_message(client, message):
    chat = Chat(client, message)
    async with chat.served():
        run = await chat.send("@look")
        if "stall" in message:
            await chat.is_stalled.wait()
            await chat.runs.stop(run.id)
        await chat.end_of(run.id)
        assert (await chat.turn("next")).output == "Done."
    assert (await chat.state()).count(message) == chat.requests[-1].count(message) == 1


async def test_deleted_conversation_stays_without_its_messages(client):
    chat = Chat(client, "@fail now")
    async with chat.served():
        await chat.turn("@look")
        await chat.store.delete("chat")
        await chat.turn("next")
    assert await chat.state() == ["next", "Done."]


async def test_rewound_conversation_stays_without_its_later_messages(client):
    chat = Chat(client, "@fail now")
    async with chat.served():
        await chat.turn("first")
        mark = await client.put(chat.namespace, {"id": "mark", "body": 1})
        await chat.turn("@look")
        await client.namespace(chat.namespace).rewind(at_seq=mark.commit_seq)
        await chat.turn("next")
    assert await chat.state() == ["first", "Done.", "next", "Done."]


async def test_step_without_messages_stores_no_take(client):
    chat = Chat(client)
    async with chat.served():
        await chat.turn("@look @refund")
    results = await client.namespace(chat.namespace).query({"prefix": "runs/result/"}).all()
    assert results and not [one for one in results if one.body.get("kind") == "messages"]


@pytest.mark.parametrize(("prompt", "message", "kept"), [("poison", "two", ["two"]), ("one", "poison", [])])
async def test_rejected_request_fails_only_its_run(client, prompt, message, kept):
    chat = Chat(client)
    first, _ = await chat.send(prompt), await chat.send(message)
    async with chat.served():
        assert (await chat.end_of(first.id))["status"] == "failed"
        assert (await chat.turn("next")).output == "Done."
    assert await chat.state() == [*kept, "next", "Done."]


@pytest.mark.parametrize("prompt", ["@look", "@look @refund"])
async def test_kill_after_any_request_stores_each_message_once(client, prompt):
    async def check(at):
        world = World(client, "kill after a request", at)
        chat = Chat(client, "no nuts", "@look again", steering="decline", namespace=world.namespace)
        # The messages decline every approval.
        world._follow = lambda id, _: chat.end_of(id)
        await world.serve(chat, [prompt])
        results = ["@look", "found"] if prompt == "@look" else ["@look", "@refund", "found", DECLINED]
        expected = [prompt, *results, "no nuts", "@look again", "@look", "found"]
        assert (chat.requests[-1], world.outcome.state) == (expected, [*expected, "Done."]), at
        return world.is_disturbed

    stride = 1 if os.environ.get("ALL_STEPS") else 5
    at = stride
    while all(await asyncio.gather(*(check(at + more * stride) for more in range(2)))):
        at += 2 * stride
    assert at > 8
