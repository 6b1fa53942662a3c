"""A human-readable summary of a plan, shared by the CLI, the console and replies.

Each line has a topic, and describes the state after the build has finished. This module has no side effects.
"""

import datetime
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from automation.api_types.plans import SummaryLineJson
from automation.events import configuration_diff, cron
from automation.events.configuration import NEW_FUNCTION_CONFIGURATION, SCALARS, Configuration
from automation.events.configuration_summary import describe_secret
from automation.functions.plan_model import CHANGED, CodeChange, FileChange, Plan, job_demand
from automation.functions.plan_permissions import ROLE_PERMISSION, SECRET_PERMISSION, Permission, is_function
from automation.functions.state import ABORTED_STATUSES, Deployment, FunctionState, Rollout
from automation.functions.texts import abbreviate
from components import naming
from components.manifests.function import FunctionArgs, list_pod_containers, read_keep_warm_seconds
from components.manifests.public_address import ANONYMOUS_ACCESS

_MINUS: Final = "\N{MINUS SIGN}"

_CHANGE_DESCRIBERS: Final = {
    "schedules": configuration_diff.changed_schedules,
    "events": configuration_diff.changed_events,
}
"""The functions that describe configuration changes, by topic."""


@dataclass(frozen=True, kw_only=True)
class SummaryLine:
    """One change in a plan."""

    about: str
    """Topic in one word."""
    text: str
    attention: bool = False
    """Whether the approver should pay attention to it."""

    def as_json(self) -> SummaryLineJson:
        """Return the fields of a plan's JSON."""
        return {"about": self.about, "text": self.text, "attention": self.attention}


def summarize_plan(
    before: FunctionState,
    decided: FunctionState,
    after_build: FunctionState,
    plan: Plan,
    code: CodeChange | None,
    default_cpu_limit: str = FunctionArgs.limits[0],
    stable_code: CodeChange | None = None,
) -> tuple[SummaryLine, ...]:
    """Return the lines that describe a plan's changes. Empty if it changes nothing.

    `decided` is the state right after the event. `after_build` is the state after the build that it
    starts.
    """
    old, new = before.deployment, after_build.deployment
    own_secret = naming.function_secret(before.function.third_party_id, before.function.parser_id)
    lines = [*_traffic_lines(before, after_build), *_replacement_lines(before, decided, plan)]
    if new:
        # A new function's defaults are not reported as changes.
        defaults = Configuration(
            env=tuple(
                variable for variable in NEW_FUNCTION_CONFIGURATION.env if variable in new.configuration.env
            )
        )
        baseline = old.configuration if old else defaults
        runtime_lines = [*_runtime_lines(old, new)]
        lines += _code_lines(old, new, code, rebuilt=decided is not after_build and not runtime_lines)
        lines += runtime_lines
        if new.promoted_from and not (new.restored or (old and old.image == new.image)):
            lines.append(
                SummaryLine(about="image", text=f"promoted from {new.promoted_from}, without a build")
            )
        if new.serves and not (old and old.serves == new.serves):
            is_changed = old is not None and old.handler != new.handler
            lines.append(SummaryLine(about="serves", text=new.serves, attention=is_changed))
        if decided.reuse and decided is not after_build:
            lines.append(
                SummaryLine(about="build", text="not needed: an earlier image is reused with the new code")
            )
        lines += [
            SummaryLine(about="variables", text=text)
            for text in configuration_diff.changed_variables(baseline, new.configuration, own_secret)
        ]
        settings = (
            *configuration_diff.changed_settings(baseline, new.configuration, default_cpu_limit),
            *_describe_changed_defaults(plan, baseline, new.configuration),
        )
        lines += [SummaryLine(about="settings", text=text) for text in settings]
        for topic, describe_changes in _CHANGE_DESCRIBERS.items():
            lines += [
                SummaryLine(about=topic, text=text) for text in describe_changes(baseline, new.configuration)
            ]
        lines += [
            SummaryLine(about="jobs", text=text)
            for text in configuration_diff.changed_jobs(before.jobs, after_build.jobs)
        ]
    lines += [
        *_compare_with_stable(before, after_build, stable_code, default_cpu_limit),
        *_permission_lines(plan, own_secret),
        *_cost_lines(plan, new.configuration if new else None),
        *_durable_run_lines(after_build, plan),
    ]
    if plan.steps and not lines:
        objects = [f"{step.kind} {step.id or step.name}" for step in plan.steps]
        lines = [SummaryLine(about="objects", text=f"{abbreviate(objects)}: reapplied by the platform")]
    return tuple(lines)


def find_replaced_stable(before: FunctionState, after_build: FunctionState) -> Deployment | None:
    """Return the stable revision of an unfinished rollout, if a change takes traffic from it."""
    old, stable, new = before.deployment, before.serving, after_build.deployment
    if old is None or new is None or before.is_newest(stable):
        return None
    is_promoted = _initial_traffic_percent(after_build.rollout) > _initial_traffic_percent(before.rollout)
    return stable if is_promoted or (new.number != old.number and not new.restarts) else None


def _compare_with_stable(
    before: FunctionState, after_build: FunctionState, code: CodeChange | None, default_cpu_limit: str
) -> Iterator[SummaryLine]:
    """Describe the differences from that revision. The other lines compare with the newest one."""
    stable, new = find_replaced_stable(before, after_build), after_build.deployment
    if stable is None or new is None:
        return
    own_secret = naming.function_secret(before.function.third_party_id, before.function.parser_id)
    variables = configuration_diff.changed_variables(stable.configuration, new.configuration, own_secret)
    settings = configuration_diff.changed_settings(stable.configuration, new.configuration, default_cpu_limit)
    for line in (
        *_code_lines(stable, new, code, rebuilt=False),
        *_runtime_lines(stable, new),
        *(SummaryLine(about="variables", text=text) for text in variables),
        *(SummaryLine(about="settings", text=text) for text in settings),
    ):
        text = f"compared with the stable revision {stable.number}: {line.text}"
        yield replace(line, text=text, attention=line.attention or line.about == "code")


def list_next_times(
    before: FunctionState, after: FunctionState, now: datetime.datetime
) -> Iterator[SummaryLine]:
    """Yield the next two times of each new or changed schedule, which expose a misread expression."""
    known = {(each.name, each.cron, each.time_zone) for each in before.configuration.schedules}
    for schedule in after.configuration.schedules:
        if (schedule.name, schedule.cron, schedule.time_zone) not in known:
            parsed = cron.parse(schedule.cron, schedule.time_zone)
            first = parsed.next_after(now)
            times = filter(None, (first, first and parsed.next_after(first)))
            text = ", then ".join(f"{time.astimezone(parsed.zone):%a %Y-%m-%d %H:%M:%S %Z}" for time in times)
            yield SummaryLine(
                about="next runs", text=f"{schedule.name}: {text or 'never'}", attention=not text
            )


def is_upgrade_only(before: FunctionState, after_build: FunctionState, code: CodeChange | None) -> bool:
    """Return whether the function's code and settings are unchanged.

    The steps of such a plan come from the platform, which has a new wrapper or renders objects differently.
    `after_build` is the state after the event and its build.
    """
    old, new = before.deployment, after_build.deployment
    if (
        old is None
        or new is None
        or find_replaced_stable(before, after_build)
        or (before.configuration, before.jobs) != (after_build.configuration, after_build.jobs)
    ):
        return False
    if old.number == new.number:
        return (before.rollout, before.build) == (after_build.rollout, after_build.build)
    if code is None or code.files or code.unknown or new.restored:
        return False
    # The earliest releases recorded no runtime.
    same_runtime = old.spec.runtime in ("", new.spec.runtime)
    same_architecture = new.architecture in ("", old.architecture)  # It may be unknown before the build.
    return (
        same_runtime
        and same_architecture
        and (old.configuration, old.handler) == (new.configuration, new.handler)
    )


def _describe_changed_defaults(plan: Plan, old: Configuration, new: Configuration) -> Iterator[str]:
    """Describe the changes to the function's instances that come from the environment's defaults."""
    for step in plan.steps:
        if is_function(step.before) and is_function(step.after):
            before, after = _read_defaults(step.before, old), _read_defaults(step.after, new)
            for label, value in after.items():
                if before.get(label, value) != value:
                    yield f"{label} changes from {before[label]} to {value}, the platform default"


def _read_defaults(service: Mapping[str, Any], configuration: Configuration) -> dict[str, object]:
    """Return the values of a Knative Service that stack keys set and the configuration does not, by label."""
    pod = service["spec"]["template"]["spec"]
    values: dict[str, object] = {"root file system": "read-only" if pod.get("volumes") else "writable"}
    for volume in pod.get("volumes", ())[:1]:
        values["size of /tmp"] = volume.get("emptyDir", {}).get("sizeLimit", "unlimited")
    resources = pod["containers"][0]["resources"]
    limit = resources.get("limits", {}).get("cpu")
    # A request above the default limit is also the limit.
    if not configuration.cpu_limit and limit != configuration.cpu_request:
        values["CPU limit"] = limit
    if configuration.keep_warm_seconds is None:
        values[SCALARS["keep_warm_seconds"].label] = read_keep_warm_seconds(service)
    proxy = list_pod_containers(service)[-1]["resources"]["requests"]
    return values | {
        "queue-proxy's CPU request": proxy["cpu"],
        "queue-proxy's memory request": proxy["memory"],
    }


def _traffic_lines(before: FunctionState, after_build: FunctionState) -> Iterator[SummaryLine]:
    old, new = before.deployment, after_build.deployment
    if new is None:
        if old:
            text = f"the function (revision {old.number})"
            runs = "; queued runs are cancelled, and running ones finish" if before.jobs else ""
            yield SummaryLine(about="deletes", text=text + runs, attention=True)
        return
    name = f"revision {new.number}"
    if old and old.number == new.number:
        if _initial_traffic_percent(after_build.rollout) != _initial_traffic_percent(before.rollout):
            yield SummaryLine(
                about="traffic",
                text=f"{name} receives {_describe_traffic_split(before.rollout, after_build.rollout)}",
            )
        return
    first = "" if old else " (the first revision)"
    yield SummaryLine(
        about="traffic",
        text=f"{name}{first} receives {_describe_traffic_split(after_build.rollout, after_build.rollout)}",
    )
    stable = after_build.rollout.stable if after_build.rollout else 0
    if old and stable not in (0, old.number):
        old_traffic = "no more traffic" if old.ready_at else "no traffic, because it is not ready yet"
        yield SummaryLine(about="traffic", text=f"revision {old.number} receives {old_traffic}")
    if new.restored:
        yield _rollback_line(before, new)


def _durable_run_lines(after_build: FunctionState, plan: Plan) -> Iterator[SummaryLine]:
    """Describe what happens to the open durable runs."""
    if not plan.runs:
        return
    if after_build.deployment is None:
        count = sum(plan.runs.values())
        text = "1 durable run is stopped" if count == 1 else f"{count} durable runs are stopped"
        yield SummaryLine(about="runs", text=text, attention=True)
        return
    counts = ", ".join(f"{count} on revision {number}" for number, count in sorted(plan.runs.items()))
    yield SummaryLine(about="runs", text=f"durable runs finish on the revision they started on: {counts}")


def _initial_traffic_percent(rollout: Rollout | None) -> int:
    return _traffic_percentages(rollout)[0]


def _traffic_percentages(rollout: Rollout | None) -> tuple[int, ...]:
    """Return the newest revision's traffic percentages once it is ready. The last one is 100."""
    planned = (rollout.percent, *rollout.steps) if rollout else ()
    return (*(percent for percent in planned if 0 < percent < 100), 100)


def _describe_traffic_split(origin: Rollout | None, rollout: Rollout | None) -> str:
    """Describe the newest revision's traffic steps and the revision that it replaces."""
    source = f" in place of revision {origin.stable}" if origin and origin.stable else ""
    if rollout is None or _initial_traffic_percent(rollout) == 100:
        return f"all traffic{source}"
    pause = rollout.policy.pause_seconds
    pace = f"{_format_duration(pause)} per step" if pause else "promoted manually"
    later_steps = "".join(f", then {step}%" for step in _traffic_percentages(rollout)[1:-1])
    rollback_note = (
        "; it is rolled back automatically if too many invocations fail" if rollout.policy.failures else ""
    )
    return (
        f"{_initial_traffic_percent(rollout)}% of traffic{source}{later_steps}, then 100%, "
        f"{pace}{rollback_note}"
    )


def _format_duration(seconds: int) -> str:
    return f"{seconds // 60} minutes" if seconds % 60 == 0 and seconds >= 120 else f"{seconds} seconds"


def _rollback_line(before: FunctionState, new: Deployment) -> SummaryLine:
    """Describe the revision that a rollback restores: when it was deployed, by whom, and why."""
    text = f"revision {new.restored}"
    if original := before.find_deployment(new.restored):
        author = before.author_of(new.restored)
        reason = original.reason or (author.commit.subject if author.commit else "")
        text += f", deployed {original.deployed_at.astimezone(datetime.UTC):%Y-%m-%d %H:%M} UTC"
        text += (f" by {author.name}" if author.name else "") + (f" ({reason})" if reason else "")
        if original.failure or not original.ready_at:
            warning = "has failed" if original.failure else "never became ready"
            return SummaryLine(about="back to", text=f"{text}; that revision {warning}", attention=True)
    return SummaryLine(about="back to", text=text)


def _replacement_lines(
    before: FunctionState, after_event: FunctionState, plan: Plan
) -> Iterator[SummaryLine]:
    """Describe the build that is aborted, and the objects that are deleted and recreated."""
    running, next_build = before.build, after_event.build
    is_aborted = (
        next_build is None
        or next_build.status in ABORTED_STATUSES
        or (running and running.job_name != next_build.job_name)
    )
    if running and running.is_live and is_aborted:
        yield SummaryLine(about="replaces", text=f"build {running.build_id}, which is aborted")
    for step in plan.steps:
        if step.op == "replace" and step.removes:
            reason = f": {step.reason}" if step.reason else ""
            yield SummaryLine(
                about="replaces",
                text=f"{step.kind} {step.id}, which is deleted and recreated{reason}",
                attention=True,
            )


def _runtime_lines(old: Deployment | None, new: Deployment) -> Iterator[SummaryLine]:
    before, after = old and old.spec.runtime, new.spec.runtime
    if old is None and new.content_hash and new.spec.image_runtime:
        yield SummaryLine(about="runtime", text=new.spec.image_runtime)
    elif before and after and before != after:
        yield SummaryLine(about="runtime", text=f"changes from {before} to {after}", attention=True)
    elif old and old.spec.runtime_pinned_by is not None and old.image == new.image:
        was_pinned, pinned_by = bool(old.spec.runtime_pinned_by), new.spec.runtime_pinned_by
        if was_pinned != bool(pinned_by):
            text = f"{after} is pinned by {pinned_by}" if pinned_by else f"{after} is no longer pinned"
            yield SummaryLine(about="runtime", text=text)


def _code_lines(
    old: Deployment | None, new: Deployment, code: CodeChange | None, *, rebuilt: bool
) -> Iterator[SummaryLine]:
    if code is None:
        if not new.content_hash and not (old and old.image == new.image):
            yield SummaryLine(about="code", text=f"prebuilt image {new.image}")
        elif rebuilt:
            yield SummaryLine(about="code", text="unchanged, but rebuilt")
        return
    if code.unknown:
        text = f"cannot compare: {code.unknown}"
    elif not code.files:
        text = "unchanged" + (
            ", but rebuilt because the platform's files in the image have changed" if rebuilt else ""
        )
    else:
        count = f"{len(code.files)} file{'s' if len(code.files) > 1 else ''}"
        text = (
            f"{count}{_line_counts(code.files)}: "
            f"{abbreviate([_describe_file(file_change) for file_change in code.files])}"
        )
    yield SummaryLine(about="code", text=text)


def _line_counts(files: tuple[FileChange, ...]) -> str:
    """Format the known counts of added and removed lines."""
    counts = [
        (file_change.added or 0, file_change.removed or 0)
        for file_change in files
        if file_change.lines is not None
    ]
    added, removed = map(sum, zip(*counts, strict=True)) if counts else (0, 0)
    signed = [f"{sign}{count}" for sign, count in (("+", added), (_MINUS, removed)) if count]
    return f", {' '.join(signed)}" if signed else ""


def _describe_file(file_change: FileChange) -> str:
    notes = [] if file_change.change == CHANGED else [file_change.change]
    if file_change.lines is None:
        notes.append("lines not compared")
    return file_change.path + (f" ({', '.join(notes)})" if notes else "")


def _permission_lines(plan: Plan, own_secret: str) -> Iterator[SummaryLine]:
    for permissions, verb in zip(plan.rights, ("gains", "loses"), strict=True):
        for permission in permissions:
            text = _describe_permission(permission, verb, own_secret)
            yield SummaryLine(about="rights", text=text, attention=verb == "gains")


def _describe_permission(permission: Permission, verb: str, own_secret: str) -> str:
    """Describe a permission that a plan `gains` or `loses`. Its own text is fixed, as plan IDs hash it."""
    if permission.what.startswith(ROLE_PERMISSION):
        return f"{verb} the IAM role {permission.what.removeprefix(ROLE_PERMISSION)}"
    if not permission.configured:
        return f"{verb} {permission}"
    if permission.what == ANONYMOUS_ACCESS:
        return f"{'accepts' if verb == 'gains' else 'no longer accepts'} unauthenticated requests"
    if match := SECRET_PERMISSION.fullmatch(permission.what):
        return f"{verb} permission to read {describe_secret(match['secret'], match['key'], own_secret)}"
    return f"{verb} permission to {permission.what}"


def _cost_lines(plan: Plan, configuration: Configuration | None) -> Iterator[SummaryLine]:
    """Describe the function's minimum and maximum cost, because its traffic is not known."""
    minimums = [round(demand.monthly_usd * demand.always, 2) if demand else 0.0 for demand in plan.instances]
    if any(minimums) and plan.instances[1]:
        text = f"at least ${minimums[1]:.2f} per month, {_describe_cost_change(*minimums)}"
        yield SummaryLine(about="cost", text=text, attention=minimums[1] > minimums[0])
    warm = [round(demand.monthly_usd * demand.warm, 2) if demand else 0.0 for demand in plan.instances]
    if warm[1]:
        text = f"up to ${warm[1]:.2f} per month for a warm instance, if requests keep it running continuously"
        yield SummaryLine(about="cost", text=text, attention=bool(plan.instances[0]) and warm[1] > warm[0])
    if plan.changes_jobs and plan.jobs[1]:
        runs = plan.jobs_at_once
        cost = f"${job_demand(plan.jobs[1], runs).monthly_usd:.2f}"
        text = f"Jobs cost at most {cost} per month, if {runs} run continuously"
        yield SummaryLine(about="cost", text=text, attention=True)
    before, after = (None if demand is None else round(demand.monthly_usd, 2) for demand in plan.instances)
    if after is None:
        if before:
            yield SummaryLine(about="cost", text=f"up to ${before:.2f} per month less")
        return
    if before is None:
        max_scale = (configuration and configuration.max_scale) or FunctionArgs.max_scale
        change = f"if {max_scale} replicas run continuously"
    else:
        change = _describe_cost_change(before, after)
    rises = before is not None and after > before
    yield SummaryLine(about="cost", text=f"at most ${after:.2f} per month, {change}", attention=rises)


def _describe_cost_change(before: float, after: float) -> str:
    difference = round(after - before, 2)
    return (
        f"${abs(difference):.2f} {'more' if difference > 0 else 'less'} than now"
        if difference
        else "unchanged"
    )
