"""`console`: opens the web console in a browser."""

import time
import webbrowser
from argparse import Namespace
from http import HTTPStatus

from kn_lambda.api.connection import connect_service
from kn_lambda.api.transport import function_path
from kn_lambda.errors import CommandError, Exit
from kn_lambda.project.function_names import require_tenant
from kn_lambda.terminal.output import Output
from service.auth.sign_in_links import VALID_MINUTES, create_link


def console(args: Namespace, output: Output) -> None:
    """Print a console page's URL and open it. Port forwarding stays active until Ctrl-C."""
    with connect_service(args) as service:
        page = function_path(service.qualify_name(args.name)) if args.name else ""
        if service.settings.stage and not page:
            page = f"?third_party_id={require_tenant(service.settings)}"
        # Without a session the console returns its sign-in page, which is enough to know that it is enabled.
        response = service.request("GET", "/console", accept=(HTTPStatus.UNAUTHORIZED, HTTPStatus.NOT_FOUND))
        if response.status == HTTPStatus.NOT_FOUND:
            raise CommandError(
                "the console is disabled on this control plane (setting CONSOLE)", Exit.UNKNOWN
            )
        address = f"{service.url}/console{page}"
        output.result({"url": address}, address, [address])
        # Keep sign-in links out of script logs, unless the link points to this machine.
        if service.settings.token and (output.out.isatty() or "api" in service.settings.cluster):
            address = _print_sign_in_link(address, service.settings.token, output)
        if output.out.isatty():
            webbrowser.open(address)
        if service.settings.kube:
            output.info("port forwarding to the cluster is active; press Ctrl-C to stop it")
            service.keep_tunnel_open()


def _print_sign_in_link(address: str, token: str, output: Output) -> str:
    """Print and return a single-use sign-in link to the address."""
    url = create_link(address, token, time.time())
    output.info(f"  single-use sign-in link, valid for {VALID_MINUTES} minutes: {url}")
    return url
