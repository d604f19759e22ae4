"""Goal: the guide's handler waits for an approval, and then repeats only the work after it.

Method: serve it with the real SDK and a scripted model, which fails after the first run of the approved command.
"""

import asyncio
import json
import os
import re
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from uuid import uuid4

from agentstate import valid_output

GUIDE = Path(__file__).parents[4] / "docs/frameworks/claude-agent-sdk.md"


class Model(BaseHTTPRequestHandler):
    def do_POST(self):
        has_result = b'"tool_result"' in self.rfile.read(int(self.headers["content-length"]))
        self.server.requests.append(has_result)
        if has_result and Path("log").read_text() == "paid\n":
            return self.send_error(400)
        blocks = [({"type": "text", "text": ""}, {"type": "text_delta", "text": "Done." if has_result else "Paying."})]
        if not has_result:
            call = {"type": "tool_use", "id": "toolu_1", "name": "Bash", "input": {}}
            blocks.append((call, {"type": "input_json_delta", "partial_json": '{"command":"echo paid >> log"}'}))
        usage = {"input_tokens": 1, "output_tokens": 1}
        message = {"id": str(uuid4()), "role": "assistant", "model": "scripted", "content": [], "usage": usage}
        events = [("message_start", {"message": message})]
        for index, (block, delta) in enumerate(blocks):
            parts = {"start": {"content_block": block}, "delta": {"delta": delta}, "stop": {}}
            events += [(f"content_block_{name}", {"index": index, **part}) for name, part in parts.items()]
        end = {"delta": {"stop_reason": "end_turn" if has_result else "tool_use"}, "usage": usage}
        self.send_response(200)
        self.send_header("content-type", "text/event-stream")
        self.end_headers()
        for type, event in [*events, ("message_delta", end), ("message_stop", {})]:
            self.wfile.write(f"event: {type}\ndata: {json.dumps({'type': type, **event})}\n\n".encode())


async def test_approval_and_retry(monkeypatch, tmp_path):
    code = re.search(r"## Serve runs.*?```python\n(.*?)asyncio.run", GUIDE.read_text(), re.S)[1]
    exec(code.replace("http://127.0.0.1:8080", os.environ["AGENTSTATE_ENDPOINT"]), program := {})
    model, runs, events = HTTPServer(("127.0.0.1", 0), Model), program["runs"], []
    model.requests = []
    threading.Thread(target=model.serve_forever, daemon=True).start()
    # The SDK must not use the settings and keys of the developer.
    for name in os.environ.keys() - {"PATH"}:
        monkeypatch.delenv(name)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("ANTHROPIC_BASE_URL", f"http://127.0.0.1:{model.server_port}")
    monkeypatch.setenv("ANTHROPIC_API_KEY", "unused")
    monkeypatch.setenv("CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC", "1")
    monkeypatch.chdir(tmp_path)
    worker = asyncio.create_task(runs.serve(program["handle"], retry_delay=0))
    try:
        run = await runs.send(str(uuid4()), "Pay")
        async for event in runs.events(run.id):
            events.append(event)
            if event.type == "waiting":
                assert not (tmp_path / "log").exists()
                await runs.answer(run.id, event.data["id"], True)
    finally:
        worker.cancel()
        await asyncio.wait([worker])
        model.shutdown()
    assert [event.data for event in valid_output(events)] == ["Paying.", "Done."]
    assert (model.requests.count(False), (tmp_path / "log").read_text()) == (1, "paid\n" * 2)
    assert (await runs.get(run.id)).answers[0].data["arguments"]["command"] == "echo paid >> log"
