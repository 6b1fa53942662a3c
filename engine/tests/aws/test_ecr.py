"""Repositories with images."""

import json
from typing import Any

import pytest

from engine import UpdateFailed
from engine.tests.aws.cloud import Cloud, Resource

pytestmark = pytest.mark.long


def test_deleting_nonempty_repository_requires_force(cloud: Cloud) -> None:
    def program(**props: Any) -> Any:
        return lambda: Resource("aws:ecr/repository:Repository", "it", {"name": "functions", **props})

    cloud.up(program())
    media_type = "application/vnd.oci.image.manifest.v1+json"
    manifest = json.dumps({"schemaVersion": 2, "mediaType": media_type, "config": {}, "layers": []})
    image = {"imageManifest": manifest, "imageManifestMediaType": media_type, "imageTag": "x"}
    cloud.call("ecr", "put_image", repositoryName="functions", **image)

    with pytest.raises(UpdateFailed, match=r"the repository functions contains images.*forceDelete"):
        cloud.destroy()
    assert cloud.up(program(forceDelete=True)).changes["update"] == 1
    assert cloud.writes == []
    cloud.destroy()
    assert cloud.call("ecr", "describe_repositories")["repositories"] == []
