"""The sidecar of a build: watches the build container and sends the result to the Broker.

It reads the pod through the Kubernetes API (permissions: get pods and pods/log in its namespace),
decides with `pod_status`, and retries build.complete or build.failed until the Broker accepts it. It does
not depend on the service; they share only the event. It uses the standard library only, because it runs
beside every build in 128 MiB.

Modules, lowest first: `build_log` (cleans its end, pure), `failures` (classifies failures, pure),
`pod_status` (evaluates the pod's status, pure), `events` (creates the CloudEvent, pure), `settings`, `stop`
(SIGTERM), `kubernetes` and `event_sender` (clients), `watcher` (the loop).
`trial` has the programs of a trial's pod.
"""
