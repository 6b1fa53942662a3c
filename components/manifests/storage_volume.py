"""Starts the in-cluster storage with synchronous writes, and reports the free space on its volume.

Without `--fsync`, versitygw never flushes a file, so a node's crash would leave confirmed objects empty.
With its default lock files, it would not start on a full volume. It therefore locks objects only within its
process, and the script locks the folder, so that a new pod waits for one that is still terminating.

S3 has no request for free space, and the kubelet measures only some kinds of volumes. The container therefore
writes the figures to a file, which the control plane reads as an object.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, Self

REPORT_BUCKET: Final = "volume-report"
REPORT_KEY: Final = "free"
"""It is missing while the volume has no room for it."""
REPORT_SECONDS: Final = 2
WARNING_SHARE: Final = 0.2
"""The free share of a volume below which the doctors and the alert warn."""
REMEDY: Final = "raise storesVolumeGib, or delete unused functions"

BYTES_PER_INODE: Final = 16_384
"""The default of ext4."""

_SCRIPT: Final = f"""\
root=$1 gib=$2 report={REPORT_BUCKET}/{REPORT_KEY} && shift 2
mkdir -p "$root" && cd "$root" && mkdir -p "$@" || exit
exec 9<. && flock 9
while true; do
  mkdir -p {REPORT_BUCKET} && stat -f -c "$gib %S %b %a %c %d" . >$report.new && [ -s $report.new ] &&
    mv $report.new $report || rm -f $report
  sleep {REPORT_SECONDS}
done &
exec versitygw --quiet --keep-alive posix --fsync --object-lock-mode local "$root"
"""


@dataclass(frozen=True)
class FreeSpace:
    """The free shares of a volume, from 0 to 1."""

    bytes: float = 1.0
    inodes: float = 1.0

    @classmethod
    def parse(cls, report: str) -> Self:
        """Parse the container's report. Raises ValueError.

        A volume can be a folder on a node's large disk, so shares are relative to at most the claim's size.
        """
        gib, block_size, blocks, free_blocks, inodes, free_inodes = map(int, report.split())
        return cls(
            to_share(free_blocks * block_size, min(blocks * block_size, gib << 30)),
            to_share(free_inodes, min(inodes, (gib << 30) // BYTES_PER_INODE)),
        )

    @property
    def share(self) -> float:
        """The smaller share."""
        return min(self.bytes, self.inodes)

    def __str__(self) -> str:
        if self.bytes == self.inodes == 0:
            return "it has run out of bytes or inodes"
        return f"{self.bytes:.0%} of its bytes and {self.inodes:.0%} of its inodes are free"


def to_share(free: int, total: int) -> float:
    """Return a free share. A file system without a limit reports a total of 0."""
    return min(free / total, 1.0) if total else 1.0


def create_command(root: str, volume_gib: int, buckets: Sequence[str]) -> list[str]:
    """Return the container's command. Each folder in `root` is a bucket."""
    return ["sh", "-c", _SCRIPT, "sh", root, str(volume_gib), *buckets]
