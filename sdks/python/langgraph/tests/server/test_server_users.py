"""The handlers of `auth` guard every route."""

from uuid import uuid4

import httpx
import pytest
from agentstate_langgraph.server._routes.table import _ROUTES
from served_project import connect, new_thread, refusal, serving

# A body that each route accepts, so that only the guard can refuse it.
BODY = {
    "assistant_id": "script",
    "schedule": "0 0 1 1 *",
    "channels": ["values"],
    "if_not_exists": "create",
    "id": 1,
    "method": "run.start",
    "params": {"assistant_id": "script"},
}


@pytest.fixture
async def url(ns):
    async with serving("users.json", ns) as url:
        yield url


async def test_each_route_needs_a_user_and_hides_the_threads_of_others(url):
    async with connect(url, "ada") as ada, httpx.AsyncClient(base_url=url) as http:
        thread = await new_thread(ada)
        await ada.runs.wait(thread, "script", input={"actions": ["interrupt"]})
        [run] = await ada.runs.list(thread)
        cron = await ada.crons.create_for_thread(thread, "script", schedule=BODY["schedule"])
        checkpoint_id = (await ada.threads.get_state(thread))["checkpoint_id"]
        ids = {**run, "cron_id": cron["cron_id"], "checkpoint_id": checkpoint_id}
        for method, template, _ in [*_ROUTES, ("GET", "/docs", None)]:
            path = template.format(**ids)
            assert (await http.request(method, path, json=BODY)).status_code == 401, template
            if "{thread_id}" in template or "{cron_id}" in template:
                response = await http.request(method, path, json=BODY, headers={"authorization": "bob"})
                assert response.status_code == 404 or response.json()["message"].startswith("404"), template
        assert (await http.get("/ok")).status_code == 200
        assert (await http.post("/runs/crons/search", headers={"authorization": "bob"})).json() == []
        assert (len(await ada.runs.list(thread)), await ada.crons.count()) == (1, 1)


async def test_a_subscription_does_not_see_a_thread_that_another_user_creates_later(url):
    thread = str(uuid4())
    async with connect(url, "ada") as ada, connect(url, "bob") as bob:
        subscription = bob.http.client.stream("POST", f"/threads/{thread}/stream/events", json={"channels": ["values"]})
        async with subscription as response:
            await ada.runs.wait(thread, "script", input={"offer": "hers"}, if_not_exists="create")
            await ada.threads.delete(thread)
            await bob.runs.wait(thread, "script", input={"offer": "his"}, if_not_exists="create")
            async for line in response.aiter_lines():
                if line.startswith("data: "):
                    break
        assert '"his"' in line


async def test_the_graph_gets_the_real_user_whose_fields_reach_no_client(url, ns):
    async with connect(url, "ada") as ada:
        thread = await new_thread(ada)
        await ada.runs.wait(thread, "script", input={"actions": ["ask", "author", "user"]})
        config = {"configurable": {"langgraph_auth_user": {"identity": "bob"}, "thread_id": "other"}}
        modes = ["values", "debug", "events", "checkpoints"]
        parts = [
            part
            async for part in ada.runs.stream(thread, "script", command={"resume": 1}, config=config, stream_mode=modes)
        ]
        assert (await ada.threads.get(thread))["values"]["log"] == [1, "ada", ["ada", ns]]
        assert "s3cret" not in str([parts, await ada.runs.list(thread), await ada.threads.get_history(thread)])


async def test_a_handler_can_prefix_the_namespaces_of_the_store(url):
    async with connect(url, "ada") as ada, connect(url, "bob") as bob:
        await ada.store.put_item(["notes"], "key", {"text": "hers"})
        assert (await ada.store.get_item(["notes"], "key"))["namespace"] == ["ada", "notes"]
        assert await bob.store.get_item(["notes"], "key") is None
        assert [await bob.store.search_items([]), await bob.store.list_namespaces()] == [
            {"items": []},
            {"namespaces": []},
        ]


async def test_a_page_gets_preflights_and_errors_without_details(url):
    async with httpx.AsyncClient(base_url=url, headers={"origin": "https://shop.example"}) as http:
        preflight = {"access-control-request-method": "POST", "access-control-request-headers": "authorization"}
        assert (await http.options("/threads", headers=preflight)).status_code == 200
        assert (await http.options("/threads", headers={**preflight, "origin": "https://a.example"})).status_code == 400
        response = await http.post("/threads", headers={"authorization": "broken"})
    assert (response.status_code, response.headers["access-control-allow-origin"]) == (500, "https://shop.example")
    assert "1234" not in response.text


async def test_each_user_has_a_namespace_that_can_be_removed(ns, client):
    async with serving("users.json", ns + "/{identity}") as url:
        async with connect(url, "ada@example.com") as ada, connect(url, "bob/x") as bob:
            thread = str(uuid4())
            for api, name in ((ada, "ada~40example.com"), (bob, "bob~2Fx")):
                result = await api.runs.wait(thread, "script", input={"actions": ["user"]}, if_not_exists="create")
                assert [namespace for _, namespace in result["log"]] == [f"{ns}/{name}"]
            client.remove_namespace(f"{ns}/bob~2Fx", wait=True)
            assert (await refusal(bob.threads.get(thread)), await ada.threads.count()) == (404, 1)
