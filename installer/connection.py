"""Connects to a stack's cluster."""

import contextlib
import functools
from collections.abc import Iterator

from doctor.cluster import Cluster
from doctor.stack import Stack
from engine.cli.exit_codes import CliError
from kn_common.kubernetes_client import kubeconfig
from kn_common.kubernetes_client.rest import ApiError, Client, Unreachable


@contextlib.contextmanager
def connect_cluster(stack: Stack) -> Iterator[Cluster]:
    """Yield the stack's cluster. Raises CliError if a request in the block fails."""
    source = stack.cluster()
    with contextlib.closing(Client(functools.partial(kubeconfig.connect, source))) as client:
        try:
            yield Cluster(client, source)
        except (kubeconfig.ConfigError, Unreachable, ApiError) as error:
            raise CliError(
                f"cannot use the cluster: {error}; check the kubeconfig and its context"
            ) from error
