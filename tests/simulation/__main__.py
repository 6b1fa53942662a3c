"""Searches for seeds that break an invariant: `make simulate SEEDS=2000`.

To print the trace of one seed: `python -m tests.simulation deployments --first 17 --seeds 1 --trace`.
"""

# ruff: noqa: T201 - a command that prints its results

import argparse
import importlib
import sys
from concurrent.futures import ProcessPoolExecutor
from functools import partial

SIMULATIONS = ("deployments", "durable")


def run(simulation, seed):
    """Return the broken invariant or nothing, and the trace."""
    try:
        return "", importlib.import_module(f"tests.simulation.{simulation}").simulate(seed)
    except AssertionError as error:
        trace = getattr(error, "trace", None) or getattr(error, "__notes__", [])
        return str(error) or "an assertion failed", trace


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.simulation", description=__doc__)
    parser.add_argument("simulation", nargs="?", choices=SIMULATIONS, help="default: all")
    parser.add_argument("--seeds", type=int, default=100, help="how many seeds to run")
    parser.add_argument("--first", type=int, default=0, help="the first seed")
    parser.add_argument("--trace", action="store_true", help="print what happened")
    arguments = parser.parse_args()
    seeds, total = range(arguments.first, arguments.first + arguments.seeds), 0
    with ProcessPoolExecutor() as pool:
        for simulation in [arguments.simulation] if arguments.simulation else SIMULATIONS:
            failures = 0
            for seed, (problem, trace) in zip(seeds, pool.map(partial(run, simulation), seeds), strict=True):
                if arguments.trace:
                    print(*trace, sep="\n")
                if problem:
                    failures += 1
                    print(f"{simulation}, seed {seed}: {problem}", flush=True)
            print(f"{simulation}: {failures} of {len(seeds)} seeds broke an invariant", flush=True)
            total += failures
    return 1 if total else 0


if __name__ == "__main__":
    sys.exit(main())
