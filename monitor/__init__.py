"""The sidecar of a build: watches the build container and sends the result to the Broker.

It reads the pod through the Kubernetes API, which requires `get` on pods and pods/log in its namespace. It
retries build.complete or build.failed until the Broker accepts the event. It shares only that event with the
control plane. It uses only the standard library and the declarations of its variables in `kn_common`, because
it runs with every build in 128 MiB.

Modules, lowest layer first:
- `build_log`, `failures`, `pod_status` and `events` clean the log, classify failures, evaluate the pod and
  create the CloudEvent. They are pure.
- `settings` and `stop` handle configuration and SIGTERM.
- `kubernetes` and `event_sender` are HTTP clients.
- `watcher` is the main loop.

`trial` contains the programs that run in a replay test's pod. `job_annotation` runs in the build of the
control plane's image.
"""
