"""From an event to a build context: where its code is, its language's version, and what goes into it."""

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

from automation.builds import kept_code
from automation.errors import InvalidEvent, SourceNotFound
from automation.events.model import BuildRequest, FunctionDeploy, FunctionId
from automation.functions.state import Build, CodeRequest, PreparedBuild
from automation.ports import OPEN, Destination, Source, SourceStore, free_tag
from automation.settings import AutomationSettings
from automation.source import (
    archives,
    build_context,
    handler_code,
    language_versions,
    languages,
    monorepos,
    python,
)
from automation.source.code import Code, held
from automation.source.handler_files import package_of, text_of
from automation.source.image_layers import COMPILED
from automation.source.languages import GO, LANGUAGES, NODEJS, PYTHON, Detected, Language
from components import naming

# Where the code of a build is looked for.

_SHOWN: Final = 200


def found_code(places: list[Source], store: SourceStore) -> tuple[Source, Code]:
    """Return the first of these places that has code, and the code. Raises PlatformError."""
    *earlier, last = places
    for place in earlier:
        with contextlib.suppress(SourceNotFound):
            return place, store.read(place)
    return last, store.read(last)


def places_of(event: BuildRequest, settings: AutomationSettings) -> list[Source]:
    """Return where the event's code may be, in the order in which it is looked for. Raises InvalidEvent."""
    bucket = event.source_bucket or settings.source_bucket
    place = settings.build.source_place or naming.SHARED
    ids = event.function.third_party_id, event.function.parser_id
    own, shared = naming.own_source_prefix(*ids), naming.source_prefix(event.function.parser_id)
    if event.source_prefix:
        is_upload = bucket == settings.context_bucket
        allowed = (own, naming.context_folder(*ids)) if is_upload else (own,)
        if place == naming.OWN and not f"{event.source_prefix}/".startswith(allowed):
            raise InvalidEvent(
                f"source location {event.source_prefix[:_SHOWN]!r} is not allowed; allowed: {own} and "
                "uploads for this function; move the code there"
            )
        return [Source(bucket=bucket, key=event.source_prefix)]
    keys = {naming.SHARED: [shared], naming.OWN_FIRST: [own, shared], naming.OWN: [own]}
    return [Source(bucket=bucket, key=key) for key in keys[place]]


# Finds the version of its language that a project's own files name.
#
# They are the files that version managers and package managers write and read. Each of them has to accept the
# version that is chosen. What is not understood is left to the tools, which read their own files in the
# build.

_PLAIN: Final = re.compile(r"(?:cpython-|python-|v|=)?\s*(\d+(?:\.\d+){0,2})")
"""One version, as version managers write it."""
_SETUP: Final = re.compile(r"""\bpython_requires\s*=\s*["']?([^"'\n#]+)""")
_LONG_TERM: Final = {
    **{"lts/fermium": "14", "lts/gallium": "16", "lts/hydrogen": "18"},
    **{"lts/iron": "20", "lts/jod": "22", "lts/krypton": "24"},
}
"""Names of Node.js' long-term versions in .nvmrc."""
_SPACE: Final = re.compile(r"([<>=~^]) +")
_RELEASES: Final = range(60)
"""Numbers of releases below a version: none has had more."""


class Wanted(NamedTuple):
    """What a file says of the version."""

    file: str
    text: str
    accepts: Callable[[str], bool]
    """Whether a release of this version, such as 3.13, will do."""


def wanted(code: Mapping[str, bytes], language: Language, entry: str) -> list[Wanted]:
    """Return what the files beside the entry file say, or else those of the nearest folder above it."""
    read = {PYTHON.name: _python, NODEJS.name: _nodejs}.get(language.name)
    if read is None:
        return []  # Go's own files are read by `go`
    for folder in PurePosixPath(entry).parents:
        said = [(name, text, test(text)) for name, text, test in read(code, folder) if text]
        if found := [Wanted(str(folder / name), text, accepts) for name, text, accepts in said if accepts]:
            return found
    return []


def nearest(offered: Sequence[str], usual: str, said: Sequence[Wanted]) -> str | None:
    """Return the version nearest to the usual one that all files accept; None if there is none.

    A file that only accepts versions from before the offered ones gets the oldest newer one.
    """
    old = unsupported(offered, said)
    fits = [version for version in offered if all(one.accepts(version) or one in old for one in said)]
    newer = [
        version
        for version in fits
        if old or language_versions.order(version) >= language_versions.order(usual)
    ]
    return next(iter(newer or reversed(fits)), None)


def unsupported(offered: Sequence[str], said: Sequence[Wanted]) -> list[Wanted]:
    """Return what files say that accept only versions from before the offered ones."""
    family, _, number = f".{offered[0]}".rpartition(".")
    before = [f"{family}.{each}".lstrip(".") for each in range(int(number))]
    return [one for one in said if any(map(one.accepts, before)) and not any(map(one.accepts, offered))]


_Said = Iterable[tuple[str, str, Callable[[str], Callable[[str], bool] | None]]]
"""File, text and the function that makes a test of it."""


def _python(code: Mapping[str, bytes], folder: PurePosixPath) -> _Said:
    project, pipfile = (_toml(code, folder / name) for name in ("pyproject.toml", "Pipfile"))
    pinned = _at(pipfile, "requires", "python_full_version") or _at(pipfile, "requires", "python_version")
    return (
        *_managers(code, folder, PYTHON),
        ("pyproject.toml", _at(project, "project", "requires-python"), _specifiers),
        ("pyproject.toml", _at(project, "tool", "poetry", "dependencies", "python"), _range),
        ("Pipfile", pinned, _one),
        *((name, _setup(code, folder / name), _specifiers) for name in ("setup.cfg", "setup.py")),
    )


def _nodejs(code: Mapping[str, bytes], folder: PurePosixPath) -> _Said:
    package = package_of(code, str(folder / "package.json"))
    return *_managers(code, folder, NODEJS), ("package.json", _at(package, "engines", "node"), _range)


def _managers(code: Mapping[str, bytes], folder: PurePosixPath, language: Language) -> _Said:
    return [(name, _line(code, folder / name), _one) for name in language_versions.MANAGERS[language.name]]


def _one(text: str) -> Callable[[str], bool] | None:
    """Return the test for one version, of which only the part counts that images differ in."""
    match = _PLAIN.fullmatch(_LONG_TERM.get(text, text))
    if match is None:
        return None
    named = f"{match[1]}."
    return lambda version: named.startswith(f"{version}.") or f"{version}.".startswith(named)


def _specifiers(text: str) -> Callable[[str], bool] | None:
    """Return the test for Python's version specifiers."""
    try:
        allowed = SpecifierSet(text)
    except InvalidSpecifier:
        return None
    return lambda version: any(allowed.contains(f"{version}.{patch}") for patch in _RELEASES)


def _range(text: str) -> Callable[[str], bool] | None:
    """Return the test for ranges as npm and Poetry have them; Poetry separates with commas."""
    if one := _one(text):
        return one
    try:
        allowed = NpmSpec(_SPACE.sub(r"\1", text.replace(",", " ")))
    except ValueError:
        return None

    def accepts(version: str) -> bool:
        major, _, minor = version.partition(".")
        releases = [(minor, patch) for patch in _RELEASES] if minor else [(each, 99) for each in _RELEASES]
        return any(Version(f"{major}.{each}.{patch}") in allowed for each, patch in releases)

    return accepts


def _setup(code: Mapping[str, bytes], path: PurePosixPath) -> str:
    found = _SETUP.search(code.get(str(path), b"").decode("utf-8", "replace"))
    return found[1].strip() if found else ""


def _line(code: Mapping[str, bytes], path: PurePosixPath) -> str:
    """Return the first line of a file that is no comment."""
    lines = (line.partition("#")[0].strip() for line in text_of(code, str(path)).splitlines())
    return next(filter(None, lines), "")


def _toml(code: Mapping[str, bytes], path: PurePosixPath) -> dict[str, Any]:
    try:
        return tomllib.loads(text_of(code, str(path)))
    except tomllib.TOMLDecodeError:
        return {}  # is reported by `source.python`, if the file counts there


def _at(document: Any, *keys: str) -> str:
    """Return the text at a place of a document; empty if there is none."""
    for key in keys:
        document = document.get(key) if isinstance(document, dict) else None
    return document if isinstance(document, str) else ""


# Chooses the version of its language that a function is built on, where no event names one.
#
# That is the version that the function has, or else the environment's, if the project's own files accept it.
# If they do not, it is the nearest one that they accept; but a function that was built against its files
# keeps its version until they say something else. Files that ask for a version that is not supported any more
# get the oldest newer one, and the answer says so.


class Chosen(NamedTuple):
    """The version that a function is built on."""

    runtime: str | None
    """None: the stack's image as it is, or what Go's own files say."""
    asked: str = ""
    """Version that the files ask for and that is not supported any more, with the file's name."""


def choose_runtime(
    code: Mapping[str, bytes],
    detected: Detected,
    last: Build | None,
    settings: AutomationSettings,
    said_before: Callable[[Build, Detected], list[Wanted]],
) -> Chosen:
    """Return the version to build on.

    `last` is the function's last build, and `said_before` returns what its files said. Raises PlatformError.
    """
    language = detected.language
    image = settings.stack_image(language)
    present = _version(language, language_versions.tag_version(image))
    if language is GO or (image and not present):
        return Chosen(None)
    had = last.runtime.removeprefix(language.name) if last and last.runtime.startswith(language.name) else ""
    earlier = language_versions.EARLIER if last else language_versions.DEFAULTS
    usual = had or present or earlier[language.name]
    said = wanted(code, language, detected.entry)
    offered = sorted({*language.versions, *filter(None, [present])}, key=language_versions.order)
    asked = " and ".join(f"version {one.text} in {one.file}" for one in unsupported(offered, said))
    if all(one.accepts(usual) for one in said) or (
        last and _texts(said) == _texts(said_before(last, detected))
    ):
        return Chosen(f"{language.name}{usual}" if had or not image else None, asked)
    chosen = nearest(offered, usual, said)
    if chosen is None:
        raise InvalidEvent(
            f"{' and '.join(f'{one.file} requires {language.name} {one.text}' for one in said)}; "
            f"available versions: {', '.join(offered)}; change the file, or select a version with "
            f"`--runtime {language.name}{usual}`"
        )
    return Chosen(f"{language.name}{chosen}", asked)


def _version(language: Language, tag: str) -> str:
    """Return the version that functions name, of one with more or fewer numbers; empty if there is none."""
    known = (*language.outdated, *language.versions)
    return next((version for version in known if f"{tag}.".startswith(f"{version}.")), "")


def _texts(said: list[Wanted]) -> list[tuple[str, str]]:
    """Return the files' names and texts; a function's folder may be sent with those above it, or without."""
    return [(posixpath.basename(one.file), one.text) for one in said]


# Reads an event's code, and makes a build context from it.

Wrappers = Mapping[str, Mapping[str, bytes]]
"""Files of the runtimes' wrappers: by language, then by path."""


@dataclass(frozen=True)
class Prepared:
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
    destination: Destination = OPEN,
) -> Prepared:
    """Read the code and make its build context; nothing is stored. Raises PlatformError."""
    event, limits, repeated = request.event, settings.source_limits, request.repeated
    brought = event.code if isinstance(event, FunctionDeploy) else None
    places = places_of(event, settings)
    if repeated:
        source, files = places[-1], _context_of(event.function, repeated, store, settings)
    elif brought is not None:
        source, files = places[-1], held(brought)
    else:
        source, files = found_code(places, store)
    with archives.opened(files, limits, request.handler or "") as unpacked, contextlib.ExitStack() as failed:
        whole = (
            build_context.files_of(unpacked, repeated.handler)
            if repeated
            else with_names(unpacked, event.language)
        )
        place = monorepos.folder_of(whole)
        code = monorepos.inside(whole, place)
        handler = request.handler
        if handler is None:
            handler = languages.named_before(code, event.language, request.running)
        detected = build_context.detect(code, event.language, limits, handler)
        _refuse_empty(code, detected, source)
        notes, reads_envelope = [], False
        if detected.language is languages.DOCKERFILE:
            made, built = build_context.of_folder(code, limits), event
            failed.callback(made.archive.close)
        else:
            chosen, asked = event.runtime, event.runtime or ""
            if not chosen:
                said_before = partial(_said_before, event.function, store, settings)
                at = replace(detected, entry=posixpath.join(place, detected.entry))
                chosen, asked = choose_runtime(whole, at, request.last, settings, said_before)
            tools = settings.toolchain(detected.language, chosen)
            runtime = build_context.Runtime(wrapper=wrappers[detected.language.name], tools=tools)
            made = build_context.assemble(whole, runtime, detected, limits, place)
            failed.callback(made.archive.close)
            handler_code.refuse_arguments(code, detected.entry, made.handler)
            reads_envelope = handler_code.reads_envelope(code, detected.entry, made.handler)
            # The resolved runtime is recorded for retries, and shown in the reply.
            built = replace(event, runtime=tools.runtime or None)
            notes = [*_notes(code, detected, asked, tools.runtime)]
        location = "" if repeated or brought is not None else f"s3://{source.bucket}/{source.key}"
        build = _build(built, made, settings, destination, location)
        failed.pop_all()
    build = replace(build, named=detected.named, notes=tuple(notes), reads_envelope=reads_envelope)
    return Prepared(build, made.archive)


def _notes(code: Code, detected: Detected, asked: str, runtime: str) -> Iterator[str]:
    """Yield what the sender may not expect; `asked` is a version that was asked for and is not supported."""
    if asked and asked != runtime:
        yield f"{asked} is no longer supported; using {runtime or 'the platform default'} instead"
    if detected.language is languages.PYTHON and (unread := python.unread(code)):
        yield (
            f"the packages in {unread} are not installed: add a requirements.txt with the line `-r {unread}`"
        )


def with_names(code: Code, language: str | None) -> Code:
    """Return the files; a single object without a name becomes the language's entry file, or Python's."""
    entry = LANGUAGES.get(language or PYTHON.name, PYTHON).entries[0]
    return code.chosen({entry: languages.UNNAMED}) if code.members.keys() == {languages.UNNAMED} else code


def _context_of(function: FunctionId, build: Build, store: SourceStore, settings: AutomationSettings) -> Code:
    """Return the context of an earlier build, packed. Raises SourceNotFound, and what the store raises."""
    try:
        return kept_code.read_code(store, settings, function, build.content_hash)
    except SourceNotFound as error:
        raise SourceNotFound(
            f"the inline code of build {build.build_id} is no longer stored; resend the spec with the "
            "code in spec.source"
        ) from error


def _said_before(
    function: FunctionId, store: SourceStore, settings: AutomationSettings, build: Build, detected: Detected
) -> list[Wanted]:
    """Return what an earlier build's files say of the version; nothing if they are not kept any more."""
    try:
        context_of = _context_of(function, build, store, settings)
        with archives.opened(context_of, settings.source_limits) as unpacked:
            code = build_context.files_of(unpacked, build.handler)
            return wanted(code, detected.language, detected.entry)
    except SourceNotFound:
        return []


def _refuse_empty(code: Code, detected: Detected, source: Source) -> None:
    if detected.entry in code and not code.members[detected.entry].size:
        place = f"s3://{source.bucket}/{source.key}"[:_SHOWN]
        raise InvalidEvent(
            f"the handler file {detected.entry} in {place} is empty; upload it and resend the event"
        )


def _build(
    event: BuildRequest,
    made: build_context.BuildContext,
    settings: AutomationSettings,
    destination: Destination,
    location: str,
) -> PreparedBuild:
    digest = made.content_hash
    ids = event.function.third_party_id, event.function.parser_id
    image = naming.image_uri(settings.registry, settings.repository, *ids, digest)
    return PreparedBuild(
        event=event,
        content_hash=digest,
        context_key=naming.context_key(*ids, digest),
        image=free_tag(image, destination, event.meta),
        handler=made.handler,
        deadline_seconds=settings.build.deadline_seconds,
        location=location,
        below_code=_below_code(made, settings),
    )


def _below_code(made: build_context.BuildContext, settings: AutomationSettings) -> str:
    """Return a hash of all that an image has but the code, and of what else decides on it; empty: none."""
    if not (made.below_code and settings.reuses_images):
        return ""
    around = settings.build.executor_image, settings.functions.architecture, settings.image_repository
    kind = COMPILED if made.below_code.startswith(COMPILED) else ""
    return kind + hashlib.sha256("\n".join((made.below_code, *around)).encode()).hexdigest()


# Reads the runtime wrappers as files. They are packed into images, and never imported.

_SUFFIXES = {".py", ".json", ".mod", ".go", ".js", ".mjs"}


def read_wrappers(folder: Path) -> dict[str, dict[str, bytes]]:
    """Return the wrappers of all languages by name, from the runtimes folder. Raises FileNotFoundError."""
    return {name: read(folder / name / "wrapper") for name in LANGUAGES}


def read(folder: Path) -> dict[str, bytes]:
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
