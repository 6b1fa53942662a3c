"""Quantities that an operator would rewrite."""

import pytest

from components.manifests.canonical_form import canonicalize


def define(api_version, cpu, size):
    workload = {"name": "1000m", "resources": [{"requests": {"cpu": cpu}, "limits": {"memory": size}}]}
    return {"apiVersion": api_version, "spec": {"persistence": {"storage": size}, "workloads": [workload]}}


@pytest.mark.parametrize(
    ("written", "expected"),
    [
        (("2000m", "1024Gi"), ("2", "1Ti")),
        (("0.5", "1.5Gi"), ("500m", "1536Mi")),
        (("1", "fast"), ("1", "fast")),
    ],
)
def test_converts_only_the_quantities_of_a_custom_resource(written, expected):
    assert canonicalize(define("rabbitmq.com/v1beta1", *written)) == define("rabbitmq.com/v1beta1", *expected)


@pytest.mark.parametrize("api_version", ["v1", "batch/v1", "apiextensions.k8s.io/v1"])
def test_keeps_the_inputs_of_built_in_kinds(api_version):
    assert canonicalize(define(api_version, "1000m", "1024Gi")) == define(api_version, "1000m", "1024Gi")
