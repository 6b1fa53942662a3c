openapi: 3.1.0
info: {title: Knative Lambda, version: 0.0.0, description: 'Receives events that manage functions, and serves functions, builds, plans and logs.'}
paths:
  /:
    post:
      operationId: send
      summary: Send an event
      description: |
        The `status` of a reply, by the kind of event. "Of the function" are `service_name`, `image_uri`, `revision`, `url`, and `content_hash` and
        `build_id` if the platform built the image.

        - `started`, `queued` (build): its Job runs, or waits; or one of the same code does. Fields: `job_name`, `build_id`, `service_name`,
          `image_uri`, `content_hash`; `url` if an older version runs; `runtime`, if the event named a version.
        - `skipped` (build): this code runs already. Fields: of the function.
        - `superseded` (build): a newer build of the function came while this one waited. Fields: `superseded_by`: its event's id.
        - `service_created` (build's result): rolled out; the function may not be ready yet. Fields: of the function.
        - `build_failed`, `refused` (build's result): the build failed, or its image is not rolled out; a function that runs is left alone. Fields:
          `job_name`, `build_id`, `reason`.
        - `updated` (specification): no build was needed: the new configuration is rolled out, or will be with the build under way. Fields: of the
          function, or `build_id`.
        - `held` (specification, build's result): nothing is rolled out before its trial. Fields: `service_name`, `trial_id`.
        - `promoted`, `rolled_back` (promotion, rollback): the newest revision has its share; the earlier one is rolled out. Fields: of the
          function, `percent` or `restored`.
        - `cancelled`, `deleted` (cancellation, deletion): the build is given up; the function is gone, or never was. Fields: `job_name`,
          `build_id`; `service_name`.
        - `accepted` (call): 202: the Broker has it. Fields: `service_name`, `invocation_id`.
        - `accepted` (an event of others): 202: the Broker has it. Fields: `takers`.
        - `acknowledged` (counted): nothing was changed.
        - `skipped` (any): a repetition, or a later event decided. Fields: those of the first answer, or none.
        - `planned`, `parked` (any): a dry run; a gate holds the event. Fields: of the plan.
      responses: &event_responses
        '200':
          description: The result of the event, or the response of a function that was called synchronously.
          content: &event_answers
            application/json:
              schema: {anyOf: [{$ref: '#/components/schemas/Answer'}, {$ref: '#/components/schemas/FunctionAnswer'}, {$ref: '#/components/schemas/BatchAnswer'}]}
        '202':
          description: The call of a function was accepted and runs later.
          content: *event_answers
        '400':
          description: The request is wrong; `details` names every problem.
          content: &event_errors
            application/json:
              schema: {anyOf: [{$ref: '#/components/schemas/Error'}, {$ref: '#/components/schemas/FunctionAnswer'}, {$ref: '#/components/schemas/BatchAnswer'}]}
        '401':
          description: No token or an unknown one, or an event without a valid signature.
          content: *event_errors
        '403':
          description: 'The token has no right to do this, or API_TOKENS_FILE is not set.'
          content: *event_errors
        '404':
          description: Not found.
          content: *event_errors
        '408':
          description: The body did not arrive in time.
          content: *event_errors
        '409':
          description: The current state does not allow it. With Retry-After, another process is changing the function.
          content: *event_errors
        '412':
          description: The event's changes differ from the approved plan.
          content: *event_errors
        '413':
          description: The body is too long.
          content: *event_errors
        '415':
          description: The body is packed by something else than gzip.
          content: *event_errors
        '422':
          description: There is no code at the event's location, or the called function refused its input or failed permanently.
          content: *event_errors
        '429':
          description: Too many requests; send it again after Retry-After.
          content: *event_errors
        '500':
          description: The service or the deployment failed.
          content: *event_errors
        '503':
          description: A dependency is not available; send the request again after Retry-After.
          content: *event_errors
        '504':
          description: The called function exceeded its time limit.
          content: *event_errors
      requestBody: &event_body
        required: true
        content:
          application/cloudevents+json: {schema: {$ref: '#/components/schemas/CloudEvent'}}
          application/cloudevents-batch+json: {schema: {type: array, items: {$ref: '#/components/schemas/CloudEvent'}, maxItems: 100}}
          application/json: {schema: {description: Data of an event whose attributes are Ce-* headers.}}
  /events:
    post:
      operationId: sendEvents
      summary: Send an event
      description: |
        A request has at most 256 headers of 64 KiB together, which arrive within 10 s. A body arrives within 30 s; those of more than 256 KiB are
        read one after the other.

        The answer to a batch has `results`: the reply or error of each event with its `http_status`. Events of one function are carried out in
        order; if one has to be sent again, so have those after it (409).

        The reply to a dry run (`dryrun`) is a plan. Null is what stays, or is not known. Its fields:

        - `summary`: the plan in words: lines with `about`, `text`, and `attention` for what an approver should look at
        - `code`: `files` that differ from the running revision (`compared_with`), with `added` and `removed` lines, and the `lines` themselves.
          `unknown` says why there are none
        - `revision_before`, `revision_after`, `rollout`: the newest revision, and how it gets its traffic
        - `configuration`: variables, scale and schedules `before` and `after`
        - `rights_gained`, `rights_lost`: of Roles, bindings and IAM roles, Secrets in variables, and connections
        - `demand`: `cores`, `gib` and `monthly_usd` (at AWS Fargate's prices) that all pods of the function may be guaranteed, with as many Jobs as
          may run at one time. GPUs are not counted
        - `changes`, `steps`: number of objects, and each object with its `differences`. The image that is yet to be built stands under its tag
        - `upgrade_only`: true if the function's code and settings are unchanged, and only the platform causes the steps
        - `phase_before`, `phase_after`: the function's phase, now and right after the event
        - `widens_access`: how the event lets more callers from the internet reach the function; null if it does not
        - `gates`: those at which the event would wait
      responses: *event_responses
      requestBody: *event_body
  /cloud-events:
    post:
      operationId: sendCloudEvents
      summary: Send an event
      responses: *event_responses
      requestBody: *event_body
  /cloudevents:
    post:
      operationId: sendCloudevents
      summary: Send an event
      responses: *event_responses
      requestBody: *event_body
  /build:
    post:
      operationId: sendBuild
      summary: Send an event
      responses: *event_responses
      requestBody: *event_body
  /foreign-events:
    post:
      operationId: takeForeignEvent
      summary: Start the functions that take an event, for the Broker's Trigger of all events
      responses:
        <<: *event_responses
        '202': {description: The Broker has what follows from the event.}
      requestBody: &any_event_body
        required: true
        content:
          application/cloudevents+json: {schema: {$ref: '#/components/schemas/CloudEvent'}}
          application/json: {schema: {description: Data of an event whose attributes are Ce-* headers.}}
  /start-events:
    post:
      operationId: startRun
      summary: Begin a durable function's run, for the Trigger of events that name the function
      responses:
        <<: *event_responses
        '202': {description: The run has begun.}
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
      summary: Readiness probe with the state of each dependency
      responses: &ready_responses
        '200': &ready {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/Ready'}}}}
        '503': *ready
  /readyz:
    get:
      operationId: readyz
      summary: Readiness probe with the state of each dependency
      responses: *ready_responses
  /metrics:
    get:
      operationId: metrics
      summary: Metrics for Prometheus
      responses:
        '200': {description: Success., content: {text/plain: {schema: {type: string}}}}
  /openapi.json:
    get:
      operationId: openapi
      summary: This document
      responses: &any_responses
        '200': &any_object {description: Success., content: {application/json: {schema: {type: object}}}}
  /asyncapi.json:
    get:
      operationId: asyncapi
      summary: The AsyncAPI document of all events
      responses: *any_responses
  /schemas:
    get:
      operationId: schemas
      summary: All types of events
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/SchemaList'}}}}
  /schemas/{event_type}/{version}:
    get:
      operationId: schema
      summary: The JSON Schema of an event's data
      responses:
        '200': {description: Success., content: {application/schema+json: {schema: {type: object}}}}
        '404': &not_found {description: Not found., content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}}
    post:
      operationId: convertData
      summary: Convert build.start data to another version
      responses:
        '200': *any_object
        '400': &bad_request
          description: The request is wrong; `details` names every problem.
          content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}
        '404': *not_found
        '408': &late_body {description: The body did not arrive in time., content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}}
        '413': &long_body {description: The body is too long., content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}}
        '415': &packed_body {description: The body is packed by something else than gzip., content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}}
        '500': &failure
          description: The service or the deployment failed.
          content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}
      parameters: [{name: from, in: query, required: true, schema: {type: string}}]
      requestBody: {required: true, content: {application/json: {schema: {type: object}}}}
    parameters:
    - {name: event_type, in: path, required: true, schema: {type: string}}
    - {name: version, in: path, required: true, schema: {type: string}}
  /whoami:
    get:
      operationId: whoami
      summary: Name and rights of the token
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/Holder'}}}}
        '401': &unauthorized
          description: No token or an unknown one, or an event without a valid signature.
          content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}
        '403': &forbidden
          description: 'The token has no right to do this, or API_TOKENS_FILE is not set.'
          content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}
        '429': &too_many
          description: Too many requests; send it again after Retry-After.
          content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}
        '500': *failure
        '503': &unavailable
          description: A dependency is not available; send the request again after Retry-After.
          content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}
      security: [{token: []}]
  /api/dlq:
    get:
      operationId: deadLetters
      summary: Number of dead letters
      responses: &event_of_plan_responses
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/DeadLetters'}}}}
        '400': *bad_request
        '401': *unauthorized
        '403': *forbidden
        '404': *not_found
        '408': *late_body
        '409': &conflict
          description: The current state does not allow it. With Retry-After, another process is changing the function.
          content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}
        '413': *long_body
        '415': *packed_body
        '429': *too_many
        '500': *failure
        '503': *unavailable
      security: [{token: []}]
  /api/dlq/letters:
    get:
      operationId: listDeadLetters
      summary: List dead letters, oldest first
      description: |
        Parameters of this list, and fields in the body of a replay or purge:

        - `filter`: `key=value`, several with commas: `category`, `cause`, `reason`, `type`, `source`, `third_party`, `id`, `letter`. `*` at the end
          stands for any end.
        - `maxAge`, `minAge`: how long ago it died: `90s`, `30m`, `24h`, `7d`.
        - `count`: at most so many; without it 50 in a list, 10 in a replay and 1000 in a purge.
        - `place`: `waiting` (default) or `poison`.

        `next` of the answer goes into the parameter `after`. `complete: false`: not all letters were looked at; ask again. `GET /api/dlq` tells how
        many letters there are, why, and what holds replays back.
      responses: *event_of_plan_responses
      security: [{token: []}]
  /api/dlq/letters/{letter}:
    get:
      operationId: deadLetter
      summary: Show a dead letter with its body
      responses: *event_of_plan_responses
      security: [{token: []}]
    parameters: [{name: letter, in: path, required: true, schema: {type: string}}]
  /api/dlq/letters/{letter}/replay:
    post:
      operationId: replayDeadLetter
      summary: Replay a dead letter
      responses: *event_of_plan_responses
      security: [{token: []}]
      requestBody: {content: {application/json: {schema: {type: object}}}}
    parameters: [{name: letter, in: path, required: true, schema: {type: string}}]
  /api/dlq/replay:
    post:
      operationId: replayDeadLetters
      summary: Replay dead letters
      description: |
        The body chooses letters as the list does: `{"count": 10, "filter": "category=transient", "maxAge": "24h"}`. With `force` they are replayed
        also while the queue has no consumer, or a backlog. An event that changes a function needs the right `deploy`.

        `failures` are letters that stay: no queue takes their type, their body is no event, or the token may not send them. `stopped` says why the
        rest waits. For a pass of the schedule, now: `POST /dlq/process` of the Service `knative-lambda-dlq-handler`, by `kubectl port-forward`.
      responses: *event_of_plan_responses
      security: [{token: []}]
      requestBody: {content: {application/json: {schema: {type: object}}}}
  /api/dlq/purge:
    post:
      operationId: purgeDeadLetters
      summary: Purge dead letters
      description: |
        The body chooses letters as the list does, and confirms: `{"filter": "category=permanent", "confirm": true}`.
      responses: *event_of_plan_responses
      security: [{token: []}]
      requestBody: {content: {application/json: {schema: {type: object}}}}
  /async-jobs/stats:
    get:
      operationId: queue
      summary: State of the event queue
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/Queue'}}}}
        '401': *unauthorized
        '403': *forbidden
        '429': *too_many
        '500': *failure
        '503': *unavailable
      security: [{token: []}]
  /unknown-functions:
    get:
      operationId: unknownFunctions
      summary: Functions that are in the cluster while the state does not know them, as of the last look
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
      summary: Whether the Broker takes events, tried with one that nobody takes
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/Broker'}}}}
        '401': *unauthorized
        '403': *forbidden
        '429': *too_many
        '500': *failure
        '503': *unavailable
      security: [{token: []}]
  /status:
    get:
      operationId: status
      summary: What is wrong with the environment, a few seconds ago at most
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/EnvironmentStatus'}}}}
        '401': *unauthorized
        '403': *forbidden
        '429': *too_many
        '500': *failure
        '503': *unavailable
      security: [{token: []}]
  /functions:
    get:
      operationId: functions
      summary: List functions, page by page
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/FunctionList'}}}}
        '400': *bad_request
        '401': *unauthorized
        '403': *forbidden
        '429': *too_many
        '500': *failure
        '503': *unavailable
      security: [{token: []}]
      parameters:
      - {name: q, in: query, schema: {type: string, minLength: 1, maxLength: 127, description: Part of `third party/parser`.}}
      - &third_party
        name: third_party_id
        in: query
        schema: &name {type: string, minLength: 1, maxLength: 63, pattern: '^[A-Za-z0-9]([A-Za-z0-9_-]|\.(?!\.))*(?<![._-])$'}
      - {name: phase, in: query, schema: &phase {type: string, enum: [absent, building, ready, updating, failed, deleted]}}
      - &limit {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 100, default: 30}}
      - {name: continue, in: query, schema: &stack {type: string, minLength: 1, maxLength: 253, pattern: '^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$'}}
  /plans:
    get:
      operationId: plans
      summary: List plans that wait for approval, earliest expiry first, page by page
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/PlanList'}}}}
        '400': *bad_request
        '401': *unauthorized
        '403': *forbidden
        '429': *too_many
        '500': *failure
        '503': *unavailable
      security: [{token: []}]
      parameters:
      - *third_party
      - *limit
      - {name: continue, in: query, schema: {type: string, pattern: '^[0-9]{8}T[0-9]{6}Z(/[A-Za-z0-9._-]{1,63}){3}$'}}
  /plans/{plan_id}/approve:
    post:
      operationId: approvePlan
      summary: Approve a plan and carry it out
      responses:
        '200': &answer {description: The result of the event., content: {application/json: {schema: {$ref: '#/components/schemas/Answer'}}}}
        '400': *bad_request
        '401': *unauthorized
        '403': *forbidden
        '404': *not_found
        '409': *conflict
        '412':
          description: The event's changes differ from the approved plan; it waits with the plan in `details` instead.
          content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}
        '422': &no_code {description: There is no code at the event's location., content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}}
        '429': *too_many
        '500': *failure
        '503': *unavailable
      security: [{token: []}]
    parameters: &plan [{name: plan_id, in: path, required: true, description: The plan's id or its beginning., schema: {type: string, pattern: '^(plan-)?[0-9a-f]{6,32}$'}}]
  /plans/{plan_id}/reject:
    post:
      operationId: rejectPlan
      summary: Reject a plan
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/Rejection'}}}}
        '400': *bad_request
        '401': *unauthorized
        '403': *forbidden
        '404': *not_found
        '408': *late_body
        '409': *conflict
        '413': *long_body
        '415': *packed_body
        '429': *too_many
        '500': *failure
        '503': *unavailable
      security: [{token: []}]
      requestBody: {content: {application/json: {schema: {$ref: '#/components/schemas/Reason'}}}}
    parameters: *plan
  /functions/{third_party_id}/{parser_id}:
    get:
      operationId: function
      summary: Show a function with its history; with If-None-Match and `wait`, once it has changed
      responses:
        '200':
          description: Success.
          content: {application/json: {schema: {$ref: '#/components/schemas/Function'}}}
          headers: {ETag: {schema: {type: string}}}
        '400': *bad_request
        '401': *unauthorized
        '403': *forbidden
        '404': *not_found
        '429': *too_many
        '500': *failure
        '503': *unavailable
        '304': {description: The function has not changed within `wait`., headers: {ETag: {schema: {type: string}}}}
      security: [{token: []}]
      parameters:
      - {name: wait, in: query, schema: {type: integer, minimum: 0, maximum: 30, default: 0, description: Seconds.}}
      - {name: If-None-Match, in: header, schema: {type: string}}
    post:
      operationId: callFunction
      summary: Call a function from another one of its third party
      responses:
        '200': {description: The function's answer., content: {application/json: {}}}
        '400': *bad_request
        '403': *forbidden
        '404': *not_found
        '409': *conflict
        '429': *too_many
        '500': *failure
        '503': *unavailable
        '504': {description: The function did not answer in time., content: {application/json: {}}}
      requestBody: {content: {application/json: {}}, description: What the function gets as its event.}
    parameters: &function
    - &third_party_in_path
      name: third_party_id
      in: path
      required: true
      schema: *name
    - &parser_in_path
      name: parser_id
      in: path
      required: true
      schema: *name
  /functions/{third_party_id}/{parser_id}/logs:
    get:
      operationId: functionLogs
      summary: Read or follow a function's log
      responses:
        '200':
          description: 'The log of all pods of the function. Server-sent events: each line has its time as id and JSON (time, pod, revision, text)
            as data; `state` reports when the function is scaled to zero or runs again, `unread` which pods cannot be read just now;
            `end` is last, unless the log is followed.'
          content: {text/event-stream: {}, text/plain: {schema: {type: string}}}
        '204': {description: The client already has the whole log.}
        '400': *bad_request
        '401': *unauthorized
        '403': *forbidden
        '404': *not_found
        '406': &not_acceptable
          description: The response is not available in an accepted content type.
          content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}
        '429': *too_many
        '500': *failure
        '503': *unavailable
      parameters:
      - {name: follow, in: query, schema: {type: string, enum: ['true', 'false'], default: 'false'}}
      - {name: tail, in: query, schema: {type: integer, minimum: 1, maximum: 10000, description: Last lines of each pod.}}
      - {name: since, in: query, schema: {type: integer, minimum: 1, maximum: 2592000, description: Age of the oldest line in seconds.}}
      - {name: revision, in: query, schema: {type: integer, minimum: 1, maximum: 1000000000}}
      - {name: Last-Event-ID, in: header, schema: {type: string, pattern: '^([0-9]{1,19}|end)$'}}
      security: [{token: []}]
    parameters: *function
  /logs:
    get:
      operationId: eventWay
      summary: Find the log lines of an event's way through functions
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/EventWay'}}}}
        '400': *bad_request
        '401': *unauthorized
        '403': *forbidden
        '429': *too_many
        '500': *failure
        '503': *unavailable
      parameters:
      - {name: correlation_id, in: query, required: true, schema: {type: string, pattern: '^[!-~]{1,128}$'}}
      - {name: since, in: query, schema: {type: integer, minimum: 1, maximum: 2592000, default: 3600, description: Age of the oldest line in seconds.}}
      security: [{token: []}]
  /functions/{third_party_id}/{parser_id}/drift:
    post:
      operationId: checkDrift
      summary: Check a function for drift
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/Function'}}}}
        '401': *unauthorized
        '403': *forbidden
        '404': *not_found
        '409': *conflict
        '429': *too_many
        '500': *failure
        '503': *unavailable
      security: [{token: []}]
    parameters: *function
  /functions/{third_party_id}/{parser_id}/restore:
    get:
      operationId: planRestoration
      summary: Say what would bring a function back whose objects or image are gone
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/Restoration'}}}}
        '401': *unauthorized
        '403': *forbidden
        '404': *not_found
        '409': *conflict
        '429': *too_many
        '500': *failure
        '503': *unavailable
      security: [{token: []}]
    post:
      operationId: restoreFunction
      summary: Bring a function back; one that runs is not changed
      parameters:
      - name: renew
        in: query
        schema: {type: string, enum: ['true', 'false'], default: 'false'}
        description: Whether the environment's present settings are applied, also to a function that runs.
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/Restoration'}}}}
        '400': *bad_request
        '401': *unauthorized
        '403': *forbidden
        '404': *not_found
        '409': *conflict
        '429': *too_many
        '500': *failure
        '503': *unavailable
      security: [{token: []}]
    parameters: *function
  /functions/{third_party_id}/{parser_id}/trial:
    get:
      operationId: trial
      summary: Show the latest trial of a function, and how each past call fared in it
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/Trial'}}}}
        '401': *unauthorized
        '403': *forbidden
        '404': *not_found
        '429': *too_many
        '500': *failure
        '503': *unavailable
      security: [{token: []}]
    parameters: *function
  /functions/{third_party_id}/{parser_id}/waiting-runs:
    get:
      operationId: waitingRuns
      summary: Count the durable runs of a function that have not ended, by revision
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/WaitingRuns'}}}}
        '401': *unauthorized
        '403': *forbidden
        '404': *not_found
        '429': *too_many
        '500': *failure
        '503': *unavailable
      security: [{token: []}]
    parameters: *function
  /functions/{third_party_id}/{parser_id}/waiting-runs/check:
    post:
      operationId: checkWaitingRuns
      summary: Replay durable runs on earlier revisions against the newest one, without effects
      responses: &checked
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/CheckedRuns'}}}}
        '401': *unauthorized
        '403': *forbidden
        '404': *not_found
        '409': *conflict
        '429': *too_many
        '500': *failure
        '503': *unavailable
      security: [{token: []}]
    parameters: *function
  /functions/{third_party_id}/{parser_id}/waiting-runs/questions:
    get:
      operationId: replayQuestions
      summary: Return what code that is not deployed has to be called with, to see what it makes of durable runs
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/ReplayQuestions'}}}}
        '401': *unauthorized
        '403': *forbidden
        '404': *not_found
        '429': *too_many
        '500': *failure
        '503': *unavailable
      security: [{token: []}]
    parameters: *function
  /functions/{third_party_id}/{parser_id}/waiting-runs/answers:
    post:
      operationId: judgeReplays
      summary: Judge durable runs by what that code has answered to the questions
      requestBody: {content: {application/json: {schema: {$ref: '#/components/schemas/ReplayAnswers'}}}, required: true}
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/CheckedRuns'}}}}
        '400': *bad_request
        '401': *unauthorized
        '403': *forbidden
        '404': *not_found
        '429': *too_many
        '500': *failure
        '503': *unavailable
      security: [{token: []}]
    parameters: *function
  /functions/{third_party_id}/{parser_id}/waiting-runs/move:
    post:
      operationId: moveWaitingRuns
      summary: Let those that continue go on with the newest revision
      responses: *checked
      security: [{token: []}]
    parameters: *function
  /functions/{third_party_id}/{parser_id}/revisions/{revision}/provenance:
    get:
      operationId: provenance
      summary: Show the provenance of a revision
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/Chain'}}}}
        '401': *unauthorized
        '403': *forbidden
        '404': *not_found
        '429': *too_many
        '500': *failure
        '503': *unavailable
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
        '200': {description: A gzip tar., content: {application/gzip: {}}}
        '401': *unauthorized
        '403': *forbidden
        '404': *not_found
        '429': *too_many
        '500': *failure
        '503': *unavailable
      security: [{token: []}]
    parameters: *revision
  /functions/{third_party_id}/{parser_id}/code/{sha256}:
    head:
      operationId: lookForCode
      summary: Check whether code was uploaded
      responses:
        '200':
          description: The code exists.
          headers: {Knative-Lambda-Bucket: {schema: {type: string}}, Knative-Lambda-Key: {schema: {type: string}}}
        '400': {description: The request is wrong; `details` names every problem.}
        '404': {description: Not found.}
        '401': {description: 'No token or an unknown one, or an event without a valid signature.'}
        '403': {description: 'The token has no right to do this, or API_TOKENS_FILE is not set.'}
        '429': {description: Too many requests; send it again after Retry-After.}
        '500': {description: The service or the deployment failed.}
        '503': {description: A dependency is not available; send the request again after Retry-After.}
      security: [{token: []}]
    put:
      operationId: putCode
      summary: Upload code
      responses:
        '200': {description: The code existed and was uploaded again., content: {application/json: {schema: {$ref: '#/components/schemas/Code'}}}}
        '201': {description: The code was uploaded., content: {application/json: {schema: {$ref: '#/components/schemas/Code'}}}}
        '400': *bad_request
        '401': *unauthorized
        '403': *forbidden
        '404': *not_found
        '408': *late_body
        '413': *long_body
        '429': *too_many
        '500': *failure
        '503': *unavailable
      requestBody: {required: true, content: {application/octet-stream: {schema: {description: 'A tar, gzip tar or zip of the folder.'}}}}
      security: [{token: []}]
    parameters:
    - *third_party_in_path
    - *parser_in_path
    - {name: sha256, in: path, required: true, schema: {type: string, pattern: '^[0-9a-f]{64}$'}}
  /provenance:
    get:
      operationId: findProvenance
      summary: Find revisions by the digest of their image or source, or by an event; exactly one parameter is required
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/ChainList'}}}}
        '400': *bad_request
        '401': *unauthorized
        '403': *forbidden
        '429': *too_many
        '500': *failure
        '503': *unavailable
      security: [{token: []}]
      parameters:
      - {name: digest, in: query, schema: {type: string, pattern: '^(sha256:)?[0-9a-f]{64}$'}}
      - {name: event, in: query, schema: {type: string, minLength: 1, maxLength: 1024}}
  /builds:
    get:
      operationId: builds
      summary: List builds, latest first
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/BuildList'}}}}
        '400': *bad_request
        '401': *unauthorized
        '403': *forbidden
        '429': *too_many
        '500': *failure
        '503': *unavailable
      security: [{token: []}]
      parameters:
      - *third_party
      - name: parser_id
        in: query
        schema: *name
      - {name: status, in: query, schema: {type: string, enum: [pending, running, succeeded, failed]}}
      - &correlation_id {name: correlation_id, in: query, schema: {type: string, pattern: '^[!-~]{1,128}$'}}
      - *limit
  /runs:
    get:
      operationId: runs
      summary: List failed calls, Jobs and runs of durable functions, latest first, page by page
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/RunList'}}}}
        '400': *bad_request
        '401': *unauthorized
        '403': *forbidden
        '429': *too_many
        '500': *failure
        '503': *unavailable
      security: [{token: []}]
      parameters:
      - *third_party
      - name: parser_id
        in: query
        schema: *name
      - *correlation_id
      - *limit
      - {name: continue, in: query, schema: {type: string, pattern: '^[0-9]{14}/[A-Za-z0-9._/~-]{1,250}$'}}
      - {name: all, in: query, schema: {type: string, enum: ['true']}, description: 'With the calls that are kept: of the function, else of the 20 that were called last.'}
      - {name: slowest, in: query, schema: {type: string, enum: ['true']}, description: 'The same by duration, on one page.'}
      - {name: text, in: query, schema: {type: string, minLength: 1, maxLength: 200}, description: 'Of these, those with this text in their event, answer or error.'}
  /runs/{run_id}:
    get:
      operationId: run
      summary: Show a run, with its stack and log lines, or its steps
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/Run'}}}}
        '401': *unauthorized
        '403': *forbidden
        '404': *not_found
        '429': *too_many
        '500': *failure
        '503': *unavailable
      security: [{token: []}]
    parameters: &run [{name: run_id, in: path, required: true, schema: {type: string, pattern: '^[0-9a-f]{6,16}$', description: The id, or the beginning of it.}}]
  /runs/{run_id}/retry:
    post:
      operationId: retryRun
      summary: Run it again, with the revision that runs now
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/Retry'}}}}
        '400': *bad_request
        '401': *unauthorized
        '403': *forbidden
        '404': *not_found
        '409': *conflict
        '429': *too_many
        '500': *failure
        '503': *unavailable
      security: [{token: []}]
      parameters:
      - {name: from, in: query, schema: {type: string, maxLength: 256}, description: 'Step of a durable run, by its name or the beginning of its id: what was done before that is kept.'}
    parameters: *run
  /runs/{run_id}/cancel:
    post:
      operationId: cancelRun
      summary: Cancel a Job, or the run of a durable function
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/CancelledRun'}}}}
        '400': *bad_request
        '401': *unauthorized
        '403': *forbidden
        '404': *not_found
        '409': *conflict
        '429': *too_many
        '500': *failure
        '503': *unavailable
      security: [{token: []}]
    parameters: *run
  /runs/{run_id}/answer:
    post:
      operationId: answerRun
      summary: Answer what the run of a durable function waits for
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/AnsweredRun'}}}}
        '400': *bad_request
        '401': *unauthorized
        '403': *forbidden
        '404': *not_found
        '408': *late_body
        '409': *conflict
        '413': *long_body
        '415': *packed_body
        '429': *too_many
        '500': *failure
        '503': *unavailable
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                step: {type: string, description: Its name or id; needed if the run waits for several answers.}
                result: {description: 'The answer, which the function gets as a JSON text.'}
                error: {type: string, description: Makes the wait fail.}
              oneOf: [{required: [result]}, {required: [error]}]
              additionalProperties: false
      security: [{token: []}]
    parameters: *run
  /runs/{run_id}/logs:
    get:
      operationId: runLogs
      summary: Read or follow the log of a run
      responses:
        '200':
          description: As of a function's log, of this run's pods; else of its calls, each when it has ended.
          content: {text/event-stream: {}, text/plain: {schema: {type: string}}}
        '204': {description: The client already has the whole log.}
        '400': *bad_request
        '401': *unauthorized
        '403': *forbidden
        '404': *not_found
        '406': *not_acceptable
        '429': *too_many
        '500': *failure
        '503': *unavailable
      parameters: &log_parameters
      - {name: follow, in: query, schema: {type: string, enum: ['true', 'false'], default: 'false'}}
      - {name: tail, in: query, schema: {type: integer, minimum: 1, maximum: 10000, description: Last lines.}}
      - {name: since, in: query, schema: {type: integer, minimum: 1, maximum: 2592000, description: Age of the oldest line in seconds.}}
      - {name: revision, in: query, schema: {type: integer, minimum: 1, maximum: 1000000000}}
      - {name: Last-Event-ID, in: header, schema: {type: string, pattern: '^([0-9]{1,19}|end)$'}}
      security: [{token: []}]
    parameters: *run
  /builds/{build_id}:
    get:
      operationId: build
      summary: Show a build
      description: |
        Where senders used one `build_id` twice the latest build is meant.
      responses:
        '200': {description: Success., content: {application/json: {schema: {$ref: '#/components/schemas/BuildWithLog'}}}}
        '401': *unauthorized
        '403': *forbidden
        '404': *not_found
        '429': *too_many
        '500': *failure
        '503': *unavailable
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
        `scan` of the build itself has the numbers by severity, how many are `fixable`, and the ten worst findings, or why the scan failed.
      responses:
        '200':
          description: The software bill of materials.
          content: {application/vnd.cyclonedx+json: {schema: {type: object, description: 'CycloneDX, JSON.'}}}
        '401': *unauthorized
        '403': *forbidden
        '404': *not_found
        '429': *too_many
        '500': *failure
        '503': *unavailable
      security: [{token: []}]
    parameters: *build
  /builds/{build_id}/attestation:
    get:
      operationId: attestation
      summary: Download the attestation of a build's image
      description: |
        The `buildType` `https://build.notifi.network/kaniko-job/v1` means:

        - `externalParameters`: `event` (id, source), `third_party_id`, `parser_id`, `source`; `language` and `runtime` if the event named them
        - `internalParameters`: `job`, `namespace`, `build_id`, `handler` (`Dockerfile` for the folder's own), `executor_image`
        - `resolvedDependencies`: the context; `contextHash` is the SHA-256 of all its paths and contents. Base images and packages are not listed
        - `builder.id`: `https://build.notifi.network/builder/{environment}/{namespace}`

        Images with other code alone have the `buildType` `https://build.notifi.network/code-layer/v1`. It has no `executor_image`, no `job` where
        the service pushed, and among `resolvedDependencies` the `image` whose other layers it has.
      responses:
        '200':
          description: SLSA provenance, v1.
          content:
            application/vnd.in-toto+json: {schema: {type: object, description: An in-toto Statement v1.}}
            application/vnd.dsse.envelope.v1+json: {schema: {type: object, description: 'The Statement in a signed envelope.'}}
        '401': *unauthorized
        '403': *forbidden
        '404': *not_found
        '429': *too_many
        '500': *failure
        '503': *unavailable
      security: [{token: []}]
    parameters: *build
  /builds/{build_id}/logs:
    get:
      operationId: logs
      summary: Read or follow a build's log
      description: |
        Without `Accept: text/plain` the log comes as server-sent events. `end` has `status`, `reason` and `exit_code`; an event `error` means: come
        back. Secrets that can be recognised are masked. Each replica serves 16 readers at a time, others get 429; who reads nothing for a minute is
        disconnected.
      responses:
        '200':
          description: 'The log of a build. Server-sent events: each line has its number as id, comments keep the connection open, an event `waits` says `why` the
            build has no node yet, and the last event `end` has the outcome. With Last-Event-ID the log continues after that line.'
          content: {text/event-stream: {}, text/plain: {schema: {type: string}}}
        '204': {description: The client already has the whole log.}
        '400': *bad_request
        '401': *unauthorized
        '403': *forbidden
        '404': *not_found
        '406': *not_acceptable
        '429': *too_many
        '500': *failure
        '503': *unavailable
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
        '401': *unauthorized
        '403': *forbidden
        '404': *not_found
        '409': *conflict
        '429': *too_many
        '500': *failure
        '503': *unavailable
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
        '401': *unauthorized
        '403': *forbidden
        '404': *not_found
        '409': *conflict
        '422': *no_code
        '429': *too_many
        '500': *failure
        '503': *unavailable
      security: [{token: []}]
    parameters: *build
components:
  schemas:
    Error:
      type: object
      properties:
        error: {type: string}
        error_type: {type: string}
        details: {type: array, items: {type: string}}
        correlation_id: {type: string}
        trace_id: {anyOf: [{type: string}, {type: 'null'}]}
        timestamp: {type: string, format: date-time}
        retry_after: {anyOf: [{type: number}, {type: 'null'}], description: Seconds until a retry makes sense; null if it makes none.}
      required: [error, error_type, details, correlation_id, trace_id, timestamp, retry_after]
      additionalProperties: false
    CloudEvent:
      type: object
      description: A CloudEvent 1.0; types and data are in docs/events.md.
      properties:
        specversion: {const: '1.0'}
        id: {type: string, minLength: 1}
        source: {type: string, minLength: 1}
        type: {type: string, minLength: 1}
        subject: {type: string, minLength: 1}
        time: {type: string, format: date-time}
        data: {}
      required: [specversion, id, source, type]
    Answer:
      type: object
      description: Reply to an event; further properties depend on the status.
      properties:
        status: {type: string}
        message: {type: string}
        timestamp: {type: string, format: date-time}
        event_id: {type: string}
        correlation_id: {type: string}
        trace_id: {type: string}
      required: [status, message, timestamp, event_id, correlation_id]
    FunctionAnswer:
      type: object
      description: The data of a response event, see GET /schemas.
      properties: {functionName: {type: string}, invocationId: {type: string}, correlationId: {type: string}}
      required: [functionName, invocationId, correlationId]
    BatchAnswer: {type: object, properties: {results: {type: array, items: {type: object}}}, required: [results], additionalProperties: false}
    Build:
      type: object
      properties:
        build_id: {type: string}
        job_name: &job_name {type: string, description: Name of the Kubernetes Job; unlike a build id it is unique.}
        third_party_id: {type: string}
        parser_id: {type: string}
        status: &status {type: string, enum: [pending, running, succeeded, failed], description: A cancelled build has the status failed; see its reason.}
        image_uri: &image_uri {type: string, description: With the digest once the build has succeeded and the digest is known.}
        content_hash: {type: string}
        correlation_id: {type: string}
        requested_at: {type: string, format: date-time}
        ended_at: {anyOf: [{type: string, format: date-time}, {type: 'null'}]}
        duration: {anyOf: [{type: number}, {type: 'null'}], description: Seconds.}
        reason: &reason
          anyOf: [{type: string}, {type: 'null'}]
          description: Class of the failure, such as oom or dockerfile; or cancelled, superseded, deleted, lost.
        message: {anyOf: [{type: string}, {type: 'null'}]}
        exit_code: {anyOf: [{type: integer}, {type: 'null'}]}
        cache_hits: &cache_hits {anyOf: [{type: integer, minimum: 0}, {type: 'null'}], description: Commands whose layer came from the cache.}
        reused_image: &reused_image {anyOf: [{type: string}, {type: 'null'}], description: 'Earlier image that this one is with other code, so that nothing was built.'}
        image_bytes: &image_bytes {anyOf: [{type: integer, minimum: 0}, {type: 'null'}], description: Compressed size in the registry.}
      required:
      - build_id
      - job_name
      - third_party_id
      - parser_id
      - status
      - image_uri
      - content_hash
      - correlation_id
      - requested_at
      - ended_at
      - duration
      - reason
      - message
      - exit_code
      - cache_hits
      - reused_image
      - image_bytes
      additionalProperties: false
    BuildWithLog:
      type: object
      properties:
        build_id: {type: string}
        job_name: *job_name
        third_party_id: {type: string}
        parser_id: {type: string}
        status: *status
        image_uri: *image_uri
        content_hash: {type: string}
        correlation_id: {type: string}
        requested_at: {type: string, format: date-time}
        ended_at: {anyOf: [{type: string, format: date-time}, {type: 'null'}]}
        duration: {anyOf: [{type: number}, {type: 'null'}], description: Seconds.}
        reason: *reason
        message: {anyOf: [{type: string}, {type: 'null'}]}
        exit_code: {anyOf: [{type: integer}, {type: 'null'}]}
        cache_hits: *cache_hits
        reused_image: *reused_image
        image_bytes: *image_bytes
        logs_preview: {anyOf: [{type: string}, {type: 'null'}], description: The end of the log.}
        pod_events:
          anyOf: [{type: array, items: {type: string}}, {type: 'null'}]
          description: 'Kubernetes events of a failed build''s pod, latest last; null: unknown.'
        scan: {anyOf: [{$ref: '#/components/schemas/Scan'}, {type: 'null'}], description: 'Findings of the image scan; null: unknown.'}
      required:
      - build_id
      - job_name
      - third_party_id
      - parser_id
      - status
      - image_uri
      - content_hash
      - correlation_id
      - requested_at
      - ended_at
      - duration
      - reason
      - message
      - exit_code
      - cache_hits
      - reused_image
      - image_bytes
      - logs_preview
      - pod_events
      - scan
      additionalProperties: false
    Scan:
      type: object
      properties:
        status: {type: string, description: complete or failed.}
        scanner: {type: string}
        message: {type: string, description: Reason of the failure.}
        counts: {type: object, additionalProperties: {type: integer, minimum: 0}, description: Findings by severity.}
        fixable: {type: object, additionalProperties: {type: integer, minimum: 0}, description: 'Findings with a fix, by severity.'}
        findings:
          type: array
          items:
            type: object
            properties:
              id: {type: string}
              package: {type: string}
              severity: {type: string}
              installed: {type: string}
              fixed: {type: string}
            required: [id, package, severity, installed, fixed]
            additionalProperties: false
          description: The ten most severe findings; `fixed` is empty if there is no fix.
      required: [status, scanner, message, counts, fixable, findings]
      additionalProperties: false
    BuildList:
      type: object
      properties:
        success: {type: boolean}
        builds: {type: array, items: {$ref: '#/components/schemas/Build'}}
        count: {type: integer, minimum: 0}
        limit: {type: integer, minimum: 1, maximum: 100, default: 30}
        timestamp: {type: string, format: date-time}
        duration: {type: number, description: Duration of the query in seconds.}
      required: [success, builds, count, limit, timestamp, duration]
      additionalProperties: false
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
    Function:
      type: object
      properties:
        third_party_id: {type: string}
        parser_id: {type: string}
        phase: {type: string}
        desired_at: {anyOf: [{type: string, format: date-time}, {type: 'null'}]}
        deleted_at: {anyOf: [{type: string, format: date-time}, {type: 'null'}]}
        deleted_revision: {anyOf: [{type: integer}, {type: 'null'}], description: A rollback to it brings a deleted function back.}
        status: {$ref: '#/components/schemas/Status'}
        build: {anyOf: [{type: object}, {type: 'null'}]}
        revision: {anyOf: [{type: integer, minimum: 0}, {type: 'null'}]}
        given_up: {$ref: '#/components/schemas/GivenUp'}
        trial: {anyOf: [{$ref: '#/components/schemas/Trial'}, {type: 'null'}], description: 'The latest one, without `calls`.'}
        revisions: {type: array, items: {type: object}}
        parked: {anyOf: [{$ref: '#/components/schemas/Parked'}, {type: 'null'}]}
        drift: {anyOf: [{type: object}, {type: 'null'}], description: Kubernetes objects that differ from the applied state.}
        healed_at: {anyOf: [{type: string, format: date-time}, {type: 'null'}]}
        exposure:
          anyOf: [{type: object}, {type: 'null'}]
          description: Vulnerabilities of the image that runs, for which it would not be rolled out today.
        deceivable: &deceivable
          type: boolean
          description: Whether direct calls can make up the history of its durable runs, until its next build.
        ended:
          anyOf: [{type: object, properties: {at: {type: string, format: date-time}, why: {type: string}}}, {type: 'null'}]
          description: The last end of the function's process since the last change, for a day.
        url: {anyOf: [{type: string}, {type: 'null'}]}
        public_url: {type: string, description: 'Its address on the internet, while that leads to it.'}
        address_problem:
          description: Why `public_url` does not serve requests yet. Null if it is ready; absent if it was not checked.
          anyOf:
          - type: object
            properties:
              host: {type: string}
              waits_for_certificate: {type: boolean}
              message: {type: string, description: The reason that cert-manager or Knative reports; may be empty.}
              since: {type: string, format: date-time}
              overdue: {type: boolean, description: Whether waiting is unlikely to help.}
            required: [host, waits_for_certificate, message, since, overdue]
          - {type: 'null'}
        outdated_wrapper: {type: boolean, description: Whether it is public and needs a new build to get the authentication fixes.}
        events: {type: array, items: {type: object}}
      required: [third_party_id, parser_id, phase, build, revision, revisions, events]
    Trial:
      type: object
      properties:
        id: {type: string, description: '`function.promote` with this `trial` rolls out what waits.'}
        status: {type: string, enum: [running, waiting, rolled_out, dropped]}
        beside: {type: integer, description: The revision that it is compared with.}
        revision: {anyOf: [{type: integer}, {type: 'null'}], description: The revision that it became.}
        build_id: {anyOf: [{type: string}, {type: 'null'}]}
        by: {anyOf: [{type: string}, {type: 'null'}]}
        began_at: {type: string, format: date-time}
        waits: {type: string, description: 'What its pod waits for, such as a node.'}
        verdict: {anyOf: [{type: object}, {type: 'null'}], description: '`text`, and the number of `calls` by kind.'}
        calls:
          type: array
          items:
            type: object
            properties:
              id: {type: string, description: As in `/runs`.}
              subject: {type: string}
              data: {anyOf: [{type: string}, {type: 'null'}], description: 'The beginning of it; null without the right `data`.'}
              kind: {type: string, enum: [same, mended, differs, fails, unjudged]}
              what: {type: string, description: 'The fields that differ, the error, or what it lacks.'}
              example: {anyOf: [{type: string}, {type: 'null'}], description: 'A new value beside the old one; null without the right `data`.'}
      required: [id, status, beside, revision, began_at, verdict]
    Status:
      type: object
      description: How a function is. It is no part of the ETag.
      properties:
        state: {type: string, description: 'Its phase; `failing` if it is ready while its calls fail, no events reach it, or its public address is down.'}
        conditions: &conditions {type: array, items: {$ref: '#/components/schemas/Condition'}, description: 'The worst first; none: all is well.'}
      required: [state, conditions]
      additionalProperties: false
    EnvironmentStatus:
      type: object
      properties:
        conditions: *conditions
      required: [conditions]
      additionalProperties: false
    Condition:
      type: object
      properties:
        reason: {type: string, description: 'Its kind, for programs, such as `CallsFailed`; later versions add others.'}
        level: {type: string, enum: [failed, asks, waits], description: '`asks`: somebody has to decide. `waits`: nobody has to do anything.'}
        title: {type: string}
        cause: {type: string, description: 'The error, the question, or what it waits for; may be empty.'}
        headline: {type: string, description: The cause in one line.}
        line: {type: string, description: Title and cause in one line.}
        note: {type: string}
        since: {anyOf: [{type: string, format: date-time}, {type: 'null'}]}
        revision: {anyOf: [{type: integer}, {type: 'null'}], description: The revision that it began with.}
        by: {anyOf: [{type: string}, {type: 'null'}], description: Who made the change that it began with.}
        place: {anyOf: [{type: object}, {type: 'null'}], description: '`revision`, `file` and `line` of the code that failed.'}
        remedies:
          type: array
          description: What to do next, the likely one first.
          items:
            type: object
            properties:
              label: {type: string}
              command: {type: string, description: Arguments of kn-lambda; may be empty.}
              page: {type: string, description: Address below /console/; may be empty.}
              event: {type: string, description: 'Type of the event that does it, after `io.knative.lambda.`; may be empty.'}
              data: {type: object}
            required: [label, command, page, event, data]
            additionalProperties: false
      required: [reason, level, title, cause, headline, line, note, since, revision, by, place, remedies]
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
            `none` it runs; `wait` it starts or is being built; `heal` its objects are put back; `build` its kept code
            is built again; `impossible` it cannot come back by itself.
        why: {type: string}
        revision: {anyOf: [{type: integer}, {type: 'null'}], description: Revision whose code is built again.}
        build_seconds: {anyOf: [{type: number}, {type: 'null'}], description: Duration of the last such build.}
        has_image:
          anyOf: [{type: boolean}, {type: 'null'}]
          description: Whether the registry has the image; null if it cannot be asked, so that the start shows it.
        objects: {type: array, items: {type: string}, description: Objects that are put back.}
        secrets:
          type: array
          items: {type: object, properties: {secret: {type: string}, key: {type: string}}, required: [secret, key]}
          description: Secrets that it needs and that the platform did not make.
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
          description: Event that requested the image.
        source:
          anyOf:
          - type: object
            properties: {digest: {type: string}, location: {anyOf: [{type: string}, {type: 'null'}]}}
            required: [digest, location]
            additionalProperties: false
          - {type: 'null'}
          description: The code with its wrapper and Dockerfile; null for an image that was not built here.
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
            restored: {anyOf: [{type: integer, minimum: 0}, {type: 'null'}], description: Earlier revision that this one restores.}
            knative_revision: {anyOf: [{type: string}, {type: 'null'}]}
          required: [stack, event_id, at, restored, knative_revision]
          additionalProperties: false
          description: Update of the function's stack that rolled out the revision.
      required: [third_party_id, parser_id, revision, event, source, job, image, update]
      additionalProperties: false
      description: Provenance of a revision; unknown values are null.
    ChainList:
      type: object
      properties: {revisions: {type: array, items: {$ref: '#/components/schemas/Chain'}}, count: {type: integer, minimum: 0}}
      required: [revisions, count]
      additionalProperties: false
    GivenUp:
      anyOf:
      - type: object
        properties:
          revision: {type: integer, minimum: 0}
          restored: {type: integer, minimum: 0, description: Revision that runs again instead.}
          failure: {type: string}
        required: [revision, restored, failure]
        additionalProperties: false
      - {type: 'null'}
      description: Last deployment, if it failed; null if it did not, or another one came since.
    FunctionList:
      type: object
      properties:
        functions:
          type: array
          items:
            type: object
            properties:
              third_party_id: {type: string}
              parser_id: {type: string}
              phase: *phase
              revision: {anyOf: [{type: integer, minimum: 0}, {type: 'null'}]}
              image_uri: {anyOf: [{type: string}, {type: 'null'}]}
              build_id: {anyOf: [{type: string}, {type: 'null'}]}
              build_status: {anyOf: [{type: string}, {type: 'null'}]}
              why: {anyOf: [{type: string}, {type: 'null'}], description: 'Reason why the function does not work, or its last build or deployment failed.'}
              given_up: {$ref: '#/components/schemas/GivenUp'}
              deployed:
                anyOf:
                - type: object
                  properties:
                    at: {type: string, format: date-time}
                    by: {anyOf: [{type: string}, {type: 'null'}], description: Name of the sender.}
                    change: {anyOf: [{type: string}, {type: 'null'}], description: "The sender's reason, or the commit's subject."}
                  required: [at, by, change]
                  additionalProperties: false
                - {type: 'null'}
                description: The newest revision.
              parked:
                anyOf:
                - type: object
                  properties: {plan_id: {type: string}, type: {type: string}, by: {anyOf: [{type: string}, {type: 'null'}]}}
                  required: [plan_id, type, by]
                  additionalProperties: false
                - {type: 'null'}
                description: The plan that waits for approval.
              desired_at: {anyOf: [{type: string, format: date-time}, {type: 'null'}]}
              deceivable: *deceivable
              secrets: {type: array, items: {type: string}, description: '`SECRET/KEY` of each secret that it references. Absent if there are none.'}
              public_instances: {type: integer, minimum: 1, description: 'Of a public function, the most instances that callers can start.'}
              status: {$ref: '#/components/schemas/Status'}
              failed_calls: {type: integer, minimum: 0, description: 'Failed calls of the last day, but for those that succeeded at last or never reached the handler.'}
              last_failure: {anyOf: [{type: string}, {type: 'null'}], description: Id of the run that failed last.}
            required: [third_party_id, parser_id, phase, revision, image_uri, build_id, build_status, why, given_up, deployed, parked, desired_at]
            additionalProperties: false
        count: {type: integer, minimum: 0}
        continue:
          anyOf: [*stack, {type: 'null'}]
          description: 'Value of `continue` for the next page; null: this is the last page, however short.'
      required: [functions, count, continue]
      additionalProperties: false
    Parked:
      type: object
      properties:
        plan_id: {type: string}
        event_id: {type: string}
        source: {type: string}
        type: {type: string}
        parked_by: &parked_by {anyOf: [{type: string}, {type: 'null'}], description: Name of the token that sent the event.}
        gates: &gates {type: array, items: {type: string}, description: Names of the gate rules that require the approval.}
        outdated: &outdated {type: boolean, description: Whether the function has changed since; then the event must be planned again.}
        parked_at: {type: string, format: date-time}
        expires_at: &expires_at {type: string, format: date-time, description: The plan expires then and counts as rejected.}
        changes: &changes {type: object, additionalProperties: {type: integer, minimum: 0}, description: Number of steps by operation.}
        steps: &steps {type: array, items: {type: string}, description: 'The first 20, each as `op type name`.'}
        rights_gained: {type: array, items: {type: string}}
        summary: &summary {type: array, items: {type: string}, description: 'The first 20 lines of the plan in words, each as `topic: text`.'}
        approve: {type: string, description: Instructions to approve the plan.}
      required:
      - plan_id
      - event_id
      - source
      - type
      - parked_by
      - gates
      - outdated
      - parked_at
      - expires_at
      - changes
      - steps
      - rights_gained
      - summary
      - approve
      additionalProperties: false
      description: An event whose plan waits for approval.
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
              text: {type: string}
            required: [time, third_party_id, parser_id, pod, revision, text]
            additionalProperties: false
        count: {type: integer}
        complete: {type: boolean, description: Whether all lines could be searched.}
      required: [lines, count, complete]
      additionalProperties: false
    RunList:
      type: object
      properties:
        runs: {type: array, items: {$ref: '#/components/schemas/RunSummary'}}
        count: {type: integer}
        continue: {anyOf: [{type: string}, {type: 'null'}]}
      required: [runs, count, continue]
      additionalProperties: false
    RunSummary:
      type: object
      properties: &run_properties
        id: {type: string}
        third_party_id: {type: string}
        parser_id: {type: string}
        kind: {type: string, enum: [call, job, durable]}
        state: {type: string, enum: [failed, sent-again, succeeded, waiting, running, cancelled]}
        title: {type: string}
        revision: {anyOf: [{type: integer}, {type: 'null'}]}
        first_revision: {anyOf: [{type: integer}, {type: 'null'}], description: The earliest revision in which it failed.}
        next_try_at: {anyOf: [{type: string, format: date-time}, {type: 'null'}], description: When the platform delivers the event again by itself.}
        attempts: {type: integer, description: Failed calls with this event.}
        more: {type: integer, description: Further calls that failed in the same seconds and have no record.}
        began_at: {type: string, format: date-time}
        ended_at: {type: string, format: date-time}
        duration_ms: {anyOf: [{type: number}, {type: 'null'}]}
        event: {type: object}
        has_data: {type: boolean, description: Whether the event is kept with the run.}
        data_preview: {anyOf: [{type: string}, {type: 'null'}], description: The beginning of the data of a kept call.}
        data_withheld: {type: boolean, description: 'Whether its event, result or error text is left out, because it needs the `data` permission.'}
        error: {type: object}
        correlation_id: {anyOf: [{type: string}, {type: 'null'}]}
        trace_id: {anyOf: [{type: string}, {type: 'null'}]}
        cost_usd: {anyOf: [{type: number}, {type: 'null'}], description: Price of a Job's resources for its time.}
        waits_for: {type: array, items: {$ref: '#/components/schemas/Step'}, description: 'Steps that the run of a durable function waits for, the first 20.'}
      required: &run_required [id, third_party_id, parser_id, kind, state, title, revision, attempts, more, began_at, ended_at, event, has_data, error, waits_for]
    Run:
      type: object
      properties:
        <<: *run_properties
        data: {description: 'The payload of the event, also of one that is a dead letter; null if it is not kept.'}
        lines: {type: array, items: {type: object}, description: Log lines of the call.}
        history: {type: array, items: {type: object}}
        result: {description: What the handler returned.}
        obstacle: {anyOf: [{type: string}, {type: 'null'}], description: 'Why a Job has no pod on a node yet, such as `it waits for a node: 0/1 nodes are available: 1 Insufficient cpu`.'}
        progress: {anyOf: [{type: object}, {type: 'null'}], description: 'How far a Job is: value, message and time of the latest line that its handler logged with `progress`.'}
        steps:
          type: array
          items: {$ref: '#/components/schemas/Step'}
          description: 'Of a durable run: what it did, each step followed by its parts. Of more than 500 those are left out that succeeded inside of others, then the oldest.'
        ends_at: {type: string, format: date-time, description: When a durable run fails that has not ended.}
        retention_days: {type: integer, description: How long a durable run's steps are kept after its end.}
      required: *run_required
    Step:
      type: object
      properties:
        id: {type: string, description: 'Empty for `handler`.'}
        parent: {anyOf: [{type: string}, {type: 'null'}], description: Id of the step that it is a part of.}
        type: {type: string, description: "`step`, `wait`, `callback`, `condition`, `invoke`, `map`, `parallel`, `context`; `handler` if that failed, and is called again."}
        name: {anyOf: [{type: string}, {type: 'null'}]}
        state: {type: string, enum: [running, waiting, succeeded, failed, cancelled]}
        began_at: {type: string, format: date-time}
        ended_at: {anyOf: [{type: string, format: date-time}, {type: 'null'}]}
        until: {anyOf: [{type: string, format: date-time}, {type: 'null'}], description: 'When it goes on, or fails, by itself.'}
        attempts: {type: integer, description: Attempts that have ended.}
        question: {anyOf: [{type: string}, {type: 'null'}], description: "Text that the code returned which hands out a callback's id."}
        by: {anyOf: [{type: string}, {type: 'null'}], description: Who has answered a callback.}
        input: {description: What a called function got.}
        result: {description: 'As JSON, or a text that is none.'}
        is_cut: {type: boolean, description: Whether `result` is only the beginning of a long text.}
        error:
          anyOf: [{type: object, properties: {code: {type: string}, message: {type: string}}}, {type: 'null'}]
          description: Also that of the last failed attempt of a step that succeeded at last.
      required: [id, parent, type, name, state, began_at, ended_at, until, attempts]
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
              entries: {type: integer, minimum: 1, description: To be sent back.}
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
              replays: {type: array, items: {type: object}, minItems: 3, maxItems: 3, description: What the function's wrapper returns.}
            required: [run, entries, replays]
      required: [answers]
    CheckedRuns:
      type: object
      properties:
        revision: {type: integer, minimum: 0, description: The newest one; 0 for code that is not deployed.}
        count: {type: integer, minimum: 0, description: Runs on earlier revisions.}
        replayed: {type: integer, minimum: 0}
        moved: {type: integer, minimum: 0}
        verdicts:
          type: array
          items:
            type: object
            properties:
              verdict: {type: string, enum: [continues, breaks, fails later, skips, not checked]}
              why: {type: string, description: 'Of those that continue, what comes next.'}
              count: {type: integer, minimum: 1}
              revisions: {type: array, items: {type: integer}}
              runs: {type: array, items: {type: string}, maxItems: 5}
              mixed_up: {type: boolean, description: 'Steps without names follow each other: no replay notices if they change places.'}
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
        result: {description: The function's response; null if nobody waits for it.}
      required: [run_id, status, message, result]
      additionalProperties: false
    PlanList:
      type: object
      properties:
        plans:
          type: array
          items:
            type: object
            properties:
              third_party_id: {type: string}
              parser_id: {type: string}
              plan_id: {type: string}
              event_id: {type: string}
              source: {type: string}
              type: {type: string}
              parked_by: *parked_by
              gates: *gates
              outdated: *outdated
              parked_at: {type: string, format: date-time}
              expires_at: *expires_at
              changes: *changes
              steps: *steps
              rights_gained: {type: array, items: {type: string}}
              summary: *summary
              approve: {type: string, description: Instructions to approve the plan.}
            required:
            - third_party_id
            - parser_id
            - plan_id
            - event_id
            - source
            - type
            - parked_by
            - gates
            - outdated
            - parked_at
            - expires_at
            - changes
            - steps
            - rights_gained
            - summary
            - approve
            additionalProperties: false
        count: {type: integer, minimum: 0}
        continue:
          anyOf: [{type: string, pattern: '^[0-9]{8}T[0-9]{6}Z(/[A-Za-z0-9._-]{1,63}){3}$'}, {type: 'null'}]
          description: 'Value of `continue` for the next page; null: this is the last page.'
      required: [plans, count, continue]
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
      description: '`bucket` and `key` go into `spec.source.s3` of a specification.'
    DeadLetters: {type: object, description: As docs/operations.md says.}
    Holder:
      type: object
      properties:
        name: {anyOf: [{type: string}, {type: 'null'}]}
        rights: {type: array, items: {type: string, enum: [read, operate, deploy, approve]}}
        environment: {type: string}
        namespace: {type: string, description: Namespace of the functions in the cluster.}
        version: {type: string}
      required: [name, rights, environment, namespace, version]
      additionalProperties: false
    Reason:
      type: object
      properties: {reason: {type: string, description: 'Reason for the sender of the event, cut to 2,048 characters.'}}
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
        why: {anyOf: [{type: string}, {type: 'null'}], description: Why it takes none.}
        unready_triggers: {type: array, items: {type: string}, description: What is wrong with each of the platform's own Triggers that is missing or not ready.}
      required: [takes_events, why]
      additionalProperties: false
    Ready:
      type: object
      properties:
        status: {type: string}
        ready: {type: boolean}
        dependencies: {type: object, additionalProperties: {type: string}, description: '`ok`, or the problem.'}
        version: {type: string}
      required: [status, ready, dependencies, version]
      additionalProperties: false
  securitySchemes: {token: {type: http, scheme: bearer}}
