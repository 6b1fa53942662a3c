"""Frees the in-cluster registry's volume of the layers of deleted images, and expires the layer cache.

Distribution's garbage collection deletes the layers of an image that is being pushed, and a running server
would remember deleted layers. The registry's container therefore runs a script that stops the server for each
collection. A push that spans the pause is rejected if one of its layers is gone, so no image is incomplete.

`--delete-untagged` is not used, because functions and users refer to images by digest.
"""

from typing import Final

from components.manifests.containers import variables
from components.manifests.metadata import Manifest

_CONFIG_FILE: Final = "/etc/distribution/config.yml"
"""The default configuration in the registry's image."""
_CACHE_MINUTES: Final = 48 * 60
"""A build uses cached layers and compilers of the last 24 hours, and may run for another 24."""
_QUIET_MINUTES: Final = 5
"""A collection waits until nothing has been pushed for this time."""
_MAX_INTERVAL_MINUTES: Final = 60

# Distribution deletes a manifest by removing its file `link`. The empty folder shows that there is garbage.
_SCRIPT: Final = """\
repositories=$REGISTRY_STORAGE_FILESYSTEM_ROOTDIRECTORY/docker/registry/v2/repositories
cache=$repositories/$CACHE_REPOSITORY/_manifests
find_deleted() { find "$repositories" -path '*/_manifests/revisions/sha256/*' -type d -empty "$@"; }
is_due() {
  [ -d "$repositories" ] || return 1
  [ -z "$(find "$repositories" -type f -mmin "-$QUIET_MINUTES")" ] || return 1
  if [ -n "$CACHE_REPOSITORY" ] && [ -d "$cache" ]; then
    find "$cache" -name link -type f -mmin "+$CACHE_MINUTES" -exec rm {} +
  fi
  [ -n "$(find_deleted)" ]
}
serve_until_due() {
  seconds=0
  until [ $((seconds += 1)) -gt "$INTERVAL_SECONDS" ] && seconds=0 && is_due; do
    sleep 1
    kill -0 "$child" || exit 1
  done
}
stop() { kill "$child"; wait "$child"; }

trap 'stop; exit 0' TERM
while true; do
  registry serve "$CONFIG_FILE" &
  child=$!
  serve_until_due
  stop
  registry garbage-collect "$CONFIG_FILE" >/dev/null &
  child=$!
  if wait "$child"; then
    find_deleted -prune -exec rmdir {} +
    [ ! -d "$cache" ] || find "$cache" -depth -path '*/_manifests/tags/*' -type d -empty -exec rmdir {} ';'
    echo "garbage collection finished"
  else
    echo "garbage collection failed"
  fi
done
"""


def interval_seconds(unused_image_minutes: int) -> int:
    """Return how often the control plane looks for unused images, and the registry for deleted ones."""
    return 60 * min(unused_image_minutes, _MAX_INTERVAL_MINUTES)


def add_collection(container: Manifest, unused_image_minutes: int, cache_repository: str) -> Manifest:
    """Return the registry's container with garbage collection. Without a cache, nothing expires."""
    environment = {
        "CONFIG_FILE": _CONFIG_FILE,
        "CACHE_REPOSITORY": cache_repository,
        "CACHE_MINUTES": str(_CACHE_MINUTES),
        "QUIET_MINUTES": str(min(unused_image_minutes, _QUIET_MINUTES)),
        "INTERVAL_SECONDS": str(interval_seconds(unused_image_minutes)),
        "REGISTRY_HTTP_DRAINTIMEOUT": "10s",  # lets downloads finish before the server stops
    }
    return {
        **container,
        "command": ["sh", "-c", _SCRIPT],
        "env": [*container["env"], *variables(environment)],
    }
