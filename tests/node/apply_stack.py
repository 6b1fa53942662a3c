"""Updates a stack with the release in the working directory. It uses only names that every release has.

The only argument is a JSON object with `backend`, `kubeconfig`, `keys` and `secrets`.
"""

import json
import sys

import pulumi

from components.platform import Platform
from components.settings import PlatformSettings
from engine import Engine, FileBackend, StackRef
from engine.kubernetes import KubernetesProviders

STACK = StackRef("knative-lambda", "node")
PASSPHRASE = "tests"


def main(request: dict) -> None:
    def program() -> None:
        secrets = {key: pulumi.Output.secret(text) for key, text in request["secrets"].items()}
        Platform("platform", PlatformSettings.parse(request["keys"], secrets))

    providers = KubernetesProviders()
    engine = Engine(FileBackend(request["backend"]), {"kubernetes": providers}, passphrase=PASSPHRASE)
    try:
        engine.up(STACK, program, config={"kubernetes:kubeconfig": request["kubeconfig"]})
    finally:
        providers.close()


if __name__ == "__main__":
    main(json.loads(sys.argv[1]))
