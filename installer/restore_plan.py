"""Decides which objects of a backup are restored: its data, but no instruction that is out of date.

Some objects tell the control plane to do something: to end a stage, to delete a tenant or a function, or to
deliver an event. Where the storage knows what has happened since the backup, the storage wins. An empty
storage knows nothing, and gets everything.
"""

import re
import time
import zlib
from collections.abc import Iterable, Iterator, Set
from dataclasses import dataclass
from itertools import chain
from typing import Final

from automation.builds.built_images import UNUSED_IMAGES
from automation.concurrency import documents
from automation.concurrency.documents import Document
from automation.concurrency.listings import tenant_prefixes
from automation.durable import open_runs
from automation.provenance.chain import CHAINS_PREFIX
from automation.quotas import stage_expiries
from automation.quotas.tenant_records import State, parse_record
from automation.retention.ownership import OWNER_KEY
from automation.secrets.function_secrets import list_indexed, secret_name_of
from automation.tenants import held_events, stored_data
from components import naming
from components.naming import stages
from installer.backup_file import Backup, Entry
from installer.buckets import Buckets, Location
from installer.storage_contents import StorageContents
from kn_common.state_storage.stack_names import STACKS

_QUEUES: Final = (
    naming.ALERTS,
    naming.AUDIT_EVENTS,
    naming.DELAYED_EVENTS,
    naming.SECRET_CHANGES,
    naming.WAITING_OUTCOMES,
    held_events.FOLDER,
    open_runs.ASKING,
    open_runs.OPEN,
    UNUSED_IMAGES,
)
"""Prefixes of pending work, which the control plane removes when it is done."""
_UNREPEATABLE: Final = (STACKS, CHAINS_PREFIX, naming.RETAINED_BUILDS, naming.USAGE)
"""Prefixes of lasting objects with a time in them. A new bucket gets the same ones only from a restore."""


@dataclass(frozen=True, kw_only=True)
class RestorePlan:
    """What a restore writes."""

    missing: list[Entry]
    changed: list[Entry]
    skipped_count: int
    tenants: tuple[Location, bytes] | None
    """The merged records of tenants, if they must be written."""
    skipped_secrets: Set[str]
    """The Secrets of tenants whose data stays deleted. A new tenant with the same ID could read them."""
    notes: list[str]
    """Where the result differs from the backup."""

    def apply(self, backup: Backup, buckets: Buckets) -> None:
        """Write the objects. Raises CliError.

        Instructions go first. After an interruption, restored data would make them seem out of date.
        """
        entries, first = self.missing + self.changed, (*_QUEUES, naming.TEMPORARY_STAGES, naming.TENANTS)
        buckets.restore(backup, [entry for entry in entries if entry.key.startswith(first)])
        if self.tenants:
            buckets.write(*self.tenants)
        buckets.restore(backup, [entry for entry in entries if not entry.key.startswith(first)])


def plan_restore(backup: Backup, buckets: Buckets) -> RestorePlan:
    """Compare a backup with the storage. Raises CliError."""
    entries = {(entry.bucket, entry.key): entry for entry in backup.entries}

    def read_saved(location: Location) -> bytes:
        with backup.open(entries[location]) as content:
            return content.read()

    digests = {location: entry.md5 for location, entry in entries.items()}
    saved = StorageContents(backup.origin.buckets, digests, read_saved)
    current = StorageContents(backup.origin.buckets, buckets.list_etags(), buckets.read)
    comparison = _Comparison(saved, current)
    different = {location for location in entries if current.etags.get(location) != digests[location]}
    skipped, tenants = different.intersection(comparison.find_outdated()), None
    if comparison.current_tenants or current.records:
        different.discard(location := saved.locate(naming.TENANTS))
        if comparison.tenants and (different - skipped or comparison.tenants != comparison.current_tenants):
            tenants = location, comparison.encode_tenants()
    restored = sorted(different - skipped)
    return RestorePlan(
        missing=[entries[location] for location in restored if location not in current.etags],
        changed=[entries[location] for location in restored if location in current.etags],
        skipped_count=len(skipped),
        tenants=tenants,
        skipped_secrets=comparison.find_former_secrets(),
        notes=list(dict.fromkeys(comparison.notes)),
    )


class _Comparison:
    """What has happened between a backup and the current storage."""

    def __init__(self, saved: StorageContents, current: StorageContents) -> None:
        self._saved, self._current = saved, current
        self.notes: list[str] = []
        self._revived: list[str] = []
        """The tenants that were deleted after the backup."""
        self._replaced: list[str] = []
        """The tenants whose data stays deleted."""
        saved_tenants = self._read_tenants(saved, "backup")
        self.current_tenants = self._read_tenants(current, "storage")
        self.tenants = {
            tenant: self._merge_tenant(tenant, saved_tenants.get(tenant, {}))
            for tenant in sorted({*saved_tenants, *self.current_tenants})
        }

    def encode_tenants(self) -> bytes:
        """Return the merged records, marked as changed, so that functions and held events follow them."""
        changed = {
            tenant: stored | {"changed_at": time.time()}
            for tenant, stored in self.tenants.items()
            if self._saved.has_functions(tenant) or self._current.has_functions(tenant)
        }
        return documents.encode(self.tenants | changed)

    def find_outdated(self) -> Iterator[Location]:
        """Yield the objects of the backup that must not be restored."""
        saved = self._saved
        yield from map(saved.locate, chain(self._find_expiries(), self._find_finished_work()))
        # The function may have been restored since, and need its secrets.
        yield from map(saved.locate, saved.keys(naming.DELETED_SECRETS))
        yield from self._find_by_name(set(self._find_outdated_stacks()))
        for tenant in self._replaced:
            yield from map(saved.locate, chain.from_iterable(stored_data.find_keys(saved, tenant)))
            for bucket, folder in (
                saved.locate(naming.SECRET_INDEX),
                (saved.source_bucket, naming.OWN_SOURCES),
            ):
                for prefix in tenant_prefixes(folder, tenant):
                    yield from saved.find(bucket, prefix)

    def find_former_secrets(self) -> set[str]:
        """Return the names of the Secrets that must not be restored."""
        return {
            secret_name_of(owner) for tenant in self._replaced for owner in list_indexed(self._saved, tenant)
        }

    def _read_tenants(self, contents: StorageContents, name: str) -> Document:
        try:
            return documents.decode(contents.get(naming.TENANTS))
        except (ValueError, TypeError, OSError, EOFError, zlib.error):
            self.notes.append(
                f"the {name}'s records of tenants are damaged; check `kn-lambda tenants` afterwards"
            )
            return {}

    def _merge_tenant(self, tenant: str, saved: Document) -> Document:
        before = parse_record(saved)
        was_ending = before.is_being_deleted or before.is_gone
        if tenant not in self.current_tenants:
            if was_ending and self._current.has_functions(tenant):
                self.notes.append(f"tenant {tenant} has functions now, so its deletion is not restored")
                return {"state": State.ACTIVE}
            return saved
        current: Document = self.current_tenants[tenant]
        now = parse_record(current)
        if now.state == State.DELETED and not before.is_gone and self._saved.has_functions(tenant):
            self._revived.append(tenant)
            self.notes.append(
                f"tenant {tenant} was deleted, and returns suspended; resume it, or delete it again"
            )
            return saved | {"state": State.SUSPENDED, "deletion": "", "deleted_by": []}
        if now.recreated_at > before.recreated_at or (now.is_gone and now != before):
            self._replaced.append(tenant)
            event = "deleted" if now.is_gone else "deleted and created again"
            self.notes.append(f"tenant {tenant} was {event}, so its former data is not restored")
        elif now.as_json(tenant) != before.as_json(tenant):
            self.notes.append(
                f"tenant {tenant} stays {now.state}, with its current quotas and paused functions"
            )
        return current

    def _find_outdated_stacks(self) -> Iterator[str]:
        for stack, saved in self._saved.records.items():
            current = self._current.records.get(stack)
            if saved and saved.function.owner in self._replaced:
                yield stack
            elif current and not current.is_gone and current != saved and not (saved and saved.deployment):
                self.notes.append(
                    f"{current.function.label} is kept, because the backup has no revision of it"
                )
                yield stack
            elif saved and saved.is_gone and current is None and stack in self._current.records:
                self.notes.append(
                    f"{saved.function.label} stays unreadable, because the backup has only its deletion"
                )
                yield stack

    def _find_expiries(self) -> Iterator[str]:
        """Yield the expiries that would delete what a stage has now."""
        current = self._current
        for tenant_id, expiry in stage_expiries.read_expiries(self._saved).items():
            if current.has_functions(tenant_id) or any(list_indexed(current, tenant_id)):
                if tenant_id not in stage_expiries.read_expiries(current, tenant_id):
                    self.notes.append(f"{stages.format_name(tenant_id)} stays permanent")
                yield from expiry.keys

    def _find_finished_work(self) -> Iterator[str]:
        """Yield the work that a bucket has finished since the backup. A new bucket has lost it instead."""
        saved, current = self._saved, self._current
        surviving = {
            bucket
            for (bucket, key), _ in saved.etags.items() & current.etags.items()
            if key.startswith(_UNREPEATABLE) and key != OWNER_KEY
        }
        finished = {
            key for prefix in _QUEUES if saved.locate(prefix)[0] in surviving for key in saved.keys(prefix)
        }
        for tenant in self._revived:
            finished.difference_update(*stored_data.find_keys(saved, tenant))
        yield from finished
        ended = finished.intersection(saved.keys(open_runs.OPEN)).difference(current.keys(open_runs.OPEN))
        yield from (key for _, key in self._find_by_name(set(map(open_runs.parse_run_id, ended))))

    def _find_by_name(self, names: Set[str]) -> Iterable[Location]:
        """Return the objects of some stacks or durable runs in the backup's state bucket."""
        locations = self._saved.find(self._saved.state_bucket, "") if names else ()
        return (location for location in locations if not names.isdisjoint(re.split("[/.]", location[1])))
