"""Liveness and readiness."""

import pytest


@pytest.mark.parametrize("path", ["/ready", "/readyz"])
async def test_readiness_names_every_dependency(client, path):
    response = await client.get(path)

    assert response.status_code == 200
    body = response.json()
    assert body["ready"] is True
    assert body["dependencies"] == {"storage": "ok", "cluster": "ok", "state": "ok"}


async def test_readiness_fails_with_one_failing_dependency(client, automation):
    automation.dependencies["cluster"] = "connection refused"
    response = await client.get("/ready")

    assert response.status_code == 503
    assert response.json()["status"] == "not_ready"
    assert response.json()["dependencies"]["cluster"] == "connection refused"


async def test_a_draining_service_is_alive_but_unready_and_still_takes_events(
    client, app, automation, binary
):
    app.state.health.drain()

    ready = await client.get("/readyz")
    assert (ready.status_code, ready.json()["status"]) == (503, "draining")
    assert (await client.get("/healthz")).status_code == 200
    response = await client.post("/", **binary())
    assert response.status_code == 200
    assert response.headers["connection"] == "close"
