"""Converts between a function's state and the layout of its record, which earlier releases also use.

Earlier releases store the latest settings on the function itself, and only a `configuration` with each
deployment. Those fields are still written, because the previous release reads them. Everything else that
specs, restarts, failures, releases and upgrades need is in one field of the record, `additions`.

Releases before 0.3.0 dropped that field, or kept it without updating it. An addition therefore counts only
for the object whose key and checksum it has. What is missing is inferred.
"""

import itertools
import json
import zlib
from collections.abc import Iterator
from typing import Any, Final

from automation.events.configuration import ENV_PREFIX
from automation.functions.old_wordings import infer_failure_kind, update_wordings

Json = dict[str, Any]

_SPEC_FIELDS: Final = ("handler", "jobs", "from_file")
"""The fields of the latest spec that are also stored on the function, besides `configuration`."""
_CODE_FIELDS: Final = ("runtime", "is_runtime_from_flag", "runtime_pinned_by", "default_runtime")
"""The fields of a spec that stay true as long as the code is the same."""
_MARKS: Final = ("restarts", "is_abandoned", "is_withdrawn")
_IMAGE_FIELDS: Final = ("scan", "promoted_from")
_BUILD_FIELDS: Final = ("spec", "restores", "is_replaced")
_ROLLOUT_FIELDS: Final = ("is_stable_outdated", "watch")
_AUTHOR_FIELDS: Final = {"release": "releases", "upgrade": "upgrades"}
"""The fields of an author that are stored in `additions`, each with the name of its list."""
_LIVE: Final = ("queued", "running")
_UNFINISHED: Final = (*_LIVE, "failed", "cancelled")


def write_record(record: Json, latest_spec: Json) -> None:
    """Convert a state's fields to the stored layout."""
    record |= _pick(latest_spec, "configuration", *_SPEC_FIELDS)
    additions: Json = {"checksum": _checksum(record, *_SPEC_FIELDS), "deployments": []}
    record["additions"] = additions
    if build := record.get("build"):
        build |= _pick(build["spec"], "runtime") if build["spec"].get("runtime") else {}
        additions["build"] = {"key": build["job_name"], **_take(build, *_BUILD_FIELDS)}
    if rollout := record.get("rollout"):
        additions["rollout"] = {"key": _newest_number(record), **_take(rollout, *_ROLLOUT_FIELDS)}
    if removed := record.get("removed"):
        removed |= _pick(removed["deployment"]["spec"], "jobs", "from_file")
    for key, deployment in _deployments(record):
        spec, marks = deployment.pop("spec"), _take(deployment, *_MARKS, *_IMAGE_FIELDS)
        deployment |= _take(spec, "configuration")
        addition = {"key": key, "checksum": _deployment_checksum(deployment), "spec": spec}
        additions["deployments"].append(addition | {name: mark for name, mark in marks.items() if mark})
    for name, list_name in _AUTHOR_FIELDS.items():
        entries = [{"key": key, **author.pop(name)} for key, author in _authors(record) if name in author]
        additions |= {list_name: entries} if entries else {}
    for holder in _failure_holders(record):
        kind = holder.pop("failure_kind")
        if "failure" in holder:
            additions.setdefault("failures", []).append({"key": _checksum(holder, "failure"), "kind": kind})


def read_record(record: Json) -> None:
    """Convert a record of any release to a state's fields."""
    update_wordings(record)
    additions = record.pop("additions", {})
    kinds = {entry["key"]: entry["kind"] for entry in additions.get("failures", ())}
    for holder in _failure_holders(record):
        if "failure" in holder:
            stored_kind = kinds.get(_checksum(holder, "failure"))
            holder["failure_kind"] = stored_kind or infer_failure_kind(holder["failure"])
    is_changed = additions.get("checksum") != _checksum(record, *_SPEC_FIELDS)
    latest = _take(record, "configuration", *_SPEC_FIELDS)
    build, newest = record.get("build", {}), record.get("deployment", {})
    is_building = build.get("status") in _LIVE
    if build:
        _read_build(build, additions.get("build", {}), latest, is_changed=is_changed)
        if is_building or not newest:
            build["spec"]["configuration"] = latest.get("configuration", {})
    if "rollout" in record and additions.get("rollout", {}).get("key") == _newest_number(record):
        record["rollout"] |= _pick(additions["rollout"], *_ROLLOUT_FIELDS)
    if removed := record.get("removed"):
        latest = _take(removed, "jobs", "from_file") | _pick(removed["deployment"], "configuration")

    added = additions.get("deployments", [])
    _read_marks(record, {addition["key"]: addition for addition in added})
    for key, deployment in _deployments(record):
        addition = _find_addition(added, key, _deployment_checksum(deployment))
        deployment |= _pick(addition, *_IMAGE_FIELDS)
        spec = addition.get("spec")
        if spec is None or (deployment is newest and is_changed and not is_building):
            spec = _infer_spec(deployment, latest, record)
        deployment["spec"] = spec | _take(deployment, "configuration")

    for name, list_name in _AUTHOR_FIELDS.items():
        entries = {entry.pop("key"): entry for entry in additions.get(list_name, ())}
        for author_key, author in _authors(record):
            author |= {name: entries[author_key]} if author_key in entries else {}

    if newest and "public" in newest["spec"].get("configuration", {}):
        is_private = "public" not in latest.get("configuration", {})
        newest["is_withdrawn"] = is_private or (is_building and newest.get("is_withdrawn", False))


def _newest_number(record: Json) -> int:
    return int(record.get("deployment", {}).get("number", 0))


def _history(record: Json) -> list[Json]:
    return [*record.get("previous", ()), *filter(None, [record.get("deployment")])]


def _deployments(record: Json) -> Iterator[tuple[int | str, Json]]:
    """Yield all deployments in a record, each with the key of its addition."""
    yield from ((deployment.get("number", 0), deployment) for deployment in _history(record))
    for holder, name in (("trial", "candidate"), ("removed", "deployment")):
        if holder in record:
            yield holder, record[holder][name]


def _failure_holders(record: Json) -> Iterator[Json]:
    """Yield the rollout and the deployments."""
    holders = (record.get("rollout"), *(deployment for _, deployment in _deployments(record)))
    return filter(None, holders)


def _authors(record: Json) -> Iterator[tuple[int | str, Json]]:
    """Yield all authors in a record, each with a key that stays the same when its build is rolled out."""
    yield from (
        (author.get("build_id") or author["revision"], author) for author in record.get("authors", ())
    )
    if "author" in record.get("trial", {}):
        yield f"trial {record['trial']['id']}", record["trial"]["author"]


def _read_build(build: Json, addition: Json, latest: Json, *, is_changed: bool) -> None:
    """Give a build its spec. An earlier release has stored that on the function."""
    runtime = build.pop("runtime", "")
    build |= _pick(addition, *_BUILD_FIELDS) if addition.get("key") == build["job_name"] else {}
    spec = build.get("spec", {})
    is_current = spec and not (is_changed and build["status"] in _UNFINISHED)
    build["spec"] = spec if is_current else {"runtime": runtime, **_pick(spec, *_CODE_FIELDS), **latest}


def _find_addition(additions: list[Json], key: int | str, checksum: int) -> Json:
    """Return a deployment's own addition, or else that of the deployment of which it is a copy."""
    matching = [addition for addition in additions if addition["checksum"] == checksum]
    own = [addition for addition in matching if addition["key"] == key]
    return (own or matching)[-1] if matching else {}


def _infer_spec(deployment: Json, latest: Json, record: Json) -> Json:
    """Return the spec of a deployment that an earlier release has recorded, from the latest settings.

    A setting that the function no longer has counts as part of function.yaml. The next deployment after a
    rollback then removes it again, so that a public address does not stay open by accident.
    """
    others = (record.get("build", {}), *_history(record))
    same_code = (
        other["spec"]
        for other in others
        if "spec" in other and other.get("content_hash") == deployment.get("content_hash")
    )
    spec = _pick(next(same_code, {}), *_CODE_FIELDS) | _pick(latest, "jobs")
    if deployment["handler"] == _last_attempt(record).get("handler"):
        spec |= _pick(latest, "handler")
    if from_file := latest.get("from_file"):
        removed = _setting_names(deployment) - _setting_names(latest)
        spec["from_file"] = [*from_file, *sorted(removed - {*from_file})]
    return spec


def _last_attempt(record: Json) -> Json:
    """Return the build or deployment whose handler an earlier release has stored on the function."""
    build, replay_test = record.get("build", {}), record.get("trial", {})
    if replay_test and not (replay_test.get("revision") or replay_test.get("is_dropped")):
        return dict(replay_test["candidate"])
    return dict(build if build.get("status") in _UNFINISHED else record.get("deployment", {}))


def _setting_names(holder: Json) -> set[str]:
    configuration = holder.get("configuration", {})
    literals = [name for name, _ in configuration.get("env", ())]
    secrets = [secret["name"] for secret in configuration.get("secrets", ())]
    return {*configuration, *(ENV_PREFIX + name for name in literals + secrets)} - {"env", "secrets"}


def _read_marks(record: Json, additions: dict[int | str, Json]) -> None:
    """Mark restarts and abandoned deployments. For those of an earlier release, the history tells."""
    for key, deployment in _deployments(record):
        deployment |= _pick(additions.get(key, {}), *_MARKS)
    stable = record.get("rollout", {}).get("stable")
    for earlier, deployment in itertools.pairwise(_history(record)):
        if deployment.get("number", 0) in additions:
            continue
        original = earlier.get("restarts") or earlier.get("restored") or earlier.get("number", 0)
        restored = deployment.get("restored")
        if not restored and _deployment_checksum(earlier) == _deployment_checksum(deployment):
            deployment["restarts"] = original
        elif (restored and restored < original) or (stable and stable < original):
            earlier["is_abandoned"] = True


def _deployment_checksum(deployment: Json) -> int:
    return _checksum(deployment, "image", "handler", "configuration")


def _checksum(data: Json, *names: str) -> int:
    return zlib.crc32(json.dumps([data.get(name) for name in names], sort_keys=True).encode())


def _pick(data: Json, *names: str) -> Json:
    return {name: data[name] for name in names if name in data}


def _take(data: Json, *names: str) -> Json:
    return {name: data.pop(name) for name in names if name in data}
