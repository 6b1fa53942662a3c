"""Finds everything that the buckets hold of a tenant, apart from its stacks and the code of its revisions.

An object is yielded after those that are found through it, so an interrupted deletion can start again. Shared
indexes are listed in full, because earlier releases did not index everything by tenant.
"""

import json
from collections.abc import Iterator
from typing import Final

from automation.concurrency.listings import tenant_prefixes
from automation.durable import journal, open_runs
from automation.invocations import signed_invocations
from automation.plans import pending_plan_index
from automation.ports import ObjectStore
from automation.quotas import storage_budget
from automation.runs import record
from automation.secrets import secret_changes
from automation.tenants import held_events
from components import naming, stages

_BY_TENANT: Final = (
    *(root + index for root in record.ROOTS for index in (record.BY_FUNCTION, "tenants/")),
    *(f"runs/{folder}/" for folder in ("called-by-tenant", "dropped", "failures", "trials")),
    *(f"builds/{folder}/" for folder in ("images", "tenants")),
    held_events.FOLDER,
    open_runs.OPEN,
    open_runs.ASKING,
    naming.CONTEXT_SIZES,
    f"{naming.DELAYED_EVENTS}_",
    naming.LOGS,
    f"{naming.LOGS}_lines/",
    naming.SECRET_CHANGES,
    naming.TEMPORARY_STAGES,
)
"""Prefixes that a tenant ID follows."""

_SHARED: Final = {
    **{root + index: -4 for root in record.ROOTS for index in (record.LATEST, "correlated/")},
    "runs/calls/": -2,
    "runs/called/": -2,
    "builds/index/": 3,
    pending_plan_index.FOLDER: -3,
    naming.CONTEXTS: 2,
    "provenance/": -3,
}
"""Other prefixes, with the position of the tenant ID among the segments of their keys."""


def find_keys(objects: ObjectStore, tenant: str) -> Iterator[list[str]]:
    """Yield groups of keys. Delete each group before the next. Raises DependencyUnavailable."""

    def list_own(folder: str) -> list[str]:
        if folder in _SHARED:
            return [key for key in objects.keys(folder) if _names_tenant(key, _SHARED[folder], tenant)]
        return [key for prefix in tenant_prefixes(folder, tenant) for key in objects.keys(prefix)]

    runs = {key.split("/")[-2] for root in record.ROOTS for key in list_own(root + record.BY_FUNCTION)}
    runs |= {key.split("/")[-1] for key in list_own(open_runs.OPEN)}
    for run in sorted(runs):
        folders = (f"{journal.JOURNALS}{run}/", *(root + record.entries_prefix(run) for root in record.ROOTS))
        yield [key for folder in folders for key in objects.keys(folder)]
    yield from _find_builds(objects, tenant)
    yield [
        pending_plan_index.EVENTS_FOLDER + key.split("/")[-1] for key in list_own(pending_plan_index.FOLDER)
    ]
    yield from map(list_own, (*_BY_TENANT, *_SHARED))
    yield [
        f"{root}{storage_budget.FOLDER}/{tenant}"
        for root in (naming.LOGS, record.ROOTS[0], held_events.FOLDER)
    ]
    yield secret_changes.find_keys(objects, tenant)
    yield signed_invocations.find_keys(objects, tenant)


def _names_tenant(key: str, position: int, tenant: str) -> bool:
    segments = key.split("/")
    return abs(position) < len(segments) and stages.includes(tenant, segments[position])


def _find_builds(objects: ObjectStore, tenant: str) -> Iterator[list[str]]:
    """Yield the documents of builds, and then their entries. All are named after the build's Job."""
    jobs = {
        key: job
        for folder in (naming.BUILDS, naming.RETAINED_BUILDS)
        for key in objects.keys(folder)
        if (job := key.split("/")[-1].partition(".")[0]).startswith(naming.job_prefix(tenant))
    }
    entries = [
        key
        for key in jobs
        if key.split("/")[1] == "entries"
        and stages.includes(tenant, json.loads(objects.get(key) or "{}").get("third_party_id", ""))
    ]
    own_jobs = {jobs[key] for key in entries}
    yield [key for key in jobs.keys() - entries if jobs[key] in own_jobs]
    yield entries
