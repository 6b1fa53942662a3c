"""Generates the reference page of HTTP routes from the route table that the servers enforce."""

from pathlib import Path

from service import route_policy

PAGE: Path = Path(__file__).parents[3] / "docs" / "reference" / "routes.md"


def render() -> str:
    """Return the page in Markdown."""
    return route_policy.render_page()
