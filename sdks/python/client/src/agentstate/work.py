"""The types of a worker's handler. A context names its namespace, so the modules of the clients define them."""

from ._tasks.worker import WorkResult
from .async_client import AsyncWork, AsyncWorkHandler
from .client import Work, WorkHandler

__all__ = ["AsyncWork", "AsyncWorkHandler", "Work", "WorkHandler", "WorkResult"]
