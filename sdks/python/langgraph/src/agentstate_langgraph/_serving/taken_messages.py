"""The messages that the runs of a thread have taken, and which of them the conversation has; see FORMAT.md.

The conversation itself can't show that, because a graph may trim or summarize it. So each checkpoint names the takers
and the added messages, and each write that adds messages has a receipt. The server lists the messages of a taker.
"""

import json
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, NamedTuple

from agentstate import RunMessage
from langchain_core.messages import BaseMessage, convert_to_messages
from langgraph.checkpoint.base import CheckpointTuple

from .._connection import result
from .boundaries import has_open_calls
from .closing import NO_TASK, identity_of
from .internals import RETURN
from .position import is_edit
from .thread import Thread

STEERING = "agentstate_steering"


class _Taken(NamedTuple):
    input: Any
    taker_key: str


class TakenMessages:
    def __init__(self, thread: Thread) -> None:
        self._thread = thread
        self._takers: dict[str, str] = {thread.run.id: thread.run.key}
        """The keys of runs, by their ids."""
        self._taken: dict[str, _Taken] = {}
        self._added: set[str] = set()
        self._nested: set[str] = set()
        """The messages that only a running subgraph has. They join the root graph with its result."""

    @property
    def is_empty(self) -> bool:
        return not self._taken

    @property
    def pending(self) -> list[str]:
        """The ids of the messages that the conversation lacks, oldest first."""
        return [id for id in self._taken if id not in self._added and id not in self._nested]

    def record(self, *, with_nested: bool) -> dict[str, Any]:
        """Returns the metadata for a checkpoint."""
        added = self._added | self._nested if with_nested else self._added
        return {STEERING: {"takers": {**self._takers}, "added": sorted(added)}}

    async def recover(self, *, trusts_record: bool) -> bool:
        """Finds the messages of earlier attempts and runs. Returns whether the stored record names this run."""
        thread, run = self._thread, self._thread.run
        found = await thread.read(thread.config)
        while found and STEERING not in found.metadata and is_edit(found.metadata):
            found = await thread.read(found.parent_config)
        if not found or not (takers := _record_of(found).get("takers")):
            return False
        self._takers = {**takers, **self._takers}
        self._added = _added_in(found) if trusts_record else set()
        runs: Any = thread.saver._connection.client.runs(run.namespace)
        for taker, key in takers.items():
            listed = await result(runs.list(taken_by=taker))
            self._taken |= {message.id: _Taken(message.input, key) for message in listed if message.topic is None}
        return bool(takers.get(run.id) == run.key)

    def recover_subgraphs(self, checkpoints: Iterable[CheckpointTuple]) -> None:
        for found in checkpoints:
            self._nested |= _added_in(found) - self._added

    def take(self, messages: Iterable[RunMessage]) -> None:
        for message in messages:
            self._taken.setdefault(message.id, _Taken(message.input, self._thread.run.key))

    def add(self, ids: Iterable[str], *, is_nested: bool) -> None:
        (self._nested if is_nested else self._added).update(ids)

    def end_subgraphs(self, *, have_finished: bool) -> None:
        if have_finished:
            self._added |= self._nested
        self._nested = set()

    def forget_earlier_runs(self) -> None:
        """Keeps the record from growing with the thread."""
        if not self.pending:
            self._takers = {self._thread.run.id: self._thread.run.key}
            self._taken, self._added = {}, set()

    def lacking_in(self, history: Sequence[Any], channel: Any) -> list[Any]:
        """Returns the contents of the pending messages. A closed turn can have some from its subgraphs."""
        keys = tuple(self._takers.values())
        known = {id for id in map(identity_of, history) if id.startswith(keys)}
        contents = [message for id in self.pending for message in self._contents(id, channel)]
        return [message for message in contents if identity_of(message) not in known]

    def includes(self, message: Any, channel: Any) -> bool:
        return identity_of(message) in (identity_of(one) for id in self._taken for one in self._contents(id, channel))

    def _contents(self, id: str, channel: Any) -> list[Any]:
        """Returns a message in the form in which the graph's reducer stores an input."""
        input, taker_key = self._taken[id]
        given = _messages_of(input)
        trial = channel.from_checkpoint([])
        trial.update([[{"role": "user", "content": ""}]])
        if not any(isinstance(one, BaseMessage) for one in trial.get()):
            return given
        converted = convert_to_messages(given)
        for index, message in enumerate(converted):
            # A run's id can be used again after its retention, and the reducer would replace the older message.
            message.id = message.id or f"{taker_key}/{id}/{index}"
        return converted


def _record_of(found: CheckpointTuple) -> Mapping[str, Any]:
    metadata: Mapping[str, Any] = found.metadata
    record: Mapping[str, Any] = metadata.get(STEERING, {})
    return record


def _added_in(found: CheckpointTuple) -> set[str]:
    receipts = [ids for task, channel, ids in found.pending_writes or () if (task, channel) == (NO_TASK, RETURN)]
    return set(_record_of(found).get("added", ())).union(*receipts)


def _messages_of(input: Any) -> list[Any]:
    """A taken message can't be refused. So an input that is no chat message becomes the user's JSON text."""
    if input is None:
        return []
    given = input.get("messages") if isinstance(input, Mapping) else input if isinstance(input, str) else None
    given = given if isinstance(given, list) else [given]
    given = [{"role": "user", "content": one} if isinstance(one, str) else one for one in given]
    try:
        is_chat = all(_is_chat(message) for message in convert_to_messages(given))
    except (ValueError, KeyError, TypeError, AttributeError, NotImplementedError):
        is_chat = False
    return given if is_chat else [{"role": "user", "content": json.dumps(input, ensure_ascii=False)}]


def _is_chat(message: BaseMessage) -> bool:
    """A tool call or a result would lack its counterpart."""
    return message.type in ("human", "system", "ai") and not has_open_calls([message])
