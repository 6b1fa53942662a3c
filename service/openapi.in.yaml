# The source of openapi.yaml. Edit this file, and then run `make docs`.
openapi: 3.1.0
info: {title: Knative Lambda, version: 0.0.0, description: 'API of the control plane. It accepts CloudEvents that deploy and invoke functions, and serves functions, builds, plans, runs and logs. The API calls a tenant `third_party_id` and a function name `parser_id`.'}
paths:
  /:
    post:
      operationId: send
      summary: Send an event
      security: [{token: []}, {}]
      description: |
        The `status` of the response depends on the kind of event, shown in parentheses below. The "function fields" are `service_name`, `image_uri`,
        `revision` and `url`, plus `content_hash` and `build_id` if the platform built the image.

        - `started`, `queued` (build): the build Job is running or queued. This may be an existing build of the same code. Fields: `job_name`,
          `build_id`, `service_name`, `image_uri`, `content_hash`; `url` if an older revision is running; `runtime` if the event specified a version.
        - `skipped` (build): this code is already deployed. Fields: the function fields.
        - `superseded` (build): a newer build of the function arrived while this one was queued. Fields: `superseded_by`, the ID of the newer event.
        - `service_created` (build result): the image was rolled out. The function may not be ready yet. Fields: the function fields.
        - `build_failed`, `refused` (build result): the build failed, or its image was rejected. A running function is not changed. Fields:
          `job_name`, `build_id`, `reason`.
        - `updated` (spec): no build was needed. The new configuration is rolled out now, or with the build in progress. Fields: the function fields,
          or `build_id`.
        - `held` (spec, build result): the rollout waits for its replay test. Fields: `service_name`, `trial_id`.
        - `promoted` (promotion): the latest revision receives the requested share of traffic. Fields: the function fields, `percent`.
        - `rolled_back` (rollback): the earlier revision is rolled out. Fields: the function fields, `restored`.
        - `cancelled` (cancellation): the build was aborted. Fields: `job_name`, `build_id`.
        - `deleted` (deletion): the function was deleted or did not exist. Fields: `service_name`.
        - `accepted` (invocation): status 202. The Broker has accepted the event. Fields: `service_name`, `invocation_id`.
        - `accepted` (custom event): status 202. The Broker has accepted the event. Fields: `takers`, the list of subscribers.
        - `acknowledged` (event that is only counted): nothing was changed.
        - `skipped` (any): the event is a duplicate, or a newer event took precedence. Fields: those of the original response, or none.
        - `planned` (any): the event is a dry run. Fields: the plan fields.
        - `parked` (any): the event is pending approval at an approval gate. Fields: the plan fields.
      responses: &event_responses
        '200':
          description: The result of the event, or the function's response to a synchronous invocation.
          content: &event_answers
            application/json:
              schema: {$ref: '#/components/schemas/EventReply'}
        '202':
          description: The asynchronous invocation was accepted.
          content: *event_answers
        '400':
          description: The request is invalid. `details` lists every problem.
          content: &event_errors
            application/json:
              schema: {$ref: '#/components/schemas/EventError'}
        '401':
          description: The token is missing or invalid, or the event has no valid signature.
          content: *event_errors
        '403':
          description: The token lacks the required permission, or API_TOKENS_FILE is not set.
          content: *event_errors
        '404':
          description: Not found.
          content: *event_errors
        '408':
          description: The request body did not arrive in time.
          content: *event_errors
        '409':
          description: The request conflicts with the current state. If Retry-After is set, another process is updating the function.
          content: *event_errors
        '412':
          description: The event's changes differ from the approved plan.
          content: *event_errors
        '413':
          description: The request body is too large.
          content: *event_errors
        '415':
          description: The content encoding is not supported. Only gzip is.
          content: *event_errors
        '422':
          description: There is no code at the source location, or the invoked function rejected its input or failed permanently.
          content: *event_errors
        '429':
          description: Too many requests. Retry after the delay in Retry-After.
          content: *event_errors
        '500':
          description: The control plane or the deployment failed.
          content: *event_errors
        '503':
          description: A dependency is unavailable. Retry after the delay in Retry-After.
          content: *event_errors
        '504':
          description: The invoked function timed out.
          content: *event_errors
      requestBody:
        required: true
        content:
          application/cloudevents+json: {schema: {$ref: '#/components/schemas/CloudEvent'}}
          application/cloudevents-batch+json: {schema: {type: array, items: {$ref: '#/components/schemas/CloudEvent'}, maxItems: 100}}
          application/json: {schema: {description: 'The event data, in binary mode. The attributes are sent as Ce-* headers.'}}
  /events:
    post:
      operationId: sendEvents
      summary: Send an event
      security: [{token: []}, {}]
      description: |
        A request can have at most 256 headers with a total size of 64 KiB. The headers must arrive within 10 s, and the body within 30 s. Bodies
        larger than 256 KiB are parsed one at a time.

        The response to a batch has `results`: the reply or error for each event, with its `http_status`. Events for the same function are processed
        in order. If one of them must be retried, the later ones must be retried too (409).

        The response to a dry run (`dryrun`) is a plan. A null field is unchanged or unknown. A plan has these fields:

        - `summary`: a readable summary. Each line has `about` (its topic), `text`, and `attention` if an approver should review it.
        - `code`: the `files` that differ from the running revision (`compared_with`), with the numbers of `added` and `removed` lines and the `lines`
          themselves. If the code cannot be compared, `unknown` gives the reason.
        - `stable_code`: the same for the stable revision of an unfinished rollout, if the change takes traffic from it.
        - `revision_before`, `revision_after`, `rollout`: the latest revision, and how traffic shifts to it.
        - `configuration`: variables, scaling and schedules, `before` and `after`.
        - `rights_gained`, `rights_lost`: permissions from Roles, bindings, IAM roles, Secrets in variables, and connections.
        - `demand`: the maximum resource requests of all the function's pods, including queue-proxy and the maximum number of concurrent Jobs, as
          `cores`, `gib` and `monthly_usd` (at AWS Fargate prices). GPUs are not counted.
        - `changes`, `steps`: the number of changed objects, and each object with its `differences`. An image that has not been built yet is shown by
          its tag.
        - `upgrade_only`: true if the function's code and settings are unchanged and only the platform causes the steps.
        - `phase_before`, `phase_after`: the function's phase now and immediately after the event.
        - `widens_access`: how the event lets more callers from the internet reach the function; null if it does not.
        - `gates`: the approval gates that the event would match.
      responses: *event_responses
      requestBody: &structured_event
        required: true
        description: |
          A structured event, a batch, or an event's data in binary mode. Set `Content-Type`, because most clients default to `application/json`,
          which selects the binary mode. The schemas of the last two are those of `POST /`: some generators cannot handle more than one.
        content:
          application/cloudevents+json: {schema: {$ref: '#/components/schemas/CloudEvent'}}
          application/cloudevents-batch+json: {}
          application/json: {}
  /cloud-events:
    post:
      operationId: sendCloudEvents
      summary: Send an event
      security: [{token: []}, {}]
      responses: *event_responses
      requestBody: *structured_event
  /cloudevents:
    post:
      operationId: sendCloudevents
      summary: Send an event
      security: [{token: []}, {}]
      responses: *event_responses
      requestBody: *structured_event
  /build:
    post:
      operationId: sendBuild
      summary: Send an event
      security: [{token: []}, {}]
      responses: *event_responses
      requestBody: *structured_event
  /foreign-events:
    post:
      operationId: takeForeignEvent
      summary: Deliver a custom event to its subscribers (called by the Broker's catch-all Trigger)
      responses:
        <<: *event_responses
        '200':
          description: The subscribers, for a sender that accepts this media type and publishes the invocations itself.
          content:
            application/vnd.knative-lambda.subscribers+json: {schema: {type: object, required: [functions, reusable]}}
        '202': {description: The Broker has accepted the resulting invocations.}
      requestBody: &any_event_body
        required: true
        content:
          application/cloudevents+json: {schema: {$ref: '#/components/schemas/CloudEvent'}}
          application/json: {schema: {description: 'The event data, in binary mode. The attributes are sent as Ce-* headers.'}}
  /start-events:
    post:
      operationId: startRun
      summary: Start a durable run (called by the Trigger for events that name the function)
      responses:
        <<: *event_responses
        '202': {description: The run has started.}
      requestBody: *any_event_body
  /health:
    get:
      operationId: health
      summary: Liveness probe
      responses: &live_responses
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/Live'}}}}
  /healthz:
    get:
      operationId: healthz
      summary: Liveness probe
      responses: *live_responses
  /ready:
    get:
      operationId: ready
      summary: Readiness probe, with the status of each dependency
      description: A replica becomes ready once all dependencies have responded, and stays ready during their outages.
      responses: &ready_responses
        '200': &ready {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/Ready'}}}}
        '503': *ready
  /readyz:
    get:
      operationId: readyz
      summary: Readiness probe, with the status of each dependency
      responses: *ready_responses
  /metrics:
    get:
      operationId: metrics
      summary: Prometheus metrics
      responses:
        '200': {description: Success., content: {text/plain: {schema: {type: string}}}}
  /openapi.json:
    get:
      operationId: openapi
      summary: Get this OpenAPI document
      responses: &any_responses
        '200': &any_object {description: Success., content: {application/json: {schema: {type: object}}}}
  /asyncapi.json:
    get:
      operationId: asyncapi
      summary: Get the AsyncAPI document for all event types
      responses: *any_responses
  /schemas:
    get:
      operationId: schemas
      summary: List event types
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/SchemaList'}}}}
  /schemas/{event_type}/{version}:
    get:
      operationId: schema
      summary: Get the JSON Schema of an event type's data
      responses:
        '200': {description: Success., content: {application/schema+json: {schema: {type: object}}}}
        '404': &not_found {description: Not found., content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}}
    post:
      operationId: convertData
      summary: Convert build.start data to another version
      responses:
        '200': *any_object
        '400': &bad_request
          description: The request is invalid. `details` lists every problem.
          content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}
        '404': *not_found
        '408': &late_body {description: The request body did not arrive in time., content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}}
        '413': &long_body {description: The request body is too large., content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}}
        '415': &packed_body {description: The content encoding is not supported. Only gzip is., content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}}
        '500': &failure
          description: The control plane or the deployment failed.
          content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}
      parameters: [{name: from, in: query, required: true, schema: {type: string}}]
      requestBody: {required: true, content: {application/json: {schema: {type: object}}}}
    parameters:
    - {name: event_type, in: path, required: true, schema: {type: string}}
    - {name: version, in: path, required: true, schema: {type: string}}
  /whoami:
    get:
      operationId: whoami
      summary: Get the name and permissions of the token
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/Holder'}}}}
        '401': &unauthorized
          description: The token is missing or invalid, or the event has no valid signature.
          content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}
        '403': &forbidden
          description: The token lacks the required permission, or API_TOKENS_FILE is not set.
          content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}
        '429': &too_many
          description: Too many requests. Retry after the delay in Retry-After.
          content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}
        '500': *failure
        '503': &unavailable
          description: A dependency is unavailable. Retry after the delay in Retry-After.
          content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}
      security: [{token: []}]
  /api/dlq:
    get:
      operationId: deadLetters
      summary: Get the status of the dead-letter queue
      responses: &event_of_plan_responses
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/DeadLetters'}}}}
        '404': *not_found
        '409': &conflict
          description: The request conflicts with the current state. If Retry-After is set, another process is updating the function.
          content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}
        <<: [&token_errors {'401': *unauthorized, '403': *forbidden, '429': *too_many, '500': *failure, '503': *unavailable}, &body_errors {'400': *bad_request, '408': *late_body, '413': *long_body, '415': *packed_body}]
      security: [{token: []}]
  /api/dlq/letters:
    get:
      operationId: listDeadLetters
      summary: List dead letters, oldest first
      description: |
        The following query parameters are also the body fields of a replay or purge request:

        - `third_party_id`, `stage`, `parser_id`, `event_id` and `text`: as for `GET /runs`.
        - `filter`: comma-separated `key=value` pairs. The keys are `category`, `cause`, `reason`, `type`, `source`, `third_party`, `id`, `letter` and `run`.
          A trailing `*` matches any suffix. `id` is that of `internal_event`, if there is one. `type` and `source` match both events.
        - `maxAge`, `minAge`: time since the event was dead-lettered, such as `90s`, `30m`, `24h` or `7d`.
        - `until`: the latest time at which it was dead-lettered.
        - `count`: maximum number of dead letters. The default is 50 for a list, 10 for a replay and 1000 for a purge.
        - `place`: `waiting` (default) or `poison`.

        To get the next page, pass `next` from the response as the `after` parameter. A page can be shorter than `count`.
        `complete: false` means that not all dead letters were examined;
        repeat the request. A search that runs out of time before its first match gets 503. `GET /api/dlq` returns the number of dead letters, their causes, and what is blocking replays.
      responses:
        <<: *event_of_plan_responses
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/DeadLetterList'}}}}
      parameters:
      - {name: third_party_id, in: query, schema: {type: string}}
      - &stage_filter {name: stage, in: query, schema: {type: string, pattern: '^[a-z0-9]([a-z0-9-]{0,28}[a-z0-9])?$'}, description: 'Select one stage, or `production`. Without it, a tenant includes its stages, unless `parser_id` is set.'}
      - {name: parser_id, in: query, schema: {type: string}}
      - &event_id {name: event_id, in: query, schema: &event_id_schema {type: string, minLength: 1, maxLength: 4096}, description: The ID that the sender gave the event.}
      - &search_text {name: text, in: query, schema: {type: string, minLength: 1, maxLength: 200, pattern: '[!-~]'}, description: "A part of the event, its response or its error. Case and surrounding spaces are ignored. Data that `eventingStoredData` keeps in the bucket is not searched. Without the `data` permission, only IDs, types and sources are searched."}
      - {name: filter, in: query, schema: {type: string}}
      - {name: maxAge, in: query, schema: {type: string}}
      - {name: minAge, in: query, schema: {type: string}}
      - {name: until, in: query, schema: {type: string, format: date-time}}
      - {name: count, in: query, schema: {type: integer}}
      - {name: place, in: query, schema: {type: string}}
      - {name: after, in: query, schema: {type: string}}
      security: [{token: []}]
  /api/dlq/letters/{letter}:
    get:
      operationId: deadLetter
      summary: Get a dead letter, including its body
      responses:
        <<: *event_of_plan_responses
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/DeadLetter'}}}}
      security: [{token: []}]
    parameters: [{name: letter, in: path, required: true, schema: {type: string}}]
  /api/dlq/letters/{letter}/replay:
    post:
      operationId: replayDeadLetter
      summary: Replay a dead letter
      responses: *event_of_plan_responses
      security: [{token: []}]
      requestBody: {content: {application/json: {schema: {type: object, additionalProperties: true}}}}
    parameters: [{name: letter, in: path, required: true, schema: {type: string}}]
  /api/dlq/replay:
    post:
      operationId: replayDeadLetters
      summary: Replay dead letters
      description: |
        The body selects dead letters with the same fields as the list: `{"count": 10, "filter": "category=transient", "maxAge": "24h"}`. With
        `force`, they are replayed even if the target queue has a backlog or no consumer. Replaying an event that changes a function requires the
        `deploy` permission. `ids` limits the replay to a list of dead letters, and publishes identical copies of an event once.

        `failures` lists the dead letters that stay in the queue: no queue is bound to their type, their body is not an event, or the token may not
        send them. `stopped` gives the reason why the rest were not replayed. To run the scheduled replay now, use `kubectl port-forward` to send
        `POST /dlq/process` to the Service `knative-lambda-dlq-handler`.
      responses: *event_of_plan_responses
      security: [{token: []}]
      requestBody: {content: {application/json: {schema: {type: object, additionalProperties: true}}}}
  /api/dlq/purge:
    post:
      operationId: purgeDeadLetters
      summary: Purge dead letters
      description: |
        The body selects dead letters with the same fields as the list, and must confirm the purge: `{"filter": "category=permanent", "confirm":
        true}`.
      responses: *event_of_plan_responses
      security: [{token: []}]
      requestBody: {content: {application/json: {schema: {type: object, additionalProperties: true}}}}
  /async-jobs/stats:
    get:
      operationId: queue
      summary: Get the status of the event queue
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/Queue'}}}}
        <<: *token_errors
      security: [{token: []}]
  /unknown-functions:
    get:
      operationId: unknownFunctions
      summary: List functions that were in the cluster but not in the state backend at the last check
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/UnknownFunctions'}}}}
        '401': *unauthorized
        '403': *forbidden
        '429': *too_many
        '500': *failure
      security: [{token: []}]
  /broker:
    get:
      operationId: broker
      summary: Check that the Broker accepts events, by sending a probe event that has no subscribers
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/Broker'}}}}
        <<: *token_errors
      security: [{token: []}]
  /status:
    get:
      operationId: status
      summary: List the environment's problems (cached for a few seconds)
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/EnvironmentStatus'}}}}
        <<: *token_errors
      security: [{token: []}]
  /functions:
    get:
      operationId: functions
      summary: List functions (paginated)
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/FunctionList'}}}}
        '400': *bad_request
        <<: *token_errors
      security: [{token: []}]
      parameters:
      - {name: q, in: query, schema: {type: string, minLength: 1, maxLength: 127, description: A substring of `tenant/function`.}}
      - &third_party
        name: third_party_id
        in: query
        description: A tenant with all its stages, or `TENANT..STAGE` for one stage. With `parser_id`, it names exactly one function.
        schema: &tenant_id {type: string, minLength: 1, maxLength: 63, pattern: '^[A-Za-z0-9]([A-Za-z0-9_-]|\.(?!\.))*(?<![._-])(\.\.(?!production$)[a-z0-9]([a-z0-9-]{0,28}[a-z0-9])?)?$'}
      - {name: application, in: query, schema: {type: string, minLength: 1, maxLength: 256, description: The ID of an application.}}
      - {name: phase, in: query, schema: &phase {type: string, enum: [absent, building, ready, updating, failed, deleted]}}
      - &limit {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 100, default: 30}}
      - {name: continue, in: query, schema: &stack {type: string, minLength: 1, maxLength: 253, pattern: '^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$'}}
  /plans:
    get:
      operationId: plans
      summary: List plans that are pending approval, earliest expiry first (paginated)
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/PlanList'}}}}
        '400': *bad_request
        <<: *token_errors
      security: [{token: []}]
      parameters:
      - *third_party
      - *limit
      - {name: continue, in: query, schema: {type: string, pattern: '^[0-9]{8}T[0-9]{6}Z(/[A-Za-z0-9._-]{1,63}){3}$'}}
  /plans/{plan_id}/approve:
    post:
      operationId: approvePlan
      summary: Approve and apply a plan
      responses:
        '200': &answer {description: The result of the event., content: {application/json: {schema: {$ref: '#/components/schemas/Answer'}}}}
        '400': *bad_request
        '404': *not_found
        '409': *conflict
        '412':
          description: The event's changes differ from the approved plan. The event is now pending approval with the plan in `details`.
          content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}
        '422': &no_code {description: There is no code at the source location., content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}}
        <<: *token_errors
      security: [{token: []}]
    parameters: &plan [{name: plan_id, in: path, required: true, description: The plan ID or a unique prefix of it., schema: {type: string, pattern: '^(plan-)?[0-9a-f]{6,32}$'}}]
  /plans/{plan_id}/reject:
    post:
      operationId: rejectPlan
      summary: Reject a plan
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/Rejection'}}}}
        '404': *not_found
        '409': *conflict
        <<: [*token_errors, *body_errors]
      security: [{token: []}]
      requestBody: {content: {application/json: {schema: {$ref: '#/components/schemas/Reason'}}}}
    parameters: *plan
  /functions/{third_party_id}/{parser_id}:
    get:
      operationId: function
      summary: Get a function and its history, or wait for a change with If-None-Match and `wait`
      responses:
        '200':
          description: Success.
          content: {application/json: {schema: {$ref: '#/components/schemas/Function'}}}
          headers: {ETag: {schema: {type: string}}}
        '400': *bad_request
        '404': *not_found
        '304': {description: The function did not change within `wait` seconds., headers: {ETag: {schema: {type: string}}}}
        <<: *token_errors
      security: [{token: []}]
      parameters:
      - {name: wait, in: query, schema: {type: integer, minimum: 0, maximum: 30, default: 0, description: 'Maximum time to wait for a change, in seconds.'}}
      - {name: cold_starts, in: query, schema: {title: IncludeColdStarts, type: string, enum: ['true', 'false'], default: 'false', description: Whether to include `cold_starts`. The ETag ignores it.}}
      - {name: live_status, in: query, schema: {type: string, enum: ['true', 'false'], default: 'true', description: 'Whether `status` covers failed invocations, pending callbacks, the backlog and the Triggers. Without them, the request is faster.'}}
      - {name: deployment, in: query, schema: {type: string, minLength: 1, description: 'The ID of an event that has deployed the function. The response then has `deployment`, and `wait` waits while that is in progress.'}}
      - {name: If-None-Match, in: header, schema: {type: string}}
    post:
      operationId: callFunction
      summary: Invoke a function and wait for its response
      description: Needs a token with the `deploy` permission. On port 8081, a function of the same tenant needs no token.
      responses:
        '200':
          description: "The function's response. It has `error` if the handler has returned a status of 400 or more."
          content: &invocation_reply {application/json: {schema: {$ref: '#/components/schemas/InvocationReply'}}}
        '202': {description: The durable run continues., content: *invocation_reply}
        '400': &invocation_error
          description: The request was rejected, or the function has failed. The statuses are those of `POST /`.
          content: {application/json: {schema: {$ref: '#/components/schemas/InvocationError'}}}
        '401': *invocation_error
        '403': *invocation_error
        '404': *invocation_error
        '408': *invocation_error
        '409': *invocation_error
        '412': *invocation_error
        '413': *invocation_error
        '415': *invocation_error
        '422': *invocation_error
        '429': *invocation_error
        '500': *invocation_error
        '503': *invocation_error
        '504': *invocation_error
      security: [{token: []}, {}]
      requestBody:
        # With a second media type, generated Python clients cannot tell which one a body has, and fail.
        content: {application/json: {schema: {}}}
        description: The payload that the function receives as its event. Send bytes as `application/octet-stream`.
    parameters: &function
    - &third_party_in_path
      name: third_party_id
      in: path
      required: true
      description: A tenant, or `TENANT..STAGE` for one of its stages.
      schema: *tenant_id
    - &parser_in_path
      name: parser_id
      in: path
      required: true
      schema: &name {type: string, minLength: 1, maxLength: 63, pattern: '^[A-Za-z0-9]([A-Za-z0-9_-]|\.(?!\.))*(?<![._-])$'}
  /functions/{third_party_id}/{parser_id}/secrets:
    get:
      operationId: listSecrets
      summary: List the keys of a function's Secret
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/SecretKeys'}}}}
        '404': *not_found
        <<: *token_errors
      security: [{token: []}]
    post:
      operationId: setSecrets
      summary: Set keys of a function's Secret, and restart the functions that use them. A failed restart restores the previous values
      responses:
        '200': &secret_change {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/SecretChange'}}}}
        '404': *not_found
        '409': *conflict
        <<: [*token_errors, *body_errors]
      security: [{token: []}]
      parameters: &dry_run
      - {name: dry_run, in: query, schema: {type: string, enum: ['true', 'false']}, description: Check the request without changing anything.}
      requestBody: {content: {application/json: {schema: {$ref: '#/components/schemas/SecretValues'}}}}
    parameters: *function
  /functions/{third_party_id}/{parser_id}/secrets/{key}:
    put:
      operationId: setSecret
      summary: Set a key of a function's Secret. Running instances keep the old value until they restart
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/SecretKey'}}}}
        '404': *not_found
        '409': *conflict
        '412': {description: The value is not stored until the plan in `details` is approved., content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}}
        <<: [*token_errors, *body_errors]
      security: [{token: []}]
      parameters: *dry_run
      requestBody: {content: {application/octet-stream: {schema: {type: string, format: binary}}}, description: The value. At most 127 KiB of UTF-8 without NUL bytes.}
    delete:
      operationId: deleteSecret
      summary: Delete a key of a function's Secret. No function may be using it
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/SecretKey'}}}}
        '404': *not_found
        <<: [*token_errors, *body_errors]
      security: [{token: []}]
      parameters: *dry_run
    parameters:
    - *third_party_in_path
    - *parser_in_path
    - {name: key, in: path, required: true, schema: {type: string, pattern: '^[A-Za-z_][A-Za-z0-9_]{0,252}$'}}
  /tenants/{third_party_id}/secrets:
    get:
      operationId: listSharedSecrets
      summary: List the keys of a tenant's shared Secret
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/SecretKeys'}}}}
        '404': *not_found
        <<: *token_errors
      security: [{token: []}]
    post:
      operationId: setSharedSecrets
      summary: Set keys of a tenant's shared Secret, and restart the functions that use them. A failed restart restores the previous values
      responses:
        '200': *secret_change
        '404': *not_found
        '409': *conflict
        <<: [*token_errors, *body_errors]
      security: [{token: []}]
      parameters: *dry_run
      requestBody: {content: {application/json: {schema: {$ref: '#/components/schemas/SecretValues'}}}}
    parameters:
    - *third_party_in_path
  /tenants/{third_party_id}/secrets/{key}:
    put:
      operationId: setSharedSecret
      summary: Set a key of a tenant's shared Secret. Running instances keep the old value until they restart
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/SecretKey'}}}}
        '404': *not_found
        '409': *conflict
        '412': {description: The value is not stored until the plan in `details` is approved., content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}}
        <<: [*token_errors, *body_errors]
      security: [{token: []}]
      parameters: *dry_run
      requestBody: {content: {application/octet-stream: {schema: {type: string, format: binary}}}, description: The value. At most 127 KiB of UTF-8 without NUL bytes.}
    delete:
      operationId: deleteSharedSecret
      summary: Delete a key of a tenant's shared Secret. No function may be using it
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/SecretKey'}}}}
        '404': *not_found
        <<: [*token_errors, *body_errors]
      security: [{token: []}]
      parameters: *dry_run
    parameters:
    - *third_party_in_path
    - {name: key, in: path, required: true, schema: {type: string, pattern: '^[A-Za-z_][A-Za-z0-9_]{0,252}$'}}
  /secret-changes/{plan_id}:
    get:
      operationId: secretChange
      summary: Get the progress of a change of secrets that needed an approval or restarts
      responses:
        '200': *secret_change
        '404': *not_found
        <<: *token_errors
      security: [{token: []}]
    parameters: [{name: plan_id, in: path, required: true, description: The ID of the change., schema: {type: string}}]
  /stages:
    get:
      operationId: listStages
      summary: List stages with their functions and their expiry
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/Stages'}}}}
        '400': *bad_request
        '404': *not_found
        <<: *token_errors
      security: [{token: []}]
      parameters: [*third_party]
  /releases:
    get:
      operationId: listReleases
      summary: List the releases of a stage, newest first
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/ReleaseList'}}}}
        '400': *bad_request
        '404': *not_found
        <<: *token_errors
      security: [{token: []}]
      parameters:
      - {name: third_party_id, in: query, description: '`TENANT` for production, or `TENANT..STAGE`. The default is the one that the token is restricted to.', schema: *tenant_id}
  /stages/{third_party_id}:
    parameters:
    - {name: third_party_id, in: path, required: true, description: 'The stage, as `TENANT..STAGE`.', schema: *tenant_id}
    delete:
      operationId: deleteStage
      summary: Delete a stage with its functions and Secrets
      responses:
        '200': {description: The stage was deleted., content: {application/json: {schema: {$ref: '#/components/schemas/Stage'}}}}
        '202': {description: Deleting the functions in `remaining` needs an approval. The Secrets remain., content: {application/json: {schema: {$ref: '#/components/schemas/Stage'}}}}
        '404': *not_found
        '409': *conflict
        <<: [*token_errors, *body_errors]
      security: [{token: []}]
      parameters: *dry_run
  /tenants:
    get:
      operationId: listTenants
      summary: List tenants with their usage and quotas
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/Tenants'}}}}
        '400': *bad_request
        '404': *not_found
        <<: *token_errors
      security: [{token: []}]
      parameters:
      - {name: third_party_id, in: query, schema: *name}
  /tenants/{tenant}:
    parameters:
    - {name: tenant, in: path, required: true, schema: *name}
    put:
      operationId: putTenant
      summary: Create, suspend or resume a tenant, or set its quotas
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/TenantRecord'}}}}
        '413': *bad_request
        '400': *bad_request
        '404': *not_found
        '409': *conflict
        <<: *token_errors
      security: [{token: []}]
      parameters: *dry_run
      requestBody:
        content:
          application/json:
            schema:
              type: object
              description: An omitted field stays unchanged.
              additionalProperties: false
              properties:
                quotas: {$ref: '#/components/schemas/QuotaOverrides'}
                suspended: {type: boolean}
    delete:
      operationId: deleteTenant
      summary: Delete a tenant with all of its stages and data
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/TenantDeletion'}}}}
        '202': {description: The deletion is running. A dry run shows its progress., content: {application/json: {schema: {$ref: '#/components/schemas/TenantDeletion'}}}}
        '404': *not_found
        '409': *conflict
        <<: [*token_errors, *body_errors]
      security: [{token: []}]
      parameters: *dry_run
  /tenants/{tenant}/outcomes:
    parameters:
    - {name: tenant, in: path, required: true, schema: *name}
    get:
      operationId: getWaitingOutcomes
      summary: Describe the outcomes of a tenant and its stages whose callbacks have failed
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                type: object
                properties:
                  count: {type: integer, description: 'The number of outcomes. With amqp, it can omit up to 50 for each consumer replica.'}
                  size_bytes: {type: integer, description: The room that they use.}
                  age_seconds: {type: number, description: How long the oldest one has waited.}
                  status: {type: [integer, 'null'], description: 'The status of a recent failed callback, or null without a response.'}
                  error: {type: string, description: Why that callback has failed.}
                required: [count, size_bytes, age_seconds, status, error]
                additionalProperties: false
        '400': *bad_request
        '404': *not_found
        <<: *token_errors
      security: [{token: []}]
    delete:
      operationId: purgeWaitingOutcomes
      summary: Delete those outcomes, so that their callbacks never arrive
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                type: object
                properties:
                  purged: {type: integer, description: 'The number of deleted outcomes. With amqp, those between two attempts are deleted later, and not counted.'}
                  complete: {type: boolean, description: 'Whether none is left. If not, repeat the request.'}
                required: [purged, complete]
                additionalProperties: false
        '404': *not_found
        '409': *conflict
        <<: [*token_errors, *body_errors]
      security: [{token: []}]
  /usage:
    get:
      operationId: getUsage
      summary: Report the usage of tenants over a period
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/Usage'}}}}
        '400': *bad_request
        '404': *not_found
        <<: *token_errors
      security: [{token: []}]
      parameters:
      - {name: third_party_id, in: query, schema: *name}
      - {name: since, in: query, schema: {type: string, format: date-time}, description: Rounded down to the hour. The default is the start of the month in UTC.}
      - {name: until, in: query, schema: {type: string, format: date-time}, description: Rounded down to the hour. The default is now. A period has at most 100 days.}
      - {name: by_function, in: query, schema: {type: boolean}, description: Add `functions` to each tenant.}
  /audit-events:
    get:
      operationId: listAuditEvents
      summary: List the audit events of the last `storageContextDays`, newest first
      responses:
        '200':
          description: A page. It can be empty although `continue` is set.
          content:
            application/json:
              schema:
                type: object
                properties:
                  events: {type: array, items: {type: object, description: 'The data of a `notification.audit.change` event, with its `id`.'}}
                  count: {type: integer}
                  continue: {anyOf: [{type: string}, {type: 'null'}]}
                required: [events, count, continue]
                additionalProperties: false
        '400': *bad_request
        '409': *conflict
        <<: *token_errors
      security: [{token: []}]
      parameters:
      - {name: user, in: query, schema: {type: string}, description: The name of a token or a person.}
      - {name: third_party_id, in: query, schema: {type: string}, description: 'A tenant with its stages, or one stage.'}
      - {name: since, in: query, schema: {type: string, format: date-time}}
      - {name: until, in: query, schema: {type: string, format: date-time}, description: This time is excluded.}
      - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 100}}
      - {name: continue, in: query, schema: {type: string}, description: '`continue` of the previous page.'}
  /tokens:
    get:
      operationId: listTokens
      summary: List the tokens that were created through the API
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/Tokens'}}}}
        '400': *bad_request
        '404': *not_found
        <<: *token_errors
      security: [{token: []}]
      parameters:
      - {name: third_party_id, in: query, schema: *name}
    post:
      operationId: createToken
      summary: Create a token with at most the permissions and the tenant of the request's token
      responses:
        '200': {description: The dry run succeeded., content: {application/json: {schema: {$ref: '#/components/schemas/Token'}}}}
        '201': {description: The token was created., content: {application/json: {schema: {$ref: '#/components/schemas/Token'}}}}
        '409': *conflict
        <<: [*token_errors, *body_errors]
      security: [{token: []}]
      parameters: *dry_run
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/NewToken'}}}}
  /tokens/{token_id}:
    delete:
      operationId: revokeToken
      summary: Revoke a token and the tokens that it created
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/Token'}}}}
        '404': *not_found
        '409': *conflict
        <<: [*token_errors, *body_errors]
      security: [{token: []}]
      parameters: *dry_run
    parameters:
    - {name: token_id, in: path, required: true, schema: {type: string, pattern: '^[0-9a-f]{12}$'}}
  /functions/{third_party_id}/{parser_id}/logs:
    get:
      operationId: functionLogs
      summary: Get or follow a function's logs
      responses:
        '200':
          description: >-
            The logs of all the function's pods. As server-sent events, each log line has its timestamp as the ID and JSON (time, pod, revision, text, level, message)
            as the data. A `state` event reports that the function scaled to zero or is running again. An `unread` event lists the pods whose logs are
            temporarily unavailable. The last event is `end`, unless the log is followed.
          content: {text/plain: {schema: {type: string}}, text/event-stream: {}}
        '204': {description: The client already has the whole log.}
        '400': *bad_request
        '404': *not_found
        '406': &not_acceptable
          description: The response is not available in an accepted content type.
          content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}
        <<: *token_errors
      parameters:
      - {name: follow, in: query, schema: {type: string, enum: ['true', 'false'], default: 'false'}}
      - {name: tail, in: query, schema: {type: integer, minimum: 1, maximum: 10000, description: Number of most recent lines to return.}}
      - {name: since, in: query, schema: {type: integer, minimum: 1, maximum: 2592000, description: 'Maximum age of a line, in seconds.'}}
      - {name: revision, in: query, schema: {type: integer, minimum: 1, maximum: 1000000000}}
      - {name: Last-Event-ID, in: header, schema: {type: string, pattern: '^([0-9]{1,19}|end)$'}}
      security: [{token: []}]
    parameters: *function
  /stages/{third_party_id}/logs:
    get:
      operationId: stageLogs
      summary: Get or follow the logs of all functions of a stage
      responses:
        '200':
          description: >-
            The lines of all functions, in time order. As server-sent events, each has its timestamp as the ID and JSON (time, pod, revision, text, level, message,
            third_party_id, parser_id) as the data. An `unread` event names the logs that are temporarily unavailable. The last event is `end`, unless
            the log is followed.
          content: {text/plain: {schema: {type: string}}, text/event-stream: {}}
        '204': {description: The client already has the whole log.}
        '400': *bad_request
        '404': *not_found
        '406': *not_acceptable
        <<: *token_errors
      parameters:
      - {name: follow, in: query, schema: {type: string, enum: ['true', 'false'], default: 'false'}}
      - {name: tail, in: query, schema: {type: integer, minimum: 1, maximum: 10000, description: Number of most recent lines to return for each function.}}
      - {name: since, in: query, schema: {type: integer, minimum: 1, maximum: 2592000, description: 'Maximum age of a line, in seconds.'}}
      - {name: Last-Event-ID, in: header, schema: {type: string, pattern: '^([0-9]{1,19}|end)$'}}
      security: [{token: []}]
    parameters:
    - {name: third_party_id, in: path, required: true, description: 'The stage, as `TENANT..STAGE`, or `TENANT` for production.', schema: *tenant_id}
  /logs:
    get:
      operationId: eventWay
      summary: Search logs by an event's ID or correlation ID (paginated)
      description: One of the two IDs is required. A page has the latest lines, in chronological order, and the next page has earlier ones.
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/EventWay'}}}}
        '400': *bad_request
        <<: *token_errors
      parameters:
      - *third_party
      - *stage_filter
      - {name: parser_id, in: query, schema: *name}
      - *event_id
      - {name: correlation_id, in: query, schema: {type: string, pattern: '^[!-~]{1,128}$'}}
      - {name: continue, in: query, schema: {type: string, pattern: '^[0-9]{1,19}$'}}
      - {name: since, in: query, schema: {type: integer, minimum: 1, maximum: 2592000, default: 3600, description: 'Maximum age of a line, in seconds.'}}
      security: [{token: []}]
  /functions/{third_party_id}/{parser_id}/backlog:
    delete:
      operationId: purgeBacklog
      summary: Delete the events that wait for a function, including its overflow in the dead-letter queue
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                type: object
                properties:
                  purged: {type: integer, description: The number of deleted events.}
                  overflow: {type: integer, description: How many of them were in the dead-letter queue.}
                  complete: {type: boolean, description: 'Whether the whole dead-letter queue was read and no held event is left. If not, repeat the request.'}
                required: [purged, overflow, complete]
                additionalProperties: false
        '404': *not_found
        '409': *conflict
        <<: [*token_errors, *body_errors]
      security: [{token: []}]
    parameters: *function
  /functions/{third_party_id}/{parser_id}/retry:
    post:
      operationId: retryFunction
      summary: Replay a function's dead letters, and retry its failed runs that have none
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/FunctionRetry'}}}}
        '404': *not_found
        '409': *conflict
        <<: [*token_errors, *body_errors]
      security: [{token: []}]
      parameters:
      - {name: dry_run, in: query, schema: {type: boolean}, description: Only count what would be retried.}
      - {name: continue, in: query, schema: {type: string}, description: '`continue` of the previous response. Failures since the first request are excluded, so a request with it is safe to repeat.'}
    parameters: *function
  /functions/{third_party_id}/{parser_id}/pause:
    put:
      operationId: pauseFunction
      summary: Pause a function
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/TenantRecord'}}}}
        '404': *not_found
        '409': *conflict
        <<: [*token_errors, *body_errors]
      security: [{token: []}]
      parameters: *dry_run
    delete:
      operationId: resumeFunction
      summary: Resume a paused function
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/TenantRecord'}}}}
        '404': *not_found
        '409': *conflict
        <<: [*token_errors, *body_errors]
      security: [{token: []}]
      parameters: *dry_run
    parameters: *function
  /functions/{third_party_id}/{parser_id}/drift:
    post:
      operationId: checkDrift
      summary: Check a function for drift
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/Function'}}}}
        '404': *not_found
        '409': *conflict
        <<: *token_errors
      security: [{token: []}]
    parameters: *function
  /functions/{third_party_id}/{parser_id}/restore:
    get:
      operationId: planRestoration
      summary: Preview the restore of a function whose objects or image are missing
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/Restoration'}}}}
        '404': *not_found
        '409': *conflict
        <<: *token_errors
      security: [{token: []}]
    post:
      operationId: restoreFunction
      summary: Restore a function (a healthy function is not changed)
      parameters:
      - name: renew
        in: query
        schema: {type: string, enum: ['true', 'false'], default: 'false'}
        description: Whether to apply the environment's current settings, even to a healthy function.
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/Restoration'}}}}
        '400': *bad_request
        '404': *not_found
        '409': *conflict
        <<: *token_errors
      security: [{token: []}]
    parameters: *function
  /event-data/{key}:
    get:
      operationId: eventData
      summary: Get the stored data of a large shared event (called by the consumer)
      parameters:
      - {name: key, in: path, required: true, schema: {type: string}}
      responses:
        '200': {description: The data., content: {application/octet-stream: {schema: {type: string, format: binary}}}}
        '410': {description: The data has expired.}
        '429': *too_many
        '503': *unavailable
  /delivery/{third_party_id}/{parser_id}:
    get:
      operationId: deliverySettings
      summary: Get how a function's events are delivered (called by the consumer)
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                type: object
                required: [concurrency, durable]
                properties:
                  concurrency: {type: integer, description: The maximum number of concurrent deliveries.}
                  durable: {type: boolean, description: Whether the events go to /start-events.}
                  revision: {type: integer, description: The number of the newest revision. Absent while it is starting.}
                  renamed_to: {type: string, description: The name of the Knative Service. Absent if it has the default name.}
        '404': *not_found
    post:
      operationId: deliver
      summary: Forward an event to a function and check its response (called by the function's Trigger, with `tenantIsolation`)
      responses:
        default: {description: "The function's status and response, 403 if its event is not allowed, or 502 if it did not respond."}
      requestBody: *any_event_body
    parameters: *function
  /functions/{third_party_id}/{parser_id}/trial:
    get:
      operationId: trial
      summary: Get a function's latest replay test, with the result for each recorded invocation
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/Trial'}}}}
        '404': *not_found
        <<: *token_errors
      security: [{token: []}]
    parameters: *function
  /functions/{third_party_id}/{parser_id}/waiting-runs:
    get:
      operationId: waitingRuns
      summary: Count a function's unfinished durable runs by revision
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/WaitingRuns'}}}}
        '404': *not_found
        <<: *token_errors
      security: [{token: []}]
    parameters: *function
  /functions/{third_party_id}/{parser_id}/waiting-runs/check:
    post:
      operationId: checkWaitingRuns
      summary: Replay durable runs from earlier revisions against the latest revision, without side effects
      responses: &checked
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/CheckedRuns'}}}}
        '404': *not_found
        '409': *conflict
        <<: *token_errors
      security: [{token: []}]
    parameters: *function
  /functions/{third_party_id}/{parser_id}/waiting-runs/questions:
    get:
      operationId: replayQuestions
      summary: Get the replay inputs for checking durable runs against code that is not deployed
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/ReplayQuestions'}}}}
        '404': *not_found
        <<: *token_errors
      security: [{token: []}]
    parameters: *function
  /functions/{third_party_id}/{parser_id}/waiting-runs/answers:
    post:
      operationId: judgeReplays
      summary: Check durable runs using the replay results of code that is not deployed
      requestBody: {content: {application/json: {schema: {$ref: '#/components/schemas/ReplayAnswers'}}}, required: true}
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/CheckedRuns'}}}}
        '400': *bad_request
        '404': *not_found
        <<: *token_errors
      security: [{token: []}]
    parameters: *function
  /functions/{third_party_id}/{parser_id}/waiting-runs/move:
    post:
      operationId: moveWaitingRuns
      summary: Move compatible durable runs to the latest revision
      responses: *checked
      security: [{token: []}]
    parameters: *function
  /functions/{third_party_id}/{parser_id}/revisions/{revision}/provenance:
    get:
      operationId: provenance
      summary: Get the provenance of a revision
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/Chain'}}}}
        '404': *not_found
        <<: *token_errors
      security: [{token: []}]
    parameters: &revision
    - *third_party_in_path
    - *parser_in_path
    - {name: revision, in: path, required: true, schema: {type: integer, minimum: 1, maximum: 1000000000}}
  /functions/{third_party_id}/{parser_id}/revisions/{revision}/code:
    get:
      operationId: revisionCode
      summary: Download the code of a revision
      responses:
        '200': {description: A tar.gz archive., content: {application/gzip: {}}}
        '404': *not_found
        <<: *token_errors
      security: [{token: []}]
    parameters: *revision
  /functions/{third_party_id}/{parser_id}/code/{sha256}:
    head:
      operationId: lookForCode
      summary: Check whether a code archive exists
      responses:
        '200':
          description: The code exists.
          headers: {Knative-Lambda-Bucket: {schema: {type: string}}, Knative-Lambda-Key: {schema: {type: string}}}
        '400': {description: The request is invalid. `details` lists every problem.}
        '404': {description: Not found.}
        '401': {description: 'The token is missing or invalid, or the event has no valid signature.'}
        '403': {description: 'The token lacks the required permission, or API_TOKENS_FILE is not set.'}
        '429': {description: Too many requests. Retry after the delay in Retry-After.}
        '500': {description: The control plane or the deployment failed.}
        '503': {description: A dependency is unavailable. Retry after the delay in Retry-After.}
      security: [{token: []}]
    put:
      operationId: putCode
      summary: Upload code
      responses:
        '200': {description: The code already existed and was uploaded again., content: {application/json: {schema: {$ref: '#/components/schemas/Code'}}}}
        '201': {description: The code was uploaded., content: {application/json: {schema: {$ref: '#/components/schemas/Code'}}}}
        '400': *bad_request
        '404': *not_found
        '408': *late_body
        '413': *long_body
        <<: *token_errors
      requestBody: {required: true, content: {application/octet-stream: {schema: {type: string, format: binary, description: 'A tar, tar.gz or zip archive of the function''s directory.'}}}}
      security: [{token: []}]
    parameters:
    - *third_party_in_path
    - *parser_in_path
    - {name: sha256, in: path, required: true, schema: {type: string, pattern: '^[0-9a-f]{64}$'}}
  /provenance:
    get:
      operationId: findProvenance
      summary: Find revisions by image digest, source digest or event (specify exactly one parameter)
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/ChainList'}}}}
        '400': *bad_request
        <<: *token_errors
      security: [{token: []}]
      parameters:
      - {name: digest, in: query, schema: {type: string, pattern: '^(sha256:)?[0-9a-f]{64}$'}}
      - {name: event, in: query, schema: {type: string, minLength: 1, maxLength: 1024}}
  /builds:
    get:
      operationId: builds
      summary: List builds, newest first
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/BuildList'}}}}
        '400': *bad_request
        <<: *token_errors
      security: [{token: []}]
      parameters:
      - *third_party
      - name: parser_id
        in: query
        schema: *name
      - {name: stage, in: query, schema: {type: string, pattern: '^[a-z0-9]([a-z0-9-]{0,28}[a-z0-9])?$'}, description: 'A stage, or production.'}
      - {name: status, in: query, schema: {type: string, enum: [pending, running, succeeded, failed]}}
      - &correlation_id {name: correlation_id, in: query, schema: {type: string, pattern: '^[!-~]{1,128}$'}}
      - *limit
  /build-results:
    post:
      operationId: sendBuildResult
      summary: Report the result of an isolated build
      description: With tenantIsolation, a build's monitor calls this route. Its bearer token is the credential of the build's pod.
      responses:
        '202': {description: The result was processed.}
        '400': *bad_request
        '403': *forbidden
        '429': *too_many
        '500': *failure
        '503': *unavailable
      parameters:
      - {name: Knative-Lambda-Pod, in: header, required: true, schema: {type: string}, description: The name of the build's pod.}
      requestBody: {content: {application/json: {schema: {}}}, description: The data of a build.complete or build.failed event in binary mode.}
  /invocation-records:
    post:
      operationId: sendInvocationRecords
      summary: Send a batch of invocation records from a function's pod
      description: Runtimes call this route. The control plane takes the function and the revision from the sending pod.
      responses:
        '204':
          description: The batch was accepted.
          headers: {Knative-Lambda-Interval: {schema: {type: integer}, description: Seconds to wait before the next routine batch.}}
        '400': *bad_request
        '403': *forbidden
        '429': *too_many
        '500': *failure
        '503': *unavailable
        '413': {description: The batch is larger than 4 MiB., content: {application/json: {}}}
      parameters:
      - {name: Knative-Lambda-Pod, in: header, required: true, schema: {type: string}, description: The name of the sending pod.}
      requestBody: {content: {application/jsonl: {}}, description: 'A header line, followed by one line for each record.'}
  /publish/{third_party_id}/{parser_id}:
    post: &publish
      operationId: publish
      summary: Publish an event from a function's pod
      description: The control plane sets the function's tenant on the event, and rejects the platform's event types.
      responses:
        '202': {description: The Broker has accepted the event.}
        '400': *bad_request
        '403': *forbidden
        '404': *not_found
        '413': {description: The event is larger than 10 MiB plus 64 KiB., content: {application/json: {}}}
        '429': *too_many
        '500': *failure
        '503': *unavailable
      parameters: *function
      requestBody: *any_event_body
  /publish/{third_party_id}/{parser_id}/:
    post:
      <<: *publish
      operationId: publishWithSlash
  /runs:
    get:
      operationId: runs
      summary: List failed invocations, Jobs and durable runs, newest first (paginated)
      description: With `text` or `event_id`, the list includes the invocation history and dead letters. A page can be empty although `continue` is set.
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/RunList'}}}}
        '400': *bad_request
        <<: *token_errors
      security: [{token: []}]
      parameters:
      - *third_party
      - *stage_filter
      - name: parser_id
        in: query
        schema: *name
      - *event_id
      - *correlation_id
      - *limit
      - {name: continue, in: query, schema: {type: string, pattern: '^[0-9]{14}/[A-Za-z0-9._/~-]{1,250}$'}}
      - {name: all, in: query, schema: {type: string, enum: ['true']}, description: 'Include the invocation history of the function, or, if no function is specified, of the 20 most recently invoked functions.'}
      - {name: slowest, in: query, schema: {type: string, enum: ['true']}, description: 'Include the invocation history, sorted by duration, on a single page.'}
      - *search_text
  /event-status:
    get:
      operationId: eventStatus
      summary: Tell what each function did with an event
      description: The response is 200 even if the platform has no record of the event, because it may still be waiting, or its records may have expired.
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/EventStatus'}}}}
        '400': *bad_request
        '404': *not_found
        <<: *token_errors
      security: [{token: []}]
      parameters:
      - {name: event_id, in: query, required: true, schema: *event_id_schema}
      - *third_party
      - *stage_filter
      - {name: parser_id, in: query, schema: *name}
      - {name: since, in: query, schema: {type: integer, minimum: 1, maximum: 2592000}, description: "Search the logs of so many seconds. The default is the time around the event's records, or else the last hour."}
  /runs/{run_id}:
    get:
      operationId: run
      summary: Get a run with its stack trace and log lines, or its steps
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/Run'}}}}
        '404': *not_found
        <<: *token_errors
      security: [{token: []}]
    parameters: &run [{name: run_id, in: path, required: true, schema: {type: string, pattern: '^[0-9a-f]{6,16}$', description: The run ID or a unique prefix of it.}}]
  /runs/{run_id}/trace:
    get:
      operationId: runTrace
      summary: Get the tree of the runs that share a run's correlation ID and tenant
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/Trace'}}}}
        '404': *not_found
        <<: *token_errors
      security: [{token: []}]
    parameters: *run
  /runs/{run_id}/retry:
    post:
      operationId: retryRun
      summary: Retry a run on the current revision
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/Retry'}}}}
        '400': *bad_request
        '404': *not_found
        '409': *conflict
        <<: *token_errors
      security: [{token: []}]
      parameters:
      - {name: from, in: query, schema: {type: string, maxLength: 256}, description: 'The step of a durable run to retry from, by name or ID prefix. The results of earlier steps are kept.'}
      - {name: again, in: query, schema: {type: boolean}, description: 'Retry the run even if a retry of it is running or has succeeded, which is otherwise a conflict.'}
    parameters: *run
  /runs/{run_id}/cancel:
    post:
      operationId: cancelRun
      summary: Cancel a Job or a durable run, or dismiss a failed invocation
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/CancelledRun'}}}}
        '400': *bad_request
        '404': *not_found
        '409': *conflict
        <<: *token_errors
      security: [{token: []}]
    parameters: *run
  /runs/{run_id}/answer:
    post:
      operationId: answerRun
      summary: Complete a callback that a durable run is waiting for
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/AnsweredRun'}}}}
        '404': *not_found
        '409': *conflict
        <<: [*token_errors, *body_errors]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                step: {type: string, description: The name or ID of the step. Required if the run is waiting for several callbacks.}
                result: {description: The result of the callback. The function receives it as a JSON string.}
                error: {type: string, description: Fails the callback with this error message.}
              oneOf: [{required: [result]}, {required: [error]}]
              additionalProperties: false
      security: [{token: []}]
    parameters: *run
  /runs/{run_id}/logs:
    get:
      operationId: runLogs
      summary: Get or follow the logs of a run
      responses:
        '200':
          description: >-
            The logs of the run's pods, in the same format as a function's logs. For a run without its own pods, the logs of each invocation once it
            has finished.
          content: {text/plain: {schema: {type: string}}, text/event-stream: {}}
        '204': {description: The client already has the whole log.}
        '400': *bad_request
        '404': *not_found
        '406': *not_acceptable
        <<: *token_errors
      parameters: &log_parameters
      - {name: follow, in: query, schema: {type: string, enum: ['true', 'false'], default: 'false'}}
      - {name: tail, in: query, schema: {type: integer, minimum: 1, maximum: 10000, description: Number of most recent lines to return.}}
      - {name: since, in: query, schema: {type: integer, minimum: 1, maximum: 2592000, description: 'Maximum age of a line, in seconds.'}}
      - {name: revision, in: query, schema: {type: integer, minimum: 1, maximum: 1000000000}}
      - {name: Last-Event-ID, in: header, schema: {type: string, pattern: '^([0-9]{1,19}|end)$'}}
      security: [{token: []}]
    parameters: *run
  /builds/{build_id}:
    get:
      operationId: build
      summary: Get a build
      description: |
        If the same `build_id` was used more than once, the latest build is returned.
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/BuildWithLog'}}}}
        '404': *not_found
        <<: *token_errors
      security: [{token: []}]
    parameters: &build
    - name: build_id
      in: path
      required: true
      schema: {type: string, minLength: 1, maxLength: 63, pattern: '^[A-Za-z0-9]([A-Za-z0-9-]*[A-Za-z0-9])?$'}
  /builds/{build_id}/sbom:
    get:
      operationId: sbom
      summary: Download the SBOM of a build's image
      description: |
        The build's own `scan` field has the counts by severity, the number of `fixable` findings and the ten most severe findings, or the reason why
        the scan failed.
      responses:
        '200':
          description: The software bill of materials.
          content: {application/vnd.cyclonedx+json: {schema: {type: object, description: CycloneDX in JSON format.}}}
        '404': *not_found
        <<: *token_errors
      security: [{token: []}]
    parameters: *build
  /builds/{build_id}/attestation:
    get:
      operationId: attestation
      summary: Download the attestation of a build's image
      description: |
        The `buildType` `https://build.notifi.network/kaniko-job/v1` has these fields:

        - `externalParameters`: `event` (id, source), `third_party_id`, `parser_id` and `source`; also `language` and `runtime` if the event specified
          them.
        - `internalParameters`: `job`, `namespace`, `build_id`, `handler` (`Dockerfile` if the function has its own) and `executor_image`.
        - `resolvedDependencies`: the build context. `contextHash` is the SHA-256 of all its paths and contents. Base images and packages are not
          listed.
        - `builder.id`: `https://build.notifi.network/builder/{environment}/{namespace}`.

        An image that reuses an earlier image with a new code layer has the `buildType` `https://build.notifi.network/code-layer/v1`. It has no
        `executor_image`, and no `job` if the control plane pushed it. Its `resolvedDependencies` include the reused `image`.
      responses:
        '200':
          description: SLSA provenance, v1.
          content:
            application/vnd.in-toto+json: {schema: {type: object, description: An in-toto Statement v1.}}
            application/vnd.dsse.envelope.v1+json: {schema: {type: object, description: 'The Statement in a signed envelope.'}}
        '404': *not_found
        <<: *token_errors
      security: [{token: []}]
    parameters: *build
  /builds/{build_id}/logs:
    get:
      operationId: logs
      summary: Get or follow a build log
      description: |
        The log is returned as server-sent events unless the request has `Accept: text/plain`. The `end` event has `status`, `reason` and `exit_code`.
        After an `error` event, reconnect. Recognizable secrets are masked. Each replica serves 16 clients at a time and returns 429 to further
        clients. A client that reads nothing for one minute is disconnected.
      responses:
        '200':
          description: >-
            The build log. As server-sent events, each log line has its line number as the ID, and comments keep the connection open. A `waits` event
            explains in `why` why the build pod is not scheduled yet. The last event, `end`, has the outcome. With Last-Event-ID, the log resumes
            after that line.
          content: {text/plain: {schema: {type: string}}, text/event-stream: {}}
        '204': {description: The client already has the whole log.}
        '400': *bad_request
        '404': *not_found
        '406': *not_acceptable
        <<: *token_errors
      parameters: [{name: Last-Event-ID, in: header, schema: {type: string, pattern: '^([0-9]{1,12}|end)$'}}]
      security: [{token: []}]
    parameters: *build
  /builds/{build_id}/cancel:
    post:
      operationId: cancelBuild
      summary: Cancel a build
      responses:
        '200': *answer
        '400': *bad_request
        '404': *not_found
        '409': *conflict
        <<: *token_errors
      security: [{token: []}]
    parameters: *build
  /builds/{build_id}/retry:
    post:
      operationId: retryBuild
      summary: Retry the function's latest build
      responses:
        '200': *answer
        '202': *answer
        '400': *bad_request
        '404': *not_found
        '409': *conflict
        '422': *no_code
        <<: *token_errors
      security: [{token: []}]
    parameters: *build
webhooks:
  outcome:
    post:
      summary: The outcome of an asynchronous invocation, sent to `outcomeCallbackUri` and signed as a Standard Webhook
      parameters:
      - {name: webhook-id, in: header, required: true, schema: {type: string}}
      - {name: webhook-timestamp, in: header, required: true, schema: {type: string}}
      - {name: webhook-signature, in: header, required: true, schema: {type: string}}
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/Outcome'}}}}
      responses: &callback_responses {2XX: {description: The receiver has stored the callback.}}
  scheduler:
    post:
      summary: The outcome of a build or an invocation with a context ID, sent to `schedulerUri`
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/SchedulerCallback'}}}}
      responses: *callback_responses
components:
  schemas:
    # These are generated from the named types in automation/api_types. A type without a name here is inlined.
    Build: builds.BuildSummaryJson
    BuildList: builds.BuildListJson
    BuildWithLog: builds.BuildJson
    Finding: builds.FindingJson
    LatestBuild: builds.LatestBuildJson
    Scan: builds.ScanJson
    Commit: common.CommitJson
    Configuration: common.ConfigurationJson
    Deployment: functions.DeploymentJson
    Drift: functions.DriftJson
    Exposure: functions.ExposureJson
    Function: functions.FunctionJson
    FunctionList: functions.FunctionListJson
    HandledEvent: functions.HandledEventJson
    Revision: functions.RevisionJson
    Demand: plans.DemandJson
    Parked: plans.PendingApprovalJson
    Plan: plans.PlanJson
    PlanList: plans.PlanListJson
    Release: releases.ReleaseJson
    ReleaseList: releases.ReleaseListJson
    FailureKind: rollouts.FailureKind
    GivenUp: rollouts.GivenUpJson
    Rollout: rollouts.RolloutJson
    Trial: rollouts.ReplayTestJson
    EventStatus: runs.EventStatusJson
    FunctionRetry: runs.RetryAllJson
    RetryProblem: runs.RetryProblemJson
    Run: runs.RunDetailsJson
    RunError: runs.RunErrorJson
    RunList: runs.RunListJson
    RunSummary: runs.RunJson
    Startup: runs.StartupJson
    Step: runs.StepJson
    Trace: runs.TraceJson
    Condition: status.ConditionJson
    EnvironmentStatus: status.EnvironmentStatusJson
    Status: status.StatusJson
    # The others have no type.
    Error:
      type: object
      properties:
        error: {type: string}
        error_type: {type: string}
        function: {type: string, description: 'With `not_found`, the full name of the function that does not exist.'}
        callback:
          type: object
          description: The callback that its receiver did not accept, if the request carried a function's outcome.
          properties:
            function: {type: string}
            status: {anyOf: [{type: integer}, {type: 'null'}], description: The receiver's status; null if it did not respond.}
        details: {type: array, items: {type: string}}
        correlation_id: {type: string}
        trace_id: {anyOf: [{type: string}, {type: 'null'}]}
        timestamp: {type: string, format: date-time}
        retry_after: {anyOf: [{type: number}, {type: 'null'}], description: Seconds to wait before retrying; null if a retry would not help.}
      required: [error, error_type, details, correlation_id, trace_id, timestamp, retry_after]
      additionalProperties: false
    CloudEvent:
      type: object
      description: A CloudEvent 1.0. See docs/reference/event-types.md for the event types and their data.
      properties:
        specversion: {const: '1.0'}
        id: {type: string, minLength: 1}
        source: {type: string, minLength: 1}
        type: {type: string, minLength: 1}
        subject: {type: string, minLength: 1}
        time: {type: string, format: date-time}
        data: {}
        data_base64: {type: string, description: 'Binary data, in place of `data`.'}
        datacontenttype: {type: string}
        thirdpartyid: {type: string, description: 'The tenant, or `TENANT..STAGE`, to which the event is confined.'}
        correlationid: {type: string}
        allownosubscribers: {type: [boolean, string], description: Whether to accept a custom event that has no subscribers.}
        dryrun: {type: [boolean, string], description: Whether to return a plan and change nothing.}
        planid: {type: string, description: The plan that the event approves.}
      required: [specversion, id, source, type]
      additionalProperties: true
    DeploymentData:
      type: object
      description: The data of `io.knative.lambda.command.function.deploy`. The event's `subject`, or else `metadata`, names the function.
      properties:
        metadata: {type: object, properties: {namespace: {type: string}, name: {type: string}}}
        spec: {$ref: '#/components/schemas/FunctionSpec'}
        reason: {type: string}
      required: [spec]
      additionalProperties: true
    FunctionSpec:
      type: object
      description: See docs/reference/function-yaml.md. GET /schemas has the complete rules.
      properties:
        source: {$ref: '#/components/schemas/FunctionSource'}
        runtime:
          type: object
          properties:
            language: {type: string, enum: [python, nodejs, go], description: 'For TypeScript, upload an archive. Inline code is not compiled.'}
            version: {type: string}
            handler: {type: string}
            command: {type: string}
            protocol: {type: string}
        'on': {type: array, items: {anyOf: [{type: string}, &section {type: object, additionalProperties: true}]}}
        emits: &strings {type: array, items: {type: string}}
        allowLoop: {type: boolean}
        env: {anyOf: [{type: object, additionalProperties: {type: string}}, {type: array, items: *section}]}
        secrets: *strings
        connections: *strings
        timeoutSeconds: {type: integer}
        ordered: {type: boolean}
        retries: {type: object, properties: {attempts: {type: integer}, errors: {type: string}}}
        scaling: {type: object, additionalProperties: {type: integer}}
        resources: *section
        schedules: {type: array, items: *section}
        rollout: *section
        canary: {type: array, items: {type: integer}}
        replayTest: {type: boolean}
        jobs: *section
        build: *section
        http: &section_or_switch {anyOf: [{type: boolean}, *section]}
        durable: *section_or_switch
        history: *section_or_switch
      required: [source]
    FunctionSource:
      type: object
      description: The property that `type` names is required.
      properties:
        type: {type: string, enum: [s3, minio, inline, image, stage, revision]}
        s3: &code_location {type: object, properties: {bucket: {type: string}, key: {type: string}, prefix: {type: string}}}
        minio: *code_location
        inline: {type: object, properties: {code: {type: string}, dependencies: {anyOf: [{type: string}, *strings]}}, required: [code]}
        image: {type: object, properties: {repository: {type: string}, tag: {type: string}, digest: {type: string}}, required: [repository]}
        stage: {type: object, properties: {name: {type: string}, revision: {type: integer}}, required: [name]}
        revision: {type: object, properties: {number: {type: integer}}, required: [number]}
        useFunctionYaml: {anyOf: [{type: boolean}, *strings]}
      required: [type]
    Outcome:
      type: object
      description: See docs/reference/event-types.md#outcome-callbacks.
      properties:
        tenant: {type: string}
        stage: {type: string}
        function: {type: [string, 'null']}
        revision: {type: integer, description: The number of the revision that ran. It is absent if that is unknown.}
        event:
          type: object
          description: The event that invoked the function. Images built by 0.7.0 or earlier do not name its source and type.
          properties: {id: {type: string}, source: {type: string}, type: {type: string}, correlationId: {type: string}}
          required: [id, correlationId]
        time: {type: string, format: date-time}
        succeeded: {type: boolean}
        statusCode: {type: integer, description: The status of the result. It is absent if the handler has not returned.}
        result: {description: 'The handler''s return value, or null.'}
        isBase64Encoded: {type: boolean, description: Whether `result` is binary data in base64.}
        error: {type: [object, 'null'], properties: {code: {type: string}, message: {type: string}}, required: [code, message]}
        willReplay: {type: boolean, description: Whether another outcome follows after an automatic replay.}
        eventDiscarded: {type: boolean, description: Whether the failed event has no dead letter.}
      required: [tenant, stage, function, event, time, succeeded, result, error, willReplay]
    SchedulerCallback:
      type: object
      properties: {contextId: {type: string}, succeeded: {type: boolean}, eventEntries: {type: array, items: {}}, errorMessage: {type: string}}
      required: [contextId, succeeded, eventEntries, errorMessage]
    Answer:
      type: object
      description: The reply to an event. Additional properties depend on the status. With `planned` and `parked`, they are those of `Plan`.
      properties: &reply_properties
        status: {type: string}
        message: {type: string}
        timestamp: {type: string, format: date-time}
        event_id: {type: string}
        correlation_id: {type: string}
        trace_id: {type: string}
        notes: {type: array, items: {type: string}}
        build_id: {type: string}
        revision: {type: integer}
        plan_id: {type: string}
        run_id: {type: string}
        takers: {type: array, items: {type: string}}
      required: [status, message, timestamp, event_id, correlation_id]
    FunctionAnswer:
      type: object
      description: The data of a response event. See GET /schemas.
      properties: &response_properties
        functionName: {type: string}
        knativeRevision: {type: string}
        invocationId: {type: string}
        correlationId: {type: string}
        result: {type: object, properties: {statusCode: {type: integer}, body: {description: The handler's return value.}}}
        error: &function_error {type: object, properties: {code: {type: string}, message: {type: string}, retryable: {type: boolean}}, required: [code, message]}
      required: [functionName, invocationId, correlationId]
    BatchAnswer: {type: object, properties: &batch_properties {results: {type: array, items: *section}}, required: [results], additionalProperties: false}
    # These unions repeat the properties of their members, so that a TypeScript client can read them without narrowing.
    EventReply:
      oneOf: [{$ref: '#/components/schemas/Answer'}, {$ref: '#/components/schemas/FunctionAnswer'}, {$ref: '#/components/schemas/BatchAnswer'}]
      properties: {<<: [*reply_properties, *response_properties, *batch_properties]}
    EventError:
      oneOf: [{$ref: '#/components/schemas/Error'}, {$ref: '#/components/schemas/FunctionAnswer'}, {$ref: '#/components/schemas/BatchAnswer'}]
      properties: &failure_properties {error: {anyOf: [{type: string}, *function_error]}, error_type: {type: string}}
    InvocationReply:
      oneOf: [{$ref: '#/components/schemas/Answer'}, {$ref: '#/components/schemas/FunctionAnswer'}]
      properties: {<<: [*reply_properties, *response_properties]}
    InvocationError:
      oneOf: [{$ref: '#/components/schemas/Error'}, {$ref: '#/components/schemas/FunctionAnswer'}]
      properties: *failure_properties
    SchemaList:
      type: object
      properties:
        types:
          type: array
          items:
            type: object
            properties: {type: {type: string}, direction: {type: string}, schemas: {type: object}}
            required: [type, direction, schemas]
            additionalProperties: false
      required: [types]
      additionalProperties: false
    Restoration:
      type: object
      properties:
        third_party_id: {type: string}
        parser_id: {type: string}
        action:
          type: string
          enum: [none, wait, heal, build, impossible]
          description: >-
            `none` if the function is running, `wait` if it is starting or being built, `heal` if its objects are recreated, `build` if its stored
            code is rebuilt, and `impossible` if it cannot be restored automatically.
        why: {type: string}
        revision: {anyOf: [{type: integer}, {type: 'null'}], description: The revision whose code is rebuilt.}
        build_seconds: {anyOf: [{type: number}, {type: 'null'}], description: 'Duration of the last build of that code, in seconds.'}
        has_image:
          anyOf: [{type: boolean}, {type: 'null'}]
          description: Whether the registry has the image. Null if the registry cannot be queried; a missing image then shows when the function starts.
        objects: {type: array, items: {type: string}, description: The objects that are recreated.}
        secrets:
          type: array
          items: {type: object, properties: {secret: {type: string}, key: {type: string}}, required: [secret, key]}
          description: Secrets that the function needs and that the platform did not create.
      required: [third_party_id, parser_id, action, why, revision, build_seconds, has_image, objects, secrets]
    Chain:
      type: object
      properties:
        third_party_id: {type: string}
        parser_id: {type: string}
        revision: {type: integer, minimum: 0}
        event:
          anyOf:
          - type: object
            properties: {id: {type: string}, source: {type: string}}
            required: [id, source]
            additionalProperties: false
          - {type: 'null'}
          description: The event that requested the image.
        source:
          anyOf:
          - type: object
            properties: {digest: {type: string}, location: {anyOf: [{type: string}, {type: 'null'}]}}
            required: [digest, location]
            additionalProperties: false
          - {type: 'null'}
          description: The code with its runtime wrapper and Dockerfile; null for a prebuilt image.
        job:
          anyOf:
          - type: object
            properties: {name: {anyOf: [{type: string}, {type: 'null'}]}, build_id: {type: string}}
            required: [name, build_id]
            additionalProperties: false
          - {type: 'null'}
        image:
          type: object
          properties: {uri: {type: string}, repository: {type: string}, digest: {anyOf: [{type: string}, {type: 'null'}]}}
          required: [uri, repository, digest]
          additionalProperties: false
        update:
          type: object
          properties:
            stack: {type: string}
            event_id: {anyOf: [{type: string}, {type: 'null'}]}
            at: {type: string, format: date-time}
            restored: {anyOf: [{type: integer, minimum: 0}, {type: 'null'}], description: The earlier revision that this one restores.}
            knative_revision: {anyOf: [{type: string}, {type: 'null'}]}
          required: [stack, event_id, at, restored, knative_revision]
          additionalProperties: false
          description: The update of the function's stack that rolled out the revision.
      required: [third_party_id, parser_id, revision, event, source, job, image, update]
      additionalProperties: false
      description: Provenance of a revision; unknown values are null.
    ChainList:
      type: object
      properties: {revisions: {type: array, items: {$ref: '#/components/schemas/Chain'}}, count: {type: integer, minimum: 0}}
      required: [revisions, count]
      additionalProperties: false
    EventWay:
      type: object
      properties:
        lines:
          type: array
          items:
            type: object
            properties:
              time: {type: string, format: date-time}
              third_party_id: {type: string}
              parser_id: {type: string}
              pod: {type: string}
              revision: {anyOf: [{type: integer}, {type: 'null'}]}
              text: {type: string, description: The line as it was written.}
              level: {type: string, description: Empty if the code printed the line.}
              message: {type: string, description: 'The line as the CLI shows it, with its stack trace.'}
              ends_invocation: {type: boolean, description: Set on the runtime's last line for an invocation.}
              uncertain: {type: boolean, description: 'Set if only its time links the line to the correlation ID.'}
            required: [time, third_party_id, parser_id, pod, revision, text]
            additionalProperties: false
        count: {type: integer}
        continue: {anyOf: [{type: string}, {type: 'null'}]}
        complete: {type: boolean, description: False if there is another page or a note.}
        notes: {type: array, items: {type: string}, description: 'What was not searched, and how to search it.'}
      required: [lines, count, complete]
      additionalProperties: false
    AnsweredRun:
      type: object
      properties:
        run_id: {type: string}
        status: {type: string, enum: [answered]}
        message: {type: string}
      required: [run_id, status, message]
      additionalProperties: false
    WaitingRuns:
      type: object
      properties:
        count: {type: integer, minimum: 0}
        revisions: {type: object, additionalProperties: {type: integer, minimum: 1}}
      required: [count, revisions]
      additionalProperties: false
    ReplayQuestions:
      type: object
      properties:
        questions:
          type: array
          items:
            type: object
            properties:
              run: {type: string}
              entries: {type: integer, minimum: 1, description: Send this value back unchanged with the replay results.}
              calls: {type: array, items: {type: object}, minItems: 3, maxItems: 3}
            required: [run, entries, calls]
            additionalProperties: false
      required: [questions]
      additionalProperties: false
    ReplayAnswers:
      type: object
      properties:
        answers:
          type: array
          items:
            type: object
            properties:
              run: {type: string}
              entries: {type: integer, minimum: 1}
              replays: {type: array, items: {type: object}, minItems: 3, maxItems: 3, description: The replay results that the function's runtime wrapper returned.}
            required: [run, entries, replays]
      required: [answers]
    CheckedRuns:
      type: object
      properties:
        revision: {type: integer, minimum: 0, description: The latest revision; 0 for code that is not deployed.}
        count: {type: integer, minimum: 0, description: Number of runs on earlier revisions.}
        replayed: {type: integer, minimum: 0}
        moved: {type: integer, minimum: 0}
        verdicts:
          type: array
          items:
            type: object
            properties:
              verdict: {type: string, enum: [continues, breaks, fails later, skips, not checked]}
              why: {type: string, description: 'The reason for the verdict. For a run that continues, its next step.'}
              count: {type: integer, minimum: 1}
              revisions: {type: array, items: {type: integer}}
              runs: {type: array, items: {type: string}, maxItems: 5}
              mixed_up: {type: boolean, description: Whether the run has consecutive unnamed steps. A replay cannot detect that such steps were reordered.}
            required: [verdict, why, count, revisions, runs, mixed_up]
            additionalProperties: false
      required: [revision, count, replayed, moved, verdicts]
      additionalProperties: false
    CancelledRun:
      type: object
      properties:
        run_id: {type: string}
        status: {type: string, enum: [cancelled]}
        message: {type: string}
      required: [run_id, status, message]
      additionalProperties: false
    Retry:
      type: object
      properties:
        run_id: {type: string}
        status: {type: string, enum: [accepted, succeeded, failed]}
        message: {type: string}
        result: {description: The function's response; null for an asynchronous invocation.}
      required: [run_id, status, message, result]
      additionalProperties: false
    Code:
      type: object
      properties:
        sha256: {type: string, pattern: '^[0-9a-f]{64}$'}
        bucket: {type: string}
        key: {type: string}
        size_bytes: {type: integer, minimum: 0}
      required: [sha256, bucket, key, size_bytes]
      additionalProperties: false
      description: Use `bucket` and `key` in `spec.source.s3` of a function spec.
    DeadLetters:
      type: object
      description: The queue's status, or the result of a replay or a purge. See docs/operations/dead-letter-queue.md.
      properties: {waiting: {type: integer}, replayed: {type: integer}, failed: {type: integer}, purged: {type: integer}, complete: {type: boolean}}
      additionalProperties: true
    DeadLetterList:
      type: object
      properties:
        letters: {type: array, items: {$ref: '#/components/schemas/DeadLetter'}}
        count: {type: integer}
        total: {type: integer}
        next: {type: [string, 'null']}
        complete: {type: boolean}
      required: [letters, count, total, next, complete]
    DeadLetter:
      type: object
      properties:
        id: {type: string}
        event_id: {type: [string, 'null'], description: "The ID that the sender gave the event. For an outcome, the ID of the event that it reports on."}
        source: {type: [string, 'null']}
        type: {type: [string, 'null']}
        subject: {type: [string, 'null']}
        internal_event: {type: object, description: "The `id`, `source` and `type` of the stored event, if the platform derived it from the sender's."}
        error: {type: [string, 'null'], description: "The start of the receiver's error message, or its class without the `data` permission."}
        tenant: {type: [string, 'null'], description: 'The tenant ID, with its stage, whose credentials can access it.'}
        is_overflow: {type: boolean, description: "Whether the event has not failed, but waits for room in its function's backlog."}
        third_party_id: {type: [string, 'null']}
        call:
          type: [object, 'null']
          description: The failed invocation.
          properties: {function: {type: string}, type: {type: string}, subject: {type: [string, 'null']}, run_id: {type: string}}
          required: [function, type, subject, run_id]
        cause: {type: string}
        category: {type: string}
        replays: {type: integer}
        kept_at: {type: [string, 'null']}
        data: {type: string, description: 'The first 64 KiB of the body, if it is text. A list omits it.'}
        data_missing: {type: string, description: 'Why `data` is empty, if it was stored in the bucket and cannot be read.'}
      required: [id, event_id, source, type, subject, third_party_id, cause, category, replays, kept_at]
      additionalProperties: true
    Holder:
      type: object
      properties:
        name: {anyOf: [{type: string}, {type: 'null'}]}
        rights: {type: array, items: {type: string, enum: [read, operate, deploy, approve, data, tokens]}}
        tenant: {type: string, description: The only tenant that the token can access. Absent if it can access all tenants.}
        temporary_only: {type: boolean, description: Present if the token can change only temporary stages.}
        environment: {type: string}
        namespace: {type: string, description: Namespace of the functions in the cluster.}
        version: {type: string}
      required: [name, rights, environment, namespace, version]
      additionalProperties: false
    NewToken:
      type: object
      properties:
        name: {type: string, maxLength: 63}
        rights: {type: array, minItems: 1, items: {type: string, enum: [read, operate, deploy, approve, data, tokens]}}
        tenant: {anyOf: [{type: string}, {type: 'null'}], description: "A tenant, `TENANT..STAGE` or `TENANT..PREFIX*`. The default is that of the request's token."}
        temporary_only: {type: boolean, description: Limits the token to temporary stages. It is always true if the request's token has that limit.}
        ttl_seconds: {type: integer, minimum: 1, maximum: 315360000, description: The time after which the token expires. It never expires later than the request's token.}
      required: [name, rights]
      additionalProperties: false
    Token:
      type: object
      properties:
        id: {anyOf: [{type: string}, {type: 'null'}], description: Null in the dry run of a creation.}
        name: {type: string, description: The name as ISSUER/NAME.}
        rights: {type: array, items: {type: string}}
        tenant: {anyOf: [{type: string}, {type: 'null'}]}
        temporary_only: {type: boolean, description: Whether the token can change only temporary stages.}
        created_by: {type: string}
        creator_id: {anyOf: [{type: string}, {type: 'null'}], description: The ID of the creator. Null for a token of the stack and for an unknown creator.}
        created_at: {type: string, format: date-time}
        expires_at: {anyOf: [{type: string, format: date-time}, {type: 'null'}]}
        valid: {type: boolean, description: Whether the token is accepted. Absent when it is created.}
        creator_problem: {anyOf: [{type: string}, {type: 'null'}], description: Why the token has no valid creator. Absent when it is created.}
        revoked_with: {type: array, items: {$ref: '#/components/schemas/Token'}, description: The tokens that a revocation also revokes.}
        not_revoked: {type: array, items: {$ref: '#/components/schemas/Token'}, description: Tokens from an earlier release that a revoked token may have created.}
        token: {type: string, description: The token itself. It is returned only when it is created.}
      required: [id, name, rights, tenant, created_by, created_at]
      additionalProperties: false
    Stage:
      type: object
      required: [third_party_id, tenant, stage, functions, changed_at, expires_at]
      properties:
        third_party_id: {type: string}
        tenant: {type: string}
        stage: {type: string, description: The default stage is `production`.}
        functions: {type: array, items: {type: string}}
        changed_at: {anyOf: [{type: string}, {type: 'null'}], description: When a function last changed.}
        expires_at: {anyOf: [{type: string}, {type: 'null'}], description: Null unless the stage is temporary.}
        remaining: {type: array, items: {type: string}, description: The functions that a deletion has left.}
    Stages:
      type: object
      required: [stages, count]
      properties:
        count: {type: integer, minimum: 0}
        stages: {type: array, items: {$ref: '#/components/schemas/Stage'}}
    TenantState: {type: string, enum: [active, suspended, deleting, deleted]}
    QuotaOverrides:
      type: object
      description: All limits that override the stack key `tenantQuotas`, by their names there. null means no limit.
      additionalProperties: {type: [integer, 'null'], minimum: 0, maximum: 1000000000}
    TenantRecord:
      type: object
      required: [tenant, state, quota_overrides, paused_functions]
      properties:
        tenant: {type: string}
        state: {$ref: '#/components/schemas/TenantState'}
        quota_overrides: {$ref: '#/components/schemas/QuotaOverrides'}
        paused_functions: {type: array, items: {type: string}}
    TenantDeletion:
      type: object
      required: [tenant, state, functions, pending_approvals, remains]
      properties:
        tenant: {type: string}
        state: {$ref: '#/components/schemas/TenantState'}
        functions: {type: array, items: {type: string}, description: The functions that still exist.}
        pending_approvals: {type: array, items: {type: string}, description: The IDs of the plans that the deletion waits for.}
        objects:
          type: object
          description: The stored objects with the tenant's ID. Only a dry run counts them, and not while a deletion is running.
          required: [deleted, kept, complete]
          properties:
            deleted: {type: integer, minimum: 0}
            kept: {type: integer, minimum: 0, description: Objects that may not be this environment's.}
            complete: {type: boolean, description: False if the count was stopped after ten seconds.}
        images:
          type: [array, 'null']
          items: {type: string}
          description: The tags of the images that are deleted afterwards, unless they are in use or have another tag. Present with `objects`. Null if the registry did not list them within ten seconds.
        remains:
          type: array
          description: What the deletion does not remove.
          items: {type: object, required: [kind, message], properties: {kind: {type: string}, message: {type: string}}}
    Tenants:
      type: object
      required: [tenants, count]
      properties:
        count: {type: integer, minimum: 0}
        tenants:
          type: array
          items:
            type: object
            required: [tenant, quotas]
            properties:
              tenant: {type: string}
              state: {$ref: '#/components/schemas/TenantState'}
              quota_overrides: {$ref: '#/components/schemas/QuotaOverrides'}
              paused_functions: {type: array, items: {type: string}}
              quotas:
                type: object
                description: Each quota, by its name in the stack key `tenantQuotas`.
                required: [functions, instances, publicInstances, builds, jobs, eventsPerSecond, secrets, tokens, cpuMillicores, memoryMib, storageMib, stages]
                additionalProperties:
                  type: object
                  required: [used, limit]
                  properties:
                    used: {type: number, minimum: 0}
                    limit: {anyOf: [{type: integer, minimum: 0}, {type: 'null'}], description: Null if there is no limit.}
    Usage:
      type: object
      required: [since, until, complete, missing, tenants]
      properties:
        since: {type: string, format: date-time}
        until: {type: string, format: date-time}
        complete: {type: boolean, description: 'If false, the totals are lower bounds, and a total without any data is null.'}
        missing:
          type: array
          description: The times for which data may be missing.
          items:
            type: object
            required: [since, until]
            properties: {since: {type: string, format: date-time}, until: {type: string, format: date-time}}
        tenants:
          type: array
          items:
            type: object
            required: [tenant, core_hours, gib_hours, invocations]
            properties:
              tenant: {type: string}
              core_hours: {anyOf: [{type: number, minimum: 0}, {type: 'null'}], description: The CPU requests of pods times their lifetimes.}
              gib_hours: {anyOf: [{type: number, minimum: 0}, {type: 'null'}], description: The memory requests of pods times their lifetimes.}
              invocations: {anyOf: [{type: integer, minimum: 0}, {type: 'null'}], description: "The number of attempts, as reported by the tenant's pods. Each retry of an invocation counts again."}
              functions:
                type: array
                description: Only with `by_function`. The items add up to the tenant's totals.
                items:
                  type: object
                  required: [stage, parser_id, core_hours, gib_hours, invocations]
                  properties:
                    stage: {type: string}
                    parser_id: {anyOf: [{type: string}, {type: 'null'}], description: Null for usage that release 0.6.0 or an earlier one has recorded.}
                    core_hours: {anyOf: [{type: number, minimum: 0}, {type: 'null'}]}
                    gib_hours: {anyOf: [{type: number, minimum: 0}, {type: 'null'}]}
                    invocations: {anyOf: [{type: integer, minimum: 0}, {type: 'null'}]}
    Tokens:
      type: object
      properties: {tokens: {type: array, items: {$ref: '#/components/schemas/Token'}}, count: {type: integer}}
      required: [tokens, count]
      additionalProperties: false
    SecretKey:
      type: object
      properties:
        secret: {type: string}
        key: {type: string}
        notes: &secret_notes {type: array, items: {type: string}, description: 'Warnings about the values in the request, such as one that is too short to redact.'}
      required: [secret, key]
      additionalProperties: false
    SecretKeys:
      type: object
      properties:
        secret: {type: string}
        keys: {type: array, items: {type: string}}
        restored: {type: object, additionalProperties: {type: string, format: date-time}, description: 'The keys whose last change was rolled back, and when.'}
        ended: {type: array, items: {type: string}, description: The keys of a deleted function that only a rollback can use.}
      required: [secret, keys]
      additionalProperties: false
    SecretValues:
      type: object
      properties:
        values: {type: object, minProperties: 1, additionalProperties: {type: string}, description: Values by key. Each has at most 127 KiB and no NUL bytes.}
        restart: {type: boolean, default: true, description: 'Without restarts, nothing checks the values, and the previous ones are not kept.'}
        versioned: {type: boolean, default: false, description: 'Store each value under a key `pulumi.NAME.NUMBER` that never changes, unless such a key has it already. The response has the keys.'}
      required: [values]
      additionalProperties: false
    SecretChange:
      type: object
      properties:
        id: {type: string, description: Also the ID of its plan if it needs approval.}
        secret: {type: string}
        keys: {type: array, items: {type: string}}
        status:
          enum: [planned, parked, applying, restarting, restoring, applied, rolled_back, rejected, expired, superseded]
          description: '`parked` is pending approval. `applied` means that the new values stay, even if a restart has failed.'
        gates: {type: array, items: {type: string}, description: Names of the approval gates that require the approval.}
        restarts: &secret_restarts
          type: array
          items:
            type: object
            properties:
              name: {type: string}
              result: {enum: [started, ready, failed, skipped]}
              message: {anyOf: [{type: string}, {type: 'null'}]}
              revision: {anyOf: [{type: integer}, {type: 'null'}]}
            required: [name, result, message, revision]
            additionalProperties: false
        restored: {type: array, items: {type: string}, description: The keys that got their previous values back.}
        recoveries: *secret_restarts
        notes: *secret_notes
      required: [id, secret, keys, status, gates, restarts, restored, recoveries]
      additionalProperties: false
    Reason:
      type: object
      properties: {reason: {type: string, description: 'The reason to show to the sender of the event. Truncated to 2,048 characters.'}}
      additionalProperties: false
    Rejection:
      type: object
      properties:
        status: {const: rejected}
        message: {type: string}
        third_party_id: {type: string}
        parser_id: {type: string}
        plan_id: {type: string}
        event_id: {type: string}
        reason: {anyOf: [{type: string}, {type: 'null'}]}
        rejected_by: {type: string}
      required: [status, message, third_party_id, parser_id, plan_id, event_id, reason, rejected_by]
      additionalProperties: false
    Queue:
      type: object
      properties:
        worker_count: {type: integer, minimum: 0}
        queue_size: {type: integer, minimum: 0}
        max_queue_size: {type: integer, minimum: 0}
        results_count: {type: integer, minimum: 0}
        is_shutdown: {type: boolean}
        timestamp: {type: string, format: date-time}
      required: [worker_count, queue_size, max_queue_size, results_count, is_shutdown, timestamp]
      additionalProperties: false
    Live:
      type: object
      properties: {status: {type: string}, healthy: {type: boolean}, version: {type: string}}
      required: [status, healthy, version]
      additionalProperties: false
    UnknownFunctions:
      type: object
      properties:
        functions:
          type: array
          items:
            type: object
            properties: {third_party_id: {type: string}, parser_id: {type: string}}
            required: [third_party_id, parser_id]
            additionalProperties: false
      required: [functions]
      additionalProperties: false
    Broker:
      type: object
      properties:
        takes_events: {type: boolean}
        why: {anyOf: [{type: string}, {type: 'null'}], description: Why the Broker does not accept events.}
        unready_triggers: {type: array, items: {type: string}, description: The problem with each of the platform's own Triggers that is missing or not ready.}
      required: [takes_events, why]
      additionalProperties: false
    Ready:
      type: object
      properties:
        status: {type: string}
        ready: {type: boolean}
        dependencies: {type: object, additionalProperties: {type: string}, description: '`ok` or the problem, for each dependency.'}
        version: {type: string}
      required: [status, ready, dependencies, version]
      additionalProperties: false
  securitySchemes: {token: {type: http, scheme: bearer}}
