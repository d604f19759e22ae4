"""A run that continues a step neither repeats its effects nor uses an answer twice."""

import pytest
from served_project import refusal, until

YES = {"resume": "yes"}


def start(api, thread, *actions, graph="script", **fields):
    return api.runs.wait(thread, graph, input={"actions": actions, **fields})


def asked(result):
    return [one["value"] for one in result["__interrupt__"]]


async def cancel_at_gate(api, shop, thread, action="interrupt", **request):
    run = await api.runs.create(thread, "script", **request)
    await shop.reaches_gate()
    await api.runs.cancel(thread, run["run_id"], wait=True, action=action)
    shop.set("gate")
    return run["run_id"]


@pytest.mark.parametrize("pay", ["pay", "pay in a thread"])
@pytest.mark.parametrize("wait", ["interrupt", "ask"])
async def test_a_tool_that_pays_and_then_interrupts_pays_once(api, thread, shop, pay, wait):
    await start(api, thread, pay, wait)
    result = await api.runs.wait(thread, "script", command=YES)
    [key] = shop.notes("payments")
    assert result["log"] == [key, "yes"]


async def test_a_result_outlasts_an_error_and_an_edit(api, thread, shop):
    with pytest.raises(Exception, match="^ValueError: out of tea$"):
        await start(api, thread, "pay", "fail")
    await api.threads.update_state(thread, {"actions": ["pay"]})
    assert (await api.runs.wait(thread, "script", input=None))["log"] == shop.notes("payments")


async def test_a_copy_of_a_thread_keeps_the_results(api, thread, shop):
    await start(api, thread, "pay", "interrupt")
    copy = (await api.threads.copy(thread))["thread_id"]
    assert (await api.runs.wait(copy, "script", command=YES))["log"] == [*shop.notes("payments"), "yes"]


async def test_a_cancelled_effect_is_repeated_with_its_key(api, thread, shop):
    await cancel_at_gate(api, shop, thread, input={"actions": ["pay slowly"]})
    head = (await api.threads.get_state(thread))["checkpoint"]
    [key] = (await api.runs.wait(thread, "script", input=None, checkpoint=head))["log"]
    assert shop.notes("payments") == [key, key]


async def test_a_cancelled_effect_that_must_not_repeat_is_not_started_again(api, thread, shop):
    await cancel_at_gate(api, shop, thread, input={"actions": ["pay at most once"]})
    with pytest.raises(Exception, match="^OnceInterruptedError: step 'pay' has started before"):
        await api.runs.wait(thread, "script", input=None)
    assert len(shop.notes("payments")) == 1


async def test_new_input_a_later_step_and_a_finished_step_get_new_keys(api, thread, shop):
    await start(api, thread, "pay", "interrupt")
    await start(api, thread, "pay", "interrupt", rounds=2)
    await api.runs.wait(thread, "script", command=YES)
    await api.runs.wait(thread, "script", command=YES)
    before_last = (await api.threads.get_history(thread))[1]["checkpoint"]
    await api.runs.wait(thread, "script", input=None, checkpoint=before_last)
    await api.runs.wait(thread, "script", command=YES)
    keys = shop.notes("payments")
    assert len(keys) == len({*keys}) == 4


async def test_each_round_of_a_subgraph_has_its_own_effects_and_questions(api, thread, shop):
    await start(api, thread, "pay", "ask", graph="nested", rounds=2)
    await api.threads.update_state(thread, {"offer": "edited"})
    assert asked(await api.runs.wait(thread, "nested", input=None)) == ["40"]
    assert asked(await api.runs.wait(thread, "nested", command=YES)) == ["40"]
    result = await api.runs.wait(thread, "nested", command={"resume": "no"})
    first, second = shop.notes("payments")
    assert (result["log"], first != second) == ([first, "yes", second, "no"], True)


async def test_a_question_is_an_interrupt_and_is_asked_again_with_other_data(api, thread, shop):
    assert asked(await start(api, thread, "ask")) == ["40"]
    shown = await api.threads.get(thread)
    assert (shown["status"], [one["value"] for [one] in shown["interrupts"].values()]) == ("interrupted", ["40"])
    shop.set("offer", "900")
    assert asked(await api.runs.wait(thread, "script", command=YES)) == ["900"]
    assert (await api.runs.wait(thread, "script", command={"resume": False}))["log"] == [False]


async def test_questions_and_interrupts_in_one_node_get_their_own_answers(api, thread):
    await start(api, thread, "interrupt", "ask", "interrupt again")
    for answer in "ab":
        await api.runs.wait(thread, "script", command={"resume": answer})
    assert (await api.runs.wait(thread, "script", command={"resume": "c"}))["log"] == ["a", "b", "c"]


async def test_a_question_times_out(api, thread):
    await start(api, thread, "ask briefly")

    async def log():
        return (await api.threads.get_state(thread))["values"]["log"]

    assert await until(log) == ["timed out"]
    assert len(await api.runs.list(thread)) == 2


async def test_a_second_attempt_applies_no_part_of_its_command_again(api, thread):
    await start(api, thread, "interrupt", "interrupt again", graph="unlucky")
    result = await api.runs.wait(thread, "unlucky", command={"resume": "a", "update": {"log": ["edit"]}})
    assert (asked(result), result["log"]) == (["interrupt again"], ["edit"])
    assert (await api.runs.wait(thread, "unlucky", command={"resume": "b"}))["log"][-2:] == ["a", "b"]


async def test_a_repeated_answer_does_not_approve_the_next_interrupt(api, thread):
    [first] = (await start(api, thread, "interrupt", "interrupt again"))["__interrupt__"]
    for _ in range(2):
        result = await api.runs.wait(thread, "script", command={"resume": {first["id"]: "yes"}})
        assert asked(result) == ["interrupt again"]


async def test_parallel_interrupts_are_answered_one_by_one(api, thread):
    ids = {one["value"]: one["id"] for one in (await start(api, thread, graph="signatures"))["__interrupt__"]}
    with pytest.raises(Exception, match="multiple pending interrupts"):
        await api.runs.wait(thread, "signatures", command=YES)
    assert asked(await api.runs.wait(thread, "signatures", command={"resume": {ids["buyer"]: "a"}})) == ["seller"]
    assert (await api.runs.wait(thread, "signatures", command={"resume": "b"}))["log"] == ["a", "b"]


async def test_an_answer_outlasts_a_cancellation(api, thread, shop):
    await start(api, thread, "interrupt", "gate")
    await cancel_at_gate(api, shop, thread, command=YES)
    assert (await api.runs.wait(thread, "script", input=None))["log"] == ["yes", None]


async def test_a_rollback_takes_back_an_answer_but_not_a_payment(api, thread, shop):
    await start(api, thread, "interrupt", "pay", "gate")
    run = await cancel_at_gate(api, shop, thread, "rollback", command={**YES, "update": {"log": ["edit"]}})
    assert await refusal(api.runs.get(thread, run)) == 404
    assert asked(await api.runs.wait(thread, "script", input=None)) == ["interrupt"]
    result = await api.runs.wait(thread, "script", command={"resume": "no"})
    assert result["log"] == ["no", *shop.notes("payments"), None]


async def test_a_queued_run_does_not_build_on_a_run_that_was_rolled_back(api, thread, shop):
    first = await api.runs.create(thread, "script", input={"actions": ["gate"], "log": ["first"]})
    second = await api.runs.create(thread, "script", input={"actions": [], "log": ["second"]})
    await shop.reaches_gate()
    await api.runs.cancel(thread, first["run_id"], action="rollback")
    assert (await api.runs.join(thread, second["run_id"]))["log"] == ["second"]
    assert [run["run_id"] for run in await api.runs.list(thread)] == [second["run_id"]]
