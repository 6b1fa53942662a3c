"""Descriptions of functions, revisions and plans, shared by the CLI and the console.

The input is the JSON that `description.describe` and the REST API return.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, Final

from automation.api_types.functions import FunctionJson, RevisionJson
from automation.api_types.plans import PlanJson
from automation.api_types.rollouts import RolloutJson
from automation.api_types.runs import StepJson
from components import naming
from components.naming import stages

SHORT_RUN_ID_LENGTH: Final = 8
"""Length of the run ID prefix that is printed. It is enough to identify the run."""
VARIABLE_NAME: Final = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")
BLOCKED_RUN_ADVICE: Final = "If that revision has lost a secret or its image, restore it or move the run."
_TYPE_PREFIXES: Final = ("io.knative.lambda.", "network.notifi.lambda.")
_DISPLAY_TERMS: Final = {
    "call": "invocation",
    "sent-again": "retrying",
    "unjudged": "inconclusive",
    "mended": "fixed",
}


_AUTOMATIC_ROLLBACK_PREFIX: Final = "rollout-of-"
"""Prefix of the cause of a revision that the platform restored automatically."""


def is_blocked(step: StepJson) -> bool:
    """Return whether a durable run's step stands for a revision that cannot be reached."""
    return step["type"] == "handler" and step["error"] is not None


def describe_blockage(step: StepJson) -> str:
    """Describe what such a step waits for."""
    assert step["error"] is not None
    return f"{step['name']}, which cannot be reached ({step['error']['message']})"


def secret_set_command(name: str, secret: str, key: str) -> str:
    """Return the `kn-lambda` arguments that set a Secret key that a function references.

    The result is empty if `secret set` cannot write this Secret or key.
    """
    tenant_id, function = name.split("/")
    if not VARIABLE_NAME.fullmatch(key):
        return ""
    if secret == naming.shared_secret(tenant_id):
        return secret_command("set", tenant_id, "", key)
    for owner in (function, secret.removeprefix(naming.secret_prefix(tenant_id))):
        if naming.function_secret(tenant_id, owner) == secret:
            return secret_command("set", tenant_id, owner, key)
    return ""


def secret_command(action: str, tenant_id: str, function: str, key: str) -> str:
    """Return the `kn-lambda` arguments that change a secret. An empty `function` selects a shared one."""
    tenant, stage = stages.split_tenant(tenant_id)
    words = [f"{tenant}/{function}", key] if function else ["--shared", key, "--tenant", tenant]
    return " ".join(["secret", action, *words, *(("--stage", stage) if stage else ())])


def display_term(value: str) -> str:
    """Return the word that tables show for a kind, a state or a result in the API."""
    return _DISPLAY_TERMS.get(value, value)


def describe_rollout_traffic(rollout: RolloutJson | None) -> str:
    """Describe the newest revision's traffic, as the rest of a sentence."""
    if rollout is None:
        return "receives all traffic"
    if rollout["failure"]:
        return "has failed"
    percent = _traffic_steps(rollout)[0]
    amount = "all" if percent == 100 else f"{percent}% of"
    if not (rollout["ready_at"] and rollout["percent"]):
        return f"will receive {amount} traffic once it is ready"
    if percent == 100:
        return "receives all traffic"
    if not rollout["pause_seconds"]:
        return f"receives {amount} traffic and is waiting to be promoted"
    next_percent = next_traffic_percent(rollout)
    return (
        f"receives {amount} traffic and advances to {next_percent}% automatically after "
        f"{rollout['pause_seconds']} s"
    )


def next_traffic_percent(rollout: RolloutJson | None) -> int:
    """Return the newest revision's traffic percentage after its next step."""
    return (*_traffic_steps(rollout)[1:], 100)[0] if rollout else 100


def _traffic_steps(rollout: RolloutJson) -> list[int]:
    """Return a rollout's current and later percentages. One at 0% takes its first step once it is ready."""
    return [percent for percent in (rollout["percent"], *rollout["steps"], 100) if percent]


def describe_revision_traffic(description: FunctionJson, revision: RevisionJson) -> str:
    """Describe the traffic of any revision, as `describe_rollout_traffic` does for the newest."""
    if revision["failure"]:
        return "was aborted"
    if revision["revision"] == description["revision"] and not is_replacing_instances(description):
        return describe_rollout_traffic(description["rollout"])
    if percent := traffic_percent(description, revision):
        return f"receives {('all' if percent == 100 else f'{percent}% of')} traffic"
    if not revision["ready_at"]:
        return "never became ready"
    if revision.get("abandoned"):
        return "was abandoned"
    deployment = deployed_revision(description, revision["revision"])
    is_restarted = deployed_revision(description, description["revision"]) == deployment
    return "was restarted" if is_restarted else "was replaced"


def pluralize(count: int, noun: str) -> str:
    """Format a count with a noun, such as `1 invocation` or `1,200 invocations`."""
    return f"{count:,} {noun}{'' if count == 1 else 's'}"


def abbreviate(names: Sequence[str], limit: int = 5) -> str:
    """Return the first names of a list, and how many others there are."""
    remaining = len(names) - limit
    return ", ".join(names[:limit]) + (f" and {remaining} more" if remaining > 0 else "")


def change_reason(revision: RevisionJson) -> str:
    """Return why a revision was deployed: the sender's reason, or else its commit's subject."""
    commit = revision.get("commit")
    return revision["reason"] or (commit.get("subject") if commit else "") or ""


def format_commit(revision: RevisionJson) -> str:
    """Format the commit of a revision's code, such as `a1b2c3d, 2 files`. Empty if unknown."""
    commit_info = revision.get("commit")
    if not commit_info:
        return ""
    count = commit_info["files"]
    files = f", {count} {'file' if count == 1 else 'files'}" if count else ""
    return str(commit_info["id"])[:7] + (" with uncommitted changes" if commit_info["edited"] else files)


def traffic_percent(description: FunctionJson, revision: RevisionJson) -> int:
    """Return the percentage of a function's traffic that one of its revisions receives."""
    rollout = description["rollout"]
    newest = 100 if rollout is None else rollout["percent"] if rollout["ready_at"] else 0
    if revision["revision"] == description["revision"]:
        return 100 if is_replacing_instances(description) else int(newest)
    return int(100 - newest) if rollout and revision["revision"] == rollout["stable"] else 0


def short_event_type(event_type: str) -> str:
    """Return an event type without the platform's prefix."""
    for prefix in _TYPE_PREFIXES:
        event_type = event_type.removeprefix(prefix)
    return event_type


def invocation_kind(event_type: str) -> str:
    """Return the kind of an invocation's event. Generic invoke events are shown as "invocation"."""
    event_kind = short_event_type(event_type)
    return "invocation" if event_kind.startswith("invoke.") or event_kind == "parser.start" else event_kind


_ACTIONS_BY_KIND: Final = {
    "service.delete": "delete",
    "command.service.delete": "delete",
    "command.build.cancel": "cancel the build",
    "build.complete": "roll out the build",
    "command.function.promote": "change the traffic split",
    "secret.set": "change a secret",
}
"""The action that each kind of event requests, except for deployments."""


def describe_intent(event_type: str, plan: PlanJson | None, name: str = "", revision: int = 0) -> str:
    """Describe the action that an event requests, with the function's name if it is given.

    `plan` is None if it is not known. `revision` is the one that a rollback names, which may be a copy.
    """
    action = _requested_action(short_event_type(event_type), plan or {}, revision)
    preposition = {"delete": "", "send": "for "}.get(action.split()[0], "of ")
    return f"{action} {preposition}{name}" if name else action


def _requested_action(event_kind: str, plan: PlanJson, revision: int) -> str:
    after = plan.get("revision_after")
    is_new_revision = after and after != plan.get("revision_before")
    # A promotion deploys the change that waits in a replay test.
    if event_kind in _ACTIONS_BY_KIND and not (is_new_revision and event_kind == "command.function.promote"):
        return _ACTIONS_BY_KIND[event_kind]
    if (reply := plan.get("reply")) and (restored := reply.get("restored")):
        return f"roll back to revision {revision or restored}"
    if is_new_revision:
        return f"deploy revision {after}"
    if after and event_kind == "command.function.rollback":
        return f"keep revision {after}"
    return "change the settings" if plan.get("configuration") else f"send {event_kind}"


def describe_pending_intent(event_type: str) -> str:
    """Describe the action that a pending event requests, without reading its plan."""
    event_kind = short_event_type(event_type)
    if event_kind == "command.function.rollback":
        return "roll back to an earlier revision"
    return describe_intent(event_kind, None, "it") if event_kind in _ACTIONS_BY_KIND else "deploy a change"


def differences(path: str, before: Any, after: Any) -> Iterator[tuple[str, Any, Any]]:
    """Yield the path, old value and new value of each difference, at every depth."""
    if isinstance(before, Mapping) and isinstance(after, Mapping):
        for key in sorted({*before, *after}):
            if before.get(key) != after.get(key):
                yield from differences(f"{path}.{key}" if path else key, before.get(key), after.get(key))
    elif isinstance(before, list) and isinstance(after, list) and len(before) == len(after):
        for index, pair in enumerate(zip(before, after, strict=True)):
            if pair[0] != pair[1]:
                yield from differences(f"{path}[{index}]", *pair)
    else:
        yield path, before, after


def describe_revision_change(revisions: Sequence[RevisionJson], index: int) -> tuple[str, str]:
    """Return who made a revision and what they did, as two parts of a sentence.

    The first part may be empty. `revisions` are those of a description, newest first.
    """
    revision, previous = revisions[index], next(iter(revisions[index + 1 :]), None)
    author, number = str(revision.get("by") or ""), revision["revision"]
    if revision.get("restarted"):
        as_new = f"revision {_find_deployment(revisions, number)} as revision {number}"
        return author, f"restarted {as_new}" if author else f"Restarted {as_new}"
    if revision["restored"] and str(revision["event_id"]).startswith(_AUTOMATIC_ROLLBACK_PREFIX):
        return "", (
            f"Automatically rolled back to revision {revision['restored']} as revision {number}: the "
            "previous revision failed"
        )
    if revision["restored"]:
        as_new = f"to revision {revision['restored']} as revision {number}"
        return author, f"rolled back {as_new}" if author else f"Rolled back {as_new}"
    if previous and revision["image_uri"] == previous["image_uri"]:
        return (
            author,
            f"changed settings in revision {number}" if author else f"Settings changed in revision {number}",
        )
    return author, f"deployed revision {number}" if author else f"Revision {number} was deployed"


def rollback_revision(description: FunctionJson) -> int | None:
    """Return the revision that a default rollback selects. None if there is none, or it is not reported."""
    return description.get("rollback_revision")


def deployed_revision(description: FunctionJson, number: int | None) -> int | None:
    """Return the deployment or rollback that a revision belongs to. Only a restart has another number."""
    return _find_deployment(description["revisions"], number)


def _find_deployment(revisions: Sequence[RevisionJson], number: int | None) -> int | None:
    original = next((entry.get("restarted") for entry in revisions if entry["revision"] == number), None)
    if not (number and original):
        return number
    # The restart of a rollback links to the revision that the rollback restored.
    rollbacks = (entry["revision"] for entry in revisions if entry["restored"] == original)
    return int(next((rollback for rollback in rollbacks if rollback < number), original))


def original_revision(description: FunctionJson, number: int | None) -> int | None:
    """Return the revision whose code and settings a restart or a rollback runs, or else `number`."""
    entries = (entry for entry in description["revisions"] if entry["revision"] == number)
    return next((entry.get("restarted") or entry["restored"] for entry in entries), None) or number


def is_replacing_instances(description: FunctionJson) -> bool:
    """Return whether the newest revision gets new instances in place, while its old ones serve."""
    return bool(description["rollout"] and description["rollout"]["stable"] == description["revision"])


def describe_unreadable(names: Iterable[str]) -> str:
    """Return the error for functions whose records cannot be read, with its remedy."""
    return (
        f"cannot read the record of {', '.join(names)}; an operator must restore it from a backup of the "
        "state bucket, or upgrade to the release that wrote it"
    )
