"""Someone who opens components/ sees the platform."""

import re
from pathlib import Path

import components


def test_index_names_the_one_component_of_each_module():
    indexed = dict(re.findall(r"(?m)^ +(\w+) +(\w+): ", components.__doc__))
    defined = {
        path.stem: " ".join(re.findall(r"(?m)^class (\w+)\(\w*Component\)", path.read_text()))
        for path in Path(components.__file__).parent.glob("[a-z]*.py")
    }
    # Each project has a copy of __main__.py, which imports this module by its name.
    assert defined == indexed | {"required_operators": ""}
