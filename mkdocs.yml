site_name: Knative Lambda
strict: true
hooks: [tests/docs/site_hooks.py]
not_in_nav: /repository/
theme:
  name: material
  font: false
  features: [content.code.copy, navigation.footer, navigation.sections, navigation.tabs, search.highlight]
validation: {anchors: warn, omitted_files: warn, unrecognized_links: warn}
markdown_extensions:
  - toc:
      permalink: true
      # Headings get the same anchors as on GitHub, so links and the alerts' runbook URLs work in both places.
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}
  - pymdownx.superfences:
      custom_fences:
        - name: mermaid
          class: mermaid
          format: !!python/name:pymdownx.superfences.fence_code_format
nav:
  - Get started:
      - Overview: index.md
      - get-started/tutorial.md
      - get-started/concepts.md
      - get-started/install.md
      - get-started/install-with-pulumi.md
      - get-started/local-platform.md
  - Write functions:
      - guides/handlers.md
      - guides/web-functions.md
      - guides/dockerfiles.md
      - guides/public-functions.md
      - guides/mcp.md
      - guides/errors-and-retries.md
      - guides/secrets.md
      - guides/databases.md
      - guides/scaling.md
      - guides/custom-events.md
      - guides/event-sources.md
      - guides/notifi.md
      - guides/schedules.md
      - guides/jobs.md
      - guides/durable-functions.md
      - guides/aws-lambda.md
  - Deploy functions:
      - guides/using-the-cli.md
      - guides/console.md
      - guides/pulumi.md
      - guides/customer-code.md
      - guides/automation-api.md
      - guides/local-development.md
      - guides/deploy.md
      - guides/stages.md
      - guides/releases.md
      - guides/previews.md
      - guides/builds.md
      - guides/rollouts.md
      - guides/approvals.md
      - guides/replay-tests.md
  - Operations:
      - operations/production-checklist.md
      - operations/capacity.md
      - operations/troubleshooting.md
      - operations/event-delivery.md
      - operations/large-events.md
      - operations.md
      - operations/monitoring.md
      - operations/grafana.md
      - operations/logs-and-traces.md
      - operations/dead-letter-queue.md
      - operations/authentication.md
      - operations/public-api.md
      - operations/security.md
      - operations/tenant-isolation.md
      - operations/tenants.md
      - operations/function-roles.md
      - operations/fair-sharing.md
      - operations/cold-starts.md
      - operations/build-security.md
      - operations/networking.md
      - operations/maintenance.md
      - operations/upgrade.md
      - repository/CHANGELOG.md
      - operations/runtime-upgrades.md
      - operations/clusters.md
      - operations/operators.md
      - operations/storage.md
      - operations/stores.md
      - operations/retention.md
      - operations/high-availability.md
      - operations/disaster-recovery.md
      - operations/gitops.md
  - Reference:
      - Configuration and commands:
          - reference/function-yaml.md
          - reference/cli.md
          - reference/cli-behavior.md
          - reference/stack-keys.md
          - reference/environment-variables.md
          - reference/engine-cli.md
      - APIs:
          - reference/python-client.md
          - reference/event-api.md
          - reference/event-types.md
          - reference/routes.md
          - reference/size-limits.md
          - reference/pulumi.md
          - reference/automation-api.md
          - reference/notifi.md
      - Functions:
          - reference/handlers.md
          - reference/web-functions.md
          - reference/dockerfiles.md
          - reference/public-functions.md
          - reference/retries.md
          - reference/secrets.md
          - reference/scaling.md
          - reference/custom-events.md
          - reference/ordered-delivery.md
          - reference/schedules.md
          - reference/jobs.md
          - reference/durable-functions.md
      - Deployments:
          - reference/local-development.md
          - reference/deployments.md
          - reference/builds.md
          - reference/stages.md
          - reference/releases.md
          - reference/rollouts.md
          - reference/approvals.md
          - reference/replay-tests.md
          - reference/console.md
      - Project:
          - reference/architecture.md
          - reference/compatibility.md
          - reference/performance.md
          - reference/testing.md
  - Contribute:
      - repository/CONTRIBUTING.md
      - contributing/tests.md
      - contributing/test-infrastructure.md
      - contributing/models-and-benchmarks.md
      - contributing/repository.md
      - repository/benchmarks/readme.md
      - repository/engine/readme.md
      - repository/runtimes/readme.md
      - repository/SECURITY.md
