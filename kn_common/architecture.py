"""CPU architectures, by their names in images, in Go and in the label `kubernetes.io/arch`."""

import platform
from typing import Final

ARCHITECTURES: Final = ("amd64", "arm64")
OWN_ARCHITECTURE: Final = {"x86_64": "amd64", "aarch64": "arm64"}.get(platform.machine(), platform.machine())
