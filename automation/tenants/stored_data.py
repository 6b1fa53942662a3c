"""Finds what the buckets hold of a tenant, apart from its stacks, its revisions' code and its audit events.

An object is yielded after those that are found through it, so an interrupted deletion can start again. Shared
indexes are listed in full, because earlier releases did not index everything by tenant.

A module whose keys contain a tenant's ID declares them as `TENANT_KEYS`, which must be added here.
"""

from collections.abc import Iterator
from itertools import islice
from typing import Final

from automation.builds import built_images, entries, revision_code
from automation.callbacks import stored_callbacks
from automation.concurrency.listings import ReadableBucket, TenantKeys
from automation.durable import journal, open_runs
from automation.invocations import delayed_events, signed_invocations
from automation.logs import stored_logs
from automation.plans import pending_plan_index
from automation.provenance import chain
from automation.quotas import stage_expiries
from automation.runs import dropped_records, invocation_history, record, summary_store
from automation.secrets import secret_changes
from automation.tenants import form_results, held_events
from components import naming

_GROUP_SIZE: Final = 1000
"""A tenant can have millions of held events, runs and logs, whose keys would not fit into memory."""
_TENANT_KEYS: Final = (
    TenantKeys(naming.DELETED_SECRETS),
    TenantKeys(naming.REPLACED_FUNCTIONS),
    *built_images.TENANT_KEYS,
    *chain.TENANT_KEYS,
    *delayed_events.TENANT_KEYS,
    *dropped_records.TENANT_KEYS,
    *entries.TENANT_KEYS,
    *form_results.TENANT_KEYS,
    *held_events.TENANT_KEYS,
    *invocation_history.TENANT_KEYS,
    *open_runs.TENANT_KEYS,
    *record.TENANT_KEYS,
    *revision_code.TENANT_KEYS,
    *secret_changes.TENANT_KEYS,
    *stage_expiries.TENANT_KEYS,
    *stored_callbacks.TENANT_KEYS,
    *stored_logs.TENANT_KEYS,
    *summary_store.TENANT_KEYS,
)


def find_keys(objects: ReadableBucket, tenant: str) -> Iterator[list[str]]:
    """Yield groups of keys. Delete each group before the next. Raises DependencyUnavailable."""
    unfinished = map(open_runs.parse_run_id, TenantKeys(open_runs.OPEN).find(objects, tenant))
    for run in sorted({*record.find_run_ids(objects, tenant), *unfinished}):
        folders = (journal.locate_journal(run), *(root + record.entries_prefix(run) for root in record.ROOTS))
        yield [key for folder in folders for key in objects.keys(folder)]
    yield from entries.find_keys(objects, tenant)
    yield from pending_plan_index.find_keys(objects, tenant)
    for found in (keys.find(objects, tenant) for keys in _TENANT_KEYS):
        while group := list(islice(found, _GROUP_SIZE)):
            yield group
    yield secret_changes.find_keys(objects, tenant)
    yield signed_invocations.find_keys(objects, tenant)
