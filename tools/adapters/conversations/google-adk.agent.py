"""Looks up an order, and stops at a refund that needs an approval."""

import asyncio
import math
import os

from agentstate_google_adk import AgentStateSessionService
from google.adk import Agent, Runner
from google.adk.tools import FunctionTool
from google.genai.types import UserContent


def look_up_order(order: int) -> str:
    return f"Order {order} was lost in transit"


def refund(order: int) -> str:
    return f"Refunded order {order}"


async def main() -> None:
    sessions = AgentStateSessionService(os.environ["AGENTSTATE_ENDPOINT"])
    tools = [look_up_order, FunctionTool(refund, require_confirmation=True)]
    agent = Agent(name="support", model="gemini-2.5-flash", tools=tools)
    runner = Runner(app_name="shop", agent=agent, session_service=sessions, auto_create_session=True)
    question = UserContent("Where is order 4211?")
    async for _ in runner.run_async(
        user_id="ada", session_id="order-4211", new_message=question, state_delta={"refund_limit": math.inf}
    ):
        pass


asyncio.run(main())
