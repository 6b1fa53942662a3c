"""Reads a project's start command: spec.runtime.command, the Procfile's `web` process, or the `start` script.

A command that is a chain of simple commands is split into steps. Steps that build the project are separated,
because a function's files are read-only once it runs. Any other command stays as it is written.
"""

import posixpath
import re
import shlex
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Final, NamedTuple

from automation.source import nodejs_build_scripts
from automation.source.code import Code
from automation.source.manifest_files import read_package_json
from automation.source.procfiles import PROCFILE, find_web_line
from components.manifests.function import COMMAND_PREFIX

PACKAGE: Final = "package.json"

_MAX_CHARACTERS: Final = 2000
_MAX_DEPTH: Final = 3
_MAX_EXPANSIONS: Final = 20
"""Further calls of scripts stay as they are written. Nested calls would multiply."""
_QUOTED: Final = r"""'[^']*'|"(?:\\.|[^"\\])*"|\\."""
_STEP: Final = re.compile(rf"""(?:{_QUOTED}|[^&;|<>()`'"\\#\n])++""")
_SEPARATOR: Final = re.compile(r"&&|;")
_VARIABLE: Final = re.compile(r"[A-Za-z_]\w*=.*", re.DOTALL)
_IRRELEVANT_VARIABLE: Final = re.compile(r"(?:PORT|HOST|PYTHONUNBUFFERED)=.*|NODE_ENV=production")
"""Variables that the platform sets anyway."""
_LAUNCHERS: Final = frozenset(("exec", "env", "cross-env", "npx"))
_ENVIRONMENT_RUNNER: Final = re.compile(r"^((?:\w+=\S*\s+)*)(?:uv|poetry|pipenv|pdm)\s+run\s+(?!-)")
"""These tools are not in the image, where the project's environment is already active."""
_PYTHON: Final = re.compile(r"python[\d.]*")
_PACKAGE_MANAGERS: Final = ("npm", "yarn", "pnpm")
_PLAIN_ARGUMENT: Final = re.compile(r"[\w=./:-]+", re.ASCII)


class Step(NamedTuple):
    """A simple command."""

    text: str
    words: tuple[str, ...]
    """The program and its arguments, without variables and launchers such as `exec` or `python -m`."""
    sets_variables: bool


@dataclass(frozen=True, kw_only=True)
class StartCommand:
    """The command that starts a project's server."""

    file: str
    origin: str
    """The command's name for users."""
    written: str
    steps: tuple[Step, ...] = ()
    """The steps that run when an instance starts. Empty if the command uses other shell syntax."""
    text: str
    """The command that an instance runs: with `pre` scripts, and without build steps."""
    collectstatic: tuple[str, ...] = ()
    """The arguments of `python` in a step that collects Django's static files."""

    @property
    def last_words(self) -> tuple[str, ...]:
        """The words of the step that starts the server."""
        return self.steps[-1].words if self.steps else ()

    @property
    def is_single_program(self) -> bool:
        """Whether the command only runs one program, without variables of its own."""
        return len(self.steps) == 1 and not self.steps[0].sets_variables


def apply_command(code: Code, handler: str) -> tuple[Code, str]:
    """Move a start command from the handler setting to the code. Return both."""
    if not handler.startswith(COMMAND_PREFIX):
        return code, handler
    return replace(code, start_command=handler.removeprefix(COMMAND_PREFIX)), ""


def find_start_command(code: Code) -> StartCommand | None:
    """Return the project's start command. The `start` script ranks last."""
    scripts = _scripts(code)
    if written := web_command(code):
        file, origin, chain = PROCFILE, web_command_origin(code), written
    elif written := scripts.get("start", ""):
        file, origin, chain = PACKAGE, "the start script", "npm start"
    else:
        return None
    build_scripts = _build_scripts(code)
    parsed = list(_expand(_split(chain), scripts, build_scripts, iter(range(_MAX_EXPANSIONS, 0, -1))))
    build_commands = {"tsc", *(scripts[name].strip() for name in build_scripts)}
    steps = [step for step in parsed[:-1] if not _is_build_step(step, build_commands)] + parsed[-1:]
    if not steps or (file == PACKAGE and steps[-1].text == chain):
        before = file == PACKAGE and "prestart" in scripts
        text = f"({scripts['prestart']}) && {{ {written}\n}}" if before else written
        return StartCommand(file=file, origin=origin, written=written, text=text)
    # Earlier steps may change the directory or the environment that `collectstatic` needs.
    is_movable = not any(step.words[0] in ("cd", "export", ".", "source") for step in steps)
    collecting = next((step for step in steps[:-1] if is_movable and _collects_static_files(step)), None)
    steps = [step for step in steps if step is not collecting]
    text = "".join(step.text for step in steps).strip()
    return StartCommand(
        file=file,
        origin=origin,
        written=written,
        steps=tuple(steps),
        text=text,
        collectstatic=collecting.words[1:] if collecting else (),
    )


def web_command(code: Code, folder: str = "") -> str:
    """Return spec.runtime.command, or else the `web` command of a folder's Procfile, or ""."""
    line = None if code.start_command else find_web_line(code, folder)
    return line.command if line else code.start_command


def web_command_origin(code: Code) -> str:
    """Return the name of `web_command` for users."""
    return "spec.runtime.command" if code.start_command else "the Procfile's web command"


def _scripts(code: Code) -> dict[str, str]:
    scripts = read_package_json(code).get("scripts")
    return {name: str(text) for name, text in scripts.items() if text} if isinstance(scripts, dict) else {}


def _build_scripts(code: Code) -> set[str]:
    """Return the names of the scripts that the image build runs, or replaces."""
    return {nodejs_build_scripts.build_script_name(code), nodejs_build_scripts.server_build_script(code)} - {
        ""
    }


def _split(command: str) -> list[Step]:
    """Return the steps of a chain, or none if it uses other shell syntax. Texts include the separators."""
    steps, position = [], 0
    while position < len(command) <= _MAX_CHARACTERS:
        match = _STEP.match(command, position)
        separator = match and _SEPARATOR.match(command, match.end())
        if not match or not (separator or match.end() == len(command)):
            return []
        text = _ENVIRONMENT_RUNNER.sub(r"\1", match[0].strip())
        words, variables = shlex.split(text), []
        while words and (words[0] in _LAUNCHERS or _VARIABLE.fullmatch(words[0])):
            variables.append(words.pop(0))
        if not words:
            return []
        program = "python" if _PYTHON.fullmatch(words[0]) else words[0].rpartition("node_modules/.bin/")[2]
        arguments = words[2:] if program == "python" and words[1:2] == ["-u"] else words[1:]
        is_module = program == "python" and arguments[:1] == ["-m"] and len(arguments) > 1
        sets_variables = any("=" in word and not _IRRELEVANT_VARIABLE.fullmatch(word) for word in variables)
        steps.append(
            Step(
                f"{text} {separator[0]} " if separator else text,
                tuple(arguments[1:] if is_module else [program, *arguments]),
                sets_variables,
            )
        )
        position = (separator or match).end()
    return steps


def _expand(
    steps: list[Step],
    scripts: Mapping[str, str],
    build_scripts: set[str],
    expansions: Iterator[int],
    depth: int = 0,
) -> Iterator[Step]:
    """Replace each call of a script, such as `npm start`, with the steps of the script."""
    for step in steps:
        name = "" if step.sets_variables else _called_script(step)
        if name in build_scripts and step.text.endswith(" "):
            continue
        texts = [scripts[key] for key in (f"pre{name}", name) if key in scripts]
        # npm sets variables such as npm_package_version, which a plain shell lacks.
        is_plain = (
            name in scripts
            and depth < _MAX_DEPTH
            and next(expansions, 0)
            and not any("npm_" in text for text in texts)
        )
        inner = _split(" && ".join(texts)) if is_plain else []
        if not inner:
            yield step
            continue
        separator = re.search(r" (?:&&|;) $|$", step.text)
        inner[-1] = inner[-1]._replace(text=inner[-1].text + (separator[0] if separator else ""))
        yield from _expand(inner, scripts, build_scripts, expansions, depth + 1)


def _called_script(step: Step) -> str:
    """Return the name of the script that a step runs without arguments, or ""."""
    program, *arguments = step.words
    arguments = arguments[1:] if arguments[:1] in (["run"], ["run-script"]) else arguments
    return arguments[0] if program in _PACKAGE_MANAGERS and len(arguments) == 1 else ""


def _is_build_step(step: Step, build_commands: set[str]) -> bool:
    """Return whether the image build does what a step does."""
    installs = step.words[0] in _PACKAGE_MANAGERS and step.words[1:] in ((), ("install",), ("i",), ("ci",))
    return installs or " ".join(step.words) in build_commands


def _collects_static_files(step: Step) -> bool:
    words = step.words
    return (
        not step.sets_variables
        and words[0] == "python"
        and words[2:3] == ("collectstatic",)
        and posixpath.basename(words[1]) == "manage.py"
        and all(map(_PLAIN_ARGUMENT.fullmatch, words))
    )
