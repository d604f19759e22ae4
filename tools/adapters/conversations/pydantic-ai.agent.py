"""Looks up an order, and stops at a refund that needs an approval."""

import asyncio
import os

from agentstate import Client
from agentstate_pydantic_ai import AgentStateConversationStore
from pydantic_ai import Agent, DeferredToolRequests
from pydantic_ai.conversation import Conversation
from pydantic_ai.messages import ModelMessage, ModelResponse, TextPart, ToolCallPart
from pydantic_ai.models.function import FunctionModel


def model(messages: list[ModelMessage], _: object) -> ModelResponse:
    is_first = len(messages) == 1
    text = "Let me check." if is_first else "Your order is **lost**. I will refund it."
    return ModelResponse([TextPart(text), ToolCallPart("look_up_order" if is_first else "refund", {"order": 4211})])


agent = Agent(FunctionModel(model), output_type=[str, DeferredToolRequests])


@agent.tool_plain
def look_up_order(order: int) -> str:
    return f"Order {order} was lost in transit"


@agent.tool_plain(requires_approval=True)
def refund(order: int) -> str:
    return f"Refunded order {order}"


result = agent.run_sync("Where is order 4211?", conversation=Conversation(conversation_id="order-4211"))
asyncio.run(AgentStateConversationStore(Client(os.environ["AGENTSTATE_ENDPOINT"])).save(result, scope="ada"))
