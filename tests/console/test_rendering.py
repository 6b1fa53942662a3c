"""Pages that are made of templates, and the addresses of their styles and scripts."""

from console import rendering
from console.rendering import ASSETS, Asset, asset_url, render


def test_values_are_never_markup():
    page = render("error", title="Not found", message="<b>x</b>", correlation_id="c-1")

    assert "&lt;b&gt;x&lt;/b&gt;" in page
    assert "<b>" not in page


def test_the_address_of_a_file_changes_with_its_content(monkeypatch):
    before = asset_url("console.css")
    monkeypatch.setitem(rendering.ASSETS, "console.css", Asset(b"body {}", "text/css"))

    assert before.startswith("/console/static/console.css?v=")
    assert asset_url("console.css") != before


def test_each_file_has_its_type():
    types = {"css": "text/css", "js": "text/javascript", "svg": "image/svg+xml"}

    assert {one.media_type for one in ASSETS.values()} == set(types.values())
    assert all(one.media_type == types[name.partition(".")[2]] for name, one in ASSETS.items())
