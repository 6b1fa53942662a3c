"""Provides the Kubernetes programs: from the cache, from conda-forge, or built from the Go module."""

import shutil
import tempfile
from collections.abc import Sequence
from pathlib import Path

from tests.infrastructure import go
from tests.infrastructure.commands import SetupError, report, run
from tests.infrastructure.layout import KUBERNETES_VERSION, Layout

_PACKAGES = {"kubelet": "kubernetes-node", "kube-proxy": "kubernetes-node", "kubectl": "kubernetes-client"}


def provide(layout: Layout, names: Sequence[str]) -> None:
    """Put the missing programs into the layout's bin folder."""
    if not (missing := [name for name in names if not (layout.bin / name).exists()]):
        return
    layout.bin.mkdir(parents=True, exist_ok=True)
    if shutil.which("micromamba"):
        try:
            _install(layout, missing)
            return
        except SetupError as error:
            report(f"{error}\nbuilding Kubernetes from source instead")
    if not shutil.which("go"):
        raise SetupError(f"micromamba or go is required to get {', '.join(missing)}; add one to the PATH")
    _build(layout, missing)


def _install(layout: Layout, names: Sequence[str]) -> None:
    packages = {_PACKAGES.get(name, "kubernetes-server") for name in names}
    pinned = [f"{package}={KUBERNETES_VERSION}" for package in sorted(packages)]
    report(f"downloading {' and '.join(pinned)} from conda-forge (cached for later runs)")
    with tempfile.TemporaryDirectory(dir=layout.home) as folder:
        prefix = Path(folder, "conda")
        run("micromamba", "create", "-yq", "-p", prefix, "-c", "conda-forge", "--override-channels", *pinned)
        for name in names:
            # The file can be a link into micromamba's cache, and a partial copy must not look cached.
            Path(shutil.copy2(prefix / "bin" / name, folder)).replace(layout.bin / name)


def _build(layout: Layout, names: Sequence[str]) -> None:
    major, minor, patch = KUBERNETES_VERSION.split(".")
    directives = [f"require k8s.io/kubernetes v{KUBERNETES_VERSION}"]
    # Kubernetes replaces its libraries with folders that its module does not contain.
    for line in (go.download(f"k8s.io/kubernetes@v{KUBERNETES_VERSION}") / "go.mod").read_text().splitlines():
        if "=> ./staging/" in line:
            library = line.partition("=>")[0].split()[-1]
            directives.append(f"replace {library} => {library} v0.{minor}.{patch}")
    version = {"gitVersion": f"v{KUBERNETES_VERSION}", "gitMajor": major, "gitMinor": minor}
    flags = " ".join(f"-X k8s.io/component-base/version.{key}={value}" for key, value in version.items())
    for name in names:
        go.build(layout.bin / name, f"k8s.io/kubernetes/cmd/{name}", layout.home / "src", directives, flags)
