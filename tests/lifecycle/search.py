"""Runs the sequences of seeds, and shrinks those that break a property."""

import re

from tests.lifecycle import applications
from tests.lifecycle.checker import play
from tests.lifecycle.commands import OPTION_PREFIXES, Command, show
from tests.lifecycle.generator import LENGTH, generate

_PLAIN_CODE = ("v1", "v2", "v3")


def play_seed(seed, without=()):
    """Dry runs take a quarter of the time and have no effect on the rest, so only some seeds have them."""
    if seed % 5 == 4 and not without:
        return play(applications.generate(seed), LENGTH)
    return play(generate(seed, without), LENGTH, dry_runs=seed % 4 == 0)


def shrink(result):
    """Return a result that breaks the same property, and from which no command or word can be removed."""
    tried = set()
    while True:
        for candidate in _list_simpler(result.played):
            if (text := show(candidate)) in tried:
                continue
            tried.add(text)
            simpler = play(candidate)
            if simpler.violation and simpler.violation.name == result.violation.name:
                result = simpler
                break
        else:
            return result


def _list_simpler(sequence):
    for size in (4, 2, 1):
        yield from (sequence[:at] + sequence[at + size :] for at in range(1, len(sequence) - size + 1, size))
    yield sequence[1:]
    for word in dict.fromkeys(word for command in sequence for word in _list_options(command)):
        yield [command.without(word) for command in sequence]
    for at, command in enumerate(sequence):
        variants = [command.without(word) for word in _list_options(command)]
        if command.name == "deploy" and command.argument not in _PLAIN_CODE:
            variants.append(Command("deploy", ("v3", *_list_options(command))))
        yield from ([*sequence[:at], variant, *sequence[at + 1 :]] for variant in variants)


def _list_options(command):
    return [word for word in command.words if word.startswith(OPTION_PREFIXES)]


def list_features(sequence):
    """Return the commands, options and effects that a sequence uses. They tell faults apart."""
    words = {word for command in sequence for word in (command.name, *command.words)}
    effects = {word.partition("=")[2] for word in words} & {"crash", "wrong"}
    names = {re.sub(r"(A|B|max)?=.*", "", word) for word in words if not word.isdigit()}
    return (names | effects) - {*_PLAIN_CODE}
