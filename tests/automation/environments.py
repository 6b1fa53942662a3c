"""Automation settings with the required values filled in."""

from automation.settings import AutomationSettings


def settings(**values):
    required = {
        "environment": "dev",
        "backend_url": "file:///nowhere",
        "registry": "registry.test",
        "monitor_image": "monitor",
    }
    return AutomationSettings(**{**required, **values})
