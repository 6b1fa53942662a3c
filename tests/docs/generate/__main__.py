"""Writes the generated pages of the manual: `make docs`."""

from tests.docs.generate import cli, function_yaml, routes, stack_keys

GENERATORS = (cli, function_yaml, routes, stack_keys)

if __name__ == "__main__":
    for generator in GENERATORS:
        generator.PAGE.write_text(generator.render())
