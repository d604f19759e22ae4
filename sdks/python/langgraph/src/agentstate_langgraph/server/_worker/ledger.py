"""The effects and the answers of a graph's current step, which outlast the run that has stored them.

They are writes of the step's checkpoint, under task ids that the graph doesn't have. So they are read, copied,
encrypted and deleted together with it.
"""

import json
from collections import Counter
from collections.abc import Awaitable, Mapping, Sequence
from hashlib import sha256
from typing import Any, NamedTuple

from agentstate import QuestionTimeoutError, RunAnswer
from langchain_core.runnables import RunnableConfig
from langgraph.errors import GraphInterrupt
from langgraph.types import Interrupt, StateSnapshot

from ..._json import json_text
from ..._serving.position import is_edit
from ..._serving.tasks import place_in_step
from ..._serving.thread import Thread
from ...saver import AgentStateSaver
from .._json import address_of

EFFECT = "agentstate-effect/"
RECEIPT = "agentstate-receipt/"
TIMED_OUT = {"__agentstate_timed_out__": True}
"""The answer with which the server resumes a question after its timeout."""
_CHANNEL = "__agentstate_ledger__"


class Receipt(NamedTuple):
    """A run has begun to continue the step."""

    run_id: str
    number: int
    answers: dict[str, Any]
    """The answers of its command, by the ids of questions."""
    open: list[str]
    """The ids of all questions that were open then."""
    updates: int
    """The number of writes that earlier commands had made."""
    by: str | None


class Ledger:
    def __init__(self, saver: AgentStateSaver, run_id: str) -> None:
        self._name = run_id
        self.receipts: list[Receipt] = []
        self.timeouts: dict[str, float] = {}
        """The seconds after which open questions time out, by the ids of their interrupts."""
        self._saver = saver
        self._run_id = run_id
        self._address: Mapping[str, Any] = {}
        """Names the checkpoint of the step."""
        self._loaded_id: str | None = None
        """The checkpoint whose step the run continues. A fork of it has the same step."""
        self._entries: dict[str, str] = {}
        self._timed_out = Counter[str]()

    @property
    def step(self) -> str:
        """Each task has its own names, also in each step of a subgraph."""
        return f"{self._name}/{place_in_step()}"

    async def load(self, thread: Thread, state: StateSnapshot, *, is_latest: bool) -> None:
        """Call it if the run continues from a state. A step that has finished before starts over, with new keys."""
        self._begin(self._name_of_own(state.metadata or {}), state.config)
        if not is_latest and not _is_unfinished(state):
            return
        states = [state]
        while is_edit(states[-1].metadata) and states[-1].parent_config:
            if not _is_unfinished(parent := await thread.state(states[-1].parent_config)):
                break
            states.append(parent)
        metadata: Mapping[str, Any] = states[-1].metadata or {}
        if "run_id" in metadata and metadata["source"] != "update":
            self._name = f"{metadata['run_id']}/{metadata['step']}"
        else:
            self._name = states[-1].config["configurable"]["checkpoint_id"]
        for one in reversed(states):
            found = await thread.read(one.config)
            for task_id, channel, entry in (found and found.pending_writes) or ():
                if channel == _CHANNEL:
                    self._read(task_id, entry)
        self.receipts.sort(key=lambda receipt: receipt.number)
        self._loaded_id = _id_of(state.config)

    def reach(self, checkpoint: Mapping[str, Any]) -> None:
        """Takes each chunk of the root graph's mode ``checkpoints``, which precedes the tasks of its step."""
        # The nodes of the step begin again, and each gets the timeouts of its questions again.
        self._timed_out.clear()
        id, parent = (_id_of(checkpoint[name]) for name in ("config", "parent_config"))
        if checkpoint["metadata"]["source"] == "fork" and parent and parent == self._loaded_id:
            self._address = address_of(checkpoint["config"]) or {}
        elif id != self._address.get("checkpoint_id"):
            self._begin(self._name_of_own(checkpoint["metadata"]), checkpoint["config"])

    def entry_of(self, key: str) -> str | None:
        return self._entries.get(key)

    def store(self, key: str, entry: str, *, blocks: bool) -> Awaitable[None] | None:
        # A checkpointer ignores a second write of the same task, so a mark and a result need one each.
        write = (self._config, [(_CHANNEL, entry)], f"{EFFECT}{key}/{len(entry)}")
        if not blocks:
            return self._saver.aput_writes(*write)
        self._saver.put_writes(*write)
        return None

    async def add_receipt(self, receipt: Receipt) -> None:
        await self._saver.aput_writes(self._config, [(_CHANNEL, json_text(receipt))], RECEIPT + receipt.run_id)
        self.receipts.append(receipt)

    def answers_to(self, questions: Sequence[Mapping[str, Any]]) -> list[RunAnswer]:
        """Each question without an answer becomes an interrupt. Its id changes with its data, as an approval must."""
        answers, unanswered = [], []
        for question in questions:
            subject = json.dumps([self.step, question["id"], question["data"]], sort_keys=True)
            id = sha256(f"{subject}{self._timed_out[subject]}".encode()).hexdigest()[:32]
            if not (found := self._answer_of(id)):
                unanswered.append(Interrupt(question["data"], id))
                if question["timeout_seconds"] is not None:
                    self.timeouts[id] = question["timeout_seconds"]
            elif found[0] == TIMED_OUT:
                self._timed_out[subject] += 1
                raise QuestionTimeoutError(question["id"])
            else:
                answers.append(RunAnswer(id=question["id"], data=question["data"], value=found[0], by=found[1]))
        if unanswered:
            raise GraphInterrupt(unanswered)
        return answers

    def _answer_of(self, interrupt_id: str) -> tuple[Any, str | None] | None:
        for receipt in reversed(self.receipts):
            for question_id, value in receipt.answers.items():
                if question_id.partition(".")[0] == interrupt_id:
                    return value, receipt.by
        return None

    @property
    def _config(self) -> RunnableConfig:
        return {"configurable": {**self._address}}

    def _name_of_own(self, metadata: Mapping[str, Any]) -> str:
        """Unlike the id of its checkpoint, this name is the same if a restore makes the run repeat the step."""
        return f"{self._run_id}/{metadata.get('step')}"

    def _begin(self, name: str, config: Mapping[str, Any]) -> None:
        self._name = name
        self.receipts = []
        self._address = address_of(config) or {}
        self._entries = {}

    def _read(self, task_id: str, entry: str) -> None:
        if task_id.startswith(RECEIPT):
            self.receipts.append(Receipt(*json.loads(entry)))
            return
        key = task_id.split("/")[1]
        # A result is longer than its mark.
        self._entries[key] = max(self._entries.get(key, ""), entry, key=len)


def _id_of(config: Mapping[str, Any] | None) -> str | None:
    return (address_of(config) or {}).get("checkpoint_id")


def _is_unfinished(state: StateSnapshot) -> bool:
    return any(task.result is None for task in state.tasks)
