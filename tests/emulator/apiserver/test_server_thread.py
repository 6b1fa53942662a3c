"""Tests that the API server of the tests leaves no socket open, which would fail an unrelated test."""

import contextlib
import gc
import json

from kn_common.kubernetes_client.kubeconfig import Source, connect
from kn_common.kubernetes_client.rest import Client
from tests.emulator.apiserver.server_thread import local_server


def test_closes_the_connection_of_a_tls_client_that_does_not_read(recwarn):
    with contextlib.ExitStack() as clients, local_server() as running:
        source = Source(kubeconfig=json.dumps(running.server.kubeconfig()))
        client = clients.enter_context(contextlib.closing(Client(lambda: connect(source))))
        client.get("/version")

    del running
    gc.collect()

    assert [str(warning.message) for warning in recwarn] == []
