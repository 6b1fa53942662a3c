"""The reference names the variables that are read, and those that are required."""

import pytest

from components.manifests.function_variables import RESERVED
from monitor import settings as monitor_settings
from runtimes.python.wrapper import settings as wrapper_settings
from runtimes.python.wrapper import tracing
from service import settings as service_settings
from service.consumer import settings as consumer_settings
from service.dead_letters import settings as dead_letter_settings
from service.variables import SettingsError
from tests.docs.pages import first_cells, read_page, rows, section

SETTINGS = read_page("reference/environment-variables.md")


class Listening(dict):
    """Environment variables that remember which of them were asked for."""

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
    """Read what a function's wrapper reads: its settings, and where its spans go."""
    if wrapper_settings.is_tracing_enabled(environ):
        settings = wrapper_settings.Settings(function_name="f", function_namespace="n")
        tracing.create(environ, settings).close(1)
    return wrapper_settings.settings_from(environ)


COLLECTOR = {"OTEL_EXPORTER_OTLP_ENDPOINT": "http://collector.test:4318"}
READERS = {
    "## Control plane": (service_settings.read, SettingsError),
    "## Dead-letter service": (dead_letter_settings.read, SettingsError),
    "## Consumer": (consumer_settings.read, SettingsError),
    "## Function": (function_settings, wrapper_settings.InvalidSettings),
    "## Build monitor": (monitor_settings.settings_from, monitor_settings.InvalidSettings),
}
BESIDE_THE_SERVICE = ("## Dead-letter service", "## Consumer")


def listed(title):
    """Return the variables that a section of the page lists."""
    return first_cells(section(SETTINGS, title))


def asked_for(title):
    """Return the variables that are read, whether they are set or not."""
    read, error = READERS[title]
    asked = set()
    # What is read only beside another variable shows when that one is set.
    beside = {"KUBERNETES_SERVICE_HOST": "h", "FUNCTION_NAME": "", "DLQ_FOLDER": "/letters", **COLLECTOR}
    for environ in (Listening(), Listening(**beside)):
        with pytest.raises(error):
            read(environ)
        asked |= environ.asked
    return asked


@pytest.mark.parametrize("title", READERS)
def test_the_table_of_settings_names_exactly_the_variables_that_are_read(title):
    asked = asked_for(title)
    if title in BESIDE_THE_SERVICE:
        # They read all HTTP settings of the service, and have a use for some.
        asked -= listed("## Control plane") - listed(title)

    own = RESERVED if title == "## Function" else set()
    assert listed(title) == asked | own


def test_the_page_tells_which_variables_of_functions_are_the_platforms_own():
    assert first_cells(section(SETTINGS, "### Reserved variables")) == RESERVED


def test_the_settings_that_are_said_to_be_required_are():
    required = {
        row[0].strip("`") for row in rows(section(SETTINGS, "## Control plane")) if row[1] == "required"
    }
    with pytest.raises(SettingsError) as caught:
        service_settings.read({})

    assert required == {problem.partition(":")[0] for problem in caught.value.problems}
