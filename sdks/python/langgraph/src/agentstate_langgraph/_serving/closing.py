"""Closes a turn that was stopped or has failed, so that the next one has a history that models accept."""

from collections.abc import Mapping, Sequence
from typing import Any
from uuid import uuid4

from agentstate import RunEvent
from langchain_core.messages import AIMessage, ToolMessage
from langgraph.types import StateSnapshot

from .._connection import result
from .position import position_of
from .thread import Thread, UnreadableState

# LangGraph stores the update of a `Command` under this task. Unlike `update_state`, that calls no conditional edge.
NO_TASK = "00000000-0000-0000-0000-000000000000"
_UNFINISHED_CALL = "The run ended before this tool call had a result. It may or may not have had an effect."
_DECLINED_CALL = "The user declined this tool call, and sent a new message instead."


async def close_turn(
    thread: Thread,
    state: StateSnapshot,
    *,
    said: Sequence[RunEvent] = (),
    next_input: Any = None,
    is_declined: bool = False,
) -> None:
    """Drops the unfinished tasks, and adds the messages of their subgraphs, tool results, and the text they said."""
    given = next_input.get("messages") if isinstance(next_input, Mapping) else None
    # A finished turn can end with a tool call whose result comes under another key.
    if not state.tasks and given is None:
        return
    branches = await _messages_of_subgraphs(thread, state) if state.tasks else []
    if state.tasks:
        state = await thread.update(thread.config, "__end__")
    if not (history := messages_in(state.values)):
        return
    messages, reason = [*history], _DECLINED_CALL if is_declined else _UNFINISHED_CALL
    # A sub-agent with a conversation of its own starts with another message.
    for branch in (one for one in branches if one[:1] == history[:1]):
        known = {identity_of(one) for one in messages}
        if new := [one for one in branch if identity_of(one) not in known]:
            messages += [*_missing_results(messages, new, reason), *new]
    messages += _missing_results(messages, given if isinstance(given, list) else [given], reason)
    if text := _text_of(said):
        messages.append(AIMessage(text, id=str(uuid4())))
    if added := messages[len(history) :]:
        update = update_with(thread.graph.channels.get("messages"), history, added)
        await result(thread.call(thread.saver, "put_writes", state.config, [("messages", update)], NO_TASK))
        await thread.update(thread.config, "__end__")


def messages_in(values: Any) -> list[Any]:
    messages = values.get("messages") if isinstance(values, Mapping) else None
    return messages if isinstance(messages, list) else []


async def _messages_of_subgraphs(thread: Thread, state: StateSnapshot) -> list[list[Any]]:
    position, branches = await position_of(thread, state), []
    for ns in position.subgraphs:
        if ns.rpartition(":")[2] not in position.finished_tasks:
            try:
                branches.append(messages_in((await thread.state(thread.config_of(ns))).values))
            except UnreadableState:
                continue
    return branches


def identity_of(message: Any) -> str:
    return getattr(message, "id", None) or repr(message)


def _missing_results(messages: Sequence[Any], following: Sequence[Any], reason: str) -> list[ToolMessage]:
    """Returns a result for each tool call of the model's last message that has none there or in ``following``."""
    answered = {
        one.get("tool_call_id") if isinstance(one, Mapping) else getattr(one, "tool_call_id", None) for one in following
    }
    for message in reversed(messages):
        if not isinstance(message, ToolMessage):
            calls = [call["id"] for call in getattr(message, "tool_calls", ()) if call["id"] not in answered]
            return [ToolMessage(reason, tool_call_id=id, status="error", id=str(uuid4())) for id in calls]
        answered.add(message.tool_call_id)
    return []


def _text_of(said: Sequence[RunEvent]) -> str:
    """Each task gets a paragraph, because the tokens of parallel tasks alternate."""
    tokens: dict[str | None, list[str]] = {}
    for event in said:
        if isinstance(event.data, str):
            tokens.setdefault(event.step, []).append(event.data)
    return "\n\n".join("".join(one) for one in tokens.values())


def update_with(channel: Any, history: list[Any], added: list[Any]) -> list[Any]:
    """Returns the write that extends the list. Without a reducer, or with some reducers, a write replaces the list."""
    trial = channel.from_checkpoint([*history])
    trial.update([[*added]])
    return added if trial.get() != added else [*history, *added]
