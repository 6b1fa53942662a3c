"""The platform's HTTP servers.

- The control plane's endpoints: `endpoints` for events and internal callers, `rest` for the API, and
  `console_pages` for the web console, whose templates are in `console`.
  `events` processes the events in a request, and `clients` calls the dead-letter service.
- Other programs: `consumer`, `dead_letters` and `registry_proxy`.
- What all servers share: `config`, `servers`, `routes`, `auth`, `http` and `observability`.

`app` assembles the control plane, `dependencies` has what its endpoints share, and `route_policy` lists all
routes. `openapi` and `asyncapi` are commands for `python -m`, which generate the API's documents.
"""

from components.constants.version import VERSION

__all__ = ["VERSION"]
