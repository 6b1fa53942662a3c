"""ServiceImage: builds the control plane's image in the cluster, from the sources of this program."""

from typing import Any

import pulumi

from components import service_sources
from components.kubernetes_objects import BaseComponent, annotation, kubernetes_object, metadata_of
from components.manifests import service_image as manifests
from components.manifests.inputs import derive
from components.manifests.service_image import DIGEST_ANNOTATION, ServiceImageArgs
from components.version import VERSION

__all__ = ["ServiceImage", "ServiceImageArgs"]


class ServiceImage(BaseComponent):
    """A Kaniko Job and its sources. Both are replaced when the sources change."""

    image: pulumi.Output[str]
    """The image with its digest, known after the build. A preview of a new build has only the tag."""

    def __init__(self, name: str, args: ServiceImageArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("ServiceImage", name, opts)
        sources = service_sources.read_sources()
        source_hash = service_sources.hash_sources(sources, args.target, args.base_image, args.architecture)
        job_name = manifests.name_build(source_hash)
        tagged = pulumi.Output.concat(args.repository, f":{VERSION}-{source_hash[:16]}")
        config_maps = manifests.config_maps(args, job_name, service_sources.pack_sources(sources))
        # The hash is part of these resources' names, so a preview does not compare or print their content.
        # Another version of bzip2 can compress the same sources differently.
        options = pulumi.ResourceOptions(parent=self, ignore_changes=["binaryData"])
        parts = [
            kubernetes_object(f"{name}-source-{source_hash[:8]}-{number}", config_map, options)
            for number, config_map in enumerate(config_maps)
        ]
        part_names = [config_map["metadata"]["name"] for config_map in config_maps]
        # A Job that builds a lost image again has the same name.
        options = pulumi.ResourceOptions(
            parent=self, depends_on=[*parts, *(self._awaited or ())], delete_before_replace=True
        )
        job = kubernetes_object(f"{name}-job", manifests.job(args, job_name, tagged, part_names), options)
        self._finish(image=derive(_add_digest, tagged, metadata_of(job)))


def _add_digest(image: str, metadata: Any) -> str:
    """There is no digest if the Job has not run, as in a preview or while the stack is destroyed."""
    digest = annotation({"metadata": metadata or {}}, DIGEST_ANNOTATION)
    return f"{image}@{digest}" if digest else image
