import sys

import pytest

if sys.version_info < (3, 11):
    collect_ignore_glob = ["*"]
else:
    from served_project import Shop, connect, new_thread, serving


@pytest.fixture(autouse=True)
def shop(tmp_path, monkeypatch):
    monkeypatch.setenv("SHOP_FOLDER", str(tmp_path))
    return Shop(tmp_path)


@pytest.fixture
async def url(ns):
    async with serving("langgraph.json", ns) as url:
        yield url


@pytest.fixture
async def api(url):
    async with connect(url) as api:
        yield api


@pytest.fixture
async def thread(api):
    return await new_thread(api)
