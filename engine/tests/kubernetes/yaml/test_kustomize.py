"""Kustomize folders."""

import shutil
import warnings

import pytest

from engine.errors import UpdateFailed


@pytest.mark.skipif(
    not (shutil.which("kubectl") or shutil.which("kustomize")), reason="needs kubectl or kustomize"
)
def test_kustomize_folders_are_built(up, cluster, tmp_path):
    (tmp_path / "kustomization.yaml").write_text("namePrefix: my-\nresources: [all.yaml]\n")
    (tmp_path / "all.yaml").write_text("{apiVersion: v1, kind: ConfigMap, metadata: {name: settings}}")

    def program():
        from pulumi_kubernetes.kustomize import Directory
        from pulumi_kubernetes.kustomize.v2 import Directory as DirectoryV2

        with warnings.catch_warnings():
            warnings.simplefilter("ignore", DeprecationWarning)
            Directory("one", directory=str(tmp_path))
        DirectoryV2("two", directory=str(tmp_path), namespace="space")

    up(program)

    locations = {(item["metadata"]["name"], item["metadata"]["namespace"]) for item in cluster.created}
    assert locations == {("my-settings", "default"), ("my-settings", "space")}


def test_reports_missing_kustomize_binary(up, cluster, monkeypatch, tmp_path):
    monkeypatch.setenv("PATH", str(tmp_path))

    def program():
        from pulumi_kubernetes.kustomize.v2 import Directory

        Directory("app", directory=str(tmp_path))

    with pytest.raises(UpdateFailed, match="require kustomize or kubectl"):
        up(program)
