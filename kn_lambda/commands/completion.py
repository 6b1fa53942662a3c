"""`completion`: a completion script for a shell, and what it offers when Tab is pressed.

The scripts ask `kn-lambda __complete` what may be typed next.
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

from kn_lambda.command_list import ALIASES, COMMANDS, FORMER_COMMANDS
from kn_lambda.errors import CommandError
from kn_lambda.flags import COMMON, FLAGS
from kn_lambda.output import Output, shown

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


def completion(given: Namespace, output: Output) -> None:
    """Print the script."""
    output.out.write(_SCRIPTS[given.shell].lstrip("\n"))


Offer = tuple[str, str]
"""A word, and what it means."""

FILES: Final = ":files"
FOLDERS: Final = ":folders"
"""Words that have the shell offer these itself."""
_SECONDS: Final = 3
"""Longest wait for the service: the shell is blocked meanwhile."""
_MOST: Final = 1000
_RUN: Final = re.compile(r"[0-9a-f]{6,16}")
_ENV: Final = "new doctor restore up preview refresh destroy config stack state cancel"


def print_offers(words: list[str]) -> int:
    """Print what may be in the place of the last word. Nothing is an error: the shell has no place for it."""

    def leave(number: int, frame: object) -> None:
        sys.exit(0)

    signal.signal(signal.SIGALRM, leave)
    signal.alarm(_SECONDS)
    typed, current = _joined(words or [""])
    with contextlib.suppress(CommandError):
        for word, text in sorted(set(_after(typed, current))):
            if word.startswith(current) or word in (FILES, FOLDERS):
                sys.stdout.write(f"{word}\t{text}\n" if text else f"{word}\n")
    return 0


def _joined(words: list[str]) -> tuple[list[str], str]:
    """Return the words before the last one, and that. bash makes several of `@event.json`."""
    found: list[str] = []
    for word in words:
        if found and found[-1] == "@":
            found[-1] += word
        else:
            found.append(word)
    return found[:-1], found[-1]


def _after(typed: list[str], current: str) -> Iterator[Offer]:
    name = ALIASES.get(typed[0], typed[0]) if typed else ""
    if name == "env" and f"env {' '.join(typed[1:2])}" not in COMMANDS:
        yield from ((word, "") for word in _ENV.split() if len(typed) == 1)
        return
    if typed[1:] and name in COMMANDS and (name == "env" or not COMMANDS[name][1]):
        name = ALIASES.get(f"{name} {typed[1]}", f"{name} {typed[1]}")
    if not name or (name in COMMANDS and not COMMANDS[name][1]):
        yield from _commands(f"{name} " if name else "")
    elif name in COMMANDS:
        yield from _arguments(name, typed[len(name.split()) :], current)


def _commands(inside: str) -> Iterator[Offer]:
    for name, meant in (*((name, name) for name in COMMANDS), *ALIASES.items()):
        if name.startswith(inside) and " " not in name[len(inside) :] and name not in FORMER_COMMANDS:
            yield name[len(inside) :], COMMANDS[meant][0]


def _arguments(command: str, typed: list[str], current: str) -> Iterator[Offer]:
    """Yield the flags, or what the current argument may be."""
    flags = [*FLAGS.get(command, ()), *COMMON]
    by_word = {
        word: {"name": words[-1].lstrip("-"), **settings}
        for words, settings in flags
        for word in words
        if word.startswith("-")
    }
    places = [(words[0], settings) for words, settings in flags if not words[0].startswith("-")]
    if typed and _takes_value(by_word.get(typed[-1])):
        yield from _values(by_word[typed[-1]]["name"], by_word[typed[-1]], current, typed)
    elif current.startswith("-"):
        for words, settings in flags:
            # Further long names of a flag are aliases, which are accepted but not offered.
            yield from islice(((word, settings["help"]) for word in words if word.startswith("--")), 1)
    else:
        given = [
            word
            for before, word in zip(["", *typed], typed, strict=False)
            if not word.startswith("-") and not _takes_value(by_word.get(before))
        ]
        place = places[min(len(given), len(places) - 1)] if places else None
        if place and (len(given) < len(places) or place[1].get("nargs") in ("*", "+")):
            yield from _values(*place, current, typed)


def _takes_value(settings: Mapping[str, Any] | None) -> bool:
    return settings is not None and settings.get("action") in (None, "append")


def _values(name: str, settings: Mapping[str, Any], current: str, typed: Iterable[str]) -> Iterator[Offer]:
    """Yield the values of an argument by its name."""
    if choices := settings.get("choices"):
        yield from ((str(one), "") for one in choices)
    elif name in ("folder", "more", "data", "event"):
        yield (FILES if name in ("data", "event") else FOLDERS), ""
    elif name in ("context", "context_name"):
        yield from _contexts()
    elif name in (
        "name",
        "names",
        "all",
        "subject",
        "build",
        "pending_plan",
        "letter",
        "run",
        "step",
        "from",
    ):
        yield from _known(name, current, typed)


def _contexts() -> Iterator[Offer]:
    from kn_lambda.local_platforms import LOCAL
    from kn_lambda.settings import config_file, read_config

    yield LOCAL, "the local platform"
    yield from ((name, "") for name in read_config(config_file(os.environ)).get("contexts", {}))


def _known(name: str, current: str, typed: Iterable[str]) -> Iterator[Offer]:
    """Yield what the service has of a kind."""
    from kn_lambda.client import Service, path_of
    from kn_lambda.function_names import name_of
    from kn_lambda.restoration import all_functions
    from kn_lambda.run_texts import RUN_CHARACTERS, why
    from kn_lambda.settings import find

    words = list(typed)
    given = {
        flag: words[words.index(f"--{flag}") + 1] for flag in ("context", "server") if f"--{flag}" in words
    }
    with Service(find(given, os.environ, Path.cwd())) as service:
        if name == "letter":
            letters = service.get("/api/dlq/letters", count=100)["letters"]
            yield from ((one["id"][:12], f"{one['subject']}: {one['cause']}") for one in letters)
        elif name == "run":
            runs = service.get("/runs", limit=100)["runs"]
            yield from ((one["id"][:RUN_CHARACTERS], shown(why(one))) for one in runs)
        elif name in ("step", "from"):
            run = service.get(path_of("runs", next(filter(_RUN.fullmatch, words), "-")))
            steps = run.get("waits_for" if name == "step" else "steps") or ()
            yield from ((one["name"], one["state"]) for one in steps if one["name"])
        elif name == "pending_plan":
            plans = service.get("/plans")["plans"]
            yield from ((one["plan_id"], name_of(one)) for one in plans)
        else:
            # Short names, unless a whole one is begun. Those of other third parties are whole.
            own = "" if "/" in current else f"{service.settings.third_party}/"
            yield from (
                (name_of(one).removeprefix(own), one["phase"])
                for one in islice(all_functions(service), _MOST)
            )
