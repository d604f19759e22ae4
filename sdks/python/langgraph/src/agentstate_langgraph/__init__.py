"""A LangGraph checkpointer and store on AgentState."""

from ._copy_items import CopiedItems, acopy_items, copy_items
from ._copy_report import CopyError
from ._copy_threads import CopiedThreads, acopy_threads, copy_threads
from ._ownership import StaleWriteOwnerError
from ._serving import run_graph
from ._thread_list import MessagePreview, ThreadMatch, ThreadSummary
from .saver import AgentStateSaver
from .store import AgentStateStore

__all__ = [
    "AgentStateSaver",
    "AgentStateStore",
    "CopiedItems",
    "CopiedThreads",
    "CopyError",
    "MessagePreview",
    "StaleWriteOwnerError",
    "ThreadMatch",
    "ThreadSummary",
    "acopy_items",
    "acopy_threads",
    "copy_items",
    "copy_threads",
    "run_graph",
]
