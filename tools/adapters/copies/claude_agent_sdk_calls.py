"""Each turn ends with a call that has no result yet, and also extends the transcript of a subagent."""

from typing import Any

from agentstate_claude_agent_sdk import AgentStateSessionStore

CALL = {"type": "assistant", "message": {"content": [{"type": "tool_use", "id": "call", "name": "refund"}]}}


def keys_of(name: str) -> list[Any]:
    main = {"project_key": "shop", "session_id": name}
    return [main, {**main, "subpath": "subagents/carrier"}]


async def say(options: dict[str, Any], name: str, text: str) -> None:
    for key in keys_of(name):
        await AgentStateSessionStore(**options).append(key, [{"type": "user", "message": {"content": text}}, CALL])


async def read(options: dict[str, Any], name: str) -> object:
    return [await AgentStateSessionStore(**options).load(key) for key in keys_of(name)]


async def erase(options: dict[str, Any], name: str) -> str:
    return (await AgentStateSessionStore(**options).erase(keys_of(name)[0])).id
