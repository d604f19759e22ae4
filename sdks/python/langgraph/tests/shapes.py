"""Graphs of the kinds that LangGraph documents. Each reports its effects and its requests to a ``World``."""

import json
import operator
import re
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Annotated, Any, TypedDict

import pytest
from langchain_core.language_models import BaseChatModel
from langchain_core.language_models.chat_models import generate_from_stream
from langchain_core.messages import AIMessageChunk, HumanMessage
from langchain_core.outputs import ChatGenerationChunk
from langchain_core.tools import tool
from langgraph.func import entrypoint, task
from langgraph.graph import END, START, MessagesState, StateGraph
from langgraph.prebuilt import ToolNode, tools_condition
from langgraph.types import Command, RetryPolicy, Send, interrupt
from serving import chain


def described(value):
    """Omits the ids of messages, which are random."""
    if hasattr(value, "content"):
        return [value.type, value.text, [call["id"] for call in getattr(value, "tool_calls", ())]]
    if isinstance(value, dict):
        return {key: described(one) for key, one in value.items()}
    return [described(one) for one in value] if isinstance(value, list) else value


@dataclass
class World:
    disturb: Callable[[], None] = lambda: None
    """Runs during each effect and each model call."""
    effects: list = field(default_factory=list)
    requests: list = field(default_factory=list)
    tokens: list = field(default_factory=list)
    """Those of the responses that were complete."""

    def do(self, effect):
        self.effects.append(effect)
        self.disturb()
        return effect

    def model(self, name, *calls, breaks=False):
        return Model(world=self, name=name, calls=calls, breaks=breaks)

    def says(self, name, **options):
        model = self.model(name, **options)
        return lambda state: {"messages": [model.invoke(state["messages"])]}

    def tool(self, name):
        def function(item: str) -> str:
            return self.do(f"{name} {item}")

        return tool(name, description=name)(function)


class Model(BaseChatModel):
    """Responds to a user's message with its tool calls, and otherwise with a text."""

    world: Any
    calls: tuple
    breaks: bool

    @property
    def _llm_type(self):
        return "scripted"

    def bind_tools(self, tools, **_):
        return self

    def _generate(self, messages, *_, **__):
        return generate_from_stream(self._stream(messages))

    def _stream(self, messages, *_, **__):
        request = [self.name, described(messages)]
        is_broken = self.breaks and request not in self.world.requests
        self.world.requests.append(request)
        topic = next(one.text for one in reversed(messages) if one.type == "human")
        tokens = re.findall(r"\S+ ", f"{self.name} on {topic} ")
        for token in tokens:
            yield ChatGenerationChunk(message=AIMessageChunk(token))
            if is_broken:
                raise ConnectionError("scripted")
        self.world.disturb()
        for index, name in enumerate(self.calls if messages[-1].type == "human" else ()):
            args = {"description": topic, "subagent_type": "clerk"} if name == "task" else {"item": topic}
            call = {"name": name, "args": json.dumps(args), "id": f"{name}-{topic}", "index": index}
            yield ChatGenerationChunk(message=AIMessageChunk("", tool_call_chunks=[call]))
        self.world.tokens += tokens


def topic_of(state):
    return next(one.text for one in reversed(state["messages"]) if one.type == "human")


def approval(world):
    def node(state):
        answers = [interrupt(f"pay {topic_of(state)}?"), interrupt("sure?")]
        return {"messages": [("ai", world.do(f"paid {answers}"))]}

    return node


def line(world, saver):
    return chain(world.says("first"), approval(world), world.says("last")).compile(saver)


def tool_loop(world, saver):
    model = world.model("agent", "look")
    builder = StateGraph(MessagesState).add_node("agent", lambda state: {"messages": [model.invoke(state["messages"])]})
    builder.add_node("tools", ToolNode([world.tool("look")])).add_edge(START, "agent").add_edge("tools", "agent")
    return builder.add_conditional_edges("agent", tools_condition).compile(saver)


def parallel_branches(world, saver):
    builder = StateGraph(MessagesState).add_node("left", world.says("left")).add_node("right", approval(world))
    builder.add_node("join", world.says("join")).add_edge(START, "left").add_edge(START, "right")
    return builder.add_edge(["left", "right"], "join").compile(saver)


def sends(world, saver):
    builder = StateGraph(MessagesState).add_node("map", lambda item: {"messages": [("ai", world.do(item))]})
    builder.add_conditional_edges(START, lambda state: [Send("map", f"{topic_of(state)} {at}") for at in range(3)])
    return builder.add_node("reduce", world.says("reduce")).add_edge("map", "reduce").compile(saver)


def commands(world, saver):
    def hand_off(state):
        return Command(graph=Command.PARENT, goto="expert", update={"messages": [("ai", world.do("handed off"))]})

    builder = chain(lambda state: Command(goto="triage", update={"messages": [("ai", world.do("routed"))]}))
    builder.add_node("triage", chain(world.says("triage"), hand_off).compile())
    return builder.add_node("expert", world.says("expert")).compile(saver)


def nested_subgraphs(world, saver):
    inner = chain(world.says("inner"), approval(world)).compile()
    return chain(chain(world.says("outer"), inner).compile(), world.says("last")).compile(saver)


def stateless_subgraph(world, saver):
    inner = chain(world.says("one"), world.says("two")).compile(checkpointer=False)
    return chain(inner, world.says("last")).compile(saver)


def subgraph_with_memory(world, saver):
    inner = chain(world.says("one"), world.says("two")).compile(checkpointer=True)

    def consult(state):
        return {"messages": inner.invoke({"messages": [topic_of(state)]})["messages"][-1:]}

    return chain(world.says("first"), consult).compile(saver)


def functional(world, saver):
    @task
    def draft(topic):
        return world.model("draft").invoke(topic).text

    @task
    def pay(topic):
        return world.do(f"paid {topic} {interrupt('pay?')}")

    @entrypoint(checkpointer=saver)
    def workflow(input, *, previous=None):
        [topic] = input["messages"]
        texts = [draft(topic).result(), pay(topic).result()]
        return entrypoint.final(value={"texts": texts}, save=[*(previous or []), topic])

    return workflow


def schemas(world, saver):
    class Input(TypedDict):
        messages: Annotated[list, operator.add]

    class Output(TypedDict):
        answer: str

    class State(Input, Output):
        secret: str

    nodes = lambda state: {"secret": world.do(state["messages"][-1])}, lambda state: {"answer": state["secret"].upper()}
    return chain(*nodes, schema=State, input_schema=Input, output_schema=Output).compile(saver)


def no_reducer(world, saver):
    class State(TypedDict):
        messages: list
        history: list

    def reply(state):
        asked = [*state.get("history", []), HumanMessage(state["messages"][-1])]
        messages = [*asked, world.model("reply").invoke(asked)]
        return {"messages": messages, "history": messages}

    return chain(reply, schema=State).compile(saver)


def retry_policy(world, saver):
    flaky = world.says("flaky", breaks=True)
    builder = chain(world.says("first")).add_edge("node0", "flaky").add_edge("flaky", END)
    return builder.add_node("flaky", flaky, retry_policy=RetryPolicy(0.001, jitter=False)).compile(saver)


def breakpoint_before(world, saver):
    return chain(world.says("first"), world.says("never")).compile(saver, interrupt_before=["node1"])


def breakpoint_after(world, saver):
    return chain(world.says("first"), world.says("never")).compile(saver, interrupt_after=["node0"])


def agent_with_approval(world, saver):
    agents = pytest.importorskip("langchain.agents", reason="langchain is tested with Python 3.11")
    middleware = pytest.importorskip("langchain.agents.middleware").HumanInTheLoopMiddleware({"pay": True})
    tools = [world.tool("look"), world.tool("pay")]
    return agents.create_agent(world.model("agent", "look", "pay"), tools, middleware=[middleware], checkpointer=saver)


def deep_agent(world, saver):
    deepagents = pytest.importorskip("deepagents", reason="deepagents needs Python 3.11")
    clerk = {"name": "clerk", "description": "Pays.", "system_prompt": "Pay.", "interrupt_on": {"pay": True}}
    clerk |= {"model": world.model("clerk", "pay"), "tools": [world.tool("pay")]}
    return deepagents.create_deep_agent(world.model("lead", "task"), subagents=[clerk], checkpointer=saver)


SHAPES = [
    *(line, tool_loop, parallel_branches, sends, commands, nested_subgraphs, stateless_subgraph, subgraph_with_memory),
    *(functional, schemas, no_reducer, retry_policy, breakpoint_before, breakpoint_after),
    *(agent_with_approval, deep_agent),
]
