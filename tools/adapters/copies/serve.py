"""Runs the calls of copies.ts, one for each line of the input. Every call gets a new store with empty caches."""

import asyncio
import importlib
import json
import sys
import traceback

from agentstate import Client

adapter = importlib.import_module(f"{sys.argv[1].replace('-', '_')}_calls")
for line in sys.stdin:
    method, (url, namespace, ttl_minutes), arguments = json.loads(line)
    try:
        with Client(url) as client:
            options = {"client": client, "namespace": namespace, "ttl_minutes": ttl_minutes}
            response = [None, asyncio.run(getattr(adapter, method)(options, *arguments))]
    except Exception:
        response = [traceback.format_exc(), None]
    print(json.dumps(response), flush=True)
