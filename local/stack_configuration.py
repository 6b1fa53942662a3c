"""The configuration of the local stack, from which both the program and the control plane are set up."""

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import yaml

from components import naming
from components.settings import KEYS, PlatformSettings, SettingsError
from components.settings.event_signature_keys import signature_key
from components.settings.fields import BadLine
from components.settings.inputs import encode_values
from local.emulator.addresses import ENVIRONMENT

PROJECT: Final = "knative-lambda"
FILE = Path(__file__).resolve().parent.parent / "stacks" / f"Pulumi.{ENVIRONMENT}.yaml"

OUTCOME_KEY: Final = "outcomeCallbackKey"

_LOCAL_DEFAULTS: Final = {
    "environment": ENVIRONMENT,
    "driftChecksPerMinute": "0",
}
_EMULATED_GROUPS: Final = {"registry", "scan", "storage"}
_EMULATED_KEYS: Final = {
    *("buildExecutorImage", "buildPythonImage", "buildNodejsImage", "buildGoImage", "buildGoRunImage"),
    *("buildImageMirror", "buildReuse", "brokerUri", "serviceSignedPaths"),
    *("functionArchitecture", "functionClientAddressHeader", "functionDomain", "functionRoles"),
}
"""Keys of the control plane for something that the emulator replaces or lacks."""
_INDIRECT_KEYS: Final = {
    *("eventingDelivery", "eventingSwitch", "buildMaxFileMib", "buildMaxTotalMib"),
    *("serviceLogLevel", "serviceSourceRate", "serviceSourceBurst", "notifiNamespace", "notifiVariables"),
    *("storageContextDays", "storageExpiry"),
}
"""Keys that apply although their group is emulated, or they declare no variable of the control plane."""


@dataclass(frozen=True)
class StackConfiguration:
    """The stack file, with the values of the command line."""

    values: Mapping[str, str]
    """The program's configuration, by full key."""
    settings: PlatformSettings
    ignored_keys: tuple[str, ...]
    """Keys that are set, but cannot work on the local platform."""
    outcome_key: str = ""
    """The one secret that the local stack accepts, in plain text."""

    @property
    def builds_shared_code(self) -> bool:
        """Whether an operator's `build.start` finds code in `global/`."""
        return self.settings.builds.source_place == naming.OWN_FIRST


def load(overrides: Mapping[str, str] | None = None) -> StackConfiguration:
    """Read the stack file. `overrides` take precedence. Raises SettingsError."""
    entries = (*_read_file().items(), *(overrides or {}).items())
    texts = _LOCAL_DEFAULTS | {key.removeprefix(f"{PROJECT}:"): text for key, text in entries}
    outcome_key = texts.pop(OUTCOME_KEY, "")
    try:
        # These settings only ask whether the secret is set. The program gets it as an Output.
        secrets: dict[str, Any] = {OUTCOME_KEY: outcome_key} if signature_key(outcome_key) else {}
    except BadLine as error:
        raise SettingsError([f"{OUTCOME_KEY}: {error}, in plain text"]) from None
    ignored = tuple(key for key, text in texts.items() if _is_ignored(key, text))
    texts = _LOCAL_DEFAULTS | {key: text for key, text in texts.items() if key not in ignored}
    return StackConfiguration(
        values={key if ":" in key else f"{PROJECT}:{key}": text for key, text in texts.items()},
        settings=PlatformSettings.parse(
            {key: text for key, text in texts.items() if ":" not in key}, secrets
        ),
        ignored_keys=ignored,
        outcome_key=outcome_key,
    )


def _is_ignored(name: str, text: str) -> bool:
    key = KEYS.get(name)
    if key is None or name in _INDIRECT_KEYS or text == _LOCAL_DEFAULTS.get(name):
        return False
    return not key.setting.variable or key.group in _EMULATED_GROUPS or name in _EMULATED_KEYS


def _read_file() -> dict[str, str]:
    try:
        document = yaml.safe_load(FILE.read_text())
    except (OSError, yaml.YAMLError) as error:
        raise SettingsError([f"cannot read {FILE}: {error}"]) from error
    if not (isinstance(document, dict) and isinstance(document.get("config"), dict)):
        raise SettingsError([f"{FILE} has no mapping `config`; put the keys below `config:`"])
    problems: list[str] = []
    texts = encode_values(document["config"], problems)
    if problems:
        raise SettingsError(problems)
    return {str(key): text for key, text in texts.items()}
