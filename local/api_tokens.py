"""The local platform's tokens for the control plane API, the console and the Kubernetes API."""

import json
from pathlib import Path

from kn_common.atomic_files import PRIVATE, write_atomically
from kn_lambda.config.local_platforms import LOCAL, TOKENS
from local.emulator.addresses import Addresses, provide_secret


def tokens_file(addresses: Addresses, user: str = LOCAL) -> Path:
    """Return the file with a user's API token. The first call creates it."""
    path = Path(addresses.data) / TOKENS[user]
    provide_secret(path)
    return path


def write_token_list(addresses: Addresses) -> Path:
    """Write the file with the tokens' names and permissions, and return its path."""
    path = Path(addresses.data) / "api-tokens"
    tokens = {user: tokens_file(addresses, user).read_text().strip() for user in TOKENS}
    lines = (f"{token} name={name} rights=deploy,approve,tokens\n" for name, token in tokens.items())
    write_atomically(path, "".join(lines), PRIVATE)
    return path


def admin_token(addresses: Addresses) -> str:
    """Return the bearer token of the platform's administrator."""
    user = json.loads(addresses.kubeconfig.read_text())["users"][0]["user"]
    return str(user["token"])
