"""Only for agentstate-langgraph 0.1.0, which imports this module. pip can upgrade the client without it."""

from ._concurrency.per_process import PerProcess

__all__ = ["PerProcess"]
