"""The logic of the control plane, the consumer and the dead-letter service, without their HTTP servers.

- Changing a function: `events` parses the event, whose JSON schemas are in `schemas`. `updates` processes it,
  `functions` decides, `plans` applies the approval gates, and `function_stacks` applies the objects.
  `specs` reads function.yaml.
- Building it: `source`, `builds` and `provenance`. Releasing it: `rollouts`.
- Running it: `invocations`, `jobs`, `durable`, `consumer` and `dead_letters`. `callbacks` delivers its
  results.
- Observing it: `status`, `runs`, `logs` and `outbox`, which publishes the platform's own events.
- The JSON that the control plane, the console and the CLI share: `api_types`.
- Tenants: `tenants`, `stages`, `secrets`, `quotas`, `metering` and `concurrency`. `policies` applies their
  rules to a change.
- Maintenance: `repair`, `retention` and `periodic`.

The top-level modules belong to no single subject. `ports` has the interfaces to external systems, and the
package `adapters` implements them. `assembly` connects the adapters into `dependencies`, and creates the
components that `app` holds. `dispatcher` passes events to them, and `function_updates` applies changes.
`service_hooks` has what the HTTP service attaches. All packages use `settings` and `errors`.

Each package is described in its `__init__.py`, and .importlinter has the import rules.
"""
