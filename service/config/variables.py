"""Reads and validates environment variables, and collects all problems.

A problem names the variable, its value (never a secret), the allowed values and the remedy. An invalid
variable is treated as unset, so that the remaining variables are still checked.
"""

import contextlib
import re
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, Final, TypeVar

from automation.events.field_readers import format_value
from automation.events.string_formats import Syntax
from components.settings import values
from components.settings.fields import Group, declared, with_variable
from components.settings.service import LOG_LEVELS

MAX_SECONDS: Final = 3600.0
MAX_RATE: Final = 100_000.0

_TRUE: Final = ("true", "1", "yes")
_FALSE: Final = ("false", "0", "no")

GroupT = TypeVar("GroupT", bound=Group)


def _pattern(pattern: str, allowed: str) -> Syntax:
    compiled = re.compile(pattern)
    return Syntax(allowed, lambda text: compiled.fullmatch(text) is not None)


# Syntaxes of the variables that have no key in the stack configuration.
HOST: Final = _pattern(r"[A-Za-z0-9:.-]{1,253}", "an IP address or a host name")
REGISTRY: Final = _pattern(
    r"[A-Za-z0-9](?:[A-Za-z0-9.-]{0,251}[A-Za-z0-9])?(?::\d{1,5})?", "a host name with an optional port"
)
REPOSITORY: Final = _pattern(
    r"[a-z0-9]+(?:[._/-]+[a-z0-9]+)*", "lower-case letters and digits, separated by '/', '-', '_' and '.'"
)
KMS_KEY: Final = _pattern(
    r"arn:aws[a-z-]*:kms:[a-z0-9-]{1,32}:[0-9]{12}:(?:key|alias)/[A-Za-z0-9/_-]{1,256}",
    "the ARN of a KMS key",
)
LABEL: Final = _pattern(
    r"[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?",
    "1 to 63 lower-case letters, digits and '-', not starting or ending with '-'",
)
WEB_URL: Final = _pattern(r"https?://[^\s/?#{}]+[!-~]*", "an absolute http or https URL")
BACKEND_URL: Final = _pattern(r"(?:file|s3)://[ -~]+", "a URL that starts with file:// or s3://")
FUNCTION_URL: Final = _pattern(
    r"https?://(?:[^\s{}]|\{name\}|\{namespace\})+",
    "an http or https URL that contains {name} and {namespace}",
)
AMQP_URL: Final = _pattern(
    r"amqps?://[A-Za-z0-9.-]{1,253}(?::\d{1,5})?(?:/[A-Za-z0-9._%-]*)?",
    "an amqp:// or amqps:// URL with host, port and virtual host, without credentials",
)
QUEUE: Final = _pattern(r"[A-Za-z0-9._:-]{1,255}", "1 to 255 letters, digits and '.', '_', ':', '-'")
EVENT_TYPES: Final = _pattern(
    r"[A-Za-z0-9._-]{1,255}(?:,[A-Za-z0-9._-]{1,255})*", "event types, separated by commas"
)
PATH: Final = _pattern(r"[^\x00-\x1f]{1,4096}", "a path")


class SettingsError(Exception):
    """The settings are invalid. `problems` lists all errors."""

    def __init__(self, problems: tuple[str, ...]) -> None:
        super().__init__("invalid settings:\n" + "\n".join(f"- {problem}" for problem in problems))
        self.problems = problems


class Variables:
    """Environment variables, and the problems found in them so far."""

    def __init__(self, environ: Mapping[str, str]) -> None:
        self._environ = environ
        self.problems: list[str] = []

    def check(self) -> None:
        """Raise SettingsError if problems were found."""
        if self.problems:
            raise SettingsError(tuple(self.problems))

    def option(self, group: type[Group], field: str, *, required: bool = False) -> Any:
        """Return a stack option's value, parsed as declared, or None if it is invalid."""
        setting, default = declared(group, field)
        name, read = setting.variable, setting.read
        text = self._environ.get(name) or ""
        if not text and not required:
            return default
        if isinstance(read, values.within):
            return self.integer(name, 0, minimum=read.least, maximum=read.most)
        if read is values.flag:
            return self.flag(name)
        assert read is not None, f"{field} is a secret"
        try:
            return read(text)
        except ValueError as error:
            self.problems.append(
                f"{name}: {f'{format_value(text)} is not allowed' if text else 'not set'}; {error}"
            )
            return None

    def group(self, group: type[GroupT], *required: str) -> GroupT:
        """Read a group of stack options from their variables. Other options keep their defaults."""
        option_values = {
            field.name: self.option(group, field.name, required=field.name in required)
            for field in with_variable(group)
        }
        return group(**{name: value for name, value in option_values.items() if value is not None})

    def text(self, name: str, syntax: Syntax) -> str:
        """Return a variable, or an empty string if it is not set."""
        value = self._environ.get(name) or ""
        if not value or syntax.accepts(value):
            return value
        self._add_problem(name, value, syntax.allowed)
        return ""

    def required(self, name: str, syntax: Syntax) -> str:
        """Return a required variable. A missing one is recorded as a problem."""
        if not self._environ.get(name):
            self.problems.append(f"{name}: not set; set it to {syntax.allowed}")
        return self.text(name, syntax)

    def path(self, name: str) -> Path | None:
        """Return a path, or None when it is not set."""
        text = self.text(name, PATH)
        return Path(text) if text else None

    def log_level(self) -> str:
        """Return LOG_LEVEL."""
        return self.choice("LOG_LEVEL", LOG_LEVELS, aliases={"warning": "warn"}) or "info"

    def secret(self, name: str) -> str | None:
        """Return a secret variable, or None if it is not set. Messages must never show its value."""
        return self._environ.get(name) or None

    def choice(
        self, name: str, allowed: tuple[str, ...], aliases: Mapping[str, str] | None = None
    ) -> str | None:
        """Return one of the allowed values in lowercase, or None if the variable is not set."""
        word = (self._environ.get(name) or "").lower()
        word = (aliases or {}).get(word, word)
        if word and word not in allowed:
            self._add_problem(name, word, ", ".join(allowed))
        return word if word in allowed else None

    def flag(self, name: str) -> bool | None:
        """Return a boolean, or None when it is not set."""
        word = self.choice(name, _TRUE + _FALSE)
        return None if word is None else word in _TRUE

    def count(self, name: str, *, maximum: int) -> int | None:
        """Return an integer from 1 to a maximum, or None when it is not set."""
        if not self._environ.get(name):
            return None
        return self.integer(name, 1, minimum=1, maximum=maximum)

    def integer(self, name: str, default: int, *, minimum: int, maximum: int) -> int:
        """Return an integer within inclusive bounds."""
        allowed = f"an integer from {minimum} to {maximum}"
        return int(
            self._read_number(name, default, allowed, lambda n: n.is_integer() and minimum <= n <= maximum)
        )

    def seconds(self, name: str, default: float, *, minimum: float = 0.1) -> float:
        """Return a duration in seconds within inclusive bounds."""
        allowed = f"seconds from {minimum:g} to {MAX_SECONDS:g}"
        return self._read_number(name, default, allowed, lambda n: minimum <= n <= MAX_SECONDS)

    def rate(self, name: str, default: float) -> float:
        """Return a rate per second. 0 means no limit."""
        allowed = f"a rate per second from 0 (no limit) to {MAX_RATE:g}"
        return self._read_number(name, default, allowed, lambda n: 0 <= n <= MAX_RATE)

    def share(self, name: str) -> float:
        """Return a number from 0 to 1. The default is 1."""
        return self._read_number(name, 1, "a number from 0 to 1", lambda n: 0 <= n <= 1)

    def _read_number(
        self, name: str, default: float, allowed: str, is_valid: Callable[[float], bool]
    ) -> float:
        with contextlib.suppress(ValueError):
            if is_valid(number := float(self._environ.get(name) or default)):
                return number
        self._add_problem(name, self._environ[name], allowed)
        return default

    def _add_problem(self, name: str, value: str, allowed: str) -> None:
        self.problems.append(
            f"{name}: {format_value(value)} is not allowed; allowed: {allowed}; correct or unset it"
        )
