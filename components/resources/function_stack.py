"""The components of a function's stack as data: the build and the running function."""

from typing import Final

from components.manifests import function as manifests
from components.manifests import kaniko
from components.manifests.build_args import BuildArgs
from components.manifests.function import FunctionArgs
from components.manifests.inputs import derive
from components.manifests.schedule import schedule_objects
from components.resources.declarations import Component, kubernetes_resource

_SPEC_EXCEPT_SUSPEND: Final = tuple(
    f"spec.{key}"
    for key in (
        "template",
        "backoffLimit",
        "podFailurePolicy",
        "activeDeadlineSeconds",
        "ttlSecondsAfterFinished",
    )
)
"""A Job's spec without `suspend`."""


def build_component(name: str, args: BuildArgs) -> Component:
    """Return the declaration of a BuildComponent."""
    job = kubernetes_resource(
        f"{name}-job",
        kaniko.job(args),
        delete_before_replace=True,
        ignore_changes=("metadata", "spec") if args.finished else _SPEC_EXCEPT_SUSPEND if args.begun else (),
    )
    return Component(
        type="knative-lambda:components:BuildComponent",
        name=name,
        resources=(job,),
        outputs={"job_name": args.job_name},
        args=args,
    )


def function_component(name: str, args: FunctionArgs) -> Component:
    """Return the declaration of a FunctionComponent."""
    if args.ordered and not args.number:
        raise ValueError(
            f"{name}: ordered needs a function that the control plane deploys; use the Function resource of "
            "kn_lambda.pulumi, or remove ordered"
        )
    account = kubernetes_resource(f"{name}-identity", manifests.service_account(args))
    config = kubernetes_resource(f"{name}-config", manifests.config_map(args))
    # Pods need the account and the configuration; the Trigger needs its subscriber.
    service_dependencies = (account.name, config.name)
    service = kubernetes_resource(
        f"{name}-service", manifests.knative_service(args), depends_on=service_dependencies
    )
    services, caller_dependencies = ((), ()) if args.stopped else ((service,), (service.name,))
    callers = {"trigger": manifests.start_trigger(args)} if args.trigger else {}
    callers |= schedule_objects(args)
    if mapping := manifests.domain_mapping(args):
        callers["address"] = mapping
    return Component(
        type="knative-lambda:components:FunctionComponent",
        name=name,
        resources=(
            account,
            config,
            *services,
            *(
                kubernetes_resource(f"{name}-{part}", manifest, depends_on=caller_dependencies)
                for part, manifest in callers.items()
            ),
        ),
        outputs={
            "service_name": args.function_name,
            "url": derive("http://{}.{}.svc.cluster.local".format, args.function_name, args.namespace),
        },
        args=args,
    )
