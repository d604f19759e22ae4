"""A node that asks one question after another. Each question repeats the answers so far."""

from typing import Any

from agentstate_langgraph import AgentStateSaver
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.types import Command, interrupt


def ask(_: MessagesState) -> None:
    answers: list[str] = []
    while True:
        answers.append(interrupt(f"Approve {answers}?"))


def open_thread(options: dict[str, Any], name: str) -> tuple[Any, Any]:
    graph = StateGraph(MessagesState).add_node(ask).add_edge(START, "ask").compile(AgentStateSaver(**options))
    return graph, {"configurable": {"thread_id": name}}


async def say(options: dict[str, Any], name: str, text: str) -> None:
    graph, config = open_thread(options, name)
    graph.invoke(Command(resume=text) if graph.get_state(config).interrupts else {"messages": [text]}, config)


async def read(options: dict[str, Any], name: str) -> object:
    graph, config = open_thread(options, name)
    state = graph.get_state(config)
    return [[one.content for one in state.values["messages"]], [one.value for one in state.interrupts]]


async def erase(options: dict[str, Any], name: str) -> str:
    return AgentStateSaver(**options).erase_thread(name).id
