"""Parses `spec.source` and `spec.runtime`."""

from collections.abc import Mapping
from typing import Any, Final

from automation.events import string_formats
from automation.events.field_readers import Fields, format_value, reject_unknown_fields, section
from automation.events.model import Priority, StageRevision, Upgrade
from automation.events.string_formats import Syntax, matching
from automation.source import protocols
from automation.source.languages import LANGUAGES
from components.manifests.function import COMMAND_PREFIX
from components.naming import stages

_CODE_TYPES: Final = ("s3", "minio", "inline")
SOURCE_TYPES: Final = (*_CODE_TYPES, "image", "stage", "revision")
_STAGE: Final = Syntax(stages.STAGE_ALLOWED, stages.is_stage)
_MAX_REVISION: Final = 10**9
_UNSUPPORTED_SOURCES: Final = {
    "git": "send the code inline, or have CI upload it to the source bucket and use type s3",
    "gcs": "upload the code to the source bucket and use type s3",
}

HANDLER_NAME: Final = matching(
    r"(?=.{1,128}\Z)"
    r"(?:((?:[A-Za-z0-9_][A-Za-z0-9_.-]*/)*(?:[A-Za-z0-9_][A-Za-z0-9_-]*\.)+)?[A-Za-z_][A-Za-z0-9_-]*"
    r"|[A-Za-z0-9_][A-Za-z0-9_./-]*:[A-Za-z_][A-Za-z0-9_.]*(?:\(\))?)",
    "a function name or `module.function`, or an application as `module:object` or `module:factory()`, "
    "where the module is a dotted name or a path",
)
_COMMAND: Final = matching(
    r"(?=.{1,2000}\Z) *[^\x00-\x20][^\x00-\x1f]*", "a shell command in one line of at most 2000 characters"
)
_NEEDS_BUILD: Final = "it becomes part of the image, so it needs a build; send the code in spec.source"
_TAG: Final = matching(
    r"[A-Za-z0-9_][A-Za-z0-9_.-]{0,127}",
    "1 to 128 letters, digits, '_', '.' and '-', not starting with '.' or '-'",
)


def parse_runtime(runtime: Fields, *, required: bool) -> tuple[str | None, str | None]:
    """Return the language and the runtime.

    Without a version, the runtime is None, which means the environment's default. `languages` lists the
    versions. They can be written as `3.11` or `python3.11`.
    """
    reject_unknown_fields(runtime, "spec.runtime", "language", "version", "handler", "command", "protocol")
    language = runtime.choice("language", allowed=tuple(LANGUAGES))
    version = runtime.value("version")
    if (required or version is not None) and not runtime.has("language"):
        runtime.add_problem("spec.runtime.language", f"missing; send one of {', '.join(LANGUAGES)}")
    if language is None or version is None:
        return language, None
    language_info = LANGUAGES[language]
    name = f"{language}{str(version).removeprefix(language)}"
    if isinstance(version, bool | dict | list) or name not in language_info.runtimes:
        allowed = ", ".join((*language_info.outdated, *language_info.versions))
        quoted = (
            "; quote the version, because a number loses its trailing zero"
            if isinstance(version, float)
            else ""
        )
        runtime.reject("spec.runtime.version", version, f"{allowed}{quoted}")
    return language, name


def parse_handler(runtime: Fields, *, is_built: bool) -> str | None:
    """Return the handler setting, which is the handler, the start command or the protocol, if any."""
    handler, command = runtime.text("handler", syntax=HANDLER_NAME), runtime.text("command", syntax=_COMMAND)
    protocol = runtime.choice("protocol", allowed=tuple(protocols.PROGRAMS))
    if protocol:
        return _parse_protocol(runtime, protocol, (command or "").strip(), is_built=is_built)
    if command and handler:
        runtime.add_problem(
            "spec.runtime.command", "cannot be combined with spec.runtime.handler; remove one"
        )
    elif command and not is_built:
        runtime.add_problem("spec.runtime.command", _NEEDS_BUILD)
    return COMMAND_PREFIX + command.strip() if command else handler


def _parse_protocol(runtime: Fields, protocol: str, command: str, *, is_built: bool) -> str:
    excluded = ("language", "handler", *(("command",) if protocol == protocols.CLOUDEVENTS else ()))
    for name in filter(runtime.has, excluded):
        runtime.add_problem(
            f"spec.runtime.{name}",
            f"cannot be combined with the protocol {protocol}, with which the Dockerfile decides what runs; "
            "remove one",
        )
    if not is_built:
        runtime.add_problem("spec.runtime.protocol", _NEEDS_BUILD)
    return protocols.format_setting(protocol, command)


def parse_source(source: Fields, present: bool, language: str | None) -> dict[str, Any]:
    """Return the fields of FunctionDeploy that describe the source."""
    kind = source.value("type")
    if not present:
        return {}
    if isinstance(kind, str) and kind in _UNSUPPORTED_SOURCES:
        source.add_problem("spec.source.type", f"{kind} is not supported; {_UNSUPPORTED_SOURCES[kind]}")
        return {}
    if not isinstance(kind, str) or kind not in SOURCE_TYPES:
        source.reject("spec.source.type", kind, ", ".join(SOURCE_TYPES))
        return {}
    options = ("use_function_yaml",) if kind in ("s3", "minio", "stage") else ()
    reject_unknown_fields(source, "spec.source", "type", kind, *options)
    if not source.has(kind):
        source.add_problem(f"spec.source.{kind}", f"missing; required for type {kind}")
    block = section(source, kind)
    if kind == "image":
        return {"image": _image(block)}
    if kind == "stage":
        return _parse_promotion(block, language)
    if kind == "revision":
        return _parse_upgrade(block)
    if kind == "inline":
        return {"code": _parse_inline_source(block, language)}
    reject_unknown_fields(block, f"spec.source.{kind}", "bucket", "key", "prefix", "region", "endpoint")
    return {
        "source_bucket": block.text("bucket", syntax=string_formats.BUCKET),
        "source_prefix": block.required("key", "prefix", syntax=string_formats.OBJECT_KEY),
        "source_endpoint": block.text("endpoint", syntax=string_formats.PRINTABLE) or "",
    }


def _parse_promotion(block: Fields, language: str | None) -> dict[str, Any]:
    """Return the revision of another stage, and any code that the sender expects it to have."""
    reject_unknown_fields(block, "spec.source.stage", "name", "revision", "code")
    stage = block.required("name", syntax=_STAGE)
    revision = block.integer("revision", minimum=1, maximum=_MAX_REVISION)
    promoted_from = StageRevision(stage=stage, revision=revision or 0) if stage else None
    if not block.has("code"):
        return {"promoted_from": promoted_from}
    code = section(block, "code")
    if code.value("type") not in _CODE_TYPES:
        block.reject("spec.source.stage.code.type", code.value("type"), ", ".join(_CODE_TYPES))
        return {}
    reject_unknown_fields(code, "spec.source.stage.code", "type", code.value("type"))
    return {**parse_source(code, True, language), "promoted_from": promoted_from}


def _parse_upgrade(block: Fields) -> dict[str, Any]:
    """Return the function's own revision whose code is built again. It waits behind other builds."""
    reject_unknown_fields(block, "spec.source.revision", "number")
    number = block.integer("number", minimum=1, maximum=_MAX_REVISION)
    if not block.has("number"):
        block.add_problem("spec.source.revision.number", "missing; send the number of the running revision")
    return {"upgrade": Upgrade(revision=number), "priority": Priority.LOW} if number else {}


def _image(block: Fields) -> str:
    reject_unknown_fields(block, "spec.source.image", "repository", "tag", "digest", "pull_policy")
    repository = block.required("repository", syntax=string_formats.IMAGE)
    tag = block.text("tag", syntax=_TAG)
    digest = block.text("digest", syntax=string_formats.DIGEST)
    reference = repository + (f":{tag}" if tag and not digest else "") + (f"@{digest}" if digest else "")
    if repository and not string_formats.IMAGE.accepts(reference):
        block.reject("spec.source.image", reference, string_formats.IMAGE.allowed)
    return reference


def _parse_inline_source(block: Fields, language: str | None) -> Mapping[str, bytes]:
    """Return inline code as the language's entry file, and its dependencies as the manifest file."""
    reject_unknown_fields(block, "spec.source.inline", "code", "dependencies")
    language_info = LANGUAGES.get(language or "")
    code, dependencies = block.value("code"), block.value("dependencies")
    if not isinstance(code, str) or not code:
        block.reject("spec.source.inline.code", code, "the handler's source code")
        return {}
    if isinstance(dependencies, list) and all(isinstance(line, str) for line in dependencies):
        dependencies = "".join(f"{line}\n" for line in dependencies)
    if dependencies is not None and not isinstance(dependencies, str):
        allowed = (
            "the contents of requirements.txt, package.json or go.mod, or a list of requirements.txt lines"
        )
        block.add_problem(
            "spec.source.inline.dependencies", f"{format_value(dependencies)} is not allowed; {allowed}"
        )
        return {}
    if language_info is None:
        return {}
    files = {language_info.entries[0]: code.encode("utf-8", "replace")}
    return (
        {**files, language_info.manifest: dependencies.encode("utf-8", "replace")} if dependencies else files
    )
