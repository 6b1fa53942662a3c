"""Imports images into the containerd of each node."""

import hashlib
import io
import json
import tarfile
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path

from kn_common.architecture import OWN_ARCHITECTURE
from tests.infrastructure.commands import run
from tests.infrastructure.layout import Layout

_MEDIA_TYPE = "application/vnd.oci.image"

_PATH = "PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
_USER = "65532:65532"  # pods with runAsNonRoot need a numeric user


def import_program(layout: Layout, image: str, program: Path) -> None:
    """Import an image that contains only the program, which is also its entry point."""
    import_layers(layout, image, [create_archive({"program": program.read_bytes()})], "/program")


def import_layers(
    layout: Layout, image: str, archives: Sequence[bytes], entry_point: str, variables: Sequence[str] = ()
) -> None:
    """Import an image whose layers are uncompressed tar archives."""
    blobs: dict[str, bytes] = {}

    def add_blob(data: bytes, kind: str) -> dict[str, object]:
        digest = hashlib.sha256(data).hexdigest()
        blobs[f"blobs/sha256/{digest}"] = data
        return {"mediaType": f"{_MEDIA_TYPE}.{kind}", "digest": f"sha256:{digest}", "size": len(data)}

    layers = [add_blob(archive, "layer.v1.tar") for archive in archives]
    config = {
        "architecture": OWN_ARCHITECTURE,
        "os": "linux",
        "rootfs": {"type": "layers", "diff_ids": [layer["digest"] for layer in layers]},
        "config": {"Entrypoint": [entry_point], "User": _USER, "Env": [_PATH, *variables]},
    }
    manifest = {
        "schemaVersion": 2,
        "mediaType": f"{_MEDIA_TYPE}.manifest.v1+json",
        "config": add_blob(json.dumps(config).encode(), "config.v1+json"),
        "layers": layers,
    }
    descriptor = add_blob(json.dumps(manifest).encode(), "manifest.v1+json")
    descriptor["annotations"] = {"io.containerd.image.name": image}
    index = json.dumps({"schemaVersion": 2, "manifests": [descriptor]}).encode()
    files = {"oci-layout": b'{"imageLayoutVersion":"1.0.0"}', "index.json": index, **blobs}
    with tempfile.NamedTemporaryFile(suffix=".tar") as archive:
        archive.write(create_archive(files))
        archive.flush()
        for home in (layout.home, *layout.home.glob("workers/*")):
            _ctr(Layout(home), "images", "import", archive.name)


def list_images(layout: Layout) -> list[str]:
    return _ctr(layout, "images", "list", "--quiet").split()


def _ctr(layout: Layout, *arguments: str) -> str:
    return run("ctr", "--address", layout.containerd_socket, "--namespace", "k8s.io", *arguments)


def create_archive(files: Mapping[str, bytes]) -> bytes:
    """Return a tar archive of executable files."""
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as archive:
        for name, data in files.items():
            entry = tarfile.TarInfo(name)
            entry.size, entry.mode = len(data), 0o755
            archive.addfile(entry, io.BytesIO(data))
    return buffer.getvalue()
