"""Goal: a successor continues the turn of a failed run. Method: the model of an agent fails after a payment."""

from uuid import uuid4

import pydantic_ai as ai
import pytest
from agentstate import AsyncClient
from agentstate_pydantic_ai import AgentStateConversationStore, run_agent
from pydantic_ai.exceptions import (
    ContentFilterError,
    ModelAuthenticationError,
    ModelOverloadedError,
    ModelRequestRejectedError,
)
from pydantic_ai.models.fallback import FallbackModel
from pydantic_ai.models.function import DeltaToolCall, FunctionModel
from retries import CALL, IN_ALL_MODES, PAID, RESULT, Refund


@pytest.fixture
async def client():
    async with AsyncClient() as client:
        yield client


def plain(messages):
    kinds = {"tool-call": CALL, "tool-return": RESULT}
    return [kinds.get(part.part_kind) or part.content for one in messages for part in one.parts]


def handler_of(refund, client, pay=None, requires_approval=True):
    async def stream(messages, info):
        for token in refund.model(plain(messages)):
            await refund.stall(token)
            yield {0: DeltaToolCall("pay", "{}", tool_call_id=str(uuid4()))} if token == CALL else token

    tool = ai.Tool(pay or refund.pay, name="pay", requires_approval=requires_approval)
    agent = ai.Agent(FunctionModel(stream_function=stream), tools=[tool])
    return run_agent(agent, AgentStateConversationStore(client, refund.served))


async def history_of(refund, client, thread="chat"):
    return plain((await AgentStateConversationStore(client, refund.namespace).load(thread)).messages)


def rejection():
    return ModelRequestRejectedError("script", "the balance is too low")


@IN_ALL_MODES
async def test_a_retry_of_a_retry_repeats_nothing(client, suffix, stay):
    refund = Refund(ConnectionError(), ConnectionError(), suffix=suffix, stay=stay)
    async with refund.serving(client, handler_of(refund, client)):
        run = await refund.retry(await refund.retry(await refund.send("refund")))
        await refund.check_paid(run, await history_of(refund, client))


@pytest.mark.parametrize(("error", "kept"), [(ConnectionError(), PAID[:-1]), (rejection(), [])])
async def test_a_later_message_needs_no_retry(client, error, kept):
    refund = Refund(error)
    async with refund.serving(client, handler_of(refund, client)):
        await refund.send("refund")
        assert (await refund.send("next")).output == "Hello."
    assert await history_of(refund, client) == [*kept, "next", "Hello."]


def denial():
    return ModelAuthenticationError("script", "the key is invalid")


@pytest.mark.parametrize(
    ("errors", "attempts", "kept"),
    [
        ([rejection(), rejection(), rejection()], 1, []),
        ([denial(), denial(), rejection()], 1, []),
        ([ContentFilterError("filtered")] * 3, 1, []),
        ([denial(), denial(), denial()], 1, ["refund", CALL, RESULT]),
        ([rejection(), rejection(), ModelOverloadedError("script", "busy")], 2, ["refund", CALL, RESULT]),
    ],
)
async def test_the_rejections_of_fallback_models_count_like_that_of_one_model(client, errors, attempts, kept):
    def failing(error):
        async def stream(messages, info):
            history = plain(messages)
            if history[-1] == RESULT:
                raise error
            yield {0: DeltaToolCall("pay", "{}")} if history[-1] == "refund" else "Hello."

        return FunctionModel(stream_function=stream)

    refund = Refund()
    first, *others = map(failing, errors)
    model = FallbackModel(first, FallbackModel(*others), fallback_on=(Exception,))
    handler = run_agent(ai.Agent(model, tools=[refund.pay]), AgentStateConversationStore(client, refund.namespace))
    async with refund.serving(client, handler, attempts=2):
        failed = await refund.send("refund")
        assert (failed.status, failed.attempts) == ("failed", attempts)
        assert (await refund.send("next")).output == "Hello."
    assert await history_of(refund, client) == [*kept, "next", "Hello."]


@pytest.mark.parametrize("earlier", [[], ["hello", "Hello."]])
async def test_a_successor_continues_the_messages_that_the_provider_has_rejected(client, earlier):
    refund = Refund(rejection(), rejection())
    async with refund.serving(client, handler_of(refund, client)):
        if earlier:
            await refund.send(earlier[0])
        failed = await refund.retry(await refund.send("refund"))
        assert await history_of(refund, client) == earlier
        run = await refund.retry(failed)
    assert (run.error, refund.steps) == (None, ["decide", "approve", "pay"])
    assert await history_of(refund, client) == [*earlier, *PAID]


@pytest.mark.parametrize("requires_approval", [True, False])
async def test_a_successor_fails_if_its_messages_are_gone(client, requires_approval):
    refund = Refund(ConnectionError())
    store = AgentStateConversationStore(client, refund.namespace)
    async with refund.serving(client, handler_of(refund, client, requires_approval=requires_approval)):
        failed = await refund.send("refund")
        await store.delete_record("chat", expected_revision=(await store.read_record("chat")).revision)
        run = await refund.retry(failed)
    assert ("have expired or were deleted" in run.error, refund.steps.count("pay")) == (True, 1)


async def test_a_child_continues_after_the_failure_of_its_parent(client):
    refund = Refund()
    handler = handler_of(refund, client)
    await refund.check_stopped_child(client, handler, "refund", lambda thread: history_of(refund, client, thread))


@pytest.mark.parametrize("stay", [60, 0])
async def test_a_tool_calls_its_failed_child_again(client, stay):
    refund = Refund(stay=stay)
    handlers = {None: handler_of(refund, client, refund.delegate), "child": refund.failing_child}
    async with refund.serving(client, handlers, attempts=2):
        await refund.check_paid(await refund.retry(await refund.send("refund")), await history_of(refund, client))
