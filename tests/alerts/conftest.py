"""The alert tests need a cluster with a node, as tests/node does."""

from tests.node.conftest import images, make, names, programs, registries, server, storage

__all__ = ["images", "make", "names", "programs", "registries", "server", "storage"]
