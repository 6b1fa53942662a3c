"""Sources of the backend URL."""

import json
from pathlib import Path

from engine.tests.cli.conftest import SALT, SampleProject


def test_missing_project_or_backend_errors_have_hints(shop: SampleProject, tmp_path: Path) -> None:
    del shop.env["PULUMI_BACKEND_URL"]
    assert "--backend, PULUMI_BACKEND_URL or `backend.url`" in shop.run("stack", "ls").err
    assert "(Pulumi Cloud) is not supported" in shop.run("stack", "ls", "--backend", "https://x").err
    (shop.folder / "Pulumi.yaml").unlink()
    result = shop.run("stack", "ls", "--backend", f"file://{tmp_path}")
    assert result.code == 2
    assert "no Pulumi.yaml project file found" in result.err


def test_backend_comes_from_project_or_login(shop: SampleProject, tmp_path: Path) -> None:
    url = shop.env.pop("PULUMI_BACKEND_URL")
    home = Path(shop.env["PULUMI_HOME"])
    home.mkdir()
    (home / "credentials.json").write_text(json.dumps({"current": url}))
    shop.write("Pulumi.dev.yaml", f"encryptionsalt: {SALT}\n")
    shop.ok("stack", "init", "dev")
    assert "dev" in shop.ok("stack", "ls")

    shop.write("Pulumi.yaml", f"name: shop\nruntime: python\nbackend:\n  url: file://{tmp_path}/elsewhere\n")

    assert "dev" not in shop.ok("stack", "ls")
