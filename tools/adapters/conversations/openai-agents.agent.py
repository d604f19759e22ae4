"""Looks up an order, and stops at a refund that needs an approval."""

import asyncio
import os

from agents import Agent, Runner, function_tool
from agentstate import Client
from agentstate_openai_agents import AgentStateSession


@function_tool
def look_up_order(order: int) -> str:
    return f"Order {order} was lost in transit"


@function_tool(needs_approval=True)
def refund(order: int) -> str:
    return f"Refunded order {order}"


session = AgentStateSession(Client(os.environ["AGENTSTATE_ENDPOINT"]), "order-4211")
agent = Agent(name="Support", tools=[look_up_order, refund])
asyncio.run(Runner.run(agent, "Where is order 4211?", session=session))
