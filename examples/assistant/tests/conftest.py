import threading

import pytest


@pytest.fixture
def serve(agentstate_client):
    """Starts a worker, and returns once it is connected."""
    runs, stop, workers = agentstate_client.runs("assistant"), threading.Event(), []

    def start(handlers):
        ping = f"ping-{len(workers)}"
        options = {"concurrency": 8, "stop": stop}
        worker = threading.Thread(target=runs.serve, args=[{**handlers, ping: lambda run: None}], kwargs=options)
        workers.append(worker)
        worker.start()
        runs.wait(runs.send(ping, None, agent=ping).id, timeout_seconds=60)

    yield start
    stop.set()
    for worker in workers:
        worker.join()
