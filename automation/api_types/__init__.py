"""The types of the JSON that the REST API returns for functions, runs, plans and builds.

The control plane builds these documents, and the console and the CLI read them, so mypy checks both sides
against one definition. They are plain dictionaries at run time, and this package imports only the standard
library, so that the CLI starts fast.

`make docs` generates the schemas in service/openapi.yaml from the types. The docstrings of classes and keys
become their descriptions, so write them for the API's users. A key is required unless it is `NotRequired`,
which it must be if any route or any reader's permissions omit it.

A client may talk to the previous release. Mark a key that this release adds as `New`, and read it with `get`.
"""
