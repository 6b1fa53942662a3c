"""Retries and backoff of AWS requests."""

import itertools
import time
from collections.abc import Callable

import pytest

from engine.aws.client import Aws, ServiceError, Session, client_config
from engine.aws.config import settings_of

pytestmark = pytest.mark.virtual_clock

BACKOFF_SECONDS = [0.1, 0.2, 0.4, 0.8, 1.6, 3.2]


class Attempts:
    """Calls a function, and records the pauses between the calls."""

    def __init__(self, function: Callable[[], object]) -> None:
        self._function = function
        self._times: list[float] = []

    def __call__(self) -> object:
        self._times.append(time.monotonic())
        return self._function()

    @property
    def pauses(self) -> list[float]:
        return [round(later - earlier, 3) for earlier, later in itertools.pairwise(self._times)]


def aws(seconds: float = 1200) -> Aws:
    return Aws(Session(settings_of({})), "eu-west-1", time.monotonic() + seconds)


def raise_not_found() -> None:
    raise ServiceError("iam", "attach_role_policy", "NoSuchEntity", "no such role", 404)


def test_retries_eventual_consistency_for_30_seconds() -> None:
    with pytest.raises(ServiceError):
        aws().retry(attempts := Attempts(raise_not_found), lambda error: error.code == "NoSuchEntity")

    assert attempts.pauses == [*BACKOFF_SECONDS, 5, 5, 5, 5]


def test_does_not_retry_permanent_error() -> None:
    with pytest.raises(ServiceError):
        aws().retry(attempts := Attempts(raise_not_found), lambda error: False)

    assert attempts.pauses == []


def test_wait_stops_at_deadline() -> None:
    attempts = Attempts(lambda: False)

    assert aws(seconds=4).wait(attempts, 60) is False
    assert attempts.pauses == BACKOFF_SECONDS[:5]


def test_wait_stops_when_condition_is_met() -> None:
    attempts = Attempts(lambda: len(attempts.pauses) == 3)

    assert aws().wait(attempts, 60) is True


def test_max_attempts_defaults_to_ten() -> None:
    chosen = {"maxRetries": 3, "retryMode": "adaptive"}
    plain, custom = (client_config(settings_of(config)) for config in ({}, chosen))

    assert plain.retries == {"mode": "standard", "total_max_attempts": 10}
    assert custom.retries == {"mode": "adaptive", "total_max_attempts": 3}
