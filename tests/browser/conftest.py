"""Browser and console fixtures."""

from tests.browser.pages import browser, chromium, server, world  # noqa: F401 - fixtures
