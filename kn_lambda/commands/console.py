"""`console`: the service's console in a browser."""

import time
import webbrowser
from argparse import Namespace
from http import HTTPStatus

from kn_lambda.client import function_path, service_of
from kn_lambda.errors import CommandError, Exit
from kn_lambda.output import Output
from service.sign_in_links import MINUTES, link


def console(given: Namespace, output: Output) -> None:
    """Print a page's URL and open it. A port forwarding stays open until Ctrl-C."""
    with service_of(given) as service:
        page = function_path(service.named(given.name)) if given.name else ""
        # Without a session the console returns its sign-in page, which is enough to know that it is enabled.
        found = service.ask("GET", "/console", accept=(HTTPStatus.UNAUTHORIZED, HTTPStatus.NOT_FOUND))
        if found.status == HTTPStatus.NOT_FOUND:
            raise CommandError(
                "the console is disabled on this control plane (setting CONSOLE)", Exit.UNKNOWN
            )
        address = f"{service.url}/console{page}"
        output.result({"url": address}, address, [address])
        # A script's log is no place for a link that signs in, unless it leads to this machine.
        if service.settings.token and (output.out.isatty() or "api" in service.settings.cluster):
            address = _signing_in(address, service.settings.token, output)
        if output.out.isatty():
            webbrowser.open(address)
        if service.settings.kube:
            output.say("port forwarding to the cluster is active; press Ctrl-C to stop it")
            service.hold()


def _signing_in(address: str, token: str, output: Output) -> str:
    """Say and return a link to the address that signs in by itself."""
    found = link(address, token, time.time())
    output.say(f"  single-use sign-in link, valid for {MINUTES} minutes: {found}")
    return found
