"""Starts the function, as `python wrapper` or `python -m wrapper`.

The package is loaded under a name that is not a valid identifier, so it cannot collide with the function's
own modules.
"""

import os
import signal
import sys
from importlib import import_module
from types import ModuleType

_NAME = "knative-lambda"

if __name__ == "__main__":
    # The shell of start.sh makes its background command ignore these, which child processes would inherit.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    signal.signal(signal.SIGQUIT, signal.SIG_DFL)
    package = ModuleType(_NAME)
    package.__path__ = [os.path.dirname(os.path.abspath(__file__))]
    sys.modules[_NAME] = package
    if __package__:
        del sys.modules[__package__]
    import_module(f"{_NAME}.redacted_output").start_relay()  # Before other imports, to keep the relay small.
    import_module(f"{_NAME}.main").run()
