"""Goal: a node of a served graph gets its context, and reaches readers with its output once."""

import dataclasses
import enum

import agentstate
import pytest
from agentstate_langgraph import AgentStateSaver
from langchain_core.language_models.fake_chat_models import FakeListChatModel
from langgraph.config import get_config, get_stream_writer
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.runtime import get_runtime
from langgraph.types import RetryPolicy, interrupt
from serving import HELLO, THREAD, WITH_CLIENTS, chain, fails_once, finish, says, serving, text_of, until

pytestmark = WITH_CLIENTS
AT_ONCE = RetryPolicy(0.001, jitter=False, retry_on=lambda _: True)


async def test_config_and_context_can_depend_on_the_run(either, ns):
    def node(state):
        return {"messages": [("ai", f"{get_config()['configurable']['shop']} {get_runtime().context['user']}")]}

    config, context = lambda run: {"configurable": {"shop": run.thread}}, lambda run: {"user": run.id}
    async with serving(either, ns, chain(node), config, context=context) as (runs, _):
        assert (await finish(runs, id="ada")).output == "t ada"


async def test_each_chunk_of_a_stream_mode_counts_once(either, ns):
    def reports(text, then=lambda: None):
        return lambda _: (get_stream_writer()(text), then(), {})[-1]

    inner = chain(reports("looking"), reports("paying", lambda: interrupt("pay?"))).compile()
    async with serving(either, ns, chain(reports("hello"), inner), stream_mode=["custom", "updates"]) as (runs, _):
        events = [event async for event in runs.events((await finish(runs)).id)]
    chunks = [(event.data["mode"], event.data["data"]) for event in agentstate.valid_output(events)]
    assert [data for mode, data in chunks if mode == "custom"] == ["hello", "looking", "paying"]
    assert [[*data] for mode, data in chunks if mode == "updates"] == [["node0"], ["node1"]]
    assert chunks[-1][1]["node1"]["messages"][0]["content"] == "hello"


async def test_the_tokens_of_a_failed_model_call_do_not_count(either, ns):
    def node(state):
        first, broken, fallback = (FakeListChatModel(responses=[text]) for text in ("It ", "It shines", "It ships"))
        first.invoke("")
        broken.error_on_chunk_number = 6
        return {"messages": [broken.with_fallbacks([fallback]).invoke("")]}

    async with serving(either, ns, chain(node)) as (runs, _):
        assert await text_of(runs, await finish(runs)) == "It It ships"


@pytest.mark.parametrize("checkpointer", [None, False])
async def test_a_retry_policy_voids_the_output_of_the_nodes_that_it_repeats(either, ns, checkpointer):
    inner = chain(says("one "), says("two", after=fails_once())).compile(checkpointer)
    builder = StateGraph(MessagesState).add_node("inner", inner, retry_policy=AT_ONCE).add_edge(START, "inner")
    async with serving(either, ns, builder) as (runs, _):
        run = await finish(runs)
        assert (await text_of(runs, run), run.attempts) == ("one two", 1)


async def test_a_question_has_the_data_of_any_value(either, ns):
    risk, refund = enum.Enum("Risk", {"high": "HIGH"}).high, dataclasses.make_dataclass("R", ["amount"], slots=True)
    async with serving(either, ns, chain(lambda _: interrupt({risk: [risk, {2, 1}, refund(40)]}))) as (runs, _):
        [question] = (await runs.wait((await runs.send("t", HELLO)).id)).questions
        assert question.data == {"HIGH": ["HIGH", [1, 2], {"amount": 40}]}


async def test_a_model_call_before_an_interrupt_causes_a_warning(either, ns, caplog):
    builder = chain(says("safe", lambda: interrupt("a")), says("unsafe", after=lambda: interrupt("b")))
    async with serving(either, ns, builder) as (runs, _):
        await finish(runs)
    [warning] = caplog.messages
    assert "node 'node1' calls a model before an interrupt" in warning


async def test_an_answer_counts_with_a_warning_if_its_interrupt_returns_with_another_value(either, client, ns, caplog):
    fail = fails_once()

    def failing(state):
        interrupt("sure?")
        fail()

    def changing(state):
        if (run := agentstate.current_run()).answers and run.attempt == 1:
            until(
                lambda: any(
                    one[1] == "__error__" for one in AgentStateSaver(client, ns).get_tuple(THREAD).pending_writes
                )
            )
            raise ConnectionError("scripted")
        return {"messages": [("ai", f"paid {interrupt(run.attempt)}")]}

    async with serving(either, ns, chain(failing).add_node(changing).add_edge(START, "changing")) as (runs, _):
        run = await finish(runs)
    assert (run.output, len(run.answers)) == ("paid True", 2)
    assert "the value of an answered interrupt has changed" in caplog.text
