"""The automation that is put together from its settings, and what its errors tell senders."""

from automation import assembly, errors
from components.settings.storage import StorageSettings
from tests.automation.environments import settings
from tests.automation.tables import cases


async def test_the_automation_is_assembled_from_settings_alone(tmp_path, nobody, monkeypatch):
    monkeypatch.setattr("botocore.retryhandler.delay_exponential", lambda **_: 0.0)
    monkeypatch.setattr("botocore.retries.standard.ExponentialBackoff.delay_amount", lambda *_: 0.0)
    storage = {"storage": StorageSettings(endpoint=nobody), "access_key_id": "k", "secret_access_key": "s"}
    made = assembly.create(settings(backend_url=f"file://{tmp_path}", **storage))
    told = await made.ready()
    await made.close(1)
    assert (told.keys(), told["state"]) == ({"state", "storage"}, "ok")
    assert "storage" in told["storage"], "readiness says what is wrong with the dependency that is down"


@cases(
    (errors.FunctionNotReady, 409, 5),
    (errors.FunctionBroken, 409, None),
    (errors.PlanOutdated, 412, None),
    (errors.ReplicaOutdated, 503, 5),
)
def test_senders_are_told_when_to_try_again(error, status, seconds):
    assert (error.status, error.retry_after) == (status, seconds)
