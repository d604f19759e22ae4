"""Looks up an order, and stops at a refund that a hook defers."""

import asyncio
import os
from typing import Any

from agentstate import Client
from agentstate_claude_agent_sdk import AgentStateSessionStore
from claude_agent_sdk import ClaudeAgentOptions, ClaudeSDKClient, HookMatcher, create_sdk_mcp_server, tool


@tool("look_up_order", "Finds an order", {"order": int})
async def look_up_order(arguments: dict[str, Any]) -> dict[str, Any]:
    return {"content": [{"type": "text", "text": f"Order {arguments['order']} was lost in transit"}]}


@tool("refund", "Refunds an order", {"order": int})
async def refund(arguments: dict[str, Any]) -> dict[str, Any]:
    return {"content": [{"type": "text", "text": f"Refunded order {arguments['order']}"}]}


async def defer(*_: object) -> Any:
    return {"hookSpecificOutput": {"hookEventName": "PreToolUse", "permissionDecision": "defer"}}


async def main() -> None:
    options = ClaudeAgentOptions(
        session_store=AgentStateSessionStore(Client(os.environ["AGENTSTATE_ENDPOINT"])),
        tools=[],
        mcp_servers={"shop": create_sdk_mcp_server("shop", tools=[look_up_order, refund])},
        allowed_tools=["mcp__shop__look_up_order"],
        hooks={"PreToolUse": [HookMatcher(matcher="mcp__shop__refund", hooks=[defer])]},
        max_turns=3,
    )
    async with ClaudeSDKClient(options) as claude:
        await claude.query("Where is order 4211?")
        async for _ in claude.receive_response():
            pass


asyncio.run(main())
