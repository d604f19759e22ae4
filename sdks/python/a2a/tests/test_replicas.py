"""Goal: a task and its subscribers survive the loss of any process. Method: kill real replicas and the real server."""

from contextlib import aclosing

from a2a.helpers import get_artifact_text, get_message_text
from a2a.types import GetTaskRequest, SubscribeToTaskRequest, TaskState
from nodes import cluster_of
from replica import replica
from tasks import receive


class Subscriber:
    """Collects the text of the artifact, from the snapshot and then from events."""

    def __init__(self, agent, task_id):
        self.events, self.text = agent.client.subscribe(SubscribeToTaskRequest(id=task_id)), ""

    async def expect(self, text):
        while len(self.text) < len(text):
            response = await receive(self.events)
            if response.HasField("task"):
                self.text = ""
            for artifact in [*response.task.artifacts, response.artifact_update.artifact]:
                self.text += get_artifact_text(artifact, "")
        assert self.text == text

    async def last_state(self):
        return (await receive(self.events)).status_update.status.state


async def test_a_task_survives_the_server_and_both_replicas():
    with cluster_of(1) as cluster:
        [node] = cluster.nodes
        async with replica(node.url) as first, replica(node.url) as second, replica(node.url) as third:
            task_id = await first.send("Write")
            async with aclosing((subscriber := Subscriber(second, task_id)).events):
                first.script("a")
                await subscriber.expect("a")
                node.kill()
                first.script("b")
                node.start()
                await subscriber.expect("ab")

            second.kill()
            first.script("c")
            async with aclosing((subscriber := Subscriber(third, task_id)).events):
                await subscriber.expect("abc")
                # The subscription stays open, and another message continues the task.
                first.kill()
                await third.send("Continue", task_id)
                third.script("d")
                await subscriber.expect("abcd")
                third.script("done")
                assert await subscriber.last_state() == TaskState.TASK_STATE_COMPLETED

            task = await third.client.get_task(GetTaskRequest(id=task_id))
            assert [get_message_text(message) for message in task.history] == ["Write", "Continue"]
            assert get_artifact_text(task.artifacts[0], "") == "abcd"
