"""Parses the commands that deploy, update, promote, roll back and delete functions.

`deploy` takes a complete spec, and omitted fields get the environment's defaults. `update` replaces each
section of `spec` that it contains. `function_spec` parses the sections.
"""

from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from automation.events import function_ids, string_formats
from automation.events.configuration import ALL_FIELDS, EMPTY_CONFIGURATION, SCALARS
from automation.events.field_readers import Fields, ParseContext, as_integer, section
from automation.events.function_spec import aliases, sizes
from automation.events.function_spec.jobs import job_limits
from automation.events.function_spec.layers import parse_layers
from automation.events.function_spec.rollout import traffic_steps
from automation.events.function_spec.scalars import list_names
from automation.events.function_spec.settings import parse_configuration
from automation.events.function_spec.source import SOURCE_TYPES, parse_handler, parse_runtime, parse_source
from automation.events.model import (
    Application,
    Commit,
    EventMeta,
    FunctionDeploy,
    FunctionId,
    FunctionPromote,
    FunctionRestart,
    FunctionRollback,
    Release,
    ServiceDelete,
)
from automation.events.string_formats import matching
from components.naming import stages

_SECTIONS: Final = list_names(
    "",
    *("source", "runtime", "scaling", "resources", "timeout_seconds", "env", "schedules", "on", "answers"),
    *("connections", "eventing", "build", "calls", "try", "rollout", "canary", "jobs", "durable", "http"),
    *("secrets", "retries"),
)
_FIELDS_BY_SECTION: Final[Mapping[str, tuple[str, ...]]] = {
    **{name: (name,) for name in _SECTIONS if name in ALL_FIELDS},
    "scaling": tuple(name for name, field in SCALARS.items() if field.section == "scaling"),
    "resources": ("cpu_request", "memory_request", "cpu_limit", "memory_limit"),
    "retries": ("retry_attempts", "retry_errors"),
    "env": ("env", "secrets"),
    "http": ("http", "public"),
    "rollout": ("rollout", "failures"),
    "try": ("replay_test",),
}
"""Fields of the configuration that each section of `spec` sets."""

_REPLAY_TEST_ID: Final = matching(r"[0-9a-f]{8}", "a replay test ID of 8 hexadecimal digits")
_COMMIT: Final = matching(r"[0-9a-f]{7,64}", "7 to 64 hexadecimal digits")
_COMMIT_CHARACTERS: Final = 256
MAX_REASON_CHARACTERS: Final = 2048
_ID_FIELDS: Final = ("name", "namespace", "third_party_id", "organization_id", "parser_id")


def identify(meta: EventMeta, fields: Fields) -> FunctionId:
    """Read the function from `metadata`, or from the top level as in other commands."""
    metadata = section(fields, "metadata")
    id_fields = metadata if metadata.has(*_ID_FIELDS) else fields
    return function_ids.from_name(meta, id_fields)


def deploy(context: ParseContext) -> FunctionDeploy | FunctionRestart:
    """Parse a restart, or a complete specification, whose omitted fields get the environment's defaults."""
    fields = context.fields
    if not fields.flag("restart"):
        return _parse_deploy(context, is_complete=True)
    if fields.value("spec") not in (None, {}):
        fields.add_problem("spec", "a restart cannot change settings; omit either spec or restart")
    reason = fields.free_text("reason", limit=MAX_REASON_CHARACTERS)
    return FunctionRestart(meta=context.meta, function=context.required_function, reason=reason)


def update(context: ParseContext) -> FunctionDeploy:
    """Parse the sections to change. Other sections are left unchanged."""
    return _parse_deploy(context, is_complete=False)


def promote(context: ParseContext) -> FunctionPromote:
    """Parse the percentage of traffic for the newest revision."""
    return FunctionPromote(
        meta=context.meta,
        function=context.required_function,
        percent=context.fields.integer("percent", minimum=1, maximum=100) or 100,
        revision=context.fields.integer("revision", minimum=1, maximum=2**31 - 1),
        replay_test=context.fields.text("trial", syntax=_REPLAY_TEST_ID) or "",
        reason=context.fields.free_text("reason", limit=MAX_REASON_CHARACTERS),
    )


def rollback(context: ParseContext) -> FunctionRollback:
    """Parse a request to roll back to an earlier revision. `revision` is a number or a string."""
    revision = context.fields.value("revision")
    number = as_integer(revision)
    fields = Fields({"revision": revision if number is None else str(number)}, context.fields.problems)
    return FunctionRollback(
        meta=context.meta,
        function=context.required_function,
        revision=fields.text("revision", syntax=string_formats.PRINTABLE),
        release=context.fields.text("release", syntax=function_ids.NAME) or "",
        reason=context.fields.free_text("reason", limit=MAX_REASON_CHARACTERS),
    )


def service_delete(context: ParseContext) -> ServiceDelete:
    """Parse a request to delete a function."""
    reason = context.fields.free_text("reason", limit=MAX_REASON_CHARACTERS)
    return ServiceDelete(meta=context.meta, function=context.required_function, reason=reason)


def _parse_deploy(context: ParseContext, *, is_complete: bool) -> FunctionDeploy:
    fields = context.fields
    if not fields.has("spec"):
        fields.add_problem(
            "spec", "missing; send an object with source, runtime and any non-default settings"
        )
    sizes.check_written(fields)
    written = section(fields, "spec", *_SECTIONS, *aliases.WIRE_NAMES, aliases.ALLOW_LOOP)
    spec = Fields(aliases.to_wire_names(written), fields.problems, "spec")
    source, runtime = section(spec, "source"), section(spec, "runtime")
    is_complete = is_complete and source.value("type") != "revision"  # That revision has the settings.
    if is_complete and not spec.has("source"):
        spec.add_problem(
            "spec.source",
            f"missing; send an object with a type ({', '.join(SOURCE_TYPES)}) and the block for that type",
        )
    set_fields = frozenset(
        field for name, field_names in _FIELDS_BY_SECTION.items() if spec.has(name) for field in field_names
    )
    language, version = parse_runtime(runtime, required=source.value("type") == "inline")
    build = section(spec, "build", "force_rebuild", "force", "no_cache")
    no_cache = build.flag("no_cache")
    source_fields = parse_source(source, spec.has("source"), language)
    layers = parse_layers(fields) if fields.has("layers") else None
    configured = (
        layers.file.with_settings_from(layers.flags, layers.by_flags) if layers else parse_configuration(spec)
    )
    if configured.on:  # it may come from `spec.eventing`
        set_fields |= {"on"}
    event = FunctionDeploy(
        meta=context.meta,
        function=context.required_function,
        **source_fields,
        has_source=spec.has("source"),
        language=language,
        runtime=version,
        # Without a handler in a complete specification, the build finds it in the code.
        handler=parse_handler(runtime, is_built=spec.has("source") and not source_fields.get("image"))
        or ("" if is_complete and not source_fields.get("image") else None),
        configuration=configured,
        specified_fields=ALL_FIELDS if is_complete else set_fields,
        layers=layers,
        canary=traffic_steps(spec, "canary"),
        tries=spec.flag("try"),
        jobs=job_limits(spec),
        keeps_jobs=not is_complete and not spec.has("jobs"),
        force=build.flag("force_rebuild", "force") or no_cache,
        no_cache=no_cache,
        reason=fields.free_text("reason", limit=MAX_REASON_CHARACTERS),
        commit=_parse_commit(section(fields, "commit")) if fields.has("commit") else None,
        release=_parse_release(section(fields, "release")) if fields.has("release") else None,
        application=_parse_application(section(fields, "application")) if fields.has("application") else None,
        keeps_code=fields.flag("keeps_code"),
        managed_by=fields.text("managed_by", syntax=function_ids.NAME) or "",
        ttl_seconds=fields.integer("ttl_seconds", minimum=1, maximum=stages.MAX_TTL_SECONDS),
        manifest_overrides=fields.data if source.value("use_function_yaml") not in (None, False) else None,
        manifest_sections=_parse_manifest_sections(source),
    )
    if event.promoted_from and event.force:
        path = "spec.build.noCache" if no_cache else "spec.build.force"
        fields.add_problem(path, "a promotion builds nothing; remove this setting")
    if event.promoted_from and event.function.in_stage(event.promoted_from.stage) == event.function:
        fields.reject("spec.source.stage.name", event.promoted_from.stage, "any stage but the function's own")
    if event.upgrade:
        _reject_settings_of_upgrade(fields, spec, runtime)
        upgrade = replace(event.upgrade, runtime=version or "")
        # Its `replayTest` is a choice for this one build.
        event = replace(
            event, upgrade=upgrade, configuration=EMPTY_CONFIGURATION, specified_fields=frozenset()
        )
    fields.problems[:] = [aliases.use_written_name(problem, written.data) for problem in fields.problems]
    return event


def _parse_manifest_sections(source: Fields) -> tuple[str, ...] | None:
    value, path = source.value("use_function_yaml"), source.path("use_function_yaml")
    if value is None or isinstance(value, bool):
        return None
    if not (isinstance(value, list) and all(isinstance(name, str) for name in value)):
        source.reject(path, value, "true, false or a list of sections")
        return ()
    known = sorted({*map(aliases.to_documented_name, (*_SECTIONS, aliases.ALLOW_LOOP))} - {"source"})
    names = tuple(map(aliases.to_documented_name, value))
    for name in names:
        if name not in known:
            source.reject(path, name, ", ".join(known))
    return names


def _reject_settings_of_upgrade(fields: Fields, spec: Fields, runtime: Fields) -> None:
    """Reject any change but that of the runtime, because the next change may discard an upgrade."""
    sections = (name for name in _SECTIONS if name not in ("source", "runtime", "build", "try"))
    paths = (
        *filter(fields.has, ("layers", "commit", "release", "application", "managed_by")),
        *(f"spec.{name}" for name in filter(spec.has, sections)),
        *(f"spec.runtime.{name}" for name in filter(runtime.has, ("handler", "command", "protocol"))),
    )
    for path in paths:
        fields.add_problem(
            path, "a source of type revision keeps that revision's settings; remove this field"
        )


def _parse_release(fields: Fields) -> Release:
    return Release(
        id=fields.required("id", syntax=function_ids.NAME),
        commit=_parse_commit(section(fields, "commit")) if fields.has("commit") else None,
    )


def _parse_application(fields: Fields) -> Application:
    return Application(
        id=fields.required("id", syntax=string_formats.PRINTABLE),
        replaces=fields.text("replaces", syntax=string_formats.PRINTABLE) or "",
    )


def _parse_commit(fields: Fields) -> Commit:
    return Commit(
        id=fields.required("id", syntax=_COMMIT),
        author=" ".join(fields.free_text("author", limit=_COMMIT_CHARACTERS).split()),
        subject=" ".join(fields.free_text("subject", limit=_COMMIT_CHARACTERS).split()),
        files=fields.integer("files", minimum=0, maximum=1_000_000) or 0,
        edited=fields.flag("edited"),
    )
