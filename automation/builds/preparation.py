"""Prepares a build from an event: finds the code, selects the runtime and creates the context."""

import contextlib
import hashlib
import posixpath
import re
import tomllib
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path, PurePosixPath
from typing import IO, Any, Final, NamedTuple

from packaging.specifiers import InvalidSpecifier, SpecifierSet
from semantic_version import NpmSpec, Version

from automation.builds import revision_code
from automation.errors import InvalidEvent, SourceNotFound
from automation.events.model import BuildRequest, FunctionDeploy, FunctionId
from automation.functions.inputs import CodeRequest, PreparedBuild
from automation.functions.state import Build, Deployment
from automation.ports import NULL_REGISTRY, ImageRegistry, ObjectLocation, SourceStore, free_tag
from automation.settings import AutomationSettings
from automation.source import (
    archives,
    build_context,
    existing_functions,
    handler_analysis,
    language_versions,
    languages,
    monorepos,
    python,
    web_builds,
)
from automation.source.code import Code, in_memory
from automation.source.entry_points import DETECTION_VERSION, AmbiguousEntryPoint, UnknownLanguage
from automation.source.existing_functions import Detection
from automation.source.handler_files import read_package_json, read_text
from automation.source.image_layers import COMPILED_HASH_PREFIX
from automation.source.languages import GO, LANGUAGES, NODEJS, PYTHON, DetectedHandler, Language
from automation.source.limits import SourceLimits, invalid_source_error, problems
from automation.source.start_commands import apply_command
from components import naming

# Locates the code of a build.

_MAX_SHOWN_CHARACTERS: Final = 200


def find_code(locations: list[ObjectLocation], store: SourceStore) -> tuple[ObjectLocation, Code]:
    """Return the first location that has code, and the code. Raises PlatformError."""
    *earlier, last = locations
    for location in earlier:
        with contextlib.suppress(SourceNotFound):
            return location, store.read(location)
    return last, store.read(last)


def source_locations(event: BuildRequest, settings: AutomationSettings) -> list[ObjectLocation]:
    """Return the possible locations of the event's code, in search order. Raises InvalidEvent."""
    bucket = event.source_bucket or settings.source_bucket
    policy = settings.build.source_place or naming.SHARED
    ids = event.function.third_party_id, event.function.parser_id
    own_prefix, shared_prefix = naming.own_source_prefix(*ids), naming.source_prefix(event.function.parser_id)
    if event.source_prefix:
        is_upload = bucket == settings.context_bucket
        if policy == naming.OWN and not naming.is_own_source(event.source_prefix, *ids, is_upload=is_upload):
            raise InvalidEvent(
                f"source location {event.source_prefix[:_MAX_SHOWN_CHARACTERS]!r} is not allowed; allowed: "
                f"{own_prefix} and "
                "uploads for this function; move the code there"
            )
        return [ObjectLocation(bucket=bucket, key=event.source_prefix)]
    keys = {
        naming.SHARED: [shared_prefix],
        naming.OWN_FIRST: [own_prefix, shared_prefix],
        naming.OWN: [own_prefix],
    }
    return [ObjectLocation(bucket=bucket, key=key) for key in keys[policy]]


# Reads the language version that a project's own files require.
#
# These are the files of version managers and package managers. The selected version must satisfy all of them.
# Constraints that cannot be parsed are left to the tools, which read their own files during the build.

_SINGLE_VERSION: Final = re.compile(r"(?:cpython-|python-|v|=)?\s*(\d+(?:\.\d+){0,2})")
"""Matches a single version in the format of version managers."""
_PYTHON_REQUIRES: Final = re.compile(r"""\bpython_requires\s*=\s*["']?([^"'\n#]+)""")
_NODE_LTS_VERSIONS: Final = {
    **{"lts/fermium": "14", "lts/gallium": "16", "lts/hydrogen": "18"},
    **{"lts/iron": "20", "lts/jod": "22", "lts/krypton": "24"},
}
"""Node.js LTS aliases in .nvmrc."""
_SPACE_AFTER_OPERATOR: Final = re.compile(r"([<>=~^]) +")
_RELEASES: Final = range(60)
"""The minor and patch numbers to try. No version has had more releases."""


class VersionConstraint(NamedTuple):
    """A file's constraint on the language version."""

    file: str
    text: str
    accepts: Callable[[str], bool]
    """Whether any release of a version, such as 3.13, satisfies the constraint."""


def version_constraints(code: Mapping[str, bytes], language: Language, entry: str) -> list[VersionConstraint]:
    """Return the constraints in the entry file's folder, or else in the nearest parent folder."""
    read = {PYTHON.name: _python_declarations, NODEJS.name: _nodejs_declarations}.get(language.name)
    if read is None:
        return []  # the `go` command reads Go's version files itself
    for folder in PurePosixPath(entry).parents:
        declarations = [(name, text, parse(text)) for name, text, parse in read(code, folder) if text]
        if constraints := [
            VersionConstraint(str(folder / name), text, accepts)
            for name, text, accepts in declarations
            if accepts
        ]:
            return constraints
    return []


def nearest_version(
    offered: Sequence[str], preferred: str, constraints: Sequence[VersionConstraint]
) -> str | None:
    """Return the version nearest to `preferred` that satisfies all constraints, or None.

    A constraint that accepts only versions older than those offered gets the oldest offered version.
    """
    outdated = outdated_constraints(offered, constraints)
    compatible = [
        version
        for version in offered
        if all(constraint.accepts(version) or constraint in outdated for constraint in constraints)
    ]
    newer = [
        version
        for version in compatible
        if outdated or language_versions.version_key(version) >= language_versions.version_key(preferred)
    ]
    return next(iter(newer or reversed(compatible)), None)


def outdated_constraints(
    offered: Sequence[str], constraints: Sequence[VersionConstraint]
) -> list[VersionConstraint]:
    """Return the constraints that accept only versions older than those offered."""
    family, _, number = f".{offered[0]}".rpartition(".")
    older_versions = [f"{family}.{release}".lstrip(".") for release in range(int(number))]
    return [
        constraint
        for constraint in constraints
        if any(map(constraint.accepts, older_versions)) and not any(map(constraint.accepts, offered))
    ]


_VersionDeclarations = Iterable[tuple[str, str, Callable[[str], Callable[[str], bool] | None]]]
"""File name, constraint text, and the function that parses the text into a predicate."""


def _python_declarations(code: Mapping[str, bytes], folder: PurePosixPath) -> _VersionDeclarations:
    project, pipfile = (_parse_toml(code, folder / name) for name in ("pyproject.toml", "Pipfile"))
    pinned = _string_at(pipfile, "requires", "python_full_version") or _string_at(
        pipfile, "requires", "python_version"
    )
    return (
        *_version_manager_declarations(code, folder, PYTHON),
        ("pyproject.toml", _string_at(project, "project", "requires-python"), _parse_specifiers),
        ("pyproject.toml", _string_at(project, "tool", "poetry", "dependencies", "python"), _parse_range),
        ("Pipfile", pinned, _parse_single_version),
        *(
            (name, _python_requires(code, folder / name), _parse_specifiers)
            for name in ("setup.cfg", "setup.py")
        ),
    )


def _nodejs_declarations(code: Mapping[str, bytes], folder: PurePosixPath) -> _VersionDeclarations:
    package = read_package_json(code, str(folder / "package.json"))
    return *_version_manager_declarations(code, folder, NODEJS), (
        "package.json",
        _string_at(package, "engines", "node"),
        _parse_range,
    )


def _version_manager_declarations(
    code: Mapping[str, bytes], folder: PurePosixPath, language: Language
) -> _VersionDeclarations:
    return [
        (name, _first_line(code, folder / name), _parse_single_version)
        for name in language_versions.VERSION_FILES[language.name]
    ]


def _parse_single_version(text: str) -> Callable[[str], bool] | None:
    """Return a predicate for one version. Only the components in which images differ are compared."""
    match = _SINGLE_VERSION.fullmatch(_NODE_LTS_VERSIONS.get(text, text))
    if match is None:
        return None
    prefix = f"{match[1]}."
    return lambda version: prefix.startswith(f"{version}.") or f"{version}.".startswith(prefix)


def _parse_specifiers(text: str) -> Callable[[str], bool] | None:
    """Return a predicate for Python version specifiers."""
    try:
        allowed = SpecifierSet(text)
    except InvalidSpecifier:
        return None
    return lambda version: any(allowed.contains(f"{version}.{patch}") for patch in _RELEASES)


def _parse_range(text: str) -> Callable[[str], bool] | None:
    """Return a predicate for an npm or Poetry range. Poetry separates with commas."""
    if single := _parse_single_version(text):
        return single
    try:
        allowed = NpmSpec(_SPACE_AFTER_OPERATOR.sub(r"\1", text.replace(",", " ")))
    except ValueError:
        return None

    def accepts(version: str) -> bool:
        major, _, minor = version.partition(".")
        releases = (
            [(minor, patch) for patch in _RELEASES] if minor else [(number, 99) for number in _RELEASES]
        )
        return any(Version(f"{major}.{number}.{patch}") in allowed for number, patch in releases)

    return accepts


def _python_requires(code: Mapping[str, bytes], path: PurePosixPath) -> str:
    match = _PYTHON_REQUIRES.search(code.get(str(path), b"").decode("utf-8", "replace"))
    return match[1].strip() if match else ""


def _first_line(code: Mapping[str, bytes], path: PurePosixPath) -> str:
    """Return the first line of a file that is not a comment."""
    lines = (line.partition("#")[0].strip() for line in read_text(code, str(path)).splitlines())
    return next(filter(None, lines), "")


def _parse_toml(code: Mapping[str, bytes], path: PurePosixPath) -> dict[str, Any]:
    try:
        return tomllib.loads(read_text(code, str(path)))
    except tomllib.TOMLDecodeError:
        return {}  # `source.python` reports the error if the build uses this file


def _string_at(document: Any, *keys: str) -> str:
    """Return the string at a key path of a document, or an empty string."""
    for key in keys:
        document = document.get(key) if isinstance(document, dict) else None
    return document if isinstance(document, str) else ""


# Selects a function's language version if the event does not name one.
#
# The default is the function's current version, or else the environment's. If the project's files do not
# accept it, the nearest accepted version is used. However, a function that was already built with a
# conflicting version keeps it until the files change. Files that require an unsupported version get the
# oldest newer one, and the reply says so.


class RuntimeChoice(NamedTuple):
    """The version that a function is built on."""

    runtime: str | None
    """None means the stack's image, or the version in Go's own files."""
    asked: str = ""
    """The unsupported version that the files require, with the file's name."""


def choose_runtime(
    code: Mapping[str, bytes],
    detected: DetectedHandler,
    request: CodeRequest,
    settings: AutomationSettings,
    previous_constraints: Callable[[Build | Deployment, DetectedHandler], list[VersionConstraint]],
) -> RuntimeChoice:
    """Return the version to build on.

    `previous_constraints` returns the constraints in the files of what the new code replaces.
    Raises PlatformError.
    """
    language, last = detected.language, request.base
    image = settings.stack_image(language)
    stack_version = _known_version(language, language_versions.tag_version(image))
    last_runtime = (last and last.spec.runtime) or ""
    last_version = last_runtime.removeprefix(language.name) if last_runtime.startswith(language.name) else ""
    if language is GO or (image and not stack_version):
        is_from_flag = last and last.spec.is_runtime_from_flag and not request.resets_runtime
        return RuntimeChoice(last_runtime if is_from_flag and last_version else None)
    defaults = language_versions.LEGACY_DEFAULTS if last else language_versions.DEFAULTS
    preferred = last_version or stack_version or defaults[language.name]
    constraints = version_constraints(code, language, detected.entry)
    offered = sorted({*language.versions, *filter(None, [stack_version])}, key=language_versions.version_key)
    unsupported_request = " and ".join(
        f"version {constraint.text} in {constraint.file}"
        for constraint in outdated_constraints(offered, constraints)
    )
    if all(constraint.accepts(preferred) for constraint in constraints) or (
        last
        and not request.resets_runtime
        and _constraint_keys(constraints) == _constraint_keys(previous_constraints(last, detected))
    ):
        return RuntimeChoice(
            f"{language.name}{preferred}" if last_version or not image else None, unsupported_request
        )
    version = nearest_version(offered, preferred, constraints)
    if version is None:
        required = (f"{rule.file} requires {language.name} {rule.text}" for rule in constraints)
        raise InvalidEvent(
            f"{' and '.join(required)}; "
            f"available versions: {', '.join(offered)}; change the file, or select a version with "
            f"`--runtime {language.name}{preferred}`"
        )
    return RuntimeChoice(f"{language.name}{version}", unsupported_request)


def _known_version(language: Language, tag: str) -> str:
    """Return the known language version that an image tag belongs to, or an empty string."""
    known = (*language.outdated, *language.versions)
    return next((version for version in known if f"{tag}.".startswith(f"{version}.")), "")


def _constraint_keys(constraints: list[VersionConstraint]) -> list[tuple[str, str]]:
    """Return file names and constraints without folders, as uploads may include parent folders."""
    return [(posixpath.basename(constraint.file), constraint.text) for constraint in constraints]


# Reads an event's code and creates a build context from it.

Wrappers = Mapping[str, Mapping[str, bytes]]
"""Runtime wrapper files by language and path."""


@dataclass(frozen=True)
class PreparedContext:
    """A build and its context archive."""

    build: PreparedBuild
    archive: IO[bytes]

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
    event, limits, repeated = request.event, settings.source_limits, request.repeated
    inline_code = event.code if isinstance(event, FunctionDeploy) else None
    locations = source_locations(event, settings)
    if repeated:
        source, files = locations[-1], _read_context(event.function, repeated, store, settings)
    elif inline_code is not None:
        source, files = locations[-1], in_memory(inline_code)
    else:
        source, files = find_code(locations, store)
    with (
        archives.open_source(files, limits, request.handler or "") as unpacked,
        contextlib.ExitStack() as cleanup,
    ):
        all_files = (
            build_context.source_files(unpacked, repeated.handler)
            if repeated
            else name_entry_file(unpacked, event.language)
        )
        all_files, (detected, is_kept) = _detect(all_files, request, limits)
        folder = monorepos.function_folder(all_files)
        code = monorepos.files_under(all_files, folder)
        _reject_empty_handler(code, detected, source)
        notes, reads_envelope, is_aws_lambda, reads_format_1 = [], False, False, False
        if detected.language is languages.DOCKERFILE:
            context, resolved_event = build_context.from_dockerfile_folder(code, limits), event
            cleanup.callback(context.archive.close)
        else:
            runtime_name, requested = event.runtime, event.runtime or ""
            if not runtime_name:
                previous_constraints = partial(_constraints_of_build, event.function, store, settings)
                located = replace(detected, entry=posixpath.join(folder, detected.entry))
                runtime_name, requested = choose_runtime(
                    all_files, located, request, settings, previous_constraints
                )
            tools = settings.toolchain(detected.language, runtime_name)
            runtime = build_context.Runtime(wrapper=wrappers[detected.language.name], tools=tools)
            context = build_context.assemble(all_files, runtime, detected, limits, folder)
            cleanup.callback(context.archive.close)
            handler_analysis.validate_signature(code, detected.entry, context.handler)
            reads_envelope = handler_analysis.reads_envelope(code, detected.entry, context.handler)
            is_aws_lambda = handler_analysis.is_aws_lambda_code(code, detected.entry, context.handler)
            reads_format_1 = handler_analysis.reads_payload_format_1(code, detected.entry, context.handler)
            # The resolved runtime is recorded for retries, and shown in the reply.
            resolved_event = replace(event, runtime=tools.runtime or None)
            notes = [
                *_warnings(code, detected, requested, tools.runtime),
                *web_builds.notes(code, detected.web),
            ]
        location = "" if repeated or inline_code is not None else f"s3://{source.bucket}/{source.key}"
        build = _describe_build(resolved_event, context, settings, destination, location)
        cleanup.pop_all()
    build = replace(
        build,
        named=(request.handler or "") if all_files.start_command else detected.named,
        notes=tuple(notes),
        reads_envelope=reads_envelope,
        is_aws_lambda=is_aws_lambda,
        reads_payload_format_1=reads_format_1,
        serves=f"{detected.reason} (in {folder})" if detected.reason and folder else detected.reason,
        detection_version=None if is_kept else DETECTION_VERSION,
    )
    return PreparedContext(build, context.archive)


def _detect(files: Code, request: CodeRequest, limits: SourceLimits) -> tuple[Code, Detection]:
    """Return the files, which may now name a workspace member, and the entry point. Raises InvalidEvent."""
    language, handler, folder = request.event.language, request.handler, monorepos.function_folder(files)
    if handler:
        files, handler = apply_command(files, handler)
    code = monorepos.files_under(files, folder)
    if handler is None:
        handler = languages.infer_configured_handler(code, language, request.running)
    try:
        if request.kept and not (handler or files.start_command):
            is_legacy = request.kept.detection_version is None
            return files, existing_functions.detect(code, language, request.kept.handler, is_legacy=is_legacy)
        return files, Detection(languages.detect(code, language, handler))
    except UnknownLanguage as error:
        if not (folder or handler or files.start_command or isinstance(error, AmbiguousEntryPoint)):
            workspace = monorepos.with_only_web_member(files, language)
            if workspace is not files:
                return _detect(workspace, request, limits)
        raise invalid_source_error([*problems(code.sizes, limits), str(error)]) from error


def _warnings(code: Code, detected: DetectedHandler, requested: str, runtime: str) -> Iterator[str]:
    """Yield warnings for the sender. `requested` is a requested version that is not supported."""
    if requested and requested != runtime:
        yield f"{requested} is no longer supported; using {runtime or 'the platform default'} instead"
    if detected.language is languages.PYTHON and (ignored_file := python.find_ignored_requirements(code)):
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
    """Return the version constraints of an earlier build, or none if its code is no longer stored."""
    if not build.content_hash:  # a prebuilt image
        return []
    try:
        context = _read_context(function, build, store, settings)
        with archives.open_source(context, settings.source_limits) as unpacked:
            code = build_context.source_files(unpacked, build.handler)
            return version_constraints(code, detected.language, detected.entry)
    except SourceNotFound:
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
    build_settings = settings.build.executor_image, settings.functions.architecture, settings.image_repository
    # Images from before the isolation may have layers that another tenant put into the shared cache.
    isolation = ("isolated",) if settings.tenants.isolation else ()
    prefix = COMPILED_HASH_PREFIX if context.base_layers_hash.startswith(COMPILED_HASH_PREFIX) else ""
    return (
        prefix
        + hashlib.sha256(
            "\n".join((context.base_layers_hash, *build_settings, *isolation)).encode()
        ).hexdigest()
    )


# Reads the runtime wrappers as files. They are copied into images and never imported.

_SUFFIXES = {".py", ".json", ".mod", ".go", ".js", ".mjs", ".sh"}


def read_wrappers(folder: Path) -> dict[str, dict[str, bytes]]:
    """Return the wrappers of all languages by name, from the runtimes folder. Raises FileNotFoundError."""
    return {name: read_wrapper(folder / name / "wrapper") for name in LANGUAGES}


def read_wrapper(folder: Path) -> dict[str, bytes]:
    """Return a wrapper's files by path relative to its folder. Raises FileNotFoundError if there are none."""
    files = {
        path.relative_to(folder).as_posix(): path.read_bytes()
        for path in sorted(folder.rglob("*"))
        if path.suffix in _SUFFIXES and path.is_file()
    }
    if not files:
        raise FileNotFoundError(
            f"no runtime wrapper found in {folder}; set RUNTIMES_FOLDER to the runtimes directory"
        )
    return files
