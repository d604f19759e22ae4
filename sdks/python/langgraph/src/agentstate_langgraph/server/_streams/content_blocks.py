"""Turns a message or its chunks into the events of the channel ``messages``, which are about content blocks."""

import json
from collections.abc import Iterator, Mapping
from typing import Any

from langchain_core.messages import AIMessage, AIMessageChunk, BaseMessage, HumanMessage, SystemMessage
from langchain_core.messages.ai import UsageMetadata, add_usage

from .._json import jsonable

CLASSES: Mapping[str, type[BaseMessage]] = {
    "AIMessageChunk": AIMessageChunk,
    "ai": AIMessage,
    "human": HumanMessage,
    "system": SystemMessage,
}
"""The result of a tool has the channel ``tools`` instead."""

_GROWING = {
    "text": ("text", "text-delta"),
    "reasoning": ("reasoning", "reasoning-delta"),
    "tool_call_chunk": ("args", "tool-call-delta"),
    "server_tool_call_chunk": ("args", "tool-call-delta"),
}
"""By the type of a block: the field that each chunk extends, and the type of that delta."""


class MessageEvents:
    """The events of one message."""

    def __init__(self) -> None:
        self._has_started = False
        self._blocks: dict[object, tuple[int, dict[str, Any]]] = {}
        self._usage: UsageMetadata | None = None
        self._metadata: dict[str, Any] = {}

    def add(self, fields: Mapping[str, Any]) -> Iterator[dict[str, Any]]:
        message = CLASSES[fields["type"]](**fields)
        is_chunk = isinstance(message, AIMessageChunk)
        if not self._has_started:
            self._has_started = True
            yield {"event": "message-start", "role": "ai" if is_chunk else message.type, "id": message.id}
        for position, block in enumerate(jsonable(message.content_blocks)):
            continues = is_chunk and (block.get("index") is not None or block["type"] in ("text", "reasoning"))
            key = (block["type"], block.get("index")) if continues else (len(self._blocks), position)
            yield from self._add_block(key, block)
        if usage := fields.get("usage_metadata"):
            self._usage = add_usage(self._usage, usage)
        self._metadata.update(message.response_metadata)

    def finish(self) -> Iterator[dict[str, Any]]:
        for index, block in self._blocks.values():
            yield {"event": "content-block-finish", "index": index, "content": _finished(block)}
        details = {"usage": self._usage, "metadata": self._metadata}
        yield {"event": "message-finish", **{name: value for name, value in details.items() if value}}

    def _add_block(self, key: object, block: dict[str, Any]) -> Iterator[dict[str, Any]]:
        field, delta = _GROWING.get(block["type"], (None, None))
        addition = block.pop(field, None) if field else None
        if key not in self._blocks:
            self._blocks[key] = len(self._blocks), {**block, **({field: ""} if field else {})}
            yield {"event": "content-block-start", "index": len(self._blocks) - 1, "content": {**self._blocks[key][1]}}
        index, whole = self._blocks[key]
        whole.update({name: value for name, value in block.items() if value})
        if field and addition:
            whole[field] += addition
            yield {"event": "content-block-delta", "index": index, "delta": {"type": delta, field: addition}}


def _finished(block: Mapping[str, Any]) -> Mapping[str, Any]:
    if not block["type"].endswith("tool_call_chunk"):
        return block
    call = {"id": block.get("id"), "name": block.get("name")}
    try:
        return {"type": block["type"].removesuffix("_chunk"), **call, "args": json.loads(block["args"] or "{}")}
    except ValueError:
        return {"type": "invalid_tool_call", **call, "args": block["args"], "error": "the arguments are not JSON"}
