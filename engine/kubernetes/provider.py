"""The Kubernetes provider: Pulumi's resource calls on one cluster.

Interchangeable with pulumi-kubernetes 4: it uses the same state and finds the same changes. This module
combines the others of the package. They explain the deliberate differences: no API calls for previews and
unchanged resources, uid preconditions, and no fixed pauses.
"""

import logging
import time
from collections.abc import Callable
from typing import Any

from engine.deployment.construct import Constructed, Register
from engine.deployment.resource_options import Goal
from engine.kubernetes.objects import creation_id, recorded_state
from engine.kubernetes.objects.addressing import Addressing, Identity
from engine.kubernetes.objects.annotations import FOREGROUND, annotations_of, is_true, propagation_policy
from engine.kubernetes.objects.check import check_inputs
from engine.kubernetes.objects.cluster import Cluster, Target, recorded_id
from engine.kubernetes.objects.diff import compare
from engine.kubernetes.objects.error_messages import error_message, is_missing, provider_error
from engine.kubernetes.objects.kinds import type_of
from engine.kubernetes.objects.provider_config import Settings, check_settings, diff_settings, settings_of
from engine.kubernetes.objects.timeouts import timeout_seconds
from engine.kubernetes.objects.unsupported import unsupported_type_reason
from engine.kubernetes.operations import create, patches, previews
from engine.kubernetes.operations.delete import SKIP_AWAIT_KINDS, delete
from engine.kubernetes.operations.reading import Reader
from engine.kubernetes.readiness.waiting import NotReady, is_complete, problems, wait_until_ready
from engine.kubernetes.yaml import components, functions
from engine.kubernetes.yaml.render import Renderer
from engine.provider import (
    CREATION_ID,
    CheckFailure,
    CheckResult,
    CreateResult,
    DiffResult,
    OutcomeUnknown,
    PartialFailure,
    Properties,
    ProviderError,
    ReadResult,
    ResourceGone,
    without_creation_id,
)
from engine.values.model import contains_secret, contains_unknown, unwrap
from kn_common.kubernetes_client.kubeconfig import ConfigError, Source
from kn_common.kubernetes_client.rest import ApiError, NotFound, Unreachable

Json = dict[str, Any]
ClusterFor = Callable[[Source], Cluster]

REPLACE_UNREADY = "replaceUnready"
HELM_HOOK = "helm.sh/hook"

logger = logging.getLogger(__name__)


class KubernetesProvider:
    """One configured provider instance. Instances share clusters, which `cluster_for` returns.

    With `server_previews` a preview sends dry runs to the API server, and thus finds what the server rejects.
    Otherwise it is computed from the state. `propagation` is the default propagation policy of deletes.
    """

    def __init__(
        self, cluster_for: ClusterFor, *, server_previews: bool = False, propagation: str = FOREGROUND
    ) -> None:
        self._propagation = propagation
        self._cluster_for = cluster_for
        self._server_previews = server_previews
        self._settings = Settings(source=Source())
        self._addressing = Addressing(None)
        self._reader = Reader()
        self._renderer: Renderer | None = None
        self._unreachable = False

    def check_config(self, urn: str, olds: Properties, news: Properties) -> CheckResult:
        """Reject malformed and unsupported configuration."""
        return CheckResult(inputs=news, failures=check_settings(urn, news))

    def diff_config(self, urn: str, olds: Properties, news: Properties) -> DiffResult:
        """Return a replacement of all resources if the cluster changed."""
        return diff_settings(olds, news)

    def configure(self, inputs: Properties) -> None:
        """Set the configuration.

        If the cluster cannot be reached, later calls decide whether this is an error.
        """
        self._settings = settings_of(inputs)
        cluster, problem = None, None
        try:
            cluster = self._cluster_for(self._settings.source)
        except (ConfigError, OSError) as error:
            problem = ProviderError(str(error))
        self._addressing = Addressing(cluster, namespace=self._settings.namespace, problem=problem)
        if self._settings.render_folder:
            self._renderer = Renderer(self._settings.render_folder)
        elif self._settings.delete_unreachable or self._settings.skip_update_unreachable:
            self._unreachable = not self._addressing.is_reachable()

    def check(self, *, urn: str, olds: Properties, news: Properties, random_seed: bytes) -> CheckResult:
        """Add name, namespace and defaults. Reads the cluster only for the scope of custom kinds."""
        if olds and self._unreachable and self._settings.skip_update_unreachable:
            return CheckResult(inputs=olds)
        token = type_of(urn)
        identity = Identity.of(token, news)
        if reason := unsupported_type_reason(token, news) or self._unknown_kind_reason(identity):
            return CheckResult(inputs=news, failures=(CheckFailure("", reason),))
        self._warn_about_helm_hooks(urn, news)
        result = check_inputs(
            urn=urn,
            identity=identity,
            olds=olds,
            news=news,
            seed=random_seed,
            namespaced=self._addressing.is_namespaced(identity),
            default_namespace=self._addressing.default_namespace(),
        )
        if identity.kind == "CustomResourceDefinition":
            self._addressing.declare(result.inputs)
        return result

    def diff(
        self,
        *,
        urn: str,
        id: str,
        old_inputs: Properties,
        old_outputs: Properties,
        news: Properties,
        ignore_changes: tuple[str, ...] = (),
    ) -> DiffResult:
        """Compare with the recorded object.

        Reads the cluster only for Jobs with `pulumi.com/replaceUnready`.
        """
        if self._renderer and self._settings.always_render:
            return DiffResult(changes=True)
        document = unwrap(news)
        identity = Identity.of(type_of(urn), document)
        live = recorded_state.recorded_live(old_outputs)
        return compare(
            old_inputs=recorded_state.recorded_inputs(old_outputs),
            live=live,
            news=document,
            namespaced=self._addressing.is_namespaced(identity),
            mutable_data=self._is_data_mutable(identity.kind, live, document),
            ignored=ignore_changes,
            force_replace=identity.kind == "Job"
            and is_true(document, REPLACE_UNREADY)
            and not self._renderer
            and self._is_unready(identity, id),
            patch=identity.patch,
        )

    def create(
        self, *, urn: str, inputs: Properties, timeout: float | None = None, preview: bool = False
    ) -> CreateResult:
        """Create the object and wait until it is ready. For previews see `previews`."""
        identity = Identity.of(type_of(urn), inputs)
        if preview:
            return CreateResult(id="", outputs=self._preview_create(identity, inputs))
        document, inputs = _split_creation_id(inputs)
        if self._renderer:
            return CreateResult(id=recorded_id(document), outputs=self._render(document, inputs, {}))
        deadline = time.monotonic() + timeout_seconds(document, timeout)
        target = self._addressing.target(identity, document, deadline)
        manager = create.manager_of(urn, identity, document, None)
        try:
            live = create.create(target, document, identity, self._settings, manager, deadline)
        except (ApiError, Unreachable) as error:
            if isinstance(error, Unreachable) or (error.code >= 500 and not error.is_admission_unavailable):
                raise OutcomeUnknown(error_message(error, "create", target)) from error
            raise provider_error(error, "create", target) from error
        finally:
            self._reader.invalidate(target)
        outputs = self._await_outputs(target, live, inputs, manager, document["apiVersion"], deadline)
        return CreateResult(id=target.id, outputs=outputs)

    def can_mark(self, *, urn: str, inputs: Properties) -> bool:
        """Return whether a create makes an object in the cluster. Patches and rendered files do not."""
        return not (self._renderer or Identity.of(type_of(urn), inputs).patch)

    def find_created(self, *, urn: str, inputs: Properties) -> CreateResult | None:
        """Return the object that has the creation id of these inputs. Patches create no objects."""
        document, inputs = _split_creation_id(inputs)
        identity = Identity.of(type_of(urn), document)
        if identity.patch or self._renderer:
            return None
        target = self._addressing.existing(identity, recorded_id(document))
        try:
            live = target and create.find_created(target, document)
        except (ApiError, Unreachable) as error:
            raise provider_error(error, "read", recorded_id(document)) from error
        if not target or not live:
            return None
        manager, initial = recorded_state.new_manager(), document["apiVersion"]
        outputs = recorded_state.outputs_of(live, inputs, manager=manager, initial_api_version=initial)
        return CreateResult(id=target.id, outputs=outputs)

    def update(
        self,
        *,
        urn: str,
        id: str,
        old_inputs: Properties,
        old_outputs: Properties,
        news: Properties,
        timeout: float | None = None,
        ignore_changes: tuple[str, ...] = (),
        preview: bool = False,
    ) -> Properties:
        """Apply the new inputs and wait until the object is ready. For previews see `previews`.

        With unchanged inputs (a retry after initErrors) the server writes nothing, and the wait starts again.
        """
        identity = Identity.of(type_of(urn), news)
        if preview:
            return self._preview_update(identity, old_outputs, news)
        document = recorded_state.document_of(news)
        if self._renderer:
            return self._render(document, news, old_outputs)
        deadline = time.monotonic() + timeout_seconds(document, timeout)
        target = self._addressing.target(identity, document, deadline)
        live = recorded_state.recorded_live(old_outputs)
        previous = old_outputs.get(recorded_state.FIELD_MANAGER)
        initial = str(old_outputs.get(recorded_state.INITIAL_API_VERSION) or document["apiVersion"])
        managers = create.manager_of(urn, identity, document, previous), previous
        try:
            updated = create.update(
                target, document, live, identity, self._settings, managers, ignore_changes
            )
        except Unreachable as error:
            # The update may have taken effect. It stays recorded as pending, so the object is read before the
            # next update.
            raise OutcomeUnknown(error_message(error, "update", target)) from error
        except ApiError as error:
            if is_missing(error):
                raise ResourceGone(error_message(error, "update", target)) from error
            # As in Pulumi's provider, a rejected update is recorded as a partial failure: old object, new
            # `__inputs`.
            outputs = recorded_state.outputs_of(
                live, news, manager=previous or managers[0], initial_api_version=initial
            )
            reasons = (error_message(error, "update", target),)
            raise PartialFailure(id=id, outputs=outputs, reasons=reasons) from error
        finally:
            self._reader.invalidate(target)
        return self._await_outputs(target, updated, news, managers[0], initial, deadline)

    def delete(
        self,
        *,
        urn: str,
        id: str,
        old_inputs: Properties,
        old_outputs: Properties,
        timeout: float | None = None,
    ) -> None:
        """Delete the recorded object, but not another one with its name, and wait until it is gone."""
        live = recorded_state.recorded_live(old_outputs)
        if self._renderer:
            self._renderer.remove(live)
            return
        if self._unreachable and self._settings.delete_unreachable:
            return
        identity = Identity.of(type_of(urn), live)
        target = self._addressing.existing(identity, id)
        if target is None:
            return
        inputs = unwrap(old_inputs)
        uid = (live.get("metadata") or {}).get("uid")
        try:
            if identity.patch:
                recorded = old_outputs.get(recorded_state.FIELD_MANAGER)
                patches.release(target, uid, create.manager_of(urn, identity, inputs, recorded))
                return
            delete(
                target,
                uid=uid,
                policy=propagation_policy(inputs, self._propagation),
                wait=not (is_true(inputs, "skipAwait") and identity.kind in SKIP_AWAIT_KINDS),
                timeout=timeout_seconds(inputs, timeout),
            )
        except (ApiError, Unreachable) as error:
            raise provider_error(error, "delete", target) from error
        finally:
            self._reader.invalidate(target)

    def read(
        self,
        *,
        urn: str,
        id: str,
        inputs: Properties,
        outputs: Properties,
        timeout: float | None = None,
    ) -> ReadResult:
        """Read the object. A refresh passes the recorded outputs, and an import passes none.

        `timeout` has no effect, as in Pulumi's provider. Each request is limited by
        kubeClientSettings.timeout.
        """
        if self._unreachable and self._settings.delete_unreachable:
            return ReadResult(id=None)
        if self._renderer or (self._unreachable and self._settings.skip_update_unreachable):
            return ReadResult(id=id, inputs=inputs, outputs=outputs)
        target = self._addressing.existing(
            Identity.of(type_of(urn), recorded_state.recorded_live(outputs)), id
        )
        if target is None:
            return ReadResult(id=None)
        try:
            live = self._reader.get(target)
            reasons = problems(target, live) if outputs.get(recorded_state.INPUTS) else ()
        except NotFound:
            return ReadResult(id=None)
        except (ApiError, Unreachable) as error:
            raise provider_error(error, "read", target) from error
        new_inputs, result = recorded_state.read(live, inputs, outputs, builtin=target.kind.builtin)
        return ReadResult(id=target.id, inputs=new_inputs, outputs=result, reasons=reasons)

    def is_leaving(self, outputs: Properties) -> bool:
        """Return whether an object is being deleted, alone or with its namespace."""
        if self._renderer or self._unreachable:  # it was not read from the cluster
            return False
        metadata = recorded_state.recorded_live(outputs).get("metadata") or {}
        return "deletionTimestamp" in metadata or self._addressing.is_namespace_terminating(
            metadata.get("namespace")
        )

    def invoke(self, token: str, args: Properties) -> Properties:
        """Call a function that reads YAML or a Kustomize folder."""
        return functions.call(token, args, self._addressing)

    def cancel(self) -> None:
        """Stop all waits. Written objects stay and are recorded as not ready."""
        self._addressing.canceled.set()

    def construct(self, component: Goal, register: Register, *, preview: bool) -> Constructed:
        """Construct a component of `kubernetes.yaml.v2` or `kubernetes.kustomize.v2`."""
        return components.construct(component, register, self._addressing)

    def _preview_create(self, identity: Identity, inputs: Properties) -> Properties:
        if not self._can_dry_run(identity, inputs):
            return inputs
        document = recorded_state.document_of(inputs)
        target = self._addressing.target(identity, document, time.monotonic())
        return previews.create(target, document, inputs)

    def _preview_update(self, identity: Identity, old_outputs: Properties, news: Properties) -> Properties:
        if not self._can_dry_run(identity, news):
            recorded = recorded_state.recorded_inputs(old_outputs)
            return recorded_state.preview_outputs(recorded_state.recorded_live(old_outputs), recorded, news)
        document = recorded_state.document_of(news)
        target = self._addressing.target(identity, document, time.monotonic())
        return previews.update(target, document, news, old_outputs, force=self._settings.patch_force)

    def _can_dry_run(self, identity: Identity, inputs: Properties) -> bool:
        """Return whether a dry run can preview these inputs."""
        possible = self._server_previews and not (identity.patch or self._renderer or self._unreachable)
        return (
            possible
            and not contains_unknown(inputs)
            and self._addressing.find_kind(identity.api_version, identity.kind) is not None
        )

    def _render(self, document: Json, inputs: Properties, recorded: Properties) -> Properties:
        """Write the object's file and return the declared object as outputs."""
        assert self._renderer
        if contains_secret(inputs):
            logger.warning("%s contains a secret in plain text", self._renderer.path(document))
        self._renderer.write(document)
        manager = recorded.get(recorded_state.FIELD_MANAGER) or recorded_state.new_manager()
        initial = recorded.get(recorded_state.INITIAL_API_VERSION) or document["apiVersion"]
        return recorded_state.outputs_of(document, inputs, manager=manager, initial_api_version=initial)

    def _await_outputs(
        self,
        target: Target,
        live: Json,
        inputs: Properties,
        manager: str,
        initial_api_version: str,
        deadline: float,
    ) -> Properties:
        """Wait until the object is ready, and return the outputs.

        Raises PartialFailure with the current object if it does not become ready.
        """
        reasons: tuple[str, ...] = ()
        try:
            live = wait_until_ready(target, live, max(0.0, deadline - time.monotonic()))
        except NotReady as error:
            live, reasons = error.live, error.reasons
        outputs = recorded_state.outputs_of(
            live, inputs, manager=manager, initial_api_version=initial_api_version
        )
        if reasons:
            raise PartialFailure(id=target.id, outputs=outputs, reasons=reasons)
        return outputs

    def _is_data_mutable(self, kind: str, live: Json, document: Json) -> bool:
        switches = {"ConfigMap": self._settings.config_map_mutable, "Secret": self._settings.secret_mutable}
        return switches.get(kind, False) and not (
            live.get("immutable") is True or document.get("immutable") is True
        )

    def _is_unready(self, identity: Identity, id: str) -> bool:
        """Return whether the live Job is incomplete.

        A missing one counts as incomplete and is created again.
        """
        target = self._addressing.existing(identity, id)
        try:
            return target is None or not is_complete(target.get())
        except NotFound:
            return True
        except (ApiError, Unreachable) as error:
            raise provider_error(error, "read", id) from error

    def _unknown_kind_reason(self, identity: Identity) -> str | None:
        """Return the reason to reject an unknown kind, if the configuration requires this."""
        if not self._settings.reject_unknown or self._addressing.find_kind(
            identity.api_version, identity.kind
        ):
            return None
        return (
            f"the cluster does not serve the kind {identity.kind} of {identity.api_version}, and the "
            "provider's configuration sets rejectUnknownResources"
        )

    def _warn_about_helm_hooks(self, urn: str, news: Properties) -> None:
        hooks = [key for key in annotations_of(news) if key.startswith(HELM_HOOK)]
        if hooks and self._settings.helm_hook_warnings:
            logger.warning("%s: Helm hooks are not run (%s)", urn, ", ".join(hooks))


def _split_creation_id(inputs: Properties) -> tuple[Json, Properties]:
    """Return the document to create, with the creation ID, and the inputs to record, without it."""
    recorded = without_creation_id(inputs)
    return creation_id.add(recorded_state.document_of(recorded), inputs.get(CREATION_ID)), recorded
