"""A browser, and a console for it."""

from tests.browser.pages import browser, chromium, server, world  # noqa: F401 - fixtures
