"""Names the tenant and the stage that a command changes, and rejects a target that looks like a mistake.

`connect_service` does this for every command that accepts `--dry-run`, so a new command needs no call of its
own. Only a command that finds its target in a file or in data calls `announce_targets` itself.
"""

import contextlib
import re
from argparse import Namespace
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any, Final
from urllib.parse import quote

from automation.api_types.plans import PendingPlanJson
from components.naming import stages
from kn_lambda.api.client import Service
from kn_lambda.api.responses import NO_SERVER_ERRORS
from kn_lambda.config.settings import Settings, parse_stage
from kn_lambda.errors import CommandError, Exit
from kn_lambda.project.function_names import require_tenant
from kn_lambda.similar_names import find_similar, resembles_production
from kn_lambda.terminal.function_labels import describe_target, remember_tenant
from kn_lambda.terminal.output import Output
from kn_lambda.terminal.prompts import can_prompt, confirm

_CREATING_COMMANDS: Final = ("deploy", "plan", "secret set", "secret import")
"""The commands that create their stage and tenant if these do not exist, and their previews."""
_NO_ACCESS_STATUSES: Final = (401, 403, 404)
"""The token or the release of the control plane rules out a lookup. The command itself reports that."""
_PRODUCTION_WORDS: Final = (stages.PRODUCTION, "prod", "prd", "live")
_NON_PRODUCTION_WORDS: Final = (
    *("staging", "stage", "stg", "preview", "sandbox", "qa", "uat", "test", "testing"),
    *("dev", "development", "local", "example", "sample"),
)
"""Words in the name of a .env file that say what its values are for."""


def announce_arguments(service: Service, args: Namespace) -> None:
    """Announce the targets that the arguments of a changing command select. Raises CommandError."""
    is_change = "plan" in args and (args.command != "diff" or args.drift)
    if not is_change or "folder" in args:  # A function.yaml may name the tenant.
        return
    tenant_ids: list[str] = []
    with contextlib.suppress(CommandError):  # The command explains an invalid argument better.
        tenant_ids = list(_find_targets(service, args))
    announce_targets(service, args, tenant_ids)


def announce_targets(service: Service, args: Namespace, names: Iterable[str]) -> None:
    """Print the tenant and the stage of tenant IDs or full function names, each once.

    Raises CommandError if a target contradicts the selection, or looks like a mistake and is not confirmed.
    """
    output = _create_output(args)
    for tenant_id, name in {name.partition("/")[0]: name for name in names}.items():
        remember_tenant(tenant_id)
        output.info(f"target: {describe_target(tenant_id)}{_describe_context(service.settings)}")
        if contradiction := next(_find_contradictions(service.settings, tenant_id), ""):
            raise CommandError(contradiction, Exit.USAGE_ERROR)
        doubts: list[str] = []
        # A deployed function proves that its stage exists, which saves listing the stages.
        if args.command in _CREATING_COMMANDS and not ("/" in name and service.has_revision(name)):
            doubts += check_new_target(service, tenant_id, output, is_plan=args.plan)
        if args.command == "secret import":
            doubts += _check_file_name(service, output, Path(args.file), tenant_id)
        # Temporary stages are often named after branches, and a mistaken one ends by itself.
        if doubts and not args.confirm_target and not vars(args).get("ttl"):
            problem = "\n".join(doubts)
            if args.plan or vars(args).get("yes") or not can_prompt(args, output):
                raise CommandError(
                    f"{problem}\n  if that is intended, add --confirm-target", Exit.USAGE_ERROR
                )
            question = f"{problem}\ncontinue with {describe_target(tenant_id)}"
            confirm(question, Namespace(**{**vars(args), "yes": False}), output)


def _create_output(args: Namespace) -> Output:
    return Output(quiet=args.quiet, colour=args.color)


def _describe_context(settings: Settings) -> str:
    """Name the context only if it has selected the control plane."""
    origin = settings.origins.get("server") or settings.origins.get("kube", "")
    return f", context {settings.context}" if origin.startswith("context ") else ""


def _find_targets(service: Service, args: Namespace) -> Iterator[str]:
    """Yield a tenant ID or a full function name for each object in the arguments. Raises CommandError."""
    values, output = vars(args), _create_output(args)
    build = values.get("build", "")
    if values.get("shared") or values.get("release"):
        yield require_tenant(service.settings)
    elif "stage_name" in values:
        tenant = stages.owner_of(require_tenant(service.settings))
        yield stages.join_tenant(tenant, parse_stage(args.stage_name, "NAME"))
    elif names := values.get("names"):
        yield from map(service.qualify_name, names)
    elif build.startswith("build-") and "/" not in build:
        yield from _tenants_of([_look_up(service, output, f"/builds/{quote(build, safe='')}")])
    elif run := values.get("run"):
        yield from _tenants_of([_look_up(service, output, f"/runs/{quote(run, safe='')}")])
    elif plan_id := values.get("pending_plan"):
        prefix = f"plan-{plan_id.removeprefix('plan-')}"
        plans: Iterable[PendingPlanJson] = _look_up(service, output, "/plans").get("plans", ())
        matches = [plan for plan in plans if plan["plan_id"].startswith(prefix)]
        yield from _tenants_of(matches if len(matches) == 1 else ())
    elif name := values.get("name") or build or values.get("all"):
        yield service.qualify_name(name)


def _tenants_of(records: Iterable[Mapping[str, Any]]) -> list[str]:
    return [record["third_party_id"] for record in records if "third_party_id" in record]


def _find_contradictions(settings: Settings, tenant_id: str) -> Iterator[str]:
    """Yield how a target differs from the selection. An ID or a full name can belong to any stage."""
    tenant, stage = stages.split_tenant(tenant_id)
    is_flag = settings.origins.get("stage") == "flag"
    if stage != settings.stage and (is_flag or not stage):
        yield (
            f"the stage {settings.stage or stages.PRODUCTION} is selected, but this command acts on "
            f"{stage or stages.PRODUCTION}; if that is intended, pass --stage {stage or stages.PRODUCTION}"
        )
    if settings.tenant_flag and tenant != stages.owner_of(settings.tenant_flag):
        yield (
            f"--tenant is {settings.tenant_flag}, but this command acts on the tenant {tenant}; if that is "
            "intended, remove the flag"
        )


def _check_file_name(service: Service, output: Output, path: Path, tenant_id: str) -> Iterator[str]:
    """Yield a doubt if a file for another stage goes to production, or the reverse."""
    stage = stages.stage_of(tenant_id)
    words = "-".join(re.findall(r"[a-z0-9]+", path.name.lower()))
    # A project's folder may have any word in its name, as in load-test/.env.
    folder = path.parent.name.lower() if path.name == ".env" else ""

    def find_in_name(names: Iterable[str]) -> str:
        return next((name for name in names if name == folder or f"-{name}-" in f"-{words}-"), "")

    if find_in_name([stage] if stage else _PRODUCTION_WORDS):
        return
    if stage:
        other = find_in_name(_PRODUCTION_WORDS)
    else:
        listed = _look_up(service, output, "/stages", third_party_id=tenant_id).get("stages", ())
        other = find_in_name([*(entry["stage"] for entry in listed), *_NON_PRODUCTION_WORDS])
    if other:
        yield f"{path} has `{other}` in its name, but this command acts on {stage or stages.PRODUCTION}"


def check_new_target(service: Service, tenant_id: str, output: Output, *, is_plan: bool) -> list[str]:
    """Announce a new tenant or stage. Return a doubt for each name that resembles another one."""
    listed = _look_up(service, output, "/stages", third_party_id=tenant_id).get("stages")
    if listed is None:
        return []
    if any(entry["third_party_id"] == tenant_id for entry in listed):
        return []
    visible = _look_up(service, output, "/stages").get("stages")
    if visible is None:
        return []
    tenant, stage = stages.split_tenant(tenant_id)
    # A token that is restricted to stages does not see the rest of its tenant.
    is_new_tenant = all(entry["tenant"] != tenant for entry in visible) and bool(visible or not stage)
    if stage or is_new_tenant:  # To its users, a tenant always has production.
        parts = [f"tenant {tenant}"] if is_new_tenant else []
        parts += [f"stage {stage}"] if stage else []
        verb = "would create" if is_plan else "creates"
        output.info(f"this command {verb} the new {' and the new '.join(parts)}")
    deployed = [entry for entry in visible if entry["functions"]]
    return list(_find_resemblances(tenant, stage, deployed))


def _find_resemblances(tenant: str, stage: str, deployed: list[Mapping[str, Any]]) -> Iterator[str]:
    """Yield a doubt if the tenant or the stage resembles one that has functions."""
    own_stages = [entry["stage"] for entry in deployed if entry["tenant"] == tenant]
    if not own_stages and tenant in (stages.PRODUCTION, *(entry["stage"] for entry in deployed)):
        yield f"the tenant {tenant} is new; did you mean --stage {tenant}?"
    elif not own_stages and (similar := find_similar(tenant, (entry["tenant"] for entry in deployed))):
        yield f"the tenant {tenant} is new; did you mean {similar}?"
    if stage and resembles_production(stage):
        yield (
            f"the stage {stage} is new, and is separate from {stages.PRODUCTION}; "
            f"did you mean --stage {stages.PRODUCTION}?"
        )
    elif stage and (similar := find_similar(stage, own_stages)):
        yield f"the stage {stage} is new; did you mean --stage {similar}?"


def _look_up(service: Service, output: Output, path: str, **query: str) -> Mapping[str, Any]:
    """Return the object at a path, or nothing. A failure neither stops nor delays the command."""
    try:
        response = service.request("GET", path, query=query, accept=_NO_ACCESS_STATUSES, repeatable=False)
        return {} if response.status in _NO_ACCESS_STATUSES else response.json()
    except CommandError as error:
        if not isinstance(error.__cause__, NO_SERVER_ERRORS):  # The command is about to report that.
            output.warn(f"cannot check the tenant and the stage: {error.message}")
        return {}
