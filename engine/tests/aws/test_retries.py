"""Retries and backoff of AWS requests."""

from types import SimpleNamespace

import pytest

from engine.aws import retries
from engine.aws.client import Aws, ServiceError, Session, client_config
from engine.aws.config import settings_of

BACKOFF_SECONDS = [0.1, 0.2, 0.4, 0.8, 1.6, 3.2]


@pytest.fixture
def slept(monkeypatch: pytest.MonkeyPatch) -> list[float]:
    """Records sleeps. The fake clock advances only by sleeping."""
    pauses: list[float] = []
    monkeypatch.setattr(retries, "time", SimpleNamespace(monotonic=lambda: sum(pauses), sleep=pauses.append))
    return pauses


def aws(deadline: float = 1200) -> Aws:
    return Aws(Session(settings_of({})), "eu-west-1", deadline)


def raise_not_found() -> None:
    raise ServiceError("iam", "attach_role_policy", "NoSuchEntity", "no such role", 404)


def test_retries_eventual_consistency_for_30_seconds(slept) -> None:
    with pytest.raises(ServiceError):
        aws().retry(raise_not_found, lambda error: error.code == "NoSuchEntity")

    assert slept == pytest.approx([*BACKOFF_SECONDS, 5, 5, 5, 5])


def test_does_not_retry_permanent_error(slept) -> None:
    with pytest.raises(ServiceError):
        aws().retry(raise_not_found, lambda error: False)

    assert slept == []


def test_wait_stops_at_deadline(slept) -> None:
    assert aws(deadline=4).wait(lambda: False, 60) is False
    assert slept == pytest.approx(BACKOFF_SECONDS[:5])


def test_wait_stops_when_condition_is_met(slept) -> None:
    assert aws().wait(lambda: len(slept) == 3, 60) is True


def test_max_attempts_defaults_to_ten() -> None:
    chosen = {"maxRetries": 3, "retryMode": "adaptive"}
    plain, custom = (client_config(settings_of(config)) for config in ({}, chosen))

    assert plain.retries == {"mode": "standard", "total_max_attempts": 10}
    assert custom.retries == {"mode": "adaptive", "total_max_attempts": 3}
