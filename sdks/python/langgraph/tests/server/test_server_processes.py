"""Two web processes and two workers on three nodes, of which the tests kill some."""

import os
import signal
import socket
import subprocess
import sys
import urllib.request

import nodes
import pytest
from served_project import PROJECT, Shop, connect, new_thread, say, texts, until


class Deployment:
    def __init__(self, cluster, folder):
        self.cluster = cluster
        self.shop = Shop(folder)
        self.processes = []
        self._environment = {
            **os.environ,
            "AGENTSTATE_ENDPOINT": ",".join(node.url for node in cluster.nodes),
            "SHOP_FOLDER": str(folder),
        }

    def start(self, *options):
        command = [sys.executable, "-m", "agentstate_langgraph.server", "--config", PROJECT / "langgraph.json"]
        self.processes.append(subprocess.Popen([*command, *options], env=self._environment))
        return self.processes[-1]

    def start_worker(self):
        return self.start("--only", "worker", "--ttl-seconds", "2")

    def start_web(self):
        with socket.create_server(("127.0.0.1", 0)) as probe:
            port = probe.getsockname()[1]
        return self.start("--only", "web", "--port", str(port)), f"http://127.0.0.1:{port}"


def is_ready(url):
    try:
        with urllib.request.urlopen(f"{url}/ok"):
            return True
    except OSError:
        return False


@pytest.fixture(scope="module")
def deployment(tmp_path_factory):
    with nodes.cluster_of(3) as cluster:
        deployment = Deployment(cluster, tmp_path_factory.mktemp("shop"))
        try:
            deployment.webs = [deployment.start_web() for _ in range(2)]
            deployment.start_worker()
            deployment.start_worker()
            nodes.until("the web processes", lambda: all(is_ready(url) for _, url in deployment.webs))
            yield deployment
        finally:
            for process in deployment.processes:
                process.kill()
                process.wait()


@pytest.fixture
def shop(deployment):
    for file in deployment.shop.folder.iterdir():
        file.unlink()
    return deployment.shop


def kill_worker_at_gate(deployment):
    os.kill(int(deployment.shop.notes("gate-reached")[-1]), signal.SIGKILL)


async def test_a_stream_outlasts_its_worker_and_its_web_process(deployment, shop):
    (first_web, first_url), (_, second_url) = deployment.webs
    async with connect(first_url) as first, connect(second_url) as second:
        thread, parts = await new_thread(first), []
        stream = first.runs.stream(
            thread, "chat", input=say("one gate two"), stream_mode=["messages-tuple", "values"], on_disconnect="cancel"
        )
        async for part in stream:
            parts.append(part)
            if part.event == "messages" and part.data[0]["content"] == "gate ":
                break
        await shop.reaches_gate()
        # A deploy is no reason to cancel the run.
        first_web.terminate()
        assert first_web.wait() == 0
        await stream.aclose()
        kill_worker_at_gate(deployment)
        deployment.start_worker()
        shop.set("gate")
        run = parts[0].data["run_id"]
        parts += [part async for part in second.runs.join_stream(thread, run, last_event_id=parts[-1].id)]
        shown = {}
        for message, _ in (part.data for part in parts if part.event == "messages"):
            shown[message["id"]] = (
                "" if message["type"] == "remove" else shown.get(message["id"], "") + message["content"]
            )
        assert [*shown.values()] == ["", "one gate two "]
        assert texts(parts[-1].data) == ["one gate two", "one gate two "]
        assert [part async for part in second.runs.join_stream(thread, run, last_event_id="-1")] == parts


async def test_effects_outlast_a_cancellation_while_their_worker_is_dead(deployment, shop):
    async with connect(deployment.webs[1][1]) as api:
        thread = await new_thread(api)
        run = await api.runs.create(thread, "script", input={"actions": ["pay at most once"]})
        await shop.reaches_gate()
        kill_worker_at_gate(deployment)
        deployment.start_worker()
        await api.runs.cancel(thread, run["run_id"], wait=True)
        with pytest.raises(Exception, match="^OnceInterruptedError"):
            await api.runs.wait(thread, "script", input=None)
        assert len(shop.notes("payments")) == 1


async def test_a_cron_and_its_payment_happen_once_across_a_failover(deployment, shop):
    async with connect(deployment.webs[1][1]) as api:
        thread = await new_thread(api)
        cron = await api.crons.create_for_thread(
            thread, "script", schedule="* * * * * *", input={"actions": ["pay", "gate"]}
        )
        await shop.reaches_gate()
        deployment.cluster.leader().kill()
        kill_worker_at_gate(deployment)
        await shop.reaches_gate(2)
        assert len(shop.notes("payments")) == len(await api.runs.list(thread)) == 1
        await api.crons.delete(cron["cron_id"])
        shop.set("gate")
        await until(lambda: api.threads.search(ids=[thread], status="idle"))
        assert (await api.threads.get(thread))["values"]["log"] == [*shop.notes("payments"), None]
        assert [run["status"] for run in await api.runs.list(thread)] == ["success"]
