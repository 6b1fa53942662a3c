"""Deletes the images of builds from the registry once nothing uses them.

The cleanup sees only this environment, and another may run an image from an external registry. Unless the
operator sets a grace period, it therefore deletes only the images of deleted tenants.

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

import contextlib
import datetime
import json
import logging
from collections.abc import Callable, Iterator, Mapping, Sequence, Set
from typing import Final, Protocol

from automation.builds.built_images import TAG_OR_DIGEST, UNUSED_IMAGES, BuiltImages, OwnImages
from automation.errors import DependencyUnavailable, RegistryAccessDenied
from automation.functions import serialization
from automation.periodic.periodic_tasks import ShouldStop
from automation.plans.pending_plan_index import PendingPlanIndex
from automation.ports import DeploymentEngine, ImageRegistry, Json, ObjectStore, TaggedImage
from automation.quotas.stage_expiries import Expiries
from automation.quotas.tenant_records import TenantRecords

DELETED_TENANTS_SECONDS: Final = 6 * 3600.0
"""The interval without a grace period. A pass with candidates may request every manifest."""

_DELETED_TENANTS_GRACE: Final = datetime.timedelta(days=1)
_PAUSE_AFTER_REFUSAL: Final = datetime.timedelta(days=7)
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
        grace_period: datetime.timedelta | None,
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
        self._deletes_by_age = grace_period is not None
        self._grace_period = _DELETED_TENANTS_GRACE if grace_period is None else grace_period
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
        self._refused_at: datetime.datetime | None = None

    def run_once(self, should_stop: ShouldStop = lambda: False) -> int:
        """Delete the images whose grace period is over. Return their number. Raises DependencyUnavailable."""
        if not (self._deletes_by_age or self._has_images_of_deleted_tenants()):
            self._start_grace_periods(frozenset())
            return 0
        # The candidates are listed before their users, so an image that is pushed meanwhile is no candidate.
        own, tags = self._own_images.list_all(), self._registry.list_tags()
        of_deleted_tenants = self._own_images.select(self._list_deleted_tenants(), tags)
        self._own_images.add(of_deleted_tenants - own)
        own |= of_deleted_tenants
        digests = _resolve(own, tags)
        used, references = set[str](), own | digests
        for text, built in self._read_users():
            if should_stop():
                return 0
            used |= references.intersection([*TAG_OR_DIGEST.findall(text), *built])
            self._own_images.add(built - own)
        deletable = own if self._deletes_by_age else of_deleted_tenants
        for tag, image in tags.items():
            if tag in used or tag not in deletable:
                used |= {image.digest, *image.children}

        deleted = self._delete(self._start_grace_periods(_resolve(deletable, tags) - used))
        remaining_tags = {tag for tag, image in tags.items() if image.digest not in deleted}
        for reference in sorted(own - used - remaining_tags - digests):
            self._own_images.forget(reference)
        return len(deleted)

    def _has_images_of_deleted_tenants(self) -> bool:
        """Return whether a pass may delete any. Often, the credentials allow only pulls."""
        if self._refused_at and self._clock() - self._refused_at < _PAUSE_AFTER_REFUSAL:
            return False
        found = set[str]()
        if tenants := self._list_deleted_tenants():
            with self._tolerate_refusal():
                found = self._own_images.select(tenants, self._registry.list_tag_names())
        return bool(found)

    def _list_deleted_tenants(self) -> list[str]:
        self._tenants.reload()
        return [tenant for tenant, record in self._tenants.cached.items() if record.is_gone]

    def _delete(self, digests: Sequence[str]) -> set[str]:
        deleted = set[str]()
        with self._tolerate_refusal():
            for digest in self._registry.delete_images(digests):
                _LOG.info("deleted unused image", extra={"kl_image": digest})
                self._own_images.forget(digest)
                deleted.add(digest)
        return deleted

    @contextlib.contextmanager
    def _tolerate_refusal(self) -> Iterator[None]:
        try:
            yield
        except RegistryAccessDenied as error:
            _LOG.warning("the registry refuses the cleanup of images", extra={"kl_error": error.message})
            self._refused_at = self._clock()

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


def _resolve(references: Set[str], tags: Mapping[str, TaggedImage]) -> set[str]:
    """Return the digests among these references, and those of their tags that exist."""
    digests = {reference for reference in references if reference.startswith(_DIGEST_PREFIX)}
    return digests | {tags[tag].digest for tag in references & tags.keys()}


def _parse_times(body: bytes | None) -> Mapping[str, datetime.datetime]:
    """Parse the times by digest. If they are invalid, all grace periods start again."""
    try:
        times = dict(json.loads(body or b"{}"))
        return {digest: datetime.datetime.fromisoformat(text) for digest, text in times.items()}
    except (ValueError, TypeError):
        return {}
