"""The platform's HTTP servers. `app` assembles the control plane, and `route_policy` lists all routes.

- The control plane's endpoints: `endpoints` for events and internal callers, `rest` for the API, and
  `console_pages` for the web console, whose templates are in `console`.
  `events` processes the events in a request.
- Other programs: `consumer`, `dead_letters` and `registry_proxy`.
- What all servers share: `config`, `servers`, `routes`, `auth` and `http`.
"""

from components.version import VERSION

__all__ = ["VERSION"]
