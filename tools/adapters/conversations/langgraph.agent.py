"""A support agent with a scripted model. Its threads end in different ways; the last one waits for an approval."""

import contextlib
import json
import os
from typing import Annotated, Any, TypedDict

from agentstate_langgraph import AgentStateSaver
from langchain_core.messages import AIMessage, ToolMessage
from langgraph.channels import DeltaChannel
from langgraph.checkpoint.serde.encrypted import EncryptedSerializer
from langgraph.graph import END, START, StateGraph, add_messages
from langgraph.types import Command, interrupt

ENDPOINT = os.environ["AGENTSTATE_ENDPOINT"]
LOST = """The parcel is **lost**, so I will refund it.

| item | price |
| --- | ---: |
| Desk lamp | $64.00 |
| Shipping | $5.90 |
"""


class State(TypedDict):
    messages: Annotated[list[Any], add_messages]
    order: int
    refunded: bool


class DeltaState(TypedDict):
    messages: Annotated[list[Any], DeltaChannel(lambda old, writes: add_messages(old, sum(writes, [])))]
    order: int
    refunded: bool


class Reversal:
    def encrypt(self, plaintext: bytes) -> tuple[str, bytes]:
        return "reversal", plaintext[::-1]

    def decrypt(self, _name: str, ciphertext: bytes) -> bytes:
        return ciphertext[::-1]


def agent(state: dict[str, Any]) -> dict[str, Any]:
    count = len(state["messages"])
    text, tool = {1: ("Let me check.", "look_up_order"), 3: (LOST, "refund")}.get(count, ("", None))
    reply = AIMessage(
        text or ("Your refund is on its way." if state["refunded"] else "I can't refund this order."),
        tool_calls=[{"id": f"call-{count}", "name": tool, "args": {"order": state["order"]}}] if tool else [],
        usage_metadata={"input_tokens": 212 * count, "output_tokens": 38, "total_tokens": 212 * count + 38},
    )
    return {"messages": [reply]}


def ask_carrier(state: dict[str, Any]) -> dict[str, Any]:
    if state["order"] == 4102:
        raise TimeoutError("the carrier did not respond")
    parcel = {"status": "lost in transit", "last_scan": "Leipzig"}
    return {"messages": [ToolMessage(json.dumps(parcel), tool_call_id="call-1")]}


def refund(state: dict[str, Any]) -> dict[str, Any]:
    approved = interrupt(f"Refund **$69.90** for order {state['order']}?") == "yes"
    result = ToolMessage("Refunded" if approved else "Rejected", tool_call_id="call-3")
    return {"messages": [result], "refunded": approved}


def route(state: dict[str, Any]) -> str:
    return next((call["name"] for call in state["messages"][-1].tool_calls), END)


def ask(thread: str, order: int, schema: Any = State, **saver: Any) -> tuple[Any, Any]:
    carrier = StateGraph(State).add_node(ask_carrier, input_schema=State).add_edge(START, "ask_carrier").compile()
    builder = StateGraph(schema).add_node(agent, input_schema=schema).add_node(refund, input_schema=schema)
    builder.add_node("look_up_order", carrier).add_conditional_edges("agent", route)
    for node in (START, "look_up_order", "refund"):
        builder.add_edge(node, "agent")
    graph = builder.compile(checkpointer=AgentStateSaver(ENDPOINT, **saver))
    config: Any = {"configurable": {"thread_id": thread}}
    graph.invoke({"messages": [{"role": "user", "content": f"Where is order {order}?"}], "order": order}, config)
    return graph, config


ask("encrypted", 3977, serde=EncryptedSerializer(Reversal()))
ask("delta-channel", 4050, DeltaState)
with contextlib.suppress(TimeoutError):
    ask("order-4102", 4102)

graph, config = ask("order-4187", 4187)
question = graph.get_state(config).config
graph.invoke(Command(resume="no"), config)
graph.invoke(None, graph.update_state(question, {"refunded": False}))
graph.invoke(Command(resume="yes"), config)

ask("order-4211", 4211)
