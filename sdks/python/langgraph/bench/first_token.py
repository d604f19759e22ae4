"""Measures the time to the first token of concurrent chats, on servers of LangGraph's API.

Serve `bench/first_token.json` with each server, then run: python bench/first_token.py URL [URL...]
The servers take turns, so that a change of the machine's speed affects all of them.
"""

import asyncio
import statistics
import sys
import time
from collections.abc import AsyncIterator
from typing import Any

from langchain_core.language_models import BaseChatModel
from langchain_core.messages import AIMessageChunk
from langchain_core.outputs import ChatGenerationChunk, ChatResult
from langgraph.graph import START, MessagesState, StateGraph
from langgraph_sdk import get_client
from langgraph_sdk.client import LangGraphClient

CHATS = 20
ROUNDS = 3
TURNS = 3
TOKENS = 50
SECONDS_PER_TOKEN = 0.02


class Model(BaseChatModel):
    _llm_type = "scripted"

    def _generate(self, *_: Any, **__: Any) -> ChatResult:
        raise NotImplementedError("it only streams")

    async def _astream(self, *_: Any, **__: Any) -> AsyncIterator[ChatGenerationChunk]:
        for number in range(TOKENS):
            yield ChatGenerationChunk(message=AIMessageChunk(content=f"word{number} "))
            await asyncio.sleep(SECONDS_PER_TOKEN)


async def answer(state: MessagesState) -> dict[str, Any]:
    return {"messages": [await Model().ainvoke(state["messages"])]}


graph = StateGraph(MessagesState).add_node(answer).add_edge(START, "answer").compile()


async def chat(client: LangGraphClient) -> list[tuple[float, float]]:
    """Returns the seconds until the first token and until the end of each turn."""
    thread = (await client.threads.create())["thread_id"]
    times = []
    for _ in range(TURNS):
        start, tokens = time.perf_counter(), []
        input = {"messages": [{"role": "user", "content": "hello"}]}
        async for part in client.runs.stream(thread, "chat", input=input, stream_mode=["messages-tuple", "values"]):
            if part.event == "messages" and part.data[0]["content"]:
                tokens.append(time.perf_counter() - start)
        assert len(tokens) == TOKENS, f"a turn has {len(tokens)} tokens"
        times.append((tokens[0], time.perf_counter() - start))
    return times


async def main(urls: list[str]) -> None:
    times: dict[str, list[tuple[float, float]]] = {url: [] for url in urls}
    for round in range(1 + ROUNDS):
        for url in urls:
            async with get_client(url=url, api_key=None) as client:
                chats = await asyncio.gather(*(chat(client) for _ in range(CHATS)))
            # The first round warms the server up.
            times[url] += [turn for turns in chats for turn in turns] if round else []
    for url, turns in times.items():
        first, whole = (statistics.quantiles([1_000 * turn[at] for turn in turns], n=20) for at in (0, 1))
        print(f"{url}: first token p50 {first[9]:.0f} ms, p95 {first[18]:.0f} ms; whole turn p50 {whole[9]:.0f} ms")


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1:]))
