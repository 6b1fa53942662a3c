"""The kubelet's probes check the dependencies only when that can change the result."""

from unittest.mock import AsyncMock

import pytest
from starlette.requests import Request

from service.servers.health import Health


@pytest.mark.virtual_clock
@pytest.mark.parametrize(
    ("agent", "survives_outages", "checks"),
    [(b"kube-probe/1.34", True, 2), (b"kube-probe/1.34", False, 3), (b"kn-lambda", True, 3)],
)
async def test_only_a_ready_replica_reuses_a_check(agent, survives_outages, checks):
    check = AsyncMock(side_effect=[{"storage": state} for state in ("unavailable", "ok", "ok")])
    health = Health(check, survives_outages=survives_outages)
    request = Request({"type": "http", "headers": [(b"user-agent", agent)]})
    assert [(await health._ready(request)).status_code for _ in range(3)] == [503, 200, 200]
    assert check.await_count == checks
