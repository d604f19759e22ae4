"""Goal: a successor continues the turn of a failed run. Method: the model of an agent fails after a payment."""

from uuid import uuid4

import pytest
from agentstate import AsyncClient
from agentstate_langgraph import AgentStateSaver, run_graph
from langchain_core.language_models import BaseChatModel
from langchain_core.messages import AIMessageChunk
from langchain_core.outputs import ChatGenerationChunk
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.prebuilt import ToolNode, tools_condition
from langgraph.types import interrupt
from retries import CALL, IN_ALL_MODES, PAID, RESULT, Refund
from serving import chain

ASYNC = pytest.mark.parametrize("either", ["AsyncClient"], indirect=True)


def said(text):
    return {"messages": [{"role": "user", "content": text}]}


def plain(messages):
    return [
        RESULT if one.type == "tool" else CALL if getattr(one, "tool_calls", None) else one.text for one in messages
    ]


def chunk_of(token):
    calls = [{"name": "pay", "args": "{}", "id": str(uuid4()), "index": 0}] if token == CALL else []
    return ChatGenerationChunk(message=AIMessageChunk("" if calls else token, tool_call_chunks=calls))


def handler_of(refund, client):
    class Model(BaseChatModel):
        _llm_type = "scripted"

        def _generate(self, *_, **__):
            raise NotImplementedError

        def _stream(self, messages, *_, **__):
            return map(chunk_of, refund.model(plain(messages)))

        async def _astream(self, messages, *_, **__):
            for token in refund.model(plain(messages)):
                await refund.stall(token)
                yield chunk_of(token)

    def pay():
        """Pays the refund."""
        return refund.pay() if interrupt("approve?") else "declined"

    model = (lambda state: state["messages"]) | Model() | (lambda message: {"messages": [message]})
    builder = StateGraph(MessagesState).add_node("model", model).add_node("tools", ToolNode([pay]))
    builder.add_edge(START, "model").add_conditional_edges("model", tools_condition).add_edge("tools", "model")
    return run_graph(builder.compile(AgentStateSaver(client, refund.served)))


async def history_of(refund, thread="chat"):
    async with AsyncClient() as client:
        found = await AgentStateSaver(client, refund.namespace).aget_tuple({"configurable": {"thread_id": thread}})
    return plain(found.checkpoint["channel_values"]["messages"])


@IN_ALL_MODES
async def test_a_retry_of_a_retry_repeats_nothing(either, suffix, stay):
    refund = Refund(ConnectionError(), ConnectionError(), suffix=suffix, stay=stay)
    async with refund.serving(either, handler_of(refund, either)):
        run = await refund.retry(await refund.retry(await refund.send(said("refund"))))
        await refund.check_paid(run, await history_of(refund))


@ASYNC
async def test_a_later_message_needs_no_retry(either):
    refund = Refund(ConnectionError())
    async with refund.serving(either, handler_of(refund, either)):
        await refund.send(said("refund"))
        assert (await refund.send(said("next"))).output == "Hello."
    assert await history_of(refund) == [*PAID[:-1], "next", "Hello."]


@ASYNC
async def test_retry_of_a_successor_continues_from_the_step_of_the_first_run(either):
    refund = Refund(ConnectionError(), ConnectionError())
    async with refund.serving(either, handler_of(refund, either)):
        successor = await refund.retry(await refund.send(said("refund")))
        await refund.check_paid(await refund.send(said("refund"), retry_of=successor.id), await history_of(refund))


@ASYNC
async def test_a_child_continues_after_the_failure_of_its_parent(either):
    refund = Refund()
    handler = handler_of(refund, either)
    await refund.check_stopped_child(either, handler, said("refund"), lambda thread: history_of(refund, thread))


@ASYNC
@IN_ALL_MODES
async def test_a_node_calls_its_failed_child_again(either, suffix, stay):
    refund = Refund(suffix=suffix, stay=stay)

    async def delegate(state):
        return {"messages": [("ai", await refund.delegate())]}

    graph = chain(lambda state: refund.steps.append("decide"), delegate).compile(AgentStateSaver(either, refund.served))
    async with refund.serving(either, {None: run_graph(graph), "child": refund.failing_child}, attempts=2):
        run = await refund.retry(await refund.send(said("refund")))
    assert (run.error, refund.steps, await history_of(refund)) == (None, ["decide", "pay"], ["refund", "paid"])
