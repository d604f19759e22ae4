"""Goal: a successor continues the turn of a failed run. Method: an agent fails after a payment."""

from uuid import uuid4

import agents
import pytest
from agentstate import AsyncClient
from agentstate_openai_agents import AgentStateSession, run_agent
from openai.types import responses
from retries import CALL, IN_ALL_MODES, PAID, RESULT, Refund

agents.set_tracing_disabled(True)


@pytest.fixture
async def client():
    async with AsyncClient() as client:
        yield client


class Rejected(Exception):
    status_code = 400


def plain(items):
    kinds = {"function_call": CALL, "function_call_output": RESULT}
    contents = [kinds.get(item.get("type")) or item["content"] for item in items]
    return [one if isinstance(one, str) else one[0]["text"] for one in contents]


def handler_of(refund, client, pay=None, **fields):
    class Model(agents.Model):
        async def get_response(self, *_, **__):
            raise NotImplementedError

        async def stream_response(self, instructions, input, *_, **__):
            text, id = "", str(uuid4())
            for token in refund.model(plain(input)):
                await refund.stall(token)
                text += token
                if token != CALL:
                    delta = {"type": "response.output_text.delta", "delta": token}
                    yield responses.ResponseTextDeltaEvent.model_construct(**delta)
            content = [{"type": "output_text", "text": text, "annotations": []}]
            message = {"type": "message", "id": id, "role": "assistant", "status": "completed", "content": content}
            call = {"type": "function_call", "call_id": id, "name": "pay", "arguments": "{}"}
            response = responses.Response.model_construct(id=id, output=[call if text == CALL else message], usage=None)
            yield responses.ResponseCompletedEvent.model_construct(type="response.completed", response=response)

    tool = agents.function_tool(
        pay or refund.pay, name_override="pay", needs_approval=True, failure_error_function=None
    )
    return run_agent(agents.Agent(name="shop", model=Model(), tools=[tool], **fields), client)


async def history_of(refund, client, thread="chat"):
    return plain(await AgentStateSession(client, thread, namespace=refund.namespace).get_items())


@IN_ALL_MODES
async def test_a_retry_of_a_retry_repeats_nothing(client, suffix, stay):
    refund = Refund(ConnectionError(), Rejected(), suffix=suffix, stay=stay)
    async with refund.serving(client, handler_of(refund, client)):
        run = await refund.retry(await refund.retry(await refund.send("refund")))
        await refund.check_paid(run, await history_of(refund, client))


async def test_a_later_message_needs_no_retry(client):
    refund = Refund(ConnectionError())
    async with refund.serving(client, handler_of(refund, client)):
        await refund.send("refund")
        assert (await refund.send("next")).output == "Hello."
    assert await history_of(refund, client) == [*PAID[:-1], "next", "Hello."]


@pytest.mark.parametrize("kind", ["input", "output"])
async def test_a_successor_replaces_the_items_that_a_final_error_has_saved(client, kind):
    refund, trips = Refund(), [True, True]

    def check(*_):
        return agents.GuardrailFunctionOutput(None, tripwire_triggered=bool(trips and trips.pop()))

    guardrail = (
        agents.InputGuardrail(check, run_in_parallel=False) if kind == "input" else agents.OutputGuardrail(check)
    )
    async with refund.serving(client, handler_of(refund, client, **{f"{kind}_guardrails": [guardrail]})):
        failed = await refund.retry(await refund.send("refund"))
        assert await history_of(refund, client) == (PAID[:1] if kind == "input" else PAID[:-1])
        await refund.check_paid(await refund.retry(failed), await history_of(refund, client))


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
