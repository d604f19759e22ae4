"""Goal: a call that is refused as overloaded waits while other calls succeed, and otherwise uses up its retries.

Method: an HTTP transport refuses one call eight times, and may first wait for another call of the same client.
"""

from concurrent.futures import ThreadPoolExecutor

import httpx2
import pytest

import agentstate


@pytest.mark.parametrize(("others_succeed", "max_retries", "attempts"), [(True, 2, 9), (False, 2, 3), (True, 0, 1)])
def test_a_refused_call_waits_while_others_succeed(others_succeed, max_retries, attempts):
    refused = []

    def respond(request):
        if "/slow/" in request.url.path:
            refused.append(request)
            if others_succeed:
                threads.submit(client.delete, "other", "a").result()
            if len(refused) <= 8:
                return httpx2.Response(503, json={"status": 503, "code": "overloaded"})
        return httpx2.Response(204, headers={"x-commit-seq": "1"})

    retry = agentstate.Retry(max_retries=max_retries, base_delay=0.001, max_delay=0.001)
    with ThreadPoolExecutor(2) as threads, httpx2.Client(transport=httpx2.MockTransport(respond)) as http:
        client = agentstate.Client("https://node", retry=retry, http=http)
        error = threads.submit(client.delete, "slow", "a").exception()
    assert len(refused) == attempts
    assert (error is None) == (attempts == 9)
