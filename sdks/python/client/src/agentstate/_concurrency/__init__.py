"""Threads, event loops, forks and signals."""

# agentstate-langgraph 0.1.0 imports both from here.
from .waiters import AsyncWaiter, Waiter

__all__ = ["AsyncWaiter", "Waiter"]
