"""Fixtures for a `prd` environment with `eventingDelivery: amqp` on three nodes.

It differs from a user's installation as tests/knative_install/conftest.py describes. The first node never
fails, because it has the API server, DNS, the gateway, the registry and MinIO. Every node can mount every
volume.
"""
# ruff: noqa: F401, F811 - pytest finds fixtures by their imported names

from collections.abc import Iterator

import pytest

from components import naming
from tests.infrastructure.layout import HOST_IP, REGISTRY, Layout
from tests.infrastructure.workers import Worker
from tests.knative.conftest import conda_prefix, prerequisites, pytest_itemcollected, server
from tests.knative_install.conftest import (
    SMALL_MACHINE,
    empty_cluster,
    mirror_keys,
    python_image,
    start_offline_cluster,
    wheels,
    workstation,
)
from tests.production import functions
from tests.production.environment import WORKERS, Environment
from tests.support import minio


@pytest.fixture(scope="session")
def layout(conda_prefix, wheels, workstation) -> Iterator[Layout]:
    with start_offline_cluster() as layout:
        for number in WORKERS:
            Worker(layout, number).boot()
        yield layout


@pytest.fixture(scope="session")
def stack_keys(
    layout, empty_cluster, mirror_keys, conda_prefix, tmp_path_factory
) -> Iterator[dict[str, str]]:
    buckets = (name("prd") for name in (naming.source_bucket, naming.context_bucket, naming.state_bucket))
    folder, program = tmp_path_factory.mktemp("minio"), str(conda_prefix / "bin" / "minio")
    with minio.running(folder, *buckets, host=HOST_IP, program=program) as storage_url:
        yield {
            **SMALL_MACHINE,
            **mirror_keys,
            "eventingDelivery": "amqp",
            "serviceRequestsMillicores": "300",  # its share of the CPU while a drain starts many pods
            "buildReuse": "service",
            "registryAddress": REGISTRY,
            "registryInsecure": "true",
            "storageEndpoint": storage_url,
            "storageExpiry": "true",
            "storageAccessKeyId": minio.USER,
            "storageSecretAccessKey": minio.SECRET,
        }


@pytest.fixture(scope="session")
def environment(layout, server, workstation, stack_keys) -> Environment:
    workstation.install(stack_keys, "--stack=prd")
    functions.deploy_all(workstation)
    return Environment(layout, server)
