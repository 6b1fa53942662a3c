asyncapi: 3.0.0
info:
  title: Knative Lambda
  version: 0.8.0
  description: 'CloudEvents 1.0 over HTTP: events that the platform receives and sends.'
defaultContentType: application/json
servers:
  service:
    host: knative-lambda-builder.{namespace}.svc.cluster.local
    protocol: http
    description: The control plane. It processes an event and responds with the result.
    variables:
      namespace:
        default: knative-lambda-dev
  broker:
    host: knative-lambda-broker-{environment}-broker-ingress.{namespace}.svc.cluster.local
    protocol: http
    description: The Broker. It stores events and delivers them to subscribers.
    variables:
      environment:
        default: dev
      namespace:
        default: knative-lambda-dev
channels:
  events:
    address: /
    messages:
      network.notifi.lambda.build.start-v0:
        $ref: '#/components/messages/network.notifi.lambda.build.start-v0'
      network.notifi.lambda.build.start-v1.0:
        $ref: '#/components/messages/network.notifi.lambda.build.start-v1.0'
      network.notifi.lambda.build.start-v2.0:
        $ref: '#/components/messages/network.notifi.lambda.build.start-v2.0'
      network.notifi.lambda.build.complete:
        $ref: '#/components/messages/network.notifi.lambda.build.complete'
      network.notifi.lambda.build.failed:
        $ref: '#/components/messages/network.notifi.lambda.build.failed'
      network.notifi.lambda.job.start:
        $ref: '#/components/messages/network.notifi.lambda.job.start'
      network.notifi.lambda.parser.start:
        $ref: '#/components/messages/network.notifi.lambda.parser.start'
      network.notifi.lambda.parser.complete:
        $ref: '#/components/messages/network.notifi.lambda.parser.complete'
      network.notifi.lambda.service.delete:
        $ref: '#/components/messages/network.notifi.lambda.service.delete'
      io.knative.lambda.command.function.deploy:
        $ref: '#/components/messages/io.knative.lambda.command.function.deploy'
      io.knative.lambda.command.function.promote:
        $ref: '#/components/messages/io.knative.lambda.command.function.promote'
      io.knative.lambda.command.function.rollback:
        $ref: '#/components/messages/io.knative.lambda.command.function.rollback'
      io.knative.lambda.command.service.create:
        $ref: '#/components/messages/io.knative.lambda.command.service.create'
      io.knative.lambda.command.service.update:
        $ref: '#/components/messages/io.knative.lambda.command.service.update'
      io.knative.lambda.command.service.delete:
        $ref: '#/components/messages/io.knative.lambda.command.service.delete'
      io.knative.lambda.command.build.start:
        $ref: '#/components/messages/io.knative.lambda.command.build.start'
      io.knative.lambda.command.build.retry:
        $ref: '#/components/messages/io.knative.lambda.command.build.retry'
      io.knative.lambda.command.build.cancel:
        $ref: '#/components/messages/io.knative.lambda.command.build.cancel'
      io.knative.lambda.invoke.sync:
        $ref: '#/components/messages/io.knative.lambda.invoke.sync'
      io.knative.lambda.invoke.async:
        $ref: '#/components/messages/io.knative.lambda.invoke.async'
      io.knative.lambda.invoke.scheduled:
        $ref: '#/components/messages/io.knative.lambda.invoke.scheduled'
      io.knative.lambda.invoke.retry:
        $ref: '#/components/messages/io.knative.lambda.invoke.retry'
      dev.knative.sources.ping:
        $ref: '#/components/messages/dev.knative.sources.ping'
      io.knative.lambda.response.success:
        $ref: '#/components/messages/io.knative.lambda.response.success'
      io.knative.lambda.response.error:
        $ref: '#/components/messages/io.knative.lambda.response.error'
      io.knative.lambda.response.timeout:
        $ref: '#/components/messages/io.knative.lambda.response.timeout'
      io.knative.lambda.lifecycle.build.completed:
        $ref: '#/components/messages/io.knative.lambda.lifecycle.build.completed'
      io.knative.lambda.lifecycle.build.failed:
        $ref: '#/components/messages/io.knative.lambda.lifecycle.build.failed'
      io.knative.lambda.lifecycle.build.timeout:
        $ref: '#/components/messages/io.knative.lambda.lifecycle.build.timeout'
      io.knative.lambda.lifecycle.build.started:
        $ref: '#/components/messages/io.knative.lambda.lifecycle.build.started'
      io.knative.lambda.lifecycle.build.progressing:
        $ref: '#/components/messages/io.knative.lambda.lifecycle.build.progressing'
      io.knative.lambda.lifecycle.build.cancelled:
        $ref: '#/components/messages/io.knative.lambda.lifecycle.build.cancelled'
      io.knative.lambda.lifecycle.function.created:
        $ref: '#/components/messages/io.knative.lambda.lifecycle.function.created'
      io.knative.lambda.lifecycle.function.updated:
        $ref: '#/components/messages/io.knative.lambda.lifecycle.function.updated'
      io.knative.lambda.lifecycle.function.deleted:
        $ref: '#/components/messages/io.knative.lambda.lifecycle.function.deleted'
      io.knative.lambda.lifecycle.function.ready:
        $ref: '#/components/messages/io.knative.lambda.lifecycle.function.ready'
      io.knative.lambda.lifecycle.function.degraded:
        $ref: '#/components/messages/io.knative.lambda.lifecycle.function.degraded'
      io.knative.lambda.lifecycle.function.drifted:
        $ref: '#/components/messages/io.knative.lambda.lifecycle.function.drifted'
      io.knative.lambda.lifecycle.function.restored:
        $ref: '#/components/messages/io.knative.lambda.lifecycle.function.restored'
      io.knative.lambda.lifecycle.service.created:
        $ref: '#/components/messages/io.knative.lambda.lifecycle.service.created'
      io.knative.lambda.lifecycle.service.updated:
        $ref: '#/components/messages/io.knative.lambda.lifecycle.service.updated'
      io.knative.lambda.lifecycle.service.deleted:
        $ref: '#/components/messages/io.knative.lambda.lifecycle.service.deleted'
      io.knative.lambda.lifecycle.service.ready:
        $ref: '#/components/messages/io.knative.lambda.lifecycle.service.ready'
      io.knative.lambda.lifecycle.service.scaled:
        $ref: '#/components/messages/io.knative.lambda.lifecycle.service.scaled'
      io.knative.lambda.notification.alert.critical:
        $ref: '#/components/messages/io.knative.lambda.notification.alert.critical'
      io.knative.lambda.notification.alert.warning:
        $ref: '#/components/messages/io.knative.lambda.notification.alert.warning'
      io.knative.lambda.notification.alert.info:
        $ref: '#/components/messages/io.knative.lambda.notification.alert.info'
      io.knative.lambda.notification.audit.access:
        $ref: '#/components/messages/io.knative.lambda.notification.audit.access'
      io.knative.lambda.notification.audit.change:
        $ref: '#/components/messages/io.knative.lambda.notification.audit.change'
operations:
  take:
    action: receive
    summary: Events that the platform accepts.
    channel:
      $ref: '#/channels/events'
    messages:
    - $ref: '#/channels/events/messages/network.notifi.lambda.build.start-v0'
    - $ref: '#/channels/events/messages/network.notifi.lambda.build.start-v1.0'
    - $ref: '#/channels/events/messages/network.notifi.lambda.build.start-v2.0'
    - $ref: '#/channels/events/messages/network.notifi.lambda.build.complete'
    - $ref: '#/channels/events/messages/network.notifi.lambda.build.failed'
    - $ref: '#/channels/events/messages/network.notifi.lambda.job.start'
    - $ref: '#/channels/events/messages/network.notifi.lambda.parser.start'
    - $ref: '#/channels/events/messages/network.notifi.lambda.parser.complete'
    - $ref: '#/channels/events/messages/network.notifi.lambda.service.delete'
    - $ref: '#/channels/events/messages/io.knative.lambda.command.function.deploy'
    - $ref: '#/channels/events/messages/io.knative.lambda.command.function.promote'
    - $ref: '#/channels/events/messages/io.knative.lambda.command.function.rollback'
    - $ref: '#/channels/events/messages/io.knative.lambda.command.service.create'
    - $ref: '#/channels/events/messages/io.knative.lambda.command.service.update'
    - $ref: '#/channels/events/messages/io.knative.lambda.command.service.delete'
    - $ref: '#/channels/events/messages/io.knative.lambda.command.build.start'
    - $ref: '#/channels/events/messages/io.knative.lambda.command.build.retry'
    - $ref: '#/channels/events/messages/io.knative.lambda.command.build.cancel'
    - $ref: '#/channels/events/messages/io.knative.lambda.invoke.sync'
    - $ref: '#/channels/events/messages/io.knative.lambda.invoke.async'
    - $ref: '#/channels/events/messages/io.knative.lambda.invoke.scheduled'
    - $ref: '#/channels/events/messages/io.knative.lambda.invoke.retry'
    - $ref: '#/channels/events/messages/dev.knative.sources.ping'
    - $ref: '#/channels/events/messages/io.knative.lambda.response.success'
    - $ref: '#/channels/events/messages/io.knative.lambda.response.error'
    - $ref: '#/channels/events/messages/io.knative.lambda.response.timeout'
    - $ref: '#/channels/events/messages/io.knative.lambda.lifecycle.build.completed'
    - $ref: '#/channels/events/messages/io.knative.lambda.lifecycle.build.failed'
    - $ref: '#/channels/events/messages/io.knative.lambda.lifecycle.build.timeout'
  tell:
    action: send
    summary: Events that the platform publishes.
    channel:
      $ref: '#/channels/events'
    messages:
    - $ref: '#/channels/events/messages/network.notifi.lambda.build.complete'
    - $ref: '#/channels/events/messages/network.notifi.lambda.build.failed'
    - $ref: '#/channels/events/messages/io.knative.lambda.response.success'
    - $ref: '#/channels/events/messages/io.knative.lambda.response.error'
    - $ref: '#/channels/events/messages/io.knative.lambda.response.timeout'
    - $ref: '#/channels/events/messages/io.knative.lambda.lifecycle.build.completed'
    - $ref: '#/channels/events/messages/io.knative.lambda.lifecycle.build.failed'
    - $ref: '#/channels/events/messages/io.knative.lambda.lifecycle.build.timeout'
    - $ref: '#/channels/events/messages/io.knative.lambda.lifecycle.build.started'
    - $ref: '#/channels/events/messages/io.knative.lambda.lifecycle.build.progressing'
    - $ref: '#/channels/events/messages/io.knative.lambda.lifecycle.build.cancelled'
    - $ref: '#/channels/events/messages/io.knative.lambda.lifecycle.function.created'
    - $ref: '#/channels/events/messages/io.knative.lambda.lifecycle.function.updated'
    - $ref: '#/channels/events/messages/io.knative.lambda.lifecycle.function.deleted'
    - $ref: '#/channels/events/messages/io.knative.lambda.lifecycle.function.ready'
    - $ref: '#/channels/events/messages/io.knative.lambda.lifecycle.function.degraded'
    - $ref: '#/channels/events/messages/io.knative.lambda.lifecycle.function.drifted'
    - $ref: '#/channels/events/messages/io.knative.lambda.lifecycle.function.restored'
    - $ref: '#/channels/events/messages/io.knative.lambda.lifecycle.service.created'
    - $ref: '#/channels/events/messages/io.knative.lambda.lifecycle.service.updated'
    - $ref: '#/channels/events/messages/io.knative.lambda.lifecycle.service.deleted'
    - $ref: '#/channels/events/messages/io.knative.lambda.lifecycle.service.ready'
    - $ref: '#/channels/events/messages/io.knative.lambda.lifecycle.service.scaled'
    - $ref: '#/channels/events/messages/io.knative.lambda.notification.alert.critical'
    - $ref: '#/channels/events/messages/io.knative.lambda.notification.alert.warning'
    - $ref: '#/channels/events/messages/io.knative.lambda.notification.alert.info'
    - $ref: '#/channels/events/messages/io.knative.lambda.notification.audit.access'
    - $ref: '#/channels/events/messages/io.knative.lambda.notification.audit.change'
components:
  messages:
    network.notifi.lambda.build.start-v0:
      name: network.notifi.lambda.build.start
      title: Build a function (the default schema if the event has no dataschema)
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/network.notifi.lambda.build.start/v0.json
    network.notifi.lambda.build.start-v1.0:
      name: network.notifi.lambda.build.start
      title: Build a function
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/network.notifi.lambda.build.start/v1.0.json
    network.notifi.lambda.build.start-v2.0:
      name: network.notifi.lambda.build.start
      title: Build a function, with an organization and a priority
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/network.notifi.lambda.build.start/v2.0.json
    network.notifi.lambda.build.complete:
      name: network.notifi.lambda.build.complete
      title: A build succeeded
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/network.notifi.lambda.build.complete/v1.0.json
    network.notifi.lambda.build.failed:
      name: network.notifi.lambda.build.failed
      title: A build failed
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/network.notifi.lambda.build.failed/v1.0.json
    network.notifi.lambda.job.start:
      name: network.notifi.lambda.job.start
      title: Run a function as a Job
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/network.notifi.lambda.job.start/v1.0.json
    network.notifi.lambda.parser.start:
      name: network.notifi.lambda.parser.start
      title: Invoke a function with the event's data
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/network.notifi.lambda.parser.start/v1.0.json
    network.notifi.lambda.parser.complete:
      name: network.notifi.lambda.parser.complete
      title: An invocation has finished
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/network.notifi.lambda.parser.complete/v1.0.json
    network.notifi.lambda.service.delete:
      name: network.notifi.lambda.service.delete
      title: Delete a function
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/network.notifi.lambda.service.delete/v1.0.json
    io.knative.lambda.command.function.deploy:
      name: io.knative.lambda.command.function.deploy
      title: Create or update a function
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/io.knative.lambda.command.function.deploy/v1.0.json
    io.knative.lambda.command.function.promote:
      name: io.knative.lambda.command.function.promote
      title: Give a function's latest revision more traffic
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/io.knative.lambda.command.function.promote/v1.0.json
    io.knative.lambda.command.function.rollback:
      name: io.knative.lambda.command.function.rollback
      title: Roll back a function to an earlier revision
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/io.knative.lambda.command.function.rollback/v1.0.json
    io.knative.lambda.command.service.create:
      name: io.knative.lambda.command.service.create
      title: Create a function
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/io.knative.lambda.command.service.create/v1.0.json
    io.knative.lambda.command.service.update:
      name: io.knative.lambda.command.service.update
      title: Update a function
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/io.knative.lambda.command.service.update/v1.0.json
    io.knative.lambda.command.service.delete:
      name: io.knative.lambda.command.service.delete
      title: Delete a function
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/io.knative.lambda.command.service.delete/v1.0.json
    io.knative.lambda.command.build.start:
      name: io.knative.lambda.command.build.start
      title: Build a function
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/io.knative.lambda.command.build.start/v1.0.json
    io.knative.lambda.command.build.retry:
      name: io.knative.lambda.command.build.retry
      title: Repeat the latest build of a function
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/io.knative.lambda.command.build.retry/v1.0.json
    io.knative.lambda.command.build.cancel:
      name: io.knative.lambda.command.build.cancel
      title: Cancel the running build
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/io.knative.lambda.command.build.cancel/v1.0.json
    io.knative.lambda.invoke.sync:
      name: io.knative.lambda.invoke.sync
      title: Invoke a function and wait for its response
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/io.knative.lambda.invoke.sync/v1.0.json
    io.knative.lambda.invoke.async:
      name: io.knative.lambda.invoke.async
      title: Invoke a function asynchronously
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/io.knative.lambda.invoke.async/v1.0.json
    io.knative.lambda.invoke.scheduled:
      name: io.knative.lambda.invoke.scheduled
      title: Invoke a function at a scheduled time
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/io.knative.lambda.invoke.scheduled/v1.0.json
    io.knative.lambda.invoke.retry:
      name: io.knative.lambda.invoke.retry
      title: Retry an invocation from the dead-letter queue
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/io.knative.lambda.invoke.retry/v1.0.json
    dev.knative.sources.ping:
      name: dev.knative.sources.ping
      title: Invoke a function on its schedule
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/dev.knative.sources.ping/v1.0.json
    io.knative.lambda.response.success:
      name: io.knative.lambda.response.success
      title: An invocation succeeded
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/io.knative.lambda.response.success/v1.0.json
    io.knative.lambda.response.error:
      name: io.knative.lambda.response.error
      title: An invocation failed
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/io.knative.lambda.response.error/v1.0.json
    io.knative.lambda.response.timeout:
      name: io.knative.lambda.response.timeout
      title: An invocation timed out
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/io.knative.lambda.response.timeout/v1.0.json
    io.knative.lambda.lifecycle.build.completed:
      name: io.knative.lambda.lifecycle.build.completed
      title: A build succeeded
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/io.knative.lambda.lifecycle.build.completed/v1.0.json
    io.knative.lambda.lifecycle.build.failed:
      name: io.knative.lambda.lifecycle.build.failed
      title: A build failed
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/io.knative.lambda.lifecycle.build.failed/v1.0.json
    io.knative.lambda.lifecycle.build.timeout:
      name: io.knative.lambda.lifecycle.build.timeout
      title: A build timed out
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/io.knative.lambda.lifecycle.build.timeout/v1.0.json
    io.knative.lambda.lifecycle.build.started:
      name: io.knative.lambda.lifecycle.build.started
      title: A build has started
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/io.knative.lambda.lifecycle.build.started/v1.0.json
    io.knative.lambda.lifecycle.build.progressing:
      name: io.knative.lambda.lifecycle.build.progressing
      title: A build is in progress
      summary: Reserved. The platform neither accepts nor sends this type. See the build log instead.
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/io.knative.lambda.lifecycle.build.progressing/v1.0.json
    io.knative.lambda.lifecycle.build.cancelled:
      name: io.knative.lambda.lifecycle.build.cancelled
      title: A build was cancelled
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/io.knative.lambda.lifecycle.build.cancelled/v1.0.json
    io.knative.lambda.lifecycle.function.created:
      name: io.knative.lambda.lifecycle.function.created
      title: A function was created
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/io.knative.lambda.lifecycle.function.created/v1.0.json
    io.knative.lambda.lifecycle.function.updated:
      name: io.knative.lambda.lifecycle.function.updated
      title: A function was updated
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/io.knative.lambda.lifecycle.function.updated/v1.0.json
    io.knative.lambda.lifecycle.function.deleted:
      name: io.knative.lambda.lifecycle.function.deleted
      title: A function was deleted
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/io.knative.lambda.lifecycle.function.deleted/v1.0.json
    io.knative.lambda.lifecycle.function.ready:
      name: io.knative.lambda.lifecycle.function.ready
      title: A function is ready
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/io.knative.lambda.lifecycle.function.ready/v1.0.json
    io.knative.lambda.lifecycle.function.degraded:
      name: io.knative.lambda.lifecycle.function.degraded
      title: A function is no longer ready
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/io.knative.lambda.lifecycle.function.degraded/v1.0.json
    io.knative.lambda.lifecycle.function.drifted:
      name: io.knative.lambda.lifecycle.function.drifted
      title: A function's objects have drifted
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/io.knative.lambda.lifecycle.function.drifted/v1.0.json
    io.knative.lambda.lifecycle.function.restored:
      name: io.knative.lambda.lifecycle.function.restored
      title: A function's drifted objects were restored
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/io.knative.lambda.lifecycle.function.restored/v1.0.json
    io.knative.lambda.lifecycle.service.created:
      name: io.knative.lambda.lifecycle.service.created
      title: A function's Knative Service was created
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/io.knative.lambda.lifecycle.service.created/v1.0.json
    io.knative.lambda.lifecycle.service.updated:
      name: io.knative.lambda.lifecycle.service.updated
      title: A function's Knative Service was updated
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/io.knative.lambda.lifecycle.service.updated/v1.0.json
    io.knative.lambda.lifecycle.service.deleted:
      name: io.knative.lambda.lifecycle.service.deleted
      title: A function's Knative Service was deleted
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/io.knative.lambda.lifecycle.service.deleted/v1.0.json
    io.knative.lambda.lifecycle.service.ready:
      name: io.knative.lambda.lifecycle.service.ready
      title: A function's Knative Service is ready
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/io.knative.lambda.lifecycle.service.ready/v1.0.json
    io.knative.lambda.lifecycle.service.scaled:
      name: io.knative.lambda.lifecycle.service.scaled
      title: A function's Knative Service was scaled
      summary: Reserved. The platform neither accepts nor sends this type. See Knative's metrics instead.
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/io.knative.lambda.lifecycle.service.scaled/v1.0.json
    io.knative.lambda.notification.alert.critical:
      name: io.knative.lambda.notification.alert.critical
      title: Critical alert that requires immediate action
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/io.knative.lambda.notification.alert.critical/v1.0.json
    io.knative.lambda.notification.alert.warning:
      name: io.knative.lambda.notification.alert.warning
      title: Warning that requires attention
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/io.knative.lambda.notification.alert.warning/v1.0.json
    io.knative.lambda.notification.alert.info:
      name: io.knative.lambda.notification.alert.info
      title: Informational alert
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/io.knative.lambda.notification.alert.info/v1.0.json
    io.knative.lambda.notification.audit.access:
      name: io.knative.lambda.notification.audit.access
      title: Audit record of a read request
      summary: Reserved. The platform neither accepts nor sends this type. See the control plane's log instead.
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/io.knative.lambda.notification.audit.access/v1.0.json
    io.knative.lambda.notification.audit.change:
      name: io.knative.lambda.notification.audit.change
      title: Audit record of a change
      traits:
      - $ref: '#/components/messageTraits/cloudEvent'
      payload:
        schemaFormat: application/schema+json;version=draft-2020-12
        schema:
          $ref: ../automation/schemas/io.knative.lambda.notification.audit.change/v1.0.json
  messageTraits:
    cloudEvent:
      contentType: application/json
      headers:
        type: object
        required:
        - ce-specversion
        - ce-id
        - ce-source
        - ce-type
        properties:
          ce-specversion:
            const: '1.0'
          ce-id: &id001
            type: string
            minLength: 1
            maxLength: 1024
          ce-source: *id001
          ce-type: *id001
          ce-subject: *id001
          ce-dataschema: *id001
          ce-time:
            type: string
            format: date-time
          ce-correlationid:
            type: string
          ce-causationid:
            type: string
          ce-dryrun:
            enum:
            - 'true'
            - 'false'
          ce-allownosubscribers:
            enum:
            - 'true'
            - 'false'
          ce-planid:
            type: string
          traceparent:
            type: string
          tracestate:
            type: string
