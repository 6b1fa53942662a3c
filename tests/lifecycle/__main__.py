"""Searches for sequences of commands after which the control plane breaks a promise of the guides.

It prints each distinct sequence in its shortest form, and exits with 1 if there is any. To see what one
sequence does: `python -m tests.lifecycle --play "deploy v1; restart"`.
"""

# ruff: noqa: T201 - a command that prints its results

import argparse
import gc
import multiprocessing
import os
import sys
import traceback
from functools import partial

from tests.lifecycle.checker import play
from tests.lifecycle.commands import parse, show
from tests.lifecycle.search import list_features, play_seed, shrink


def run_seed(without, seed):
    """Return the name of the property that a seed breaks or None, its commands, and the details."""
    played, violation = play_seed(seed, without)
    return violation and violation.name, played, str(violation)


def search(arguments):
    """Return how many seeds break a property. Those that resemble a printed one are only counted."""
    seeds, printed = range(arguments.first, arguments.first + arguments.seeds), []
    count = failures = 0
    with multiprocessing.Pool(arguments.processes) as pool:
        results = pool.imap(partial(run_seed, arguments.without), seeds)
        for seed, (name, played, details) in zip(seeds, results, strict=True):
            count += 1
            failures += bool(name)
            if not name or any(name == known and used <= list_features(played) for known, used in printed):
                continue
            if arguments.stop:
                pool.terminate()
            repeated = play(played)
            played, violation = shrink(repeated) if repeated.violation else (played, f"only once: {details}")
            printed.append((name, list_features(played)))
            print(f"seed {seed}: {show(played)}\n    {violation}", flush=True)
            if arguments.stop:
                break
    print(f"{failures} of {count} sequences broke a property")
    return failures


def play_text(text):
    """Print the traffic after each command of a sequence, and return whether it breaks a property."""
    sequence = parse(text)
    played, violation = play(sequence, after_command=_print_traffic)
    if violation:
        print(played[-1])
        traceback.print_exception(violation, limit=-3, file=sys.stdout)
    elif played != sequence:
        print("the other commands were skipped, because they make no sense at their turn")
    return bool(violation)


def _print_traffic(command, world):
    route = world.route(command.target)
    shares = [f"{percent}% {' '.join(pod.values())}" for pod, percent in route.traffic]
    print(f"{command!s:50} {', '.join(shares)}{' at a public address' if route.has_address else ''}")


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.lifecycle", description=__doc__)
    parser.add_argument("--seeds", type=int, default=200, help="how many sequences to run")
    parser.add_argument("--first", type=int, default=0, help="the first seed")
    parser.add_argument("--stop", action="store_true", help="stop at the first violation")
    parser.add_argument("--without", action="append", default=[], metavar="WORD", help="do not use this word")
    parser.add_argument("--processes", type=int, default=os.cpu_count(), help="default: one for each CPU")
    parser.add_argument("--play", metavar="SEQUENCE", help="run this sequence instead of searching")
    arguments = parser.parse_args()
    gc.freeze()  # Collections that scan the imported modules would take a tenth of the time.
    gc.set_threshold(20_000)
    has_failed = play_text(arguments.play) if arguments.play else search(arguments)
    return 1 if has_failed else 0


if __name__ == "__main__":
    sys.exit(main())
