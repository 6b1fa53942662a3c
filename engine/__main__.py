"""`python -m engine`: the engine's command line."""

import gc

if __name__ == "__main__":
    # Most objects live until the command exits. Frequent garbage collection would take a tenth of its run
    # time.
    gc.set_threshold(100_000)

    from engine.cli.main import run

    run()
