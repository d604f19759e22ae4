"""Serves LangGraph's Agent Server API, with all state in AgentState. It needs the extra ``server``.

A request passes ``_routes``, which authorize it, and call ``_resources`` to store a thread, a run or a cron. Any
``_worker`` executes that run, and records the graph's chunks as its output. Any web process reads that output, and
translates it with ``_streams`` into the protocol of its client.
"""

import sys
from importlib.util import find_spec

if sys.version_info < (3, 11):
    raise ImportError("the server needs Python 3.11 or later, in which LangGraph's interrupt works asynchronously")
if not all(map(find_spec, ("dotenv", "langgraph_sdk", "starlette", "uvicorn"))):
    raise ImportError("the server lacks its dependencies; install agentstate-langgraph[server]")

from ._agent_server import AgentServer
from ._project.config import ProjectError

__all__ = ["AgentServer", "ProjectError"]
