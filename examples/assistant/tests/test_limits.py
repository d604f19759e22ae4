"""Two workers with eight slots each compete for the same limit."""

from datetime import timedelta

from limits import spend, wait_for_turn


def outputs(runs, sent):
    return [runs.wait(run.id, timeout_seconds=60).output for run in sent]


def test_parallel_runs_keep_the_daily_budget(agentstate_client, agentstate_advance, serve):
    data, runs = agentstate_client.namespace("assistant"), agentstate_client.runs("assistant")
    for _ in range(2):
        serve({"buy": lambda run: spend(run, data, "budget", cents=30, daily_cents=100)})
    now = agentstate_advance(0)
    agentstate_advance(now.replace(hour=12) + timedelta(days=1) - now)

    for day in range(2):
        sent = [runs.send(f"{day}-{number}", None, agent="buy") for number in range(16)]
        assert outputs(runs, sent).count(True) == 3
        agentstate_advance(timedelta(days=1))


def test_workers_share_a_rate(agentstate_client, agentstate_advance, serve):
    data, runs = agentstate_client.namespace("assistant"), agentstate_client.runs("assistant")
    for _ in range(2):
        serve({"call": lambda run: wait_for_turn(run, data, "turn", calls=4, seconds=3_600)})
    for number in range(10):
        runs.send(f"{number}", None, agent="call")

    done = []
    for hours in (0.5, 1, 1):
        agentstate_advance(timedelta(hours=hours))
        done.append(len(runs.list(agent="call", status="done")))
    assert done == [4, 8, 10]
