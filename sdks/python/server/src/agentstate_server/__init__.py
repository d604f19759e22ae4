"""The AgentState server for Python projects: the command ``agentstate``, and nodes for tests."""

from ._launch import ServerStartError
from ._server import Server, start

__all__ = ["Server", "ServerStartError", "start"]
