"""ServiceImage: builds the control plane's image in the cluster, from the sources of this program."""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

import pulumi

from components.checks.cluster_checks import create_check_hook
from components.checks.cluster_location import locate_cluster
from components.constants.version import VERSION
from components.manifests import service_image as manifests
from components.manifests.inputs import derive
from components.manifests.metadata import Manifest
from components.manifests.service_image import ServiceImageArgs
from components.resources.kubernetes_objects import BaseComponent, annotation, kubernetes_object, metadata_of
from components.sources import service_sources
from kn_common.monitor_variables import ARCHITECTURE_ANNOTATION, DIGEST_ANNOTATION

if TYPE_CHECKING:
    from kn_common.kubernetes_client.rest import Client

__all__ = ["ServiceImage", "ServiceImageArgs"]


class ServiceImage(BaseComponent):
    """A Kaniko Job and its sources. Both are replaced when the sources change."""

    image: pulumi.Output[str]
    """The image with its digest, known after the build. A preview of a new build has only the tag."""
    architecture: pulumi.Output[str]
    """The image's CPU architecture. It is empty before the build, unless the arguments have it."""

    def __init__(self, name: str, args: ServiceImageArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("ServiceImage", name, opts)
        sources = service_sources.read_sources()
        source_hash = service_sources.hash_sources(sources, args.target, args.base_image, args.architecture)
        job_name = manifests.name_build(source_hash)
        tagged = pulumi.Output.concat(args.repository, f":{VERSION}-{source_hash[:16]}")
        config_maps = manifests.config_maps(args, job_name, service_sources.pack_sources(sources))
        hooks = pulumi.ResourceHookBinding(before_create=[self._create_upload_hook(name, config_maps)])
        options = pulumi.ResourceOptions(parent=self)
        parts = [
            kubernetes_object(
                f"{name}-source-{source_hash[:8]}-{number}", self._omit_content(config_map), options
            )
            for number, config_map in enumerate(config_maps)
        ]
        part_names = [config_map["metadata"]["name"] for config_map in config_maps]
        # A Job that builds a lost image again has the same name.
        options = pulumi.ResourceOptions(
            parent=self, depends_on=[*parts, *(self._awaited or ())], delete_before_replace=True, hooks=hooks
        )
        job = kubernetes_object(f"{name}-job", manifests.job(args, job_name, tagged, part_names), options)
        built_for = derive(lambda metadata: _read_result(metadata, ARCHITECTURE_ANNOTATION), metadata_of(job))
        self._finish(
            image=derive(_add_digest, tagged, metadata_of(job)), architecture=args.architecture or built_for
        )

    def _create_upload_hook(self, name: str, config_maps: Sequence[Manifest]) -> pulumi.ResourceHook:
        """Return the Job's hook that fills the ConfigMaps.

        The state has three copies of each input, and Pulumi writes all of it before and after each step.
        """
        is_preview = pulumi.runtime.is_dry_run()

        def upload(client: "Client", args: pulumi.ResourceHookArgs) -> str:
            if args.new_inputs and not is_preview:
                path = f"/api/v1/namespaces/{args.new_inputs['metadata']['namespace']}/configmaps"
                for config_map in config_maps:
                    content = {"binaryData": config_map["binaryData"]}
                    client.patch(f"{path}/{config_map['metadata']['name']}", content, "merge")
            return ""

        return create_check_hook(f"{name} uploads its sources", upload, self)

    def _omit_content(self, config_map: Manifest) -> Manifest:
        """Return an empty, mutable ConfigMap. One that is rendered to a file keeps its content."""
        folder = locate_cluster(self)["render_yaml_to_directory"]
        content = derive(lambda path: config_map["binaryData"] if path else None, folder)
        return {**config_map, "immutable": None, "binaryData": content}


def _read_result(metadata: Any, key: str) -> str:
    """There is none if the Job has not run, as in a preview or while the stack is destroyed."""
    return annotation({"metadata": metadata or {}}, key) or ""


def _add_digest(image: str, metadata: Any) -> str:
    digest = _read_result(metadata, DIGEST_ANNOTATION)
    return f"{image}@{digest}" if digest else image
