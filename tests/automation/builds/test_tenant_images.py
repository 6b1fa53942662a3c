"""A tenant's ID opens only that tenant's images."""

from dataclasses import replace

import pytest

from automation.functions import tenant_images
from components.manifests.kaniko import proxy_rules
from tests.automation.builds.test_isolation import BUILD, ISOLATION, settings
from tests.service.test_registry_proxy import Build, Registries

SERVICE_IMAGE = "registry.test/team/builder:1"


@pytest.mark.parametrize(
    ("tenant", "repository", "is_allowed"),
    [
        ("backend", "backend", False),
        ("team", "team/builder", False),
        ("team", "team/knative-lambdas-stg", False),
        ("knative-lambdas-stg", "knative-lambdas-stg", False),
        ("knative-lambda-base-stg", "knative-lambda-base-stg/python", False),
        ("knative-lambda-tenants-prd", "knative-lambda-tenants-prd/team/api", False),
        ("team", "team/api", False),
        ("team", "knative-lambda-tenants-prd/team/api", True),
        ("team", "knative-lambda-tenants-stg/team/api", False),
        ("tea", "knative-lambda-tenants-prd/team/api", False),
    ],
)
async def test_same_rule_for_base_images_and_deployments(tmp_path, tenant, repository, is_allowed):
    environment = settings(environment="prd", monitor_image=SERVICE_IMAGE)
    isolation = replace(ISOLATION, private_bases=tenant_images.list_private_bases(tenant, environment))
    rules = proxy_rules(replace(BUILD, isolation=isolation, monitor_image=SERVICE_IMAGE))
    (registries := Registries()).add(f"registry.test/{repository}", "1", b"private")

    status = await Build(registries, tmp_path / "images", rules).status(
        f"/v2/registry-0/{repository}/manifests/1"
    )
    problems = tenant_images.find_problems(f"registry.test/{repository}:1", tenant, environment)

    assert (status, not problems) == (200 if is_allowed else 403, is_allowed)
