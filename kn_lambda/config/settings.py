"""Resolves the control plane's URL and token, the default tenant and the stage.

Precedence: flags, variables (`KN_LAMBDA_SERVER`, `_TOKEN`, `_TENANT`, `_STAGE`, `_CONTEXT`), a context in
the configuration file, and the local platform.
"""

import contextlib
import os
import shlex
import stat
import string
import sys
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Final

from kn_common import textfiles
from kn_common.atomic_files import PRIVATE, write_atomically
from kn_lambda.config import local_platforms
from kn_lambda.config.local_platforms import LOCAL, REVIEWER, TOKENS
from kn_lambda.errors import CommandError, Exit
from kn_lambda.redaction import redact
from kn_lambda.variables import PREFIX, reject_misnamed_variables

TENANT_VARIABLE: Final = "KN_LAMBDA_TENANT"
LOCAL_TENANT: Final = "demo"
_VARIABLES: Final = {"server": "SERVER", "token": "TOKEN", "third_party": "TENANT", "stage": "STAGE"}
_PADDING: Final = string.whitespace + "\N{NO-BREAK SPACE}\N{BYTE ORDER MARK}"
"""What files, editors and the secrets of CI systems add around a token or a URL."""


@dataclass(frozen=True, kw_only=True)
class Settings:
    """Connection settings. `origins` has the source of each value."""

    server: str = ""
    """The control plane's URL. If empty, the client connects through `kube`."""
    kube: Mapping[str, str] = field(default_factory=dict)
    """The `context` and `namespace` of a cluster, used for port forwarding while a command runs."""
    cluster: Mapping[str, str] = field(default_factory=dict)
    """The cluster in which the functions run, if known. See `kn_lambda.api.cluster`."""
    token: str = field(default="", repr=False)
    third_party: str = ""
    """Default tenant, for function names that do not include one."""
    stage: str = ""
    """The selected stage. It is empty for production. `origins` has it only if a stage was specified."""
    context: str = ""
    origins: Mapping[str, str] = field(default_factory=dict)

    @property
    def tenant_flag(self) -> str:
        """The value of `--tenant`. Unlike a default tenant, it also restricts lists."""
        return self.third_party if self.origins.get("third_party") == "flag" else ""


def config_file(env: Mapping[str, str]) -> Path:
    """Return the path of the configuration file."""
    return _xdg_folder(env, "XDG_CONFIG_HOME", ".config") / "config.yaml"


def state_folder(env: Mapping[str, str]) -> Path:
    """Return the folder for the registry of local platforms, and for data outside a checkout.

    If the home folder is not writable, as in some containers, a private temporary folder is used.
    """
    default = _xdg_folder(env, "XDG_STATE_HOME", ".local/state")
    existing_parent = next(path for path in (default, *default.parents) if os.path.exists(path))
    if sys.platform != "win32" and not os.access(existing_parent, os.W_OK | os.X_OK):
        with contextlib.suppress(OSError):
            private = Path("/", env.get("TMPDIR") or "tmp", f"kn-lambda-{os.getuid()}")
            private.mkdir(mode=0o700, exist_ok=True)
            status = private.lstat()
            if stat.S_ISDIR(status.st_mode) and status.st_uid == os.getuid() and not status.st_mode & 0o022:
                return private
    return default


def cache_folder(env: Mapping[str, str]) -> Path:
    """Return the cache folder."""
    return _xdg_folder(env, "XDG_CACHE_HOME", ".cache")


def _xdg_folder(env: Mapping[str, str], variable: str, default: str) -> Path:
    """Return one of this program's folders, following the XDG Base Directory Specification.

    The path is never relative, because the working directory may be untrusted.
    """
    configured = Path(env.get(variable, ""))
    home = Path("/", os.path.expanduser(env.get("HOME") or "~"))
    return (configured if configured.is_absolute() else home / default) / "kn-lambda"


def read_config(path: Path) -> dict[str, Any]:
    """Read the configuration file, or return an empty dict if it is missing. Raises CommandError."""
    if not os.path.exists(path):  # Path.exists raises in another user's home.
        return {}
    import yaml

    try:
        config = yaml.safe_load(textfiles.read(path)) or {}
    except yaml.YAMLError as error:  # Its text quotes the line, which may contain a token.
        mark = getattr(error, "problem_mark", None)
        location = f" in line {mark.line + 1}" if mark else ""
        raise CommandError(f"cannot read {path}: invalid YAML{location}", Exit.USAGE_ERROR) from None
    except (textfiles.UnreadableText, OSError) as error:
        raise CommandError(f"cannot read {path}: {error}", Exit.USAGE_ERROR) from error
    if not isinstance(config, dict) or not isinstance(config.get("contexts", {}), dict):
        raise CommandError(f"{path}: `contexts` must map names to contexts", Exit.USAGE_ERROR)
    return config


def write_config(path: Path, content: Mapping[str, Any]) -> None:
    """Write the configuration file, readable only by its owner because it contains tokens.

    Raises CommandError.
    """
    import yaml

    try:
        path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        write_atomically(path, yaml.safe_dump(dict(content), sort_keys=False), PRIVATE)
    except OSError as error:
        raise CommandError(
            f"cannot write {path}: {error.strerror}",
            Exit.USAGE_ERROR,
            "set XDG_CONFIG_HOME to a writable folder",
        ) from error


def resolve_context(flags: Mapping[str, str | None], env: Mapping[str, str]) -> tuple[str, Mapping[str, Any]]:
    """Return the selected context's name and values. Raises CommandError.

    Built-in contexts have no values.
    """
    reject_misnamed_variables(env)
    config = read_config(config_file(env))
    name = flags.get("context") or env.get("KN_LAMBDA_CONTEXT") or config.get("current") or LOCAL
    contexts = {LOCAL: {}, **config.get("contexts", {})}
    if name not in (*contexts, REVIEWER):
        raise CommandError(
            f"context {name!r} not found; available contexts: {', '.join(contexts)}",
            Exit.USAGE_ERROR,
            "context ls",
        )
    return name, contexts.get(name) or {}


def resolve_settings(flags: Mapping[str, str | None], env: Mapping[str, str], folder: Path) -> Settings:
    """Return the settings for a command in a folder. Raises CommandError.

    A stage is selected only if `flags` has the key `stage`, which is None if the flag is omitted.
    """
    name, context = resolve_context(flags, env)
    stage = resolve_stage(flags, env, name, context) if "stage" in flags else ""
    _reject_unclear_variables(flags, env, context)
    layers: list[tuple[str, Mapping[str, Any]]] = [
        ("flag", flags),
        ("environment", {key: env.get(PREFIX + variable) for key, variable in _VARIABLES.items()}),
    ]
    if name != LOCAL and (context or name != REVIEWER):
        layers.append((f"context {name} of {config_file(env)}", context))
    elif not any(_read_value(layer, "server") for _, layer in layers):
        layers += _local_platform_layer(folder, env, name)
    return replace(_merge_layers(layers, name), stage=stage)


def _reject_unclear_variables(
    flags: Mapping[str, str | None], env: Mapping[str, str], context: Mapping[str, Any]
) -> None:
    """Raise CommandError for a variable that applies, and is empty or contradicts the named context."""
    for key, suffix in {**_VARIABLES, "context": "CONTEXT"}.items():
        variable = PREFIX + suffix
        if variable not in env or flags.get(key) or (key == "stage" and key not in flags):
            continue
        if not (value := env[variable].strip(_PADDING).rstrip("/")):
            raise CommandError(f"{variable} is empty; set or unset it", Exit.USAGE_ERROR)
        # Every context has a control plane, even if it has no URL.
        is_in_context = key == "server" or (key in context and key != "token")
        if flags.get("context") and is_in_context and value != str(context.get(key)).rstrip("/"):
            raise CommandError(
                f"{variable} contradicts the context {flags['context']}; unset the variable, or select no "
                "context",
                Exit.USAGE_ERROR,
            )


def resolve_stage(
    flags: Mapping[str, str | None], env: Mapping[str, str], context_name: str, context: Mapping[str, Any]
) -> str:
    """Return the selected stage, or an empty string for production. Raises CommandError."""
    # An empty value is an error, because an unset shell variable must not select production.
    if (stage := flags.get("stage")) is not None:
        return parse_stage(stage, "--stage")
    if (stage := env.get("KN_LAMBDA_STAGE")) is not None:
        return parse_stage(stage, "KN_LAMBDA_STAGE")
    if context_name != LOCAL and context.get("stage"):
        return parse_stage(str(context["stage"]), f"context {context_name} of {config_file(env)}")
    return ""


def parse_stage(name: str, origin: str) -> str:
    """Validate a stage name, and return it, or an empty string for production. Raises CommandError."""
    from components import naming
    from components.naming import stages

    if not name.strip():
        raise CommandError(
            f"invalid stage {name!r} in {origin}; name a stage, such as staging or {stages.PRODUCTION}",
            Exit.USAGE_ERROR,
        )
    if not stages.is_stage(name):
        example = naming.sanitize(redact(name), stages.MAX_STAGE_LENGTH)
        raise CommandError(
            f"invalid stage {name!r} in {origin}; allowed: {stages.STAGE_ALLOWED}, such as {example}",
            Exit.USAGE_ERROR,
        )
    return "" if name == stages.PRODUCTION else name


def _merge_layers(layers: list[tuple[str, Mapping[str, Any]]], context: str) -> Settings:
    settings = Settings(context=context)
    for origin, layer in layers:
        for key in ("server", "kube", "token", "third_party", "stage"):
            value = _read_value(layer, key)
            if value and not getattr(settings, key) and not (key == "kube" and settings.server):
                changed: dict[str, Any] = {key: value, "origins": {**settings.origins, key: origin}}
                if key in ("server", "kube"):
                    changed["cluster"] = layer.get("kube") or {}
                settings = replace(settings, **changed)
    return settings


def _read_value(layer: Mapping[str, Any], key: str) -> Any:
    value = layer.get(key)
    return str(value).strip(_PADDING) if value and key in ("server", "token") else value


def _local_platform_layer(
    folder: Path, env: Mapping[str, str], context: str
) -> Iterator[tuple[str, Mapping[str, Any]]]:
    """Yield the settings of the nearest local platform, if there is one. Raises CommandError."""
    if platform := local_platforms.find_nearest(folder, state_folder(env)):
        data, addresses = platform
        if not (data / TOKENS[context]).exists():
            raise CommandError(
                f"the local platform in {data} has no token for the context {context} yet; restart "
                "the platform",
                Exit.USAGE_ERROR,
            )
        yield (
            f"the local platform in {data}",
            {
                "server": addresses.service,
                "token": (data / TOKENS[context]).read_text(),
                "third_party": LOCAL_TENANT,
                "kube": {"api": addresses.api, "kubeconfig": str(data / "kubeconfig")},
            },
        )


def permissions_warning(path: Path) -> str:
    """Return a warning if other users can read the token file, or an empty string otherwise."""
    if sys.platform == "win32":  # Its modes do not reflect the access control list.
        return ""
    try:
        open_to_others = path.stat().st_mode & (stat.S_IRWXG | stat.S_IRWXO)
    except OSError:
        return ""
    remedy = f"chmod 600 {shlex.quote(str(path))}"
    return f"{path} contains tokens and is readable by other users; run: {remedy}" if open_to_others else ""
