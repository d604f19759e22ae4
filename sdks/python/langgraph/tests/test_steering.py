"""Goal: a message reaches the model before its next call, and the conversation exactly once.

Method: tools and nodes send messages to their own thread, and a scripted model records its prompts.
"""

import asyncio
import itertools
import operator
import sys
from contextlib import asynccontextmanager
from typing import Annotated, Any, TypedDict

import pytest
from agentstate import RunFailed
from agentstate_langgraph import AgentStateSaver, run_graph
from langchain_core.language_models import BaseChatModel
from langchain_core.messages import AIMessage, RemoveMessage
from langchain_core.outputs import ChatGeneration, ChatResult
from langchain_core.tools import StructuredTool
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.prebuilt import ToolNode, tools_condition
from langgraph.types import interrupt
from serving import HELLO, IS_FULL, THREAD, chain, finish, until, working

pytestmark = pytest.mark.skipif(sys.version_info < (3, 11), reason="the agents and interrupt need Python 3.11")

DECLINED = "The user declined this tool call, and sent a new message instead."


class Model(BaseChatModel):
    """Calls the tool `work` until the conversation has two results. It refuses a history that an API would refuse."""

    prompts: Any
    before: Any = None

    @property
    def _llm_type(self):
        return "scripted"

    def bind_tools(self, tools, **_):
        return self

    def _generate(self, messages, stop=None, run_manager=None, **_):
        messages = [one for one in messages if one.type != "system"]
        calls = [getattr(one, "tool_calls", None) for one in messages[:-1]]
        assert [bool(one) for one in calls] == [one.type == "tool" for one in messages[1:]]
        self.prompts.append(texts(messages))
        if self.before:
            self.before()
        results = sum(one.type == "tool" for one in messages)
        call = {"name": "work", "args": {"number": results + 1}, "id": f"call{results + 1}"}
        reply = AIMessage("", tool_calls=[call]) if results < 2 else AIMessage("done")
        return ChatResult(generations=[ChatGeneration(message=reply)])


class Chat:
    def __init__(self, either, client, ns):
        self.prompts, self.sent = [], {}
        self.model = Model(prompts=self.prompts)
        self.saver = AgentStateSaver(either, ns)
        self.tool = StructuredTool.from_function(self._work, name="work", description="Works.")
        self.during = {}
        """Functions by the number of the tool call."""
        self.runs = client.runs(ns)
        self._either, self._ns = either, ns

    def _work(self, number: int):
        self.during.get(number, lambda: None)()
        return f"result {number}"

    def say(self, *contents):
        """A repeated tool call sends nothing new."""
        for text in contents:
            self.sent[text] = self.runs.send("t", {"messages": [text]}, id=text, if_busy="join")

    def loop(self):
        builder = StateGraph(MessagesState).add_node("tools", ToolNode([self.tool]))
        builder.add_node("model", lambda state: {"messages": [self.model.invoke(state["messages"])]})
        builder.add_conditional_edges("model", tools_condition)
        return builder.add_edge(START, "model").add_edge("tools", "model")

    def agent(self, *middleware):
        from langchain.agents import create_agent

        return create_agent(self.model, [self.tool], middleware=middleware, checkpointer=self.saver)

    def graph(self, shape):
        if shape == "create_agent":
            return self.agent()
        if shape == "deep agent":
            from deepagents import create_deep_agent

            return create_deep_agent(self.model, [self.tool], checkpointer=self.saver)
        builder = chain(self.loop().compile()) if shape == "subgraph" else self.loop()
        return builder.compile(self.saver)

    @asynccontextmanager
    async def serving(self, graph, steering=True, **options):
        async def history():
            return texts((await graph.aget_state(THREAD)).values["messages"])

        async with working(self._either, self._ns, run_graph(graph, steering=steering), **options) as (runs, _):
            yield runs, history


def texts(messages):
    return [text for one in messages if (text := one["content"] if isinstance(one, dict) else one.content)]


@pytest.fixture
def chat(either, client, ns, monkeypatch):
    monkeypatch.setenv("LANGSMITH_TRACING_V2", "false")
    return Chat(either, client, ns)


ONLY_ASYNC = pytest.mark.parametrize("either", ["AsyncClient"], indirect=True)
SHAPES = pytest.mark.parametrize("shape", ["loop", "create_agent", "deep agent", "subgraph"])


@SHAPES
async def test_messages_follow_the_result_of_the_running_tool(chat, shape):
    chat.during = {1: lambda: chat.say("a", "b"), 2: lambda: chat.say("c")}
    async with chat.serving(chat.graph(shape)) as (runs, history):
        run = await finish(runs)
        expected = ["hello", "result 1", "a", "b", "result 2", "c"]
        assert (run.output, run.attempts, chat.prompts) == ("done", 1, [expected[:1], expected[:4], expected])
        assert [message.id for message in await runs.list(taken_by=run.id)] == ["a", "b", "c"]
        await finish(runs, {"messages": ["bye"]})
        assert await history() == [*expected, "done", "bye", "done"]


@ONLY_ASYNC
async def test_queued_messages_reach_the_first_call_and_other_runs_stay_queued(chat):
    chat.say("a", "b")
    later = chat.runs.send("t", {"messages": ["no message"]})
    chat.runs.send("t", "text", if_busy="join")
    chat.runs.send("t", {"messages": [{"role": "tool", "tool_call_id": "x", "content": "y"}]}, if_busy="join")
    last = chat.runs.send("t", "other topic", if_busy="join", topic="other")
    async with chat.serving(chat.graph("loop")) as (runs, history):
        assert (await runs.wait(last.id)).taken_by is None is (await runs.get(later.id)).taken_by
        assert chat.prompts[0][:3] == ["a", "b", "text"] and '"tool_call_id": "x"' in chat.prompts[0][3]
        assert (await history())[-4:] == ["no message", "done", "other topic", "done"]


@ONLY_ASYNC
async def test_hooks_see_each_message_and_the_last_call_leaves_it_to_the_next_run(chat):
    from langchain.agents.middleware import after_model, before_model

    before, after = [], set()
    hooks = [
        before_model(lambda state, _: before.append(state["messages"][-1].content), name="check"),
        after_model(lambda state, _: after.add(state["messages"][-1].type), name="guard"),
    ]
    chat.during = {1: lambda: chat.say("a")}
    chat.model.before = lambda: len(chat.prompts) == 3 and chat.say("late")
    async with chat.serving(chat.agent(*hooks)) as (runs, history):
        await finish(runs)
        assert (await runs.wait("late")).taken_by is None
        assert await history() == ["hello", "result 1", "a", "result 2", "done", "late", "done"]
        assert (before, after) == (["hello", "a", "result 2", "late"], {"ai"})


class Appended(TypedDict):
    messages: Annotated[list, operator.add]


class Replaced(TypedDict):
    messages: list


@ONLY_ASYNC
@pytest.mark.parametrize("schema", [MessagesState, Appended, Replaced])
async def test_a_graph_that_ends_without_a_response_gets_another_turn(chat, schema):
    def respond(state):
        chat.say("a")
        reply = {"role": "assistant", "content": f"to {texts(state['messages'])[-1]}"}
        return {"messages": [*(state["messages"] if schema is Replaced else []), reply]}

    builder = StateGraph(schema).add_node("respond", respond, input_schema=schema).add_node("log", lambda _: {})
    graph = builder.add_edge(START, "respond").add_edge("respond", "log").compile(chat.saver)
    async with chat.serving(graph) as (runs, history):
        assert (await finish(runs)).output == "to a"
        assert await history() == ["hello", "to hello", "a", "to a"]


@ONLY_ASYNC
async def test_a_node_can_refuse_messages(chat):
    seen = []
    builder = chain(lambda _: chat.say("a") or {"messages": [AIMessage("reply")]}).add_edge("node0", "save")
    builder.add_node("save", lambda state: seen.append(state["messages"][-1].content), metadata={"steering": False})
    async with chat.serving(builder.compile(chat.saver)) as (runs, _):
        await finish(runs)
        assert ((await runs.wait("a")).taken_by, seen) == (None, ["reply", "reply"])


@ONLY_ASYNC
@pytest.mark.parametrize(
    ("shape", "is_final"), [("loop", False), ("subgraph", True), *[("loop", True), ("subgraph", False)] * IS_FULL]
)
async def test_each_message_arrives_once_whichever_write_fails(chat, client, ns, monkeypatch, shape, is_final):
    """Like a kill, the error comes before or after the commit. After a failed run, the next one adds the rest."""
    countdown = 0

    def failing(write):
        def count():
            nonlocal countdown
            countdown -= 1
            if countdown == 0:
                raise RunFailed("scripted") if is_final else RuntimeError("scripted")

        async def failing_write(*args, **named):
            count()
            stored = await write(*args, **named)
            count()
            return stored

        return failing_write

    for name in ("_put", "_put_writes"):
        monkeypatch.setattr(AgentStateSaver, name, failing(getattr(AgentStateSaver, name)))
    # An odd stride tries errors both before and after a commit.
    stride = 1 if IS_FULL else 9
    for point in itertools.count(stride, stride):
        countdown, chat = point, Chat(chat._either, client, f"{ns}/{point}")
        chat.during = {1: lambda chat=chat: chat.say("a", "b"), 2: lambda chat=chat: chat.say("c")}
        async with chat.serving(chat.graph(shape)) as (runs, history):
            run = await finish(runs)
            has_failed, countdown = countdown <= 0, 0
            assert is_final or run.status == "done", (point, run.error)
            assert (await finish(runs, {"messages": ["bye"]})).status == "done"
            assert [text for text in await history() if len(text) == 1] == [*chat.sent], point
        if not has_failed:
            return


@ONLY_ASYNC
@SHAPES
async def test_the_next_run_adds_the_messages_of_a_stopped_taker(chat, shape, monkeypatch):
    put_writes, has_taken = AgentStateSaver.aput_writes, asyncio.Event()

    async def stalling(saver, config, writes, *args):
        if writes[-1][1] == ["b"] and not has_taken.is_set():
            has_taken.set()
            await asyncio.Event().wait()
        await put_writes(saver, config, writes, *args)

    monkeypatch.setattr(AgentStateSaver, "aput_writes", lambda *args, task_path="": stalling(*args))
    chat.during = {1: lambda: chat.say("a"), 2: lambda: chat.say("b")}
    async with chat.serving(chat.graph(shape)) as (runs, history):
        first = await runs.send("t", HELLO)
        await has_taken.wait()
        await finish(runs, {"messages": ["stop"]}, if_busy="interrupt")
        assert (await runs.get("b")).taken_by == first.id
        assert await history() == ["hello", "result 1", "a", "result 2", "b", "stop", "done"]


@ONLY_ASYNC
async def test_a_message_that_the_graph_has_removed_does_not_return(chat):
    def forget(state):
        return {"messages": [RemoveMessage(one.id) for one in state["messages"] if one.content == "a"]}

    def fail(state):
        if state["messages"][-1].content != "bye":
            raise RunFailed("scripted")

    async with chat.serving(chain(lambda _: chat.say("a"), forget, fail).compile(chat.saver)) as (runs, history):
        run = await finish(runs)
        assert (run.status, (await runs.get("a")).taken_by) == ("failed", run.id)
        await finish(runs, {"messages": ["bye"]})
        assert await history() == ["hello", "bye"]


@ONLY_ASYNC
async def test_a_repeated_call_gets_the_messages_that_have_arrived_since_the_failure(chat):
    def fail_once():
        if len(chat.prompts) == 1:
            chat.say("a")
            raise RuntimeError("scripted")

    chat.model.before = fail_once
    async with chat.serving(chat.graph("loop")) as (runs, _):
        await finish(runs)
        assert chat.prompts[:2] == [["hello"], ["hello", "a"]]


@ONLY_ASYNC
async def test_takes_do_not_count_as_progress(chat):
    async with chat.serving(chain(lambda _: 1 / 0).compile(chat.saver), max_attempts=3) as (runs, _):
        run = await asyncio.wait_for(finish(runs), 30)
        assert (run.status, run.attempts) == ("failed", 3)


def with_approval(chat, shape):
    if shape == "middleware":
        from langchain.agents.middleware import HumanInTheLoopMiddleware

        return chat.agent(HumanInTheLoopMiddleware({"work": True}))
    chat.during = dict.fromkeys((1, 2), lambda: interrupt("May I?"))
    return chat.graph(shape)


async def decide(runs, id, decision):
    [question] = (await runs.wait(id)).questions
    await runs.answer(id, question.id, {"decisions": [decision]})


APPROVALS = pytest.mark.parametrize("shape", ["middleware", "loop", "subgraph"])


@ONLY_ASYNC
@APPROVALS
async def test_a_message_waits_for_an_open_approval(chat, shape):
    async with chat.serving(with_approval(chat, shape)) as (runs, _):
        run = await runs.wait((await runs.send("t", HELLO)).id)
        chat.say("a")
        assert (await runs.get("a")).status == "queued"
        await decide(runs, run.id, {"type": "approve"})
        await decide(runs, run.id, {"type": "approve"})
        assert (await runs.wait(run.id)).output == "done"
        assert chat.prompts[1:] == [["hello", "result 1", "a"], ["hello", "result 1", "a", "result 2"]]


@ONLY_ASYNC
async def test_a_message_follows_a_rejection(chat):
    async with chat.serving(with_approval(chat, "middleware")) as (runs, _):
        run = await runs.wait((await runs.send("t", HELLO)).id)
        chat.say("a")
        await decide(runs, run.id, {"type": "reject"})
        await runs.wait(run.id)
        assert chat.prompts[1][2:] == ["a"]


@APPROVALS
async def test_a_message_declines_an_open_approval(chat, shape):
    async with chat.serving(with_approval(chat, shape), "decline") as (runs, history):
        run = await runs.wait((await runs.send("t", HELLO)).id)
        chat.say("a")
        await asyncio.to_thread(until, lambda: len(chat.prompts) == 2)
        await decide(runs, run.id, {"type": "approve"})
        run = await runs.wait(run.id)
        assert (run.output, (await runs.get("a")).taken_by) == ("done", run.id)
        assert await history() == ["hello", DECLINED, "a", "result 2", "done"]


def test_the_option_is_checked(saver):
    class Counter(TypedDict):
        count: int

    with pytest.raises(ValueError, match="use True, False or 'decline'"):
        run_graph(chain(lambda _: {}).compile(saver), steering="yes")
    with pytest.raises(ValueError, match="has the key 'messages'"):
        run_graph(chain(lambda _: {}, schema=Counter).compile(saver), steering=True)
