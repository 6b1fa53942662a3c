"""Reports which functions can be restored after the loss of a cluster.

`python -m doctor.lost_functions` needs no control plane, and a cluster only for in-cluster storage. It prints
a JSON list with the restore plan of each function, in the same format as the control plane API. It reads
stacks and code from the state bucket, and images from the registry.
"""

import contextlib
import functools
import json
import os
import sys
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, Final

from automation.adapters import ecr, engine_factory
from automation.adapters.s3 import S3Store
from automation.builds.revision_code import RevisionCodeStore
from automation.dependencies import utc_now
from automation.errors import FunctionUnknown, PlatformError
from automation.events.model import FunctionId
from automation.function_stacks import records
from automation.function_stacks.function_list import MAX_LISTED, FunctionList, Query
from automation.functions.plan_model import Step
from automation.invocations.function_triggers import FunctionTriggers
from automation.repair.restoration import Restorer
from automation.settings import AutomationSettings
from components.composition.aws_account import UNKNOWN_ACCOUNT
from components.manifests.service import NAME
from doctor import object_storage
from doctor.cluster import Cluster, Manifest
from doctor.cluster_storage import forward_storage
from doctor.inspection import Inspection, UnknownValue, require_known
from doctor.network import find_manifest
from doctor.stack import Stack
from engine import EngineError
from engine.cli import terminal
from engine.cli.main import report_error
from engine.cli.session import GlobalFlags
from kn_common.kubernetes_client.kubeconfig import connect
from kn_common.kubernetes_client.rest import Client
from kn_lambda.deployments.restoration import plan_unreadable
from service.config.settings import read
from service.rest.functions import restoration_json

_MAX_WORKERS: Final = 8


def main() -> int:
    """Print the plans for the functions of the selected stack in this folder.

    The optional argument is the kubeconfig context for a stack whose own is unknown.
    """
    console = terminal.connect(os.environ, color="auto", non_interactive=True)
    try:
        session = Inspection(Path.cwd(), GlobalFlags(), os.environ, console, {})
        stack = Stack(session, kube_context="".join(sys.argv[1:2]))
        source = stack.cluster()
        with (
            contextlib.closing(Client(functools.partial(connect, source))) as client,
            open_settings(Cluster(client, source), stack.manifests()) as settings,
        ):
            if settings.registry.startswith(f"{UNKNOWN_ACCOUNT}."):
                raise UnknownValue("the names of the buckets depend on the AWS account; set awsAccountId")
            restore_plans = list(plan_restores(settings))
    except PlatformError as error:
        cause = f": {error.__cause__}" if error.__cause__ else ""
        return int(report_error(EngineError(f"{error.message}{cause}"), console, verbose=False))
    # Top level of the program: every error becomes a message and an exit status.
    except (Exception, KeyboardInterrupt) as error:
        return int(report_error(error, console, verbose=False))
    sys.stdout.write(json.dumps(restore_plans))
    return 0


@contextlib.contextmanager
def open_settings(cluster: Cluster, manifests: Sequence[Manifest]) -> Iterator[AutomationSettings]:
    """Yield the control plane's settings, with access to its storage.

    The state backend reads its credentials from this process's environment. They are removed afterwards,
    because a kubeconfig's credential plugin needs the user's own. Raises DependencyUnavailable and
    UnknownValue.
    """
    deployment = find_manifest(manifests, "Deployment", NAME) or {}
    namespace = deployment.get("metadata", {}).get("namespace", "")
    # A preview does not know the values that depend on a generated password.
    declared = object_storage.service_environment(manifests)
    known = {name: value for name, value in declared.items() if isinstance(value, str)}
    require_known("the credentials of the state bucket", *known.values())
    with forward_storage(cluster, known, namespace) as variables:
        original = dict(os.environ)
        if "AWS_ACCESS_KEY_ID" in variables:
            os.environ.pop("AWS_SESSION_TOKEN", None)
        os.environ |= {name: value for name, value in variables.items() if name.startswith("AWS_")}
        try:
            yield read(variables).automation
        finally:
            os.environ.clear()
            os.environ |= original


def plan_restores(settings: AutomationSettings) -> Iterator[dict[str, Any]]:
    """Yield each function's restore plan, assuming all its objects are lost.

    Raises PlatformError.
    """
    engine, store, registry = engine_factory.create(settings), S3Store(settings), ecr.create(settings)
    restorer = Restorer(
        lambda function: records.read(engine, function).state,
        RevisionCodeStore(store, settings),
        differences=_all_objects_deleted,
        apply=lambda function, stimulus: None,  # Plan only. Nothing is applied.
        repository=settings.image_repository,
        look=lambda function: None,
        triggers=FunctionTriggers(None),
        # `localhost` means each node, as for the in-cluster registry, and not this machine.
        has_image=(lambda image: None) if settings.registry.startswith("localhost:") else registry.has_image,
        jobs=frozenset,
        awaited=lambda function: frozenset(),  # Without their revisions, runs continue on the newest one.
    )

    def plan_function(function: FunctionId) -> dict[str, Any] | None:
        try:
            return restoration_json(function, restorer.plan(function))
        except FunctionUnknown:  # The function was deleted.
            return None

    functions, query = FunctionList(engine, utc_now), Query(limit=MAX_LISTED, skip_unreadable=True)
    try:
        with ThreadPoolExecutor(_MAX_WORKERS) as pool:
            for page in functions.pages(query):
                yield from filter(None, pool.map(plan_function, map(FunctionId.from_json, page.functions)))
                yield from (plan_unreadable(stack.format_name("")) for stack in page.unreadable)
    finally:
        for client in (registry, store):
            client.close()
        engine.close(0)


def _all_objects_deleted(stack: str) -> tuple[Step, ...]:
    kinds = ("core/v1:ServiceAccount", "core/v1:ConfigMap", "serving.knative.dev/v1:Service")
    return tuple(Step(op="delete", type=f"kubernetes:{kind}", name=stack, id=stack) for kind in kinds)


if __name__ == "__main__":
    sys.exit(main())
