"""The input of a run that continues a checkpoint.

LangGraph applies a command each time that it gets one. After a crash, it would add the command's update twice, and use
its answer for the next interrupt. So the run first stores a receipt, and each attempt gives only the unused parts.
"""

import re
from collections.abc import Mapping
from typing import Any

from langgraph.checkpoint.serde.types import RESUME
from langgraph.types import Command, StateSnapshot

from ..._serving.closing import NO_TASK
from ..._serving.position import position_of
from ..._serving.thread import Thread
from .._resources.orders import CommandFields
from .ledger import Ledger, Receipt

_INTERRUPT_ID = re.compile(r"[0-9a-f]{32}")


class Continuation:
    def __init__(self, thread: Thread, ledger: Ledger, *, is_latest: bool) -> None:
        self.answered: list[str] = []
        """The ids of the interrupts that the command answers."""
        self._thread = thread
        self._ledger = ledger
        self._is_latest = is_latest
        self._given: set[str] = set()

    async def first_input(self, state: StateSnapshot, fields: CommandFields, by: str | None) -> Command[Any] | None:
        arguments = fields.changes
        if state.metadata is None:
            return Command(**arguments) if arguments else None
        run_id, receipts = self._thread.run.first_id, self._ledger.receipts
        open = await self._open_questions(state)
        updates = await self._count_updates(state) if arguments else 0
        receipt = next((one for one in receipts if one.run_id == run_id), None)
        if receipt is None:
            answers = _answers_in(fields.resume, {one.id for one in state.interrupts})
            if answers is None:
                # LangGraph refuses an ambiguous answer, and keeps an early one for the step's first interrupt.
                arguments["resume"] = fields.resume
            by_question = {open.get(id, id): value for id, value in (answers or {}).items()}
            receipt = Receipt(run_id, len(receipts), by_question, [*open.values()], updates, by)
            await self._ledger.add_receipt(receipt)
        elif updates > receipt.updates:
            arguments = {}
        self.answered = [id.partition(".")[0] for id in receipt.answers]
        # After a crash, a parent can still have the previous interrupt of its subgraph, whose answer LangGraph would
        # apply to the next one. If any question is new, the graph must first raise its interrupts again.
        usable = [one for one in receipts if {*open.values()} <= {*one.open}]
        if answers := self._unused_answers(open, usable):
            arguments["resume"] = answers
        return Command(**arguments) if arguments else None

    async def next_input(self) -> Command[Any] | None:
        """Call it after interrupts. Returns the stored answers that they still lack."""
        if not self._is_latest or not any(receipt.answers for receipt in self._ledger.receipts):
            return None
        open = await self._open_questions(await self._thread.state())
        answers = self._unused_answers(open, self._ledger.receipts)
        return Command(resume=answers) if answers else None

    def _unused_answers(self, open: Mapping[str, str], receipts: list[Receipt]) -> dict[str, Any]:
        stored = {id: value for receipt in receipts for id, value in receipt.answers.items()}
        unused = {id: question for id, question in open.items() if question in stored.keys() - self._given}
        self._given.update(unused.values())
        return {id: stored[question] for id, question in unused.items()}

    async def _open_questions(self, state: StateSnapshot) -> dict[str, str]:
        """Returns the ids of questions by those of their interrupts."""
        if not self._is_latest or not state.interrupts:
            return {one.id: one.id for one in state.interrupts}
        return (await position_of(self._thread, state)).question_ids()

    async def _count_updates(self, state: StateSnapshot) -> int:
        found = await self._thread.read(state.config)
        writes = (found and found.pending_writes) or ()
        return sum(task == NO_TASK and channel != RESUME for task, channel, _ in writes)


def _answers_in(resume: Any, pending: set[str]) -> dict[str, Any] | None:
    """Returns the answers by the ids of interrupts, or ``None`` for an answer that belongs to no single one."""
    if resume is None:
        return {}
    if isinstance(resume, Mapping) and resume and all(map(_INTERRUPT_ID.fullmatch, resume)):
        return {id: value for id, value in resume.items() if id in pending}
    return dict.fromkeys(pending, resume) if len(pending) == 1 else None
