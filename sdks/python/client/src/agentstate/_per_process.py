"""Only for agentstate-langgraph 0.1.0, which imports this module and accepts every client before 0.2."""

from ._concurrency.per_process import PerProcess

__all__ = ["PerProcess"]
