"""Each turn ends with a call that has no result yet."""

from typing import Any

from agentstate_openai_agents import AgentStateSession

CALL = {"type": "function_call", "call_id": "call", "name": "refund", "arguments": "{}"}


async def say(options: dict[str, Any], name: str, text: str) -> None:
    await AgentStateSession(session_id=name, **options).add_items([{"role": "user", "content": text}, CALL])


async def read(options: dict[str, Any], name: str) -> object:
    return await AgentStateSession(session_id=name, **options).get_items()


async def erase(options: dict[str, Any], name: str) -> str:
    return (await AgentStateSession(session_id=name, **options).erase()).id
