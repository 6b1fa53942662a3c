"""Tests template rendering and asset URLs."""

from service.console import rendering
from service.console.rendering import ASSETS, Asset, asset_url, render


def test_escapes_values():
    page = render("error", title="Not found", message="<b>x</b>", correlation_id="c-1", user="")

    assert "&lt;b&gt;x&lt;/b&gt;" in page
    assert "<b>" not in page


def test_asset_url_changes_with_content(monkeypatch):
    before = asset_url("console.css")
    monkeypatch.setitem(rendering.ASSETS, "console.css", Asset(b"body {}", "text/css"))

    assert before.startswith("/console/static/console.css?v=")
    assert asset_url("console.css") != before


def test_assets_have_media_types():
    types = {"css": "text/css", "js": "text/javascript", "svg": "image/svg+xml"}

    assert {asset.media_type for asset in ASSETS.values()} == set(types.values())
    assert all(asset.media_type == types[name.partition(".")[2]] for name, asset in ASSETS.items())
