"""Converts between a function's state and the layout of its record, which earlier releases also use.

Releases up to 0.2.0 store the latest settings on the function itself, and a deployment's `configuration`
outside its `spec`. Those fields are still written, so that an older replica works during a rolling update.

Such a replica keeps the fields that it does not know, but it does not update them, and it copies them into
new deployments. Stamps reveal that. A field whose stamp does not match is ignored, and is inferred as for a
record of an earlier release.

The serializer calls this module, so it cannot be in `automation.compat`. Old wordings of stored messages are
in `compat_texts` and `compat_plan_lines`, which the state's own types import.
"""

import itertools
import json
import zlib
from typing import Any, Final

from automation.events.configuration import ENV_PREFIX

Json = dict[str, Any]

_SPEC_FIELDS: Final = ("handler", "jobs", "from_file")
"""The fields of the latest spec that are also stored on the function, besides `configuration`."""
_CODE_FIELDS: Final = ("runtime", "is_runtime_from_flag")
"""The fields of a spec that stay true as long as the code is the same."""
_MARKS: Final = ("restarts", "is_abandoned", "is_withdrawn")
"""The fields of a deployment that are not true of a copy with another number."""
_STAMP: Final = "stamp"
_LIVE: Final = ("queued", "running")
_UNFINISHED: Final = (*_LIVE, "failed", "cancelled")


def write_record(record: Json, latest_spec: Json) -> None:
    """Add the fields that earlier releases read to a record."""
    record |= _pick(latest_spec, "configuration", *_SPEC_FIELDS)
    record[_STAMP] = _checksum(record, *_SPEC_FIELDS)
    if (build := record.get("build")) and build["spec"].get("runtime"):
        build["runtime"] = build["spec"]["runtime"]
    if removed := record.get("removed"):
        removed |= _pick(removed["deployment"]["spec"], "jobs", "from_file")
    for deployment in (*_history(record), *_other_deployments(record)):
        deployment |= _take(deployment["spec"], "configuration")
        deployment[_STAMP] = [deployment["number"], _deployment_checksum(deployment)]


def read_record(record: Json) -> None:
    """Move the settings in a record of any release to the specs of its build and deployments."""
    is_changed = record.pop(_STAMP, None) != _checksum(record, *_SPEC_FIELDS)
    latest = _take(record, "configuration", *_SPEC_FIELDS)
    build, newest = record.get("build", {}), record.get("deployment", {})
    is_building = build.get("status") in _LIVE
    if build:
        _read_build(build, latest, is_latest=is_building or not newest, is_changed=is_changed)

    _infer_marks(record)
    if removed := record.get("removed"):
        latest = _take(removed, "jobs", "from_file") | _pick(removed["deployment"], "configuration")
    for deployment in (*_history(record), *_other_deployments(record)):
        _, checksum = deployment.pop(_STAMP, (None, None))
        is_outdated = deployment is newest and is_changed and not is_building
        if is_outdated or checksum != _deployment_checksum(deployment):
            deployment["spec"] = _infer_spec(deployment, latest, record)
        deployment["spec"] |= _take(deployment, "configuration")

    if newest and "public" in newest["spec"].get("configuration", {}):
        is_private = "public" not in latest.get("configuration", {})
        newest["is_withdrawn"] = is_private or (is_building and newest.get("is_withdrawn", False))


def _history(record: Json) -> list[Json]:
    return [*record.get("previous", ()), *filter(None, [record.get("deployment")])]


def _other_deployments(record: Json) -> list[Json]:
    holders = (("trial", "candidate"), ("removed", "deployment"))
    return [record[holder][name] for holder, name in holders if holder in record]


def _read_build(build: Json, latest: Json, *, is_latest: bool, is_changed: bool) -> None:
    """Give a build the settings that an earlier release has stored on the function."""
    runtime = build.pop("runtime", "")
    if "spec" not in build or (is_changed and build["status"] in _UNFINISHED):
        build["spec"] = {"runtime": runtime, **_pick(build.get("spec", {}), *_CODE_FIELDS), **latest}
    elif is_latest:
        build["spec"]["configuration"] = latest.get("configuration", {})


def _infer_spec(deployment: Json, latest: Json, record: Json) -> Json:
    """Return the spec of a deployment that an earlier release has recorded, from the latest settings.

    A setting that the function no longer has counts as part of function.yaml. The next deployment after a
    rollback then removes it again, so that a public address does not stay open by accident.
    """
    build = record.get("build", {})
    is_same_code = build and deployment.get("content_hash") == build["content_hash"]
    spec = _pick(build["spec"] if is_same_code else deployment.get("spec", {}), *_CODE_FIELDS)
    spec |= _pick(latest, "jobs")
    if deployment["handler"] == _last_attempt(record).get("handler"):
        spec |= _pick(latest, "handler")
    if from_file := latest.get("from_file"):
        removed = _setting_names(deployment) - _setting_names(latest)
        spec["from_file"] = [*from_file, *sorted(removed - {*from_file})]
    return spec


def _last_attempt(record: Json) -> Json:
    """Return the build or deployment whose handler an earlier release has stored on the function."""
    build, trial = record.get("build", {}), record.get("trial", {})
    if trial and not (trial.get("revision") or trial.get("is_dropped")):
        return dict(trial["candidate"])
    return dict(build if build.get("status") in _UNFINISHED else record.get("deployment", {}))


def _setting_names(holder: Json) -> set[str]:
    configuration = holder.get("configuration", {})
    literals = [name for name, _ in configuration.get("env", ())]
    secrets = [secret["name"] for secret in configuration.get("secrets", ())]
    return {*configuration, *(ENV_PREFIX + name for name in literals + secrets)} - {"env", "secrets"}


def _infer_marks(record: Json) -> None:
    """Mark what the deployments of an earlier release have restarted or abandoned."""
    history, stable = _history(record), record.get("rollout", {}).get("stable")
    for earlier, deployment in itertools.pairwise([{}, *history]):
        if deployment.get(_STAMP, [None])[0] == deployment.get("number", 0):
            continue
        _take(deployment, *_MARKS)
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
