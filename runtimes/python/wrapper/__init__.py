"""The program around a Python parser: CloudEvents over HTTP in, response CloudEvents out.

It stands in the image as the package `wrapper`, beside `packages` (the parser's dependencies) and `code` (the
parser's files), and is started with `python -m wrapper`. Standard library only; Python 3.11 or newer. It
knows nothing of Kubernetes, brokers or builds; its settings come from the environment (`settings.py`).

Modules, lowest first: `http11` (bytes to requests, pure), `body_encodings`,
`pending_connections`, `server` (sockets and threads), `settings`,
`events` (requests to events, pure), `context` (the second argument of handlers), `own_loggers`, `logs`,
`call_failures` (exceptions to error classes, pure), `handlers` (finding the function), `mixed_events` (the
first argument of older functions), `crashes` (events that may end the process), `main_thread` (calls in it),
`thread_affinity` (who needs it), `module_context` (what the parser's module has set for its thread),
`results` (what handlers return, as JSON, pure), `invoker` (running the function within its time), `replies`
(outcomes to responses, pure), `dead_letters` (events that are refused for good, pure), `durable` (events for
durable functions, pure), `durable_checks` (their runs replayed without effects), `metrics`, `tracing`
(spans), `kept_calls` (a sample of them) with `masks`, `text_search` and `outgoing_requests`, `routes`,
`request_origins` (internal or public, pure), `public_requests` (admission on the headers), `shutdown`,
`main`. Modules of the same name do the same in all languages.
Web functions add `exchanges` (answers in pieces), `function_urls` (requests as AWS's events), `wsgi`, `asgi`,
`applications` (these as handlers), `own_server` (a Procfile's as one), `response_headers` (cookies and
preflights) and `web_routes`. `install_packages` is a program for the image's build.

Imports are relative, so that the package works under any name; heavy modules (asyncio, http.server, email,
uuid) stay out of the start, which every cold start pays for.
"""
