"""Goal: a lease ends in the client no later than on the server, which counts the time of a suspended machine.

Method: advance only the clock that continues during a suspension.
"""

import sys
import time
import uuid

import pytest
from nodes import until

import agentstate

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="left out: only Linux has CLOCK_BOOTTIME")


@pytest.fixture
def suspend(monkeypatch):
    read, suspensions = time.clock_gettime, []
    monkeypatch.setattr(time, "clock_gettime", lambda id: read(id) + sum(suspensions) * (id == time.CLOCK_BOOTTIME))
    return suspensions.append


@pytest.fixture
def lease(url, suspend):
    with agentstate.Client(url) as client, client.namespace(uuid.uuid4().hex).lease("k", ttl_seconds=3_600) as held:
        yield held


def test_a_lease_is_lost_after_a_suspension_that_exceeds_its_ttl(lease, suspend):
    suspend(3_601)
    assert not lease.is_held
    with pytest.raises(agentstate.LeaseLostError):
        lease.raise_if_lost()
    assert lease.wait_lost(60)


def test_after_a_shorter_suspension_it_is_renewed_in_time(lease, suspend):
    expiry = lease.expires_at
    suspend(3_500)
    until("the renewal", lambda: lease.expires_at != expiry)
    assert lease.is_held
