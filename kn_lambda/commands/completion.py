"""`completion`: shell completion scripts and their suggestions.

The scripts call `kn-lambda __complete` to get the suggestions.
"""

import contextlib
import os
import re
import signal
import sys
from argparse import Namespace
from collections.abc import Iterable, Iterator, Mapping
from itertools import islice
from pathlib import Path
from typing import Any, Final

from kn_common.terminal_text import to_one_line
from kn_lambda.command_list import ALIASES, COMMANDS
from kn_lambda.errors import CommandError
from kn_lambda.terminal.flags import COMMON, FLAGS
from kn_lambda.terminal.output import Output

_BASH: Final = r"""
_kn_lambda() {
  local current="${COMP_WORDS[COMP_CWORD]}" offers at="" IFS=$'\n'
  # bash splits @ from the word, so add it back to each suggestion.
  case "${COMP_WORDS[COMP_CWORD - 1]}$current" in @*) at=@ current="${current#@}" ;; esac
  offers="$("${COMP_WORDS[0]}" __complete "${COMP_WORDS[@]:1:COMP_CWORD}" 2> /dev/null | cut -f 1)"
  case "$offers" in
    :files) [ "$at" ] || compopt -o filenames; COMPREPLY=($(compgen -P "$at" -f -- "$current")) ;;
    :folders) compopt -o filenames; COMPREPLY=($(compgen -d -- "$current")) ;;
    *) COMPREPLY=($offers) ;;
  esac
}
complete -F _kn_lambda kn-lambda
"""
_ZSH: Final = r"""#compdef kn-lambda
_kn_lambda() {
  local line tab=$'\t'
  local -a offers
  for line in "${(@f)$($words[1] __complete "${(@)words[2,CURRENT]}" 2> /dev/null)}"; do
    case "$line" in
      :files) compset -P @; _files; return ;;
      :folders) _files -/; return ;;
      ?*) offers+=("${${line//:/\\:}/$tab/:}") ;;
    esac
  done
  _describe -V kn-lambda offers
}
(( $+functions[compdef] )) || { autoload -U compinit && compinit }
if [ "$funcstack[1]" = _kn-lambda ]; then _kn_lambda; else compdef _kn_lambda kn-lambda; fi
"""
_FISH: Final = r"""
function __kn_lambda
    set -l words (commandline -opc) (commandline -ct)
    set -l offers ($words[1] __complete $words[2..-1] 2> /dev/null)
    switch "$offers"
        case :files
            set -l place (string match -r '^@?' -- $words[-1])
            string replace -r '^' "$place" -- (__fish_complete_path (string replace -r '^@' '' -- $words[-1]))
        case :folders
            __fish_complete_directories $words[-1]
        case '*'
            printf '%s\n' $offers
    end
end
complete -c kn-lambda -f -a '(__kn_lambda)'
"""
_SCRIPTS: Final = {"bash": _BASH, "zsh": _ZSH, "fish": _FISH}


def completion(args: Namespace, output: Output) -> None:
    """Print the completion script for a shell."""
    output.out.write(_SCRIPTS[args.shell].lstrip("\n"))


Suggestion = tuple[str, str]
"""A word and its description."""

FILES: Final = ":files"
FOLDERS: Final = ":folders"
"""Markers that make the shell complete paths itself."""
_TIMEOUT_SECONDS: Final = 3
"""Timeout for control plane requests. The shell is blocked until they finish."""
_MAX_FUNCTIONS: Final = 1000
_RUN_ID: Final = re.compile(r"[0-9a-f]{6,16}")
_ENV_SUBCOMMANDS: Final = "new doctor restore up preview refresh destroy config stack state cancel"


def print_suggestions(words: list[str]) -> int:
    """Print the completions of the last word. Errors are ignored, as the shell cannot show them."""

    def handle_timeout(number: int, frame: object) -> None:
        sys.exit(0)

    if sys.platform != "win32":
        signal.signal(signal.SIGALRM, handle_timeout)
        signal.alarm(_TIMEOUT_SECONDS)
    previous, current = _split_words(words or [""])
    with contextlib.suppress(CommandError):
        for word, text in sorted(set(_suggest(previous, current))):
            if word.startswith(current) or word in (FILES, FOLDERS):
                sys.stdout.write(f"{word}\t{text}\n" if text else f"{word}\n")
    return 0


def _split_words(words: list[str]) -> tuple[list[str], str]:
    """Return the preceding words and the last word. Rejoins `@event.json`, which bash splits."""
    joined: list[str] = []
    for word in words:
        if joined and joined[-1] == "@":
            joined[-1] += word
        else:
            joined.append(word)
    return joined[:-1], joined[-1]


def _suggest(previous: list[str], current: str) -> Iterator[Suggestion]:
    name = ALIASES.get(previous[0], previous[0]) if previous else ""
    if name == "env" and f"env {' '.join(previous[1:2])}" not in COMMANDS:
        yield from ((word, "") for word in _ENV_SUBCOMMANDS.split() if len(previous) == 1)
        return
    if previous[1:] and name in COMMANDS and (name == "env" or not COMMANDS[name][1]):
        name = ALIASES.get(f"{name} {previous[1]}", f"{name} {previous[1]}")
    if not name or (name in COMMANDS and not COMMANDS[name][1]):
        yield from _suggest_commands(f"{name} " if name else "")
    elif name in COMMANDS:
        yield from _suggest_arguments(name, previous[len(name.split()) :], current)


def _suggest_commands(prefix: str) -> Iterator[Suggestion]:
    for name, target in (*((name, name) for name in COMMANDS), *ALIASES.items()):
        if name.startswith(prefix) and " " not in name[len(prefix) :]:
            yield name[len(prefix) :], COMMANDS[target][0]


def _suggest_arguments(command: str, previous: list[str], current: str) -> Iterator[Suggestion]:
    """Yield the flags, or the possible values of the current argument."""
    flags = [*FLAGS.get(command, ()), *COMMON]
    by_word = {
        word: {"name": words[-1].lstrip("-"), **settings}
        for words, settings in flags
        for word in words
        if word.startswith("-")
    }
    positionals = [(words[0], settings) for words, settings in flags if not words[0].startswith("-")]
    if previous and _takes_value(by_word.get(previous[-1])):
        yield from _suggest_values(by_word[previous[-1]]["name"], by_word[previous[-1]], current, previous)
    elif current.startswith("-"):
        for words, settings in flags:
            yield from ((word, settings["help"]) for word in words if word.startswith("--"))
    else:
        positional_values = [
            word
            for before, word in zip(["", *previous], previous, strict=False)
            if not word.startswith("-") and not _takes_value(by_word.get(before))
        ]
        positional = positionals[min(len(positional_values), len(positionals) - 1)] if positionals else None
        if positional and (
            len(positional_values) < len(positionals) or positional[1].get("nargs") in ("*", "+")
        ):
            yield from _suggest_values(*positional, current, previous)


def _takes_value(settings: Mapping[str, Any] | None) -> bool:
    return settings is not None and settings.get("action") in (None, "append")


def _suggest_values(
    name: str, settings: Mapping[str, Any], current: str, previous: Iterable[str]
) -> Iterator[Suggestion]:
    """Yield the possible values of the named argument."""
    if choices := settings.get("choices"):
        yield from ((str(choice), "") for choice in choices)
    elif name in ("folder", "more", "data", "event"):
        yield (FILES if name in ("data", "event") else FOLDERS), ""
    elif name in ("context", "context_name"):
        yield from _suggest_contexts()
    elif name in (
        "name",
        "names",
        "all",
        "subject",
        "build",
        "pending_plan",
        "letter",
        "run",
        "stage",
        "stage_name",
        "step",
        "from",
    ):
        yield from _suggest_from_server(name, current, previous)


def _suggest_contexts() -> Iterator[Suggestion]:
    from kn_lambda.config.local_platforms import LOCAL
    from kn_lambda.config.settings import config_file, read_config

    yield LOCAL, "the local platform"
    yield from ((name, "") for name in read_config(config_file(os.environ)).get("contexts", {}))


def _suggest_from_server(name: str, current: str, previous: Iterable[str]) -> Iterator[Suggestion]:
    """Yield the control plane's objects of one kind."""
    from automation.api_types.plans import PlanListJson
    from automation.api_types.runs import RunListJson
    from kn_lambda.api.client import Service
    from kn_lambda.config.settings import resolve_settings
    from kn_lambda.deployments.restoration import all_functions
    from kn_lambda.project.function_names import name_of, require_tenant
    from kn_lambda.views.run_formatting import RUN_CHARACTERS, status_message

    words = list(previous)
    overrides = {
        flag: words[words.index(f"--{flag}") + 1]
        for flag in ("context", "server", "stage", "tenant")
        if f"--{flag}" in words[:-1]
    }
    flags = {"stage": None, "third_party": overrides.get("tenant"), **overrides}
    with Service(resolve_settings(flags, os.environ, Path.cwd())) as service:
        if name == "letter":
            letters = service.get("/api/dlq/letters", count=100)["letters"]
            yield from ((item["id"][:12], f"{item['subject']}: {item['cause']}") for item in letters)
        elif name == "run":
            runs = service.get_as(RunListJson, "/runs", limit=100)["runs"]
            yield from ((item["id"][:RUN_CHARACTERS], to_one_line(status_message(item))) for item in runs)
        elif name in ("step", "from"):
            run = service.get_run(next(filter(_RUN_ID.fullmatch, words), "-"))
            steps = (run.get("waits_for") if name == "step" else run.get("steps")) or ()
            yield from ((item["name"], item["state"]) for item in steps if item["name"])
        elif name in ("stage", "stage_name"):
            yield from {item["stage"]: "" for item in service.get("/stages")["stages"]}.items()
        elif name == "pending_plan":
            plans = service.get_as(PlanListJson, "/plans")["plans"]
            yield from ((item["plan_id"], name_of(item)) for item in plans)
        else:
            # Suggest short names unless the word has a tenant. Other tenants' functions keep their full
            # names.
            default_tenant = service.settings.third_party and require_tenant(service.settings)
            tenant_prefix = "" if "/" in current else f"{default_tenant}/"
            yield from (
                (name_of(item).removeprefix(tenant_prefix), item["phase"])
                for item in islice(all_functions(service, on_unreadable=lambda name: None), _MAX_FUNCTIONS)
                if service.is_in_stage(item)
            )
