"""Makes the platform's packages importable in a user's program, without hiding the program's own modules."""

import sys
from importlib.util import find_spec
from pathlib import Path

from kn_lambda.platform_code import ROOT


def make_importable(feature: str, *packages: str) -> None:
    """Append the platform's packages to the import path.

    Raises ImportError if another module has the name of one of the `packages` that `feature` needs.
    """
    if str(ROOT) not in sys.path:
        sys.path.append(str(ROOT))
    for package in packages:
        spec = find_spec(package)
        if spec is None or (spec.origin and Path(spec.origin).resolve().parent == ROOT / package):
            continue
        location = spec.origin or next(iter(spec.submodule_search_locations or ()), package)
        raise ImportError(
            f"{feature} needs Knative Lambda's package {package!r}, but {location} has the same name; "
            "rename that module"
        )
