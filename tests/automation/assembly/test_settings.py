"""Tests for assembling the automation from settings, and for error status codes."""

from automation import assembly, errors
from components.settings.storage import StorageSettings
from tests.automation.environments import settings
from tests.automation.tables import cases


async def test_assembles_automation_from_settings(tmp_path, nobody, monkeypatch):
    monkeypatch.setattr("botocore.retryhandler.delay_exponential", lambda **_: 0.0)
    monkeypatch.setattr("botocore.retries.standard.ExponentialBackoff.delay_amount", lambda *_: 0.0)
    storage = {"storage": StorageSettings(endpoint=nobody), "access_key_id": "k", "secret_access_key": "s"}
    automation = assembly.create(settings(backend_url=f"file://{tmp_path}", **storage))
    readiness = await automation.ready()
    await automation.close(1)
    assert (readiness.keys(), readiness["state"]) == ({"state", "storage"}, "ok")
    assert "storage" in readiness["storage"], "readiness says what is wrong with the dependency that is down"


@cases(
    (errors.FunctionNotReady, 409, 5),
    (errors.FunctionBroken, 409, None),
    (errors.PlanOutdated, 412, None),
)
def test_errors_have_status_and_retry_after(error, status, seconds):
    assert (error.status, error.retry_after) == (status, seconds)
