"""The gRPC server of the test double. It runs in the project's virtualenv, so it needs only the SDK."""

import contextlib
import os
import runpy
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
from pulumi.automation._server import LanguageServer
from pulumi.runtime.proto import language_pb2, language_pb2_grpc

MAX_MESSAGE_BYTES = 400 * 2**20  # the limit of Pulumi's CLI
LIFETIME_SECONDS = 3600  # a killed CLI does not stop its plugins


class Host(LanguageServer):
    """Runs a project's `__main__.py` with the server that the Automation API uses for inline programs."""

    engine_address = ""

    def Handshake(
        self, request: language_pb2.LanguageHandshakeRequest, context: grpc.ServicerContext
    ) -> language_pb2.LanguageHandshakeResponse:
        self.engine_address = request.engine_address
        return language_pb2.LanguageHandshakeResponse()

    def Run(
        self, request: language_pb2.RunRequest, context: grpc.ServicerContext
    ) -> language_pb2.RunResponse:
        folder = Path(request.info.program_directory)
        request.args[:] = [self.engine_address]  # LanguageServer reads the address from the arguments
        os.chdir(folder)
        sys.path.insert(0, str(folder))
        self.program = lambda: runpy.run_path(str(folder / "__main__.py"), run_name="__main__")
        return super().Run(request, context)


def main() -> None:
    """Print the port, as Pulumi's plugin protocol requires, and serve until the CLI sends SIGINT."""
    limits = [
        (f"grpc.max_{direction}_message_length", MAX_MESSAGE_BYTES) for direction in ("send", "receive")
    ]
    server = grpc.server(ThreadPoolExecutor(4), options=limits)
    language_pb2_grpc.add_LanguageRuntimeServicer_to_server(Host(lambda: None), server)
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    sys.stdout.write(f"{port}\n")
    sys.stdout.flush()
    with contextlib.suppress(KeyboardInterrupt):
        server.wait_for_termination(LIFETIME_SECONDS)


if __name__ == "__main__":
    main()
