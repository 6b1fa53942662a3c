"""Resource timeouts."""

import pytest

from engine.kubernetes.objects.timeouts import timeout_seconds
from engine.provider import ProviderError


def annotated(text):
    return {"metadata": {"annotations": {"pulumi.com/timeoutSeconds": text}}}


def test_resource_option_overrides_annotation():
    assert timeout_seconds(annotated("90"), 5.0) == 5
    assert timeout_seconds(annotated("90"), None) == 90
    assert timeout_seconds({}, None) == 600


def test_rejects_non_numeric_timeout():
    with pytest.raises(ProviderError, match="timeoutSeconds is '1m'"):
        timeout_seconds(annotated("1m"), None)
