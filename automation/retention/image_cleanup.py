"""Deletes the images of builds from ECR or the in-cluster registry once nothing uses them.

Only the platform's own builds are candidates. A tag's name does not prove who pushed it, so each build's tag
and digest are recorded in the bucket. The digest also finds an image whose tag a later build has taken.
Images from before these records are candidates only if their tag has the hash of a deleted tenant.

An image is in use if its tag or digest appears anywhere in a function's record, a pending event or a
workload. Searching their text covers every field, including those of later releases. The sources cannot be
read at one instant, so an image must be unused in every pass for the whole grace period. A pass that cannot
read one of them deletes nothing, for any tenant: a recorded digest has no tenant, and an operator can deploy
one tenant's image for another.

In the cluster, deletion removes only the manifest. `components.manifests.registry_garbage` frees the layers.
"""

import datetime
import json
import logging
from collections.abc import Callable, Iterator, Mapping, Set
from typing import Final, Protocol

from automation.builds.built_images import TAG_OR_DIGEST, UNUSED_IMAGES, BuiltImages, OwnImages
from automation.errors import DependencyUnavailable
from automation.functions import serialization
from automation.periodic.periodic_tasks import ShouldStop
from automation.plans.pending_plan_index import PendingPlanIndex
from automation.ports import DeploymentEngine, ImageRegistry, Json, ObjectStore
from automation.quotas.stage_expiries import Expiries
from automation.quotas.tenant_records import TenantRecords
from components import naming

_DIGEST_PREFIX: Final = "sha256:"
_LOG: Final = logging.getLogger(__name__)


class Workloads(Protocol):
    """The objects in the functions' namespace that can start containers."""

    def list_all(self) -> Iterator[Json]:
        """Yield all Knative Revisions, Jobs and pods. Raises DependencyUnavailable."""

    def close(self) -> None:
        """Close the connections."""


class ImageCleanup:
    """The periodic task. Replicas may run it at the same time."""

    def __init__(
        self,
        *,
        grace_period: datetime.timedelta,
        stacks: DeploymentEngine,
        objects: ObjectStore,
        registry: ImageRegistry,
        own_images: OwnImages,
        built_images: BuiltImages,
        plans: PendingPlanIndex,
        workloads: Workloads,
        stage_expiries: Expiries,
        tenants: TenantRecords,
        clock: Callable[[], datetime.datetime],
    ) -> None:
        self._grace_period = grace_period
        self._stacks = stacks
        self._objects = objects
        self._registry = registry
        self._own_images = own_images
        self._built_images = built_images
        self._plans = plans
        self._workloads = workloads
        self._stage_expiries = stage_expiries
        self._tenants = tenants
        self._clock = clock

    def run_once(self, should_stop: ShouldStop = lambda: False) -> int:
        """Delete the images whose grace period is over. Return their number. Raises DependencyUnavailable."""
        # The candidates are listed before their users, so an image that is pushed meanwhile is no candidate.
        own, tags = self._own_images.list_all(), self._registry.list_tags()
        self._own_images.add(of_deleted_tenants := self._find_of_deleted_tenants(tags.keys() - own))
        own |= of_deleted_tenants
        digests = {tags[tag].digest for tag in own & tags.keys()} | set(filter(_is_digest, own))
        used, references = set[str](), own | digests
        for text, built in self._read_users():
            if should_stop():
                return 0
            used |= references.intersection([*TAG_OR_DIGEST.findall(text), *built])
            self._own_images.add(built - own)
        for tag, image in tags.items():
            if tag in used or tag not in own:
                used |= {image.digest, *image.children}

        deleted = set[str]()
        for digest in self._registry.delete_images(self._start_grace_periods(digests - used)):
            _LOG.info("deleted unused image", extra={"kl_image": digest})
            self._own_images.forget(digest)
            deleted.add(digest)
        remaining_tags = {tag for tag, image in tags.items() if image.digest not in deleted}
        for reference in sorted(own - used - remaining_tags - digests):
            self._own_images.forget(reference)
        return len(deleted)

    def _find_of_deleted_tenants(self, tags: Set[str]) -> set[str]:
        self._tenants.reload()
        deleted = [tenant for tenant, record in self._tenants.cached.items() if record.is_gone]
        return naming.select_image_tags(tags, deleted)

    def _read_users(self) -> Iterator[tuple[str, Set[str]]]:
        """Yield each text that can keep an image, with the images that it proves to be the platform's."""
        now, expiries = self._clock(), self._stage_expiries.read_all()
        ended_stages = {tenant_id for tenant_id, expiry in expiries.items() if expiry.at <= now}
        for stack in self._stacks.list_stacks():
            snapshot = self._stacks.outputs(stack.name)
            try:
                state = snapshot.state()
            except serialization.UnreadableRecord as error:
                raise DependencyUnavailable(
                    f"no images are deleted while the record of stack {stack.name} is unreadable"
                ) from error
            # A deleted function keeps its image for a rollback, which an ended stage rejects.
            if state is None or (state.is_gone and state.function.third_party_id in ended_stages):
                continue
            # The replies to earlier events name images that the function no longer needs.
            record = {**json.loads(snapshot.outputs[serialization.RECORD]), "handled": None}
            pending = (
                self._plans.read_event_body(state.pending_approval.plan_id) if state.pending_approval else ""
            )
            yield json.dumps(record) + pending, self._own_images.find_in(state)
        yield " ".join(self._built_images.list_reusable(now)), frozenset()
        for workload in self._workloads.list_all():
            yield json.dumps(workload), frozenset()

    def _start_grace_periods(self, unused: Set[str]) -> list[str]:
        """Record since when these digests are unused, and return those whose grace period is over."""
        now, previous = self._clock(), _parse_times(self._objects.get(UNUSED_IMAGES))
        unused_since = {digest: previous.get(digest, now) for digest in sorted(unused)}
        if unused_since != previous:
            body = json.dumps({digest: since.isoformat() for digest, since in unused_since.items()})
            self._objects.put(UNUSED_IMAGES, body.encode(), "application/json")
        return [digest for digest, since in unused_since.items() if now - since >= self._grace_period]


def _is_digest(reference: str) -> bool:
    return reference.startswith(_DIGEST_PREFIX)


def _parse_times(body: bytes | None) -> Mapping[str, datetime.datetime]:
    """Parse the times by digest. If they are invalid, all grace periods start again."""
    try:
        times = dict(json.loads(body or b"{}"))
        return {digest: datetime.datetime.fromisoformat(text) for digest, text in times.items()}
    except (ValueError, TypeError):
        return {}
