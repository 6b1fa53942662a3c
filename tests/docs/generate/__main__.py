"""Writes the generated pages of the manual and the OpenAPI document: `make docs`."""

from tests.docs.generate import cli, function_yaml, openapi, routes, stack_keys

GENERATORS = (cli, function_yaml, openapi, routes, stack_keys)

if __name__ == "__main__":
    for generator in GENERATORS:
        generator.PAGE.write_text(generator.render())
