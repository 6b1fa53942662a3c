"""The annotations by which programs configure single resources."""

import pytest

from engine.kubernetes.objects.annotations import is_true, propagation_policy
from engine.provider import ProviderError


def annotated(kind="Deployment", **annotations):
    prefixed = {f"pulumi.com/{name}": value for name, value in annotations.items()}
    return {"kind": kind, "metadata": {"annotations": prefixed}}


def test_propagation_policy_defaults_and_override():
    assert propagation_policy(annotated()) == "Foreground"
    assert propagation_policy(annotated("ConfigMap")) == "Background"
    assert propagation_policy(annotated(deletionPropagationPolicy="orphan")) == "Orphan"


def test_rejects_unknown_propagation_policy():
    with pytest.raises(ProviderError, match="must be one of orphan, background, foreground"):
        propagation_policy(annotated(deletionPropagationPolicy="soon"))


def test_true_is_case_insensitive():
    assert is_true(annotated(skipAwait="True"), "skipAwait")
    assert not is_true(annotated(skipAwait="yes"), "skipAwait")
