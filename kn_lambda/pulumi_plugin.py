"""`pulumi-resource-kn-lambda`: the program that Pulumi's CLI starts for resources of this package."""

import sys
from importlib.util import find_spec

from kn_lambda import platform_code


def main() -> int:
    """Serve the provider until Pulumi stops it, and return the exit status."""
    platform_code.add_to_import_path()
    from kn_lambda.errors import Exit

    if sys.platform == "win32":
        sys.stderr.write("error: this plugin needs Linux or macOS; on Windows, run Pulumi in WSL\n")
        return Exit.USAGE_ERROR
    if find_spec("pulumi") is None:
        from kn_lambda.commands.env import platform_install_command

        sys.stderr.write(
            "error: this plugin requires the `pulumi` extra, but only the client is installed\n"
            f"  to install it: {platform_install_command(extra='pulumi')}\n"
        )
        return Exit.USAGE_ERROR
    from kn_lambda.pulumi.server import serve

    # Pulumi passes the address of its engine, and may add flags for logging and tracing.
    addresses = [word for word in sys.argv[1:] if word.rpartition(":")[2].isdecimal()]
    if not addresses:
        sys.stderr.write("error: this program is a Pulumi plugin; put it on the PATH and run `pulumi up`\n")
        return Exit.USAGE_ERROR
    serve(addresses[-1])
    return Exit.DONE
