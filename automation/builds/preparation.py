"""Reads an event's code and creates a build context from it."""

import contextlib
import hashlib
import posixpath
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from functools import partial
from typing import IO, Final

from automation.builds import revision_code
from automation.builds.code_location import find_code, source_locations
from automation.builds.language_selection import choose_runtime, find_upgrade_obstacle, runtime_of_image
from automation.errors import InvalidEvent, SourceNotFound
from automation.events.model import BuildRequest, FunctionDeploy, FunctionId
from automation.functions import setting_layers, upgrades
from automation.functions.inputs import CodeRequest, PreparedBuild
from automation.functions.spec import EMPTY_SPEC
from automation.functions.state import Build, Deployment
from automation.ports import NULL_REGISTRY, ImageRegistry, ObjectLocation, SourceStore, free_tag
from automation.settings import AutomationSettings
from automation.source import (
    archives,
    aws_lambda_code,
    build_context,
    handler_selection,
    handler_signatures,
    languages,
    monorepos,
    package_credentials,
    protocols,
    proxy_builds,
    python_dependencies,
    upload_notes,
    web_builds,
)
from automation.source.code import Code, in_memory
from automation.source.entry_points import DETECTION_VERSION, AmbiguousEntryPoint, UnknownLanguage
from automation.source.handler_selection import Selection
from automation.source.image_layers import COMPILED_HASH_PREFIX
from automation.source.languages import GO, LANGUAGES, PYTHON, DetectedHandler
from automation.source.limits import invalid_source_error, problems
from automation.source.manifest_files import InvalidManifest
from automation.source.protocols import Proxy
from automation.source.start_commands import apply_command
from automation.source.unpinned_dependencies import find_unpinned_manifest
from automation.source.version_constraints import (
    VersionConstraint,
    list_accepted_versions,
    select_cluster_version,
    version_constraints,
)
from automation.specs.manifest import MANIFESTS
from components import naming

_MAX_SHOWN_CHARACTERS: Final = 200

Wrappers = Mapping[str, Mapping[str, bytes]]
"""Runtime wrapper files by language and path."""


@dataclass(frozen=True)
class PreparedContext:
    """A build and its context archive."""

    build: PreparedBuild
    archive: IO[bytes]
    notes: tuple[str, ...] = ()
    """Notes for the reply, even if nothing is built."""

    def close(self) -> None:
        """Close the archive."""
        self.archive.close()


def prepare(
    request: CodeRequest,
    store: SourceStore,
    settings: AutomationSettings,
    wrappers: Wrappers,
    destination: ImageRegistry = NULL_REGISTRY,
) -> PreparedContext:
    """Read the code and create its build context without storing anything. Raises PlatformError."""
    event, limits = request.event, settings.source_limits
    with open_code(request, store, settings) as (source, all_files), contextlib.ExitStack() as cleanup:
        all_files, selection = _detect(all_files, request, settings)
        detected, folder = selection.handler, monorepos.function_folder(all_files)
        code = monorepos.files_under(all_files, folder)
        _reject_empty_handler(code, detected, source)
        notes, is_aws_lambda, reads_format_1 = [], False, False
        proxy, default, unpinned, is_runtime_default, local_note = None, "", "", False, ""
        if detected.language is languages.DOCKERFILE:
            proxy, proxy_files = _prepare_proxy(code, detected.named, settings, wrappers)
            context, resolved_event = build_context.from_dockerfile_folder(code, limits, proxy_files), event
            cleanup.callback(context.archive.close)
        else:
            runtime_name, requested = event.runtime, event.runtime or ""
            located = replace(detected, entry=posixpath.join(folder, detected.entry))
            _check_upgrade(all_files, located, request)
            if not runtime_name:
                previous_constraints = partial(_constraints_of_build, event.function, store, settings)
                runtime_name, requested = choose_runtime(
                    all_files, located, request, settings, previous_constraints
                )
            tools = settings.toolchain(detected.language, runtime_name)
            runtime = build_context.Runtime(wrapper=wrappers[detected.language.name], tools=tools)
            context = build_context.assemble(all_files, runtime, detected, limits, folder)
            cleanup.callback(context.archive.close)
            handler_signatures.validate_signature(code, detected.entry, context.handler)
            is_aws_lambda = aws_lambda_code.is_aws_lambda_code(code, detected.entry, context.handler)
            reads_format_1 = aws_lambda_code.reads_payload_format_1(code, detected.entry, context.handler)
            # The resolved runtime is recorded for retries, and shown in the reply.
            resolved_event = replace(event, runtime=tools.runtime or None)
            default = "" if tools.runtime else runtime_of_image(detected.language, context.base_image)
            if detected.language is not GO:  # go.mod selects its version, and newer compilers are compatible.
                constraints = (
                    [] if event.runtime else version_constraints(all_files, detected.language, located.entry)
                )
                accepted = list_accepted_versions(detected.language, constraints)
                is_runtime_default = not event.runtime and len(accepted) > 1
                if settings.environment == "local":
                    local_note = _compare_with_cluster(
                        request, located, constraints, tools.runtime or default
                    )
            if isinstance(event, FunctionDeploy) and event.upgrade:
                unpinned = find_unpinned_manifest(all_files, folder, detected.language)
            notes = [
                *_warnings(code, detected, requested, tools.runtime),
                *web_builds.notes(code, detected.web),
            ]
        is_inline = isinstance(event, FunctionDeploy) and event.code is not None
        location = "" if request.repeated or is_inline else f"s3://{source.bucket}/{source.key}"
        build = _describe_build(resolved_event, context, settings, destination, location)
        code_notes = (
            *_report_unused_manifest(event, code),
            *selection.notes,
            *_describe_upload(request, code, detected),
            *filter(None, [local_note]),
        )
        cleanup.pop_all()
    build = replace(
        build,
        named=(request.handler or "") if all_files.start_command else detected.named,
        default_runtime=default,
        is_runtime_default=is_runtime_default,
        unpinned_manifest=unpinned,
        proxy=proxy,
        notes=tuple(notes),
        is_aws_lambda=is_aws_lambda,
        needs_aws_variables=is_aws_lambda and detected.language is not languages.GO,
        reads_payload_format_1=reads_format_1,
        serves=languages.describe_served(code, detected, folder),
        detection_version=selection.version,
    )
    return PreparedContext(build, context.archive, code_notes)


@contextlib.contextmanager
def open_code(
    request: CodeRequest, store: SourceStore, settings: AutomationSettings
) -> Iterator[tuple[ObjectLocation, Code]]:
    """Provide the location of an event's code, and its files. Raises PlatformError."""
    event, repeated = request.event, request.repeated
    locations = source_locations(event, settings)
    if repeated:
        source, files = (
            locations[-1],
            _read_context(request.owner or event.function, repeated, store, settings),
        )
    elif isinstance(event, FunctionDeploy) and event.code is not None:
        source, files = locations[-1], in_memory(event.code)
    else:
        source, files = find_code(locations, store)
    with (
        _translate_source_errors(),
        archives.open_source(
            files, settings.source_limits, request.handler or "", is_stored=bool(repeated)
        ) as unpacked,
    ):
        if repeated:
            yield source, build_context.source_files(unpacked, repeated.handler)
        else:
            package_credentials.reject_plaintext_credentials(unpacked, unpacked.scan)
            yield source, name_entry_file(unpacked, event.language)


@contextlib.contextmanager
def _translate_source_errors() -> Iterator[None]:
    """Blame the sender for what only the files can cause, so that the deployment is not retried."""
    try:
        yield
    except (InvalidManifest, UnknownLanguage) as error:
        raise invalid_source_error([str(error)]) from error
    except RecursionError as error:
        raise invalid_source_error(
            ["a manifest is nested too deeply; move its data to another file"]
        ) from error


def _compare_with_cluster(
    request: CodeRequest, detected: DetectedHandler, constraints: list[VersionConstraint], runtime: str
) -> str:
    """Return a note if the local platform gives a function a new runtime that a cluster would not select."""
    if not runtime or (request.base and request.base.spec.image_runtime == runtime):
        return ""
    try:
        version = select_cluster_version(detected.language, request.event.runtime, constraints)
    except InvalidEvent as error:
        return f"a cluster would reject the code: {error.message}"
    expected = detected.language.name + version
    note = f"the local platform uses {runtime}, but a cluster would use {expected}"
    return "" if runtime == expected else note


def _report_unused_manifest(event: BuildRequest, code: Code) -> tuple[str, ...]:
    """Return a note on a function.yaml that nothing has read. The CLI and Pulumi read it themselves."""
    if isinstance(event, FunctionDeploy):
        is_known = bool(event.manifest_overrides or event.layers or event.managed_by or event.upgrade)
    else:
        is_known = event.retry
    return tuple(
        f"the settings in {name} were not applied; to apply them, deploy with spec.source.useFunctionYaml"
        for name in MANIFESTS
        if name in code and not is_known
    )


def _describe_upload(request: CodeRequest, code: Code, detected: DetectedHandler) -> Iterator[str]:
    """Yield notes on the uploaded files. The CLI and Pulumi check most of this before they upload."""
    event = request.event
    yield from code.notes
    yield from upload_notes.describe_misread_files(code)
    if isinstance(event, FunctionDeploy) and (event.layers or event.managed_by or event.upgrade):
        return
    if not request.repeated:
        yield from upload_notes.describe_files(code)
    spec = request.base.spec if request.base else EMPTY_SPEC
    if isinstance(event, FunctionDeploy):
        spec = setting_layers.apply_settings(spec, event).spec
    if not spec.configuration.durable and upload_notes.DURABLE_SDK.search(code.text(detected.entry)):
        yield (
            f"{detected.entry} uses the AWS durable execution SDK, but the function is not durable; set "
            "`durable: {}` in its spec"
        )


def _detect(files: Code, request: CodeRequest, settings: AutomationSettings) -> tuple[Code, Selection]:
    """Return the files, which may now name a workspace member, and the entry point. Raises InvalidEvent."""
    language, handler, folder = request.event.language, request.handler, monorepos.function_folder(files)
    if handler:
        files, handler = apply_command(files, handler)
    is_promotion = isinstance(request.event, FunctionDeploy) and request.event.promoted_from is not None
    code, kept = monorepos.files_under(files, folder), request.repeated or request.kept
    if handler is None:
        handler = languages.infer_configured_handler(code, language, request.running)
    try:
        return files, handler_selection.select(
            code,
            language,
            handler,
            running=request.running if handler else kept.handler if kept else "",
            version=kept.detection_version if kept else DETECTION_VERSION,
            is_stored=is_promotion or request.repeated is not None,
        )
    except UnknownLanguage as error:
        if not (folder or handler or files.start_command or isinstance(error, AmbiguousEntryPoint)):
            workspace = monorepos.with_only_web_member(files, language)
            if workspace is not files:
                return _detect(workspace, request, settings)
        raise invalid_source_error([*problems(code.sizes, settings.source_limits), str(error)]) from error


def _check_upgrade(code: Code, detected: DetectedHandler, request: CodeRequest) -> None:
    """Raise InvalidEvent if the event is an upgrade to a runtime that the code does not allow."""
    event = request.event
    if not (isinstance(event, FunctionDeploy) and event.upgrade and event.upgrade.runtime):
        return
    if problem := find_upgrade_obstacle(code, detected, request):
        raise upgrades.rejection(InvalidEvent, event, problem)


def _prepare_proxy(
    code: Code, handler: str, settings: AutomationSettings, wrappers: Wrappers
) -> tuple[Proxy | None, dict[str, bytes]]:
    """Return the proxy that a handler setting asks for, and its files. Raises InvalidManifest."""
    protocol, command = protocols.parse_setting(handler)
    if protocol not in (protocols.HTTP, protocols.LAMBDA):
        return None, {}
    program = proxy_builds.in_shell(command) if command else ()
    if not program and settings.environment == "local":  # It has no registry that could tell.
        program = proxy_builds.find_declared_command(code)
    proxy = Proxy(protocol=protocol, program=program)
    return proxy, proxy_builds.generate_files(code, wrappers[GO.name], settings.toolchain(GO, None), proxy)


def _warnings(code: Code, detected: DetectedHandler, requested: str, runtime: str) -> Iterator[str]:
    """Yield warnings for the sender. `requested` is a requested version that is not supported."""
    if requested and requested != runtime:
        yield f"{requested} is no longer supported; using {runtime or 'the platform default'} instead"
    if detected.language is languages.PYTHON and (
        ignored_file := python_dependencies.find_ignored_requirements(code)
    ):
        yield (
            f"the packages in {ignored_file} are not installed: add a requirements.txt with the line `-r "
            f"{ignored_file}`"
        )


def name_entry_file(code: Code, language: str | None) -> Code:
    """Rename a single unnamed object to the language's entry file. The default language is Python."""
    entry = LANGUAGES.get(language or PYTHON.name, PYTHON).entries[0]
    return (
        code.subset({entry: languages.DEFAULT_OBJECT_NAME})
        if code.members.keys() == {languages.DEFAULT_OBJECT_NAME}
        else code
    )


def _read_context(
    function: FunctionId, build: Build | Deployment, store: SourceStore, settings: AutomationSettings
) -> Code:
    """Return the compressed context of an earlier build. Raises SourceNotFound and store errors."""
    try:
        return revision_code.read_code(store, settings, function, build.content_hash)
    except SourceNotFound as error:
        raise SourceNotFound(
            f"the inline code of build {build.build_id} is no longer stored; resend the spec with the "
            "code in spec.source"
        ) from error


def _constraints_of_build(
    function: FunctionId,
    store: SourceStore,
    settings: AutomationSettings,
    build: Build | Deployment,
    detected: DetectedHandler,
) -> list[VersionConstraint]:
    """Return the version constraints of an earlier build, or none if its files cannot be read any more."""
    if not build.content_hash:  # a prebuilt image
        return []
    try:
        context = _read_context(function, build, store, settings)
        with archives.open_source(context, settings.source_limits, is_stored=True) as unpacked:
            code = build_context.source_files(unpacked, build.handler)
            return version_constraints(code, detected.language, detected.entry)
    except (SourceNotFound, InvalidEvent):
        return []


def _reject_empty_handler(code: Code, detected: DetectedHandler, source: ObjectLocation) -> None:
    if detected.entry in code and not code.members[detected.entry].size:
        url = f"s3://{source.bucket}/{source.key}"[:_MAX_SHOWN_CHARACTERS]
        raise InvalidEvent(
            f"the handler file {detected.entry} in {url} is empty; upload it and resend the event"
        )


def _describe_build(
    event: BuildRequest,
    context: build_context.BuildContext,
    settings: AutomationSettings,
    destination: ImageRegistry,
    location: str,
) -> PreparedBuild:
    digest = context.content_hash
    ids = event.function.third_party_id, event.function.parser_id
    tag_parts = event.function.third_party_id, event.function.name, digest
    image = naming.image_uri(
        settings.registry, settings.repository, *tag_parts, isolated=settings.tenants.isolation
    )
    return PreparedBuild(
        event=event,
        content_hash=digest,
        context_key=naming.context_key(*ids, digest),
        image=free_tag(image, destination, event.meta),
        handler=context.handler,
        deadline_seconds=settings.build.deadline_seconds,
        location=location,
        base_layers_hash=_base_layers_hash(context, settings),
    )


def _base_layers_hash(context: build_context.BuildContext, settings: AutomationSettings) -> str:
    """Hash everything that determines an image except its code. Empty if it cannot be reused."""
    if not (context.base_layers_hash and settings.reuses_images):
        return ""
    architecture = settings.functions.architecture or settings.monitor_architecture
    build_settings = settings.build.executor_image, architecture, settings.image_repository
    # Images from before the isolation may have layers that another tenant put into the shared cache.
    isolation = ("isolated",) if settings.tenants.isolation else ()
    prefix = COMPILED_HASH_PREFIX if context.base_layers_hash.startswith(COMPILED_HASH_PREFIX) else ""
    return (
        prefix
        + hashlib.sha256(
            "\n".join((context.base_layers_hash, *build_settings, *isolation)).encode()
        ).hexdigest()
    )
