"""Reads the revision that a deployment promotes from another stage, and checks that it may be promoted.

The event names only a stage and a revision number. The image comes from the record of the same function in
that stage, so no sender can choose an image, or reach another tenant's.

A promotion copies the whole `Deployment`, so a new setting that becomes part of the image must be compared
here.
"""

import contextlib
import posixpath
from collections.abc import Iterator
from dataclasses import replace
from typing import IO

from automation.builds import revision_code
from automation.builds.preparation import PreparedContext
from automation.errors import InvalidEvent, SourceNotFound
from automation.events import scan_policy
from automation.events.configuration import Layers
from automation.events.model import FunctionDeploy
from automation.functions import revisions, setting_layers, upgrades
from automation.functions.inputs import CodeRequest, Promotion
from automation.functions.spec import Spec
from automation.functions.state import Deployment, FunctionState
from automation.functions.texts import abbreviate
from automation.plans.code_changes import read_files
from automation.ports import SourceStore
from automation.settings import AutomationSettings
from automation.source.monorepos import FOLDER_FILE
from automation.specs.manifest import MANIFESTS
from components import naming
from components.manifests.function import COMMAND_PREFIX
from components.settings.scan import ScanSettings


def select_revision(event: FunctionDeploy, source: FunctionState, policy: ScanSettings) -> Promotion:
    """Return the revision that an event promotes. `source` is the state in its stage. Raises InvalidEvent."""
    assert event.promoted_from is not None
    working = (
        each.number
        for each in reversed(source.deployments)
        if each.ready_at and not (each.failure or revisions.is_abandoned(source, each))
    )
    if not (number := event.promoted_from.revision or next(working, 0)):
        raise rejection(event, "the function has not run in that stage; deploy it there first")
    deployment = source.find_deployment(number)
    if deployment is None:
        raise rejection(event, "that stage has no such revision; deploy the function there first")
    if deployment.failure or not deployment.ready_at:
        raise rejection(event, "it has failed or is not ready yet; promote a revision that works")
    if not deployment.content_hash:
        raise rejection(event, "it runs a prebuilt image; deploy that image by its name instead")
    if "@" not in deployment.image:  # A later build in the source stage could move the tag.
        raise rejection(event, "the digest of its image is unknown; rebuild it there (CLI: --force)")
    if problem := _find_scan_problem(deployment, source, policy):
        raise rejection(event, f"{problem}; rebuild it there (CLI: --force)")
    return Promotion(source=source, deployment=deployment)


def pin_revision(event: FunctionDeploy, promotion: Promotion) -> FunctionDeploy:
    """Return an event that names a revision. Without code, it gets that one's handler and language."""
    assert event.promoted_from is not None
    promoted = promotion.deployment
    event = replace(event, promoted_from=replace(event.promoted_from, revision=promoted.number))
    if not event.promotes_stored_code:
        return event
    language = upgrades.find_language(promoted, promotion.source)
    return replace(event, handler=event.handler or promoted.spec.handler, language=event.language or language)


def require_file_settings(event: FunctionDeploy, target: Spec, promotion: Promotion) -> None:
    """Raise InvalidEvent if the CLI promotes from a folder that lacks the function.yaml of both stages."""
    if not (event.layers and _lacks_file_settings(event.layers)):
        return
    after = setting_layers.apply_settings(target, event).spec
    target = replace(target, from_file=tuple({*target.from_file} - event.layers.unset))
    lost = setting_layers.list_lost_settings(target, after, only_from_file=True)
    tested = setting_layers.list_lost_settings(promotion.deployment.spec, after, only_from_file=True)
    if lost and tested:
        raise rejection(
            event,
            f"function.yaml is missing or sets nothing, so these settings would be lost: {abbreviate(lost)}; "
            "restore the file, or remove them (CLI: --unset)",
        )


def _lacks_file_settings(layers: Layers) -> bool:
    return layers.in_file is not None and layers.in_file <= {"durable"}  # The CLI adds that by itself.


def _find_scan_problem(deployment: Deployment, source: FunctionState, policy: ScanSettings) -> str:
    """Return why today's policy blocks an image, by the scan of its build or by a later one."""
    if blocked := scan_policy.check_scan(policy, deployment.scan):
        return blocked.message
    exposure = source.exposure
    if policy.severity and exposure and exposure.image == deployment.image:
        findings = scan_policy.blocking_findings(policy, exposure.findings)
        return f"a scan has since found {findings[0]}" if findings else ""
    return ""


@contextlib.contextmanager
def adopt_context(
    submitted: PreparedContext,
    request: CodeRequest,
    promotion: Promotion,
    store: SourceStore,
    settings: AutomationSettings,
) -> Iterator[PreparedContext]:
    """Provide the stored context of the promoted image, if the event's code would build an equivalent one.

    The platform's own files are not compared, so an image can be promoted after an upgrade of the platform.
    Raises InvalidEvent, and the store's errors.
    """
    event, deployment = request.event, promotion.deployment
    assert isinstance(event, FunctionDeploy)
    try:
        code = revision_code.read_code(store, settings, promotion.source.function, deployment.content_hash)
    except SourceNotFound as error:
        raise rejection(event, "its code is no longer stored; rebuild it there (CLI: --force)") from error
    ids = event.function.third_party_id, event.function.parser_id
    build = replace(
        submitted.build,
        event=replace(submitted.build.event, runtime=deployment.spec.runtime or None),
        default_runtime=deployment.spec.default_runtime,
        content_hash=deployment.content_hash,
        context_key=naming.context_key(*ids, deployment.content_hash),
        image=deployment.image,
    )
    with revision_code.spool_to_file(code) as archive:
        _require_same_code(event, submitted, archive, deployment)
        yield PreparedContext(build, archive, submitted.notes)


def _require_same_code(
    event: FunctionDeploy, submitted: PreparedContext, stored: IO[bytes], deployment: Deployment
) -> None:
    """Raise InvalidEvent if the files differ, or a setting that is part of the image."""
    handler, runtime = submitted.build.handler, deployment.spec.runtime
    ran, sent = read_files(stored, deployment.handler), read_files(submitted.archive, handler)
    digests = [{(path, content.digest) for path, content in files.items()} for files in (ran, sent)]
    # The CLI sends the settings of function.yaml in place of the file, and the client uploads it.
    folder = (ran[FOLDER_FILE].text or "").strip() if FOLDER_FILE in ran else ""
    manifests = {posixpath.join(folder, name) for name in MANIFESTS} & (ran.keys() ^ sent.keys())
    if event.layers and _lacks_file_settings(event.layers) and deployment.spec.from_file[1:]:
        manifests = set()
    if paths := sorted({path for path, _ in digests[0] ^ digests[1]} - manifests):
        raise rejection(
            event,
            f"the code differs in {abbreviate(paths)}; deploy this code to that stage first, or check out "
            "the commit that runs there",
        )
    remedy = "a promotion cannot change that, so use the same setting in both stages"
    if handler != deployment.handler:
        raise rejection(event, f"its image has the handler {deployment.handler}, not {handler}; {remedy}")
    settings = {submitted.build.named, deployment.spec.handler or ""}
    has_command = any(setting.startswith(COMMAND_PREFIX) for setting in settings)
    if len(settings) > 1 and (has_command or submitted.build.proxy or deployment.proxy):
        raise rejection(event, f"its image has another runtime.protocol or runtime.command; {remedy}")
    requested = event.runtime and submitted.build.event.runtime
    if runtime and requested and requested != runtime:
        raise rejection(event, f"its image has the runtime {runtime}, not {requested}; {remedy}")


def rejection(event: FunctionDeploy, problem: str) -> InvalidEvent:
    """Return the error for a promotion. A sender without the read permission does not learn the reason."""
    assert event.promoted_from is not None
    summary = f"cannot promote {event.promoted_from}"
    return InvalidEvent(f"{summary}: {problem}", public=summary)
