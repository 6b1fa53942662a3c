"""The automation's settings, the whole that is put together from them, and what its errors tell senders."""

import re
from dataclasses import fields
from pathlib import Path

from automation import assembly, errors
from automation import settings as module
from components.settings.delivery import DeliverySettings
from components.settings.storage import StorageSettings
from tests.automation.environments import settings
from tests.automation.tables import cases

DEFAULTS = {
    "namespace": "knative-lambda-dev",
    "broker_name": "knative-lambda-broker-dev",
    "source_bucket": "knative-lambda-dev-fusion-modules-tmp",
    "context_bucket": "knative-lambda-dev-context-tmp",
    "image_repository": "registry.test/knative-lambdas",
    "engine": "embedded",
    "repository": "knative-lambdas",
    "cache_repository": "kaniko-cache",
    "pull_secret": "",
    "push_secret": "",
    "function_timeout_seconds": 60,
    "function_log_level": "info",
    "workers": 8,
    "queue_limit": 100,
}


def test_defaults_are_those_of_the_contract_and_names_follow_from_the_environment():
    made, ingress = settings(), "http://knative-lambda-broker-dev-broker-ingress.knative-lambda-dev"
    assert {name: getattr(made, name) for name in DEFAULTS} == DEFAULTS
    assert (made.build.deadline_seconds, made.storage.region) == (1800, "us-west-2")
    assert made.delivery.broker_uri == f"{ingress}.svc.cluster.local"


def test_given_names_stay_and_secrets_are_not_shown():
    given = {"namespace": "ns", "broker_name": "b", "source_bucket": "src", "context_bucket": "tmp"}
    given["delivery"] = DeliverySettings(broker_uri="http://b.test", sink_uri="http://s.test")
    made = settings(**given, passphrase="open-sesame", access_key_id="id", secret_access_key="open-sesame")
    assert ({name: getattr(made, name) for name in given}, "open-sesame" in repr(made)) == (given, False)


def test_settings_are_all_described():
    described = re.findall(r'^    (\w+): .*\n    """', Path(module.__file__).read_text(), re.MULTILINE)
    assert {field.name for field in fields(module.AutomationSettings)} <= set(described)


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
    (errors.InvalidEvent, 400, None),
    (errors.FunctionNotReady, 409, 5),
    (errors.FunctionBroken, 409, None),
    (errors.StackBusy, 409, 5),
    (errors.PlanOutdated, 412, None),
    (errors.ReplicaOutdated, 503, 5),
    (errors.Saturated, 429, 5),
    (errors.DependencyUnavailable, 503, 5),
    (errors.DeployFailed, 500, 5),
)
def test_senders_are_told_when_to_try_again(error, status, seconds):
    assert (error.status, error.retry_after) == (status, seconds)
