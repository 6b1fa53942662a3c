"""The Python runtime wrapper: receives CloudEvents over HTTP and returns response events.

In the image it is the package `wrapper`, next to `packages` (the dependencies) and `code` (the function's
files). It is started with `python -m wrapper`. It uses only the standard library of Python 3.11 or newer. It
is configured by environment variables (`settings.py`), and knows nothing of Kubernetes, Brokers or builds.
Modules with the same name have the same job in all languages.

Modules, lowest layer first:
- HTTP: `limits`, `http11` (parser), `body_encodings`, `pending_connections`, `server` (sockets and threads).
- Input: `settings`, `events` (CloudEvents decoding), `context` (the handler's second argument).
- Logging: `own_loggers`, `printed_lines`, `logs`.
- Handlers: `call_failures` (error classes) with `transient_errors` and `secret_values`,
  `handlers` (loading), `mixed_events` (the
  legacy first argument).
- Invocation: `crashes` (crash isolation), `main_thread`, `thread_affinity`, `module_context`, `results` (JSON
  encoding), `invoker` (timeouts).
- Responses: `replies`, `dead_letters` (permanently rejected events).
- Publishing: `publishing` (`emit`), and `preload/kn_lambda` (the package that functions import).
- Durable functions: `durable`, `durable_calls`, `durable_checks` (replays without side effects).
- Telemetry: `metrics`, `tracing`, `records` (sends invocation records), and `kept_calls` (samples with event
  data) with `masks`, `text_search` and `outgoing_requests`, and `import_times` (slow imports).
- Serving: `routes`, `request_origins` (internal or public), `public_requests` (admission), `shutdown`,
  `main`.

HTTP functions add `exchanges` (streamed responses), `function_urls` (AWS event format), `wsgi`, `asgi`,
`applications` (adapters for both) with `data_texts`, `own_server` (Procfile servers), `response_headers`
(cookies and preflights) and `web_routes`. `install_packages` and `precompile` run during the image build.

Imports are relative, so that the package works under any name. Heavy modules (asyncio, http.server, email,
uuid) are imported lazily to keep cold starts fast.
"""
