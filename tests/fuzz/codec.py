"""Coverage-guided fuzzer for the CloudEvents codec and the event parser: `make fuzz`.

A failing input is printed and written to a file `crash-...`. Move it into `corpus/` to make it a test.
"""

import sys
import tempfile
from pathlib import Path

import atheris

with atheris.instrument_imports(include=["automation", "service", "cloudevents"]):
    from tests.fuzz.messages import CORPUS, parse_and_verify


def main():
    """Search until the time is over (-max_total_time) or something is found."""
    with tempfile.TemporaryDirectory() as folder:
        keys = Path(folder) / "keys"
        keys.write_text("whsec_" + "A" * 32)
        inputs = Path(folder) / "inputs"
        inputs.mkdir()
        atheris.Setup([*sys.argv, str(inputs), str(CORPUS)], lambda message: parse_and_verify(message, keys))
        atheris.Fuzz()


if __name__ == "__main__":
    main()
