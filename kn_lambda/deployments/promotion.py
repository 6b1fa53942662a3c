"""Selects the revision that `deploy --from-stage` promotes. The control plane decides whether it may."""

from argparse import Namespace
from collections.abc import Mapping
from typing import Any, NamedTuple

from automation.api_types.functions import FunctionJson
from components.naming import stages
from kn_lambda.api.client import Service
from kn_lambda.config.settings import parse_stage
from kn_lambda.errors import CommandError, Exit
from kn_lambda.terminal.function_labels import remember_tenant


class PromotionSource(NamedTuple):
    """A function in the stage that it is promoted from, and the revision that runs there."""

    name: str
    function: FunctionJson
    stage: str
    revision: int

    def as_source(self, code: Mapping[str, Any]) -> dict[str, Any]:
        """Return `spec.source`. `code` locates the uploaded code, which must be that of the revision."""
        return {"type": "stage", "stage": {"name": self.stage, "revision": self.revision, "code": code}}


def validate_flags(args: Namespace, name: str) -> None:
    """Raise CommandError if `--from-stage` contradicts other flags, or names the function's own stage."""
    for flag in (flag for flag in ("image", "force", "no-cache") if vars(args)[flag.replace("-", "_")]):
        raise CommandError(
            f"--{flag} cannot be used with --from-stage, which deploys the image of that stage",
            Exit.USAGE_ERROR,
        )
    if parse_stage(args.from_stage, "--from-stage") == stages.stage_of(name.partition("/")[0]):
        raise CommandError(
            f"--from-stage {args.from_stage} is also the target; select another target with --stage",
            Exit.USAGE_ERROR,
        )


def find_source(service: Service, name: str, stage: str) -> PromotionSource:
    """Return the newest revision of a function that has worked in another stage. Raises CommandError."""
    tenant_id, _, short_name = name.partition("/")
    source_id = stages.join_tenant(stages.owner_of(tenant_id), stage)
    remember_tenant(source_id)
    function = service.find_function(source_name := f"{source_id}/{short_name}")
    if function is None and (reason := service.explain_token_scope(source_id)):
        raise CommandError(f"cannot promote from the stage {stage}: {reason}", Exit.UNREACHABLE)
    for revision in function["revisions"] if function else ():
        if function and revision["ready_at"] and not (revision["failure"] or revision["abandoned"]):
            return PromotionSource(source_name, function, stage, revision["revision"])
    raise CommandError(f"the function has not run in the stage {stage}; deploy it there first", Exit.UNKNOWN)
