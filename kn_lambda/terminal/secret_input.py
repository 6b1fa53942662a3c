"""Turns the input of `secret set` and `secret import` into values.

A secret cannot be read back, so a value that was cut short or changed on its way would go unnoticed. Such
input is rejected if that is certain, and gets a warning if it is likely. No message quotes a value.
"""

import codecs
import contextlib
import io
import os
import re
import stat
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Final

from automation.functions.texts import VARIABLE_NAME
from automation.secrets import secret_values
from kn_common import textfiles
from kn_lambda.errors import CommandError, Exit

Warn = Callable[[str], None]

_PEM_BEGIN: Final = re.compile(r"-----BEGIN ([A-Z0-9 ]+)-----")
_PEM_END: Final = re.compile(r"-----END ([A-Z0-9 ]+)-----")
_LIKELY_MISTAKES: Final = (
    (r"\s.*|[^\n]*\s|[^\n]*\n\s*", "starts or ends with whitespace"),
    (r"""(["'`]).*\1\n?""", "is enclosed in quotes, which are part of the value"),
    (r"\$\{?[A-Za-z_]\w*\}?|.*\$\{\{.*\}\}.*|.*\$\{[A-Za-z_]\w*\}.*", "has a variable that was not expanded"),
    (r"null|undefined|None|\*{3,}|<[^<>\n]*>", "looks like a placeholder"),
    (r".*\r.*", "has Windows line ends (CR)"),
    (r"-----BEGIN [^\n]*", "is a PEM block without line breaks"),
    (r"-[neE]{1,2} .*", "starts with an option of `echo`, which some shells print; use `printf %s`"),
)
"""Patterns of whole values that are valid, but are rarely what the user meant."""
_SUSPICIOUS_LINES: Final = (
    (
        r"^[ \t]*(\$ )?(\S*/)?(kn-lambda|kubectl|echo|printf|sleep|curl|cd|exit|git|make|npm|pulumi) (?![=:])"
        r"|^[ \t]*(done|fi|exit)$",
        "has a shell command; if a script is on standard input, pass the value with | or < FILE",
    ),
    (
        r": (No such file or directory|(command )?not found|Permission denied|Is a directory)\b"
        r"|\A\s*((?i:error|fatal|usage): |Error from server|An error occurred|Traceback \()",
        "looks like an error message",
    ),
)
"""Patterns of lines that come from the shell or from a failed command."""


def check_standard_input(warn: Warn) -> None:
    """Warn if standard input is a file that another program, such as a shell, has begun to read."""
    with contextlib.suppress(OSError):
        descriptor = sys.stdin.fileno()
        if stat.S_ISREG(os.fstat(descriptor).st_mode) and os.lseek(descriptor, 0, os.SEEK_CUR):
            warn(
                "standard input is the rest of a partly read file, such as a script or the input of a loop; "
                "give this command its own input with | or < FILE"
            )


def parse_value(key: str, data: bytes, warn: Warn) -> str:
    """Return the value in a prompt's or a pipe's input. Raises CommandError."""
    if data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        raise _invalid(key, "it is UTF-16; save it as UTF-8")
    return _check(key, data.removeprefix(codecs.BOM_UTF8), warn)


def read_env_file(name: str, warn: Warn) -> dict[str, str]:
    """Return the values in a .env file, or on standard input for `-`.

    Raises CommandError with every problem, so that either all values are stored or none.
    """
    from dotenv.parser import parse_stream

    values: dict[str, str] = {}
    problems: list[str] = []
    label = "standard input" if name == "-" else name
    if name == "-":
        check_standard_input(warn)
    for key, value, original, has_error in parse_stream(io.StringIO(_read_text(name, label))):
        statement = original.string.lstrip()
        place = f"{label}:{original.line + original.string.removesuffix(statement).count(chr(10))}"
        if has_error or (key is not None and (value is None or not VARIABLE_NAME.fullmatch(key))):
            problems.append(f"{place}: expected NAME=VALUE; put a value with several lines in double quotes")
        elif key is None or value is None:
            continue
        elif not value.strip():
            warn(f"{place}: {key} has no value, and is skipped")
        elif values.get(key, value) != value:
            problems.append(f"{place}: {key} is set a second time; remove one of the lines")
        else:
            if re.match(r"""[^=]*=\s*[^\s"'][^\n]*\s#""", statement):
                warn(f"{place}: the value of {key} ends before `#`; put it in quotes if that is no comment")
            if re.match(r"[^=]*=\s*'[^']*\\\\", statement):
                warn(f"{place}: `\\\\` in the value of {key} becomes one backslash; double it to keep both")
            try:
                values[key] = _check(key, value.encode(), warn)
            except CommandError as error:
                problems.append(f"{place}: {error.message}")
    if problems or not values:
        raise CommandError(
            "\n".join([*(problems or [f"{label} has no values"]), "nothing was stored"]), Exit.USAGE_ERROR
        )
    return values


def measure(value: str) -> dict[str, int]:
    """Return the numbers by which a user can tell that a value is complete."""
    return {"lines": value.removesuffix("\n").count("\n") + 1, "bytes": len(value.encode())}


def describe_size(value: str) -> str:
    """Return the size of a value, such as `1 line, 40 bytes`."""
    return ", ".join(
        f"{count:,} {unit[:-1] if count == 1 else unit}" for unit, count in measure(value).items()
    )


def _read_text(name: str, label: str) -> str:
    try:
        return textfiles.decode(sys.stdin.buffer.read() if name == "-" else Path(name).read_bytes(), label)
    except OSError as error:
        raise CommandError(f"cannot read {label}: {error.strerror}", Exit.USAGE_ERROR) from error
    except textfiles.UnreadableText as error:
        raise CommandError(str(error), Exit.USAGE_ERROR) from error


def _check(key: str, data: bytes, warn: Warn) -> str:
    if problem := secret_values.find_problem(data):
        raise _invalid(key, problem)
    value = data.decode()
    if not value.strip():
        raise _invalid(key, "it is empty")
    has_pem = value.lstrip().startswith("-----BEGIN ") or value.rstrip().endswith("-----")
    if has_pem and _PEM_BEGIN.findall(value) != _PEM_END.findall(value):
        raise _invalid(key, "it is an incomplete PEM block; include both its BEGIN and its END line")
    for mistake in _find_likely_mistakes(key, value):
        warn(f"the value of {key} {mistake}")
    return value


def _find_likely_mistakes(key: str, value: str) -> Iterator[str]:
    yield from (text for pattern, text in _LIKELY_MISTAKES if re.fullmatch(pattern, value, re.DOTALL))
    yield from (text for pattern, text in _SUSPICIOUS_LINES if re.search(pattern, value, re.MULTILINE))
    if re.search(rf"^(export )?{key}=", value, re.MULTILINE):
        yield f"includes `{key}=`; to store the values of a .env file, use `secret import`"
    if value.lstrip().startswith("{") and not value.rstrip().endswith("}"):
        yield "looks like an incomplete JSON object"
    if re.fullmatch(r"@?[\w./~-]{1,200}", value) and Path(value.removeprefix("@")).is_file():
        yield "is the name of a file; to store the file's content, pass it on standard input: < FILE"


def _invalid(key: str, problem: str) -> CommandError:
    return CommandError(f"cannot store the value of {key}: {problem}", Exit.USAGE_ERROR)
