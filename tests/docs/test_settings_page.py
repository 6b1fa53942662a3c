"""The reference names the variables that are read, and those that are required."""

import pytest

from components.manifests.function_variables import RESERVED
from runtimes.python.wrapper import settings as wrapper_settings
from runtimes.python.wrapper import tracing
from service.config import settings as service_settings
from service.config.variables import SettingsError
from tests.docs.pages import first_cells, read_page, rows, section

SETTINGS = read_page("reference/environment-variables.md")


class RecordingEnviron(dict):
    """An environment mapping that records which variables were read."""

    def __init__(self, **values):
        super().__init__(values)
        self.asked = set()

    def get(self, key, default=None):
        self.asked.add(key)
        return super().get(key, default)

    def __getitem__(self, key):
        self.asked.add(key)
        return super().__getitem__(key)

    def __contains__(self, key):
        self.asked.add(key)
        return super().__contains__(key)


def function_settings(environ):
    """Read the settings and the tracing configuration of a function's wrapper."""
    if wrapper_settings.is_tracing_enabled(environ):
        settings = wrapper_settings.Settings(function_name="f", function_namespace="n")
        tracing.create(environ, settings).close(1)
    return wrapper_settings.settings_from(environ)


COLLECTOR = {"OTEL_EXPORTER_OTLP_ENDPOINT": "http://collector.test:4318"}
READERS = {
    "## Control plane": (service_settings.read, SettingsError),
    "## Function": (function_settings, wrapper_settings.InvalidSettings),
}


def documented_variables(title):
    """Return the variables that a section of the page lists."""
    return first_cells(section(SETTINGS, title))


def variables_read(title):
    """Return the variables that are read, whether they are set or not."""
    read, error = READERS[title]
    names = set()
    # Some variables are read only if another variable is set.
    enabling = {"KUBERNETES_SERVICE_HOST": "h", "FUNCTION_NAME": "", **COLLECTOR}
    for environ in (RecordingEnviron(), RecordingEnviron(**enabling)):
        with pytest.raises(error):
            read(environ)
        names |= environ.asked
    return names


@pytest.mark.parametrize("title", READERS)
def test_table_lists_variables_that_are_read(title):
    expected = variables_read(title)
    reserved = RESERVED if title == "## Function" else set()
    assert documented_variables(title) == expected | reserved


def test_page_lists_reserved_variables():
    assert first_cells(section(SETTINGS, "### Reserved variables")) == RESERVED


def test_documented_required_settings_are_required():
    required = {
        row[0].strip("`") for row in rows(section(SETTINGS, "## Control plane")) if row[1] == "required"
    }
    with pytest.raises(SettingsError) as caught:
        service_settings.read({})

    assert required == {problem.partition(":")[0] for problem in caught.value.problems}
