# Cases of alerts: each fires beyond its limit, at the promised minute, and is silent within it.
#
# They are tried with promtool, and have the promised values, not the rules' own:
#
#     alert     its name
#     severity  which of several of one name; left out where there is one
#     case      what is going on
#     series    by series: its values, a minute (or `interval`) each, in promtool's notation; a series with
#               `1..3` in its name stands for three. `(4|5)`: only with the last value it fires
#     at        the first minute at which it fires; if it is silent, it is so then and at twice the time
#     ends      the first minute at which it no longer fires; may be left out
#     fires     the texts of the alerts that fire; an empty list: silent
#     next      the command at the end of their texts; may be left out
#     labels    of those alerts, besides what all have

- alert: BuilderServiceDown
  case: no pod answers any more
  series:
    up{$service,pod="a"}: (1|0)x10
    up{$service,pod="b"}: 0x10
  at: 2m
  fires: ["The control plane is down: Prometheus cannot scrape any of its pods. Events are not processed."]
- alert: BuilderServiceDown
  case: nothing is there to be asked
  series: {}
  at: 2m
  fires: ["The control plane is down: Prometheus cannot scrape any of its pods. Events are not processed."]
- alert: DependencyServiceDown
  case: one pod cannot reach the storage
  series:
    knative_lambda_dependency_up{$service,pod="a",dependency="storage"}: (1|0)x10
    knative_lambda_dependency_up{$service,pod="b",dependency="storage"}: 1x10
    knative_lambda_dependency_up{$service,pod="a",dependency="state"}: 1x10
  at: 1m
  labels: {dependency: storage}
  fires: ["The control plane cannot reach storage."]
- alert: HttpErrorRateHigh
  case: over a twentieth, and more than one event's tries, are server errors; probes and functions' errors are none
  series:
    http_requests_total{$service,method="POST",path="/",status="504"}: 0+(140|0|126)x20
    http_requests_total{$service,method="POST",path="/",status="503"}: 0+(7|5|7)x20
    errors_total{$service,error_type="system_error"}: 0+(7|5|7)x20
    http_requests_total{$service,method="GET",path="/ready",status="503"}: 0+60x20
  at: 10m
  fires: ["5.263% of requests return a server error."]
- alert: HighEventFailureRate
  case: over a tenth, five in five minutes, of several functions; what is refused or beyond a rate is the sender's
  series:
    knative_lambda_events_total{$service,event_type="t",outcome="success"}: 0+(10|0|8|8)x20
    knative_lambda_events_total{$service,event_type="t",outcome="failed"}: 0+(1|.8|1|1)x20
    knative_lambda_events_total{$service,event_type="t",outcome="refused"}: 0+50x20
    knative_lambda_events_total{$service,event_type="t",outcome="limited"}: 0+50x20
    knative_lambda_failing_events{$service,event_type="t",$ab,pod="1..3"}: 4x20
    knative_lambda_failing_events{$service,event_type="t",function="lambda-c-d"}: (1|1|_|1)x12 stale
  at: 10m
  ends: 13m
  labels: {event_type: t}
  fires: ["11.11% of events of type t are failing."]
- alert: HighEventFailureRate
  case: they are for no function, and not one event at each of the replicas
  series:
    knative_lambda_events_total{$service,event_type="t",outcome="failed"}: 0+1x20
    knative_lambda_failing_events{$service,event_type="t",pod="1..5"}: (1|2)x20
  at: 10m
  labels: {event_type: t}
  fires: ["100% of events of type t are failing."]
- alert: EventsWithheld
  case: the first ones have no third party; one of another third party may be meant for nobody
  series:
    knative_lambda_withheld_events_total{$service,event_type="order.paid",third_party="none"}: _ (_|1400)x40
    knative_lambda_withheld_events_total{$service,event_type="order.sent",third_party="other"}: 0+9x40
  at: 1m
  ends: 16m
  labels: {event_type: order.paid}
  fires: ["1400 events of type order.paid were not delivered because they have no thirdpartyid."]
- alert: MetricsMissing
  case: RabbitMQ answers, and tells nothing of its queues; one that is away has its own alert
  series:
    up{$rabbitmq,job="rabbitmq-cluster-dev"}: (1|0|1)x20
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="lambda-dlq-queue-dev"}: (0|_|_)x20
    kube_pod_status_phase{$ours}: 1x20
    container_memory_working_set_bytes{$ours,container="service"}: 1x20
  at: 5m
  labels: {source: RabbitMQ's queues}
  fires: ["Prometheus has no metrics from RabbitMQ's queues. Alerts that depend on them cannot fire."]
- alert: PoisonMessageDetected
  case: more than one in ten seconds is refused
  series:
    knative_lambda_events_total{$service,event_type="unknown",outcome="refused"}: 0+(5|7)x20
  at: 6m
  labels: {event_type: unknown}
  fires: ["Events of type unknown are being rejected at 116.7m per second."]
- alert: EventProcessingTimeout
  case: more than one in ten seconds runs out of time
  series:
    knative_lambda_event_timeouts_total{$service,event_type="network.notifi.lambda.build.start"}: 0+(5|7)x20
  at: 7m
  fires: ["116.7m events per second exceed the request timeout."]
- alert: EventsRateLimited
  case: over a fifth of five minutes' events are sent back
  series:
    http_requests_total{$service,method="POST",path="/",status="200"}: 0+100x9 1000+(81|76)x40
    http_requests_total{$service,method="POST",path="/",status="429"}: 0x9 0+(19|24)x40
    errors_total{$service,error_type="rate_limit_exceeded"}: 0x9 0+(19|24)x40
  at: 20m
  fires: ["24% of events are rejected because the control plane is at capacity."]
- alert: EventProcessingSlow
  case: over a twentieth of five minutes' events take longer than ten seconds; direct calls may
  series:
    knative_lambda_event_processing_time_seconds_bucket{$service,event_type="io.knative.lambda.invoke.sync",le="+Inf"}: 0+100x50
    knative_lambda_event_processing_time_seconds_bucket{$service,event_type="t",le="10.0"}: 0+100x9 1000+(96|94)x40
    knative_lambda_event_processing_time_seconds_bucket{$service,event_type="t",le="15.0"}: 0+100x50
    knative_lambda_event_processing_time_seconds_bucket{$service,event_type="t",le="+Inf"}: 0+100x50
  at: 20m
  fires: ["The 95th percentile of event processing time is 10.83s."]
- alert: EventProcessingSlow
  case: a few are slow, and there are no others
  series:
    knative_lambda_event_processing_time_seconds_bucket{$service,event_type="t",le="10.0"}: 0x50
    knative_lambda_event_processing_time_seconds_bucket{$service,event_type="t",le="15.0"}: 0+.8x50
    knative_lambda_event_processing_time_seconds_bucket{$service,event_type="t",le="+Inf"}: 0+.8x50
  at: 20m
  fires: []
- alert: EventQueueNearlyFull
  case: one of two pods has more than eighty of a hundred places taken
  series:
    async_job_queue_depth{$service,pod="a"}: (72|73)x10
    async_jobs_active{$service,pod="a"}: 8x10
    async_job_queue_depth{$service,pod="b"}: 0x10
    async_jobs_active{$service,pod="b"}: 0x10
    knative_lambda_queue_limit{$service,pod="a"}: 100x10
    knative_lambda_queue_limit{$service,pod="b"}: 100x10
  at: 5m
  fires: ["A pod's event queue is 81% full. Events are rejected when it is full."]
- alert: ConsumerHighMemoryUsage
  case: a pod uses more than four fifths of its limit; a function's memory is the function's business
  series:
    container_memory_working_set_bytes{$ours,pod="knative-lambda-builder-1",container="service"}: (800|810)x10
    container_memory_working_set_bytes{$ours,pod="knative-lambda-builder-1",container=""}: 900x10
    kube_pod_container_resource_limits{$ours,pod="knative-lambda-builder-1",container="service",resource="memory",unit="byte"}: 1000x10
    kube_pod_container_resource_limits{$ours,pod="knative-lambda-builder-1",container="service",resource="cpu",unit="core"}: 1x10
    container_memory_working_set_bytes{$ours,pod="lambda-a-b-00001-deployment-1",container="function"}: 900x10
    kube_pod_container_resource_limits{$ours,pod="lambda-a-b-00001-deployment-1",container="function",resource="memory",unit="byte"}: 1000x10
  at: 5m
  labels: {pod: knative-lambda-builder-1}
  fires: ["knative-lambda-builder-1 uses 81% of its memory limit."]
- alert: BackgroundTaskFailing
  case: one replica collects logs and keeps failing; another task has recovered
  series:
    knative_lambda_background_task_failing{$service,pod="a",task="logs"}: 1x20
    knative_lambda_background_task_failing{$service,pod="b",task="logs"}: 0x20
    knative_lambda_background_task_failing{$service,pod="a",task="drift"}: 1 1 1 0x17
  at: 5m
  labels: {task: logs}
  fires: ["The background task logs keeps failing."]
- alert: BackgroundTaskFailing
  case: a task recovers within five minutes
  series:
    knative_lambda_background_task_failing{$service,pod="a",task="logs"}: 1 1 1 1 0x16
  at: 5m
  fires: []
- alert: OutboxStuck
  case: an event waits for more than five minutes, and goes on
  series:
    knative_lambda_outbox_age_seconds{$service,pod="a"}: (300|0+60)x30
    knative_lambda_outbox_age_seconds{$service,pod="b"}: 0x30
  at: 11m
  fires: ["An outgoing event has been pending for 11m 0s because its sink is not accepting events."]
- alert: OutboxEventsRefused
  case: the sink refuses events; what failed is sent again
  series:
    knative_lambda_outbox_events_total{$service,kind="lifecycle",outcome="refused"}: 0 (0|15)x20
    knative_lambda_outbox_events_total{$service,kind="lifecycle",outcome="failed"}: 0+9x20
  at: 1m
  ends: 16m
  labels: {kind: lifecycle}
  fires: ["15 outgoing events of kind lifecycle were dropped because their sink rejected them."]
- alert: GatedPlansExpire
  case: nobody looked at a plan; others are approved
  interval: 60m
  series:
    knative_lambda_gated_plans_total{$service,outcome="expired"}: 0 (0|1)x30
    knative_lambda_gated_plans_total{$service,outcome="approved"}: 0+1x30
  at: 60m
  ends: 1500m
  fires: ["1 plans expired in the last 24 hours without being approved or rejected."]
- alert: DurableRunsOverdue
  case: nobody goes on with two runs
  series:
    knative_lambda_durable_overdue_runs{$service}: (0|2)x20
  at: 5m
  fires: ["2 durable runs are overdue and have not resumed."]
- alert: ImageRepositoryFilling
  case: the repository reaches half of ECR's quota
  series:
    knative_lambda_repository_images{$service}: (49999|50000)x20
  at: 5m
  fires: ["The ECR repository of functions has 50000 images. Set registryUnusedImageMinutes before builds fail at its quota."]
- alert: StoreVolumeFilling
  case: the registry runs out of bytes
  series:
    kubelet_volume_stats_available_bytes{namespace="knative-lambda-dev-stores",persistentvolumeclaim="registry"}: (20|19)x20
    kubelet_volume_stats_capacity_bytes{namespace="knative-lambda-dev-stores",persistentvolumeclaim="registry"}: 100x20
  at: 5m
  labels: {persistentvolumeclaim: registry}
  fires: ["The volume of the registry has only 19% of its bytes or inodes free."]
- alert: StoreVolumeFilling
  case: the storage runs out of inodes
  series:
    kubelet_volume_stats_inodes_free{namespace="knative-lambda-dev-stores",persistentvolumeclaim="storage"}: (20|19)x20
    kubelet_volume_stats_inodes{namespace="knative-lambda-dev-stores",persistentvolumeclaim="storage"}: 100x20
  at: 5m
  labels: {persistentvolumeclaim: storage}
  fires: ["The volume of the storage has only 19% of its bytes or inodes free."]

- alert: BuildFailureRateHigh
  case: over a tenth, and three in a quarter of an hour, fail for other reasons than their code
  series:
    builds_total{$service,status="success"}: 0+(1.05|0|.77)x60
    builds_total{$service,status="failed"}: 0+(1.26|.19|.98)x60
    build_failures_total{$service,reason="registry_access"}: 0+(.21|.19|.21)x60
    build_failures_total{$service,reason="dockerfile"}: 0+(1|0|.7)x60
    build_failures_total{$service,reason="dependency_install"}: 0+(.05|0|.07)x60
  at: 20m
  fires: ["12% of builds are failing for reasons other than their code."]
- alert: KanikoOOMKilled
  case: the first build that runs out of memory
  series:
    build_failures_total{$service,reason="oom"}: 0 (0|1)x60
    build_failures_total{$service,reason="deadline"}: 0+1x60
  at: 1m
  ends: 16m
  fires: ["A build ran out of memory and was killed (exit status 137)."]
- alert: BuildSlow
  case: over a twentieth of half an hour's builds take longer than ninety seconds
  series:
    build_duration_seconds_bucket{$service,status="success",le="90.0"}: 0+100x29 3000+(96|93)x99
    build_duration_seconds_bucket{$service,status="success",le="120.0"}: 0+100x129
    build_duration_seconds_bucket{$service,status="success",le="+Inf"}: 0+100x129
  at: 62m
  fires: ["The 95th percentile of build duration is 1m 38s."]
- alert: BuildJobStuck
  case: a build of more than twenty minutes
  series:
    kube_job_status_start_time{$ours,job_name="kaniko-build-a-b-1"}: 0x60
    kube_job_status_active{$ours,job_name="kaniko-build-a-b-1"}: (0|1)x60
  at: 22m
  labels: {job_name: kaniko-build-a-b-1}
  fires: ["The build kaniko-build-a-b-1 has been running for 22m 0s."]
- alert: BuildsNearLimit
  case: five builds run, and there is room for five
  series:
    kube_job_status_active{$ours,job_name="kaniko-build-a-b-1"}: (4|5)x30
  at: 10m
  fires: ["5 builds are running. The limit is 5, and additional builds are queued."]
- alert: BuildContextsFailing
  case: over a twentieth, and three in a quarter of an hour, cannot be started; other events do not count
  series:
    knative_lambda_events_total{$service,event_type="network.notifi.lambda.build.start",outcome="success"}: 0+(4.41|0|3.29)x60
    knative_lambda_events_total{$service,event_type="io.knative.lambda.command.service.update",outcome="failed"}: 0+(.21|.19|.21)x60
    knative_lambda_failing_events{$service,event_type="io.knative.lambda.command.service.update",function="lambda-a-1..2"}: 1x60
    knative_lambda_events_total{$service,event_type="network.notifi.lambda.service.delete",outcome="failed"}: 0+9x60
  at: 20m
  fires: ["6% of builds are failing to start."]
- alert: BuildContextSlow
  case: over a twentieth of a quarter of an hour's builds take fifteen seconds to start
  series:
    knative_lambda_event_processing_time_seconds_bucket{$service,event_type="network.notifi.lambda.build.start",le="15.0"}: 0+100x14 1500+(96|93)x60
    knative_lambda_event_processing_time_seconds_bucket{$service,event_type="network.notifi.lambda.build.start",le="30.0"}: 0+100x75
    knative_lambda_event_processing_time_seconds_bucket{$service,event_type="network.notifi.lambda.build.start",le="+Inf"}: 0+100x75
  at: 31m
  fires: ["The 95th percentile of the time to start a build is 19.29s."]
- alert: ServiceCreationFailing
  case: over a twentieth, and three in a quarter of an hour, of several functions, cannot be rolled out
  series:
    knative_lambda_events_total{$service,event_type="network.notifi.lambda.build.complete",outcome="success"}: 0+(4.41|0|3.29|3.29)x60
    knative_lambda_events_total{$service,event_type="network.notifi.lambda.build.complete",outcome="failed"}: 0+(.21|.19|.21|.21)x60
    knative_lambda_failing_events{$service,event_type="network.notifi.lambda.build.complete",$ab}: 3x60
    knative_lambda_failing_events{$service,event_type="network.notifi.lambda.build.complete",function="lambda-c-d"}: (1|1|_|1)x60
  at: 20m
  fires: ["6% of completed builds are failing to deploy."]

- alert: RabbitMQDown
  case: the only node is away for more than two minutes; others in its namespace do not count
  series:
    up{$rabbitmq,job="rabbitmq-cluster-dev"}: 1x3 (0x1 1x20|0x8 1x20)
    up{$rabbitmq,job="exporter"}: 1x30
  at: 6m
  ends: 13m
  fires: ["RabbitMQ is down: Prometheus cannot scrape any node. Events are neither accepted nor delivered."]
  next: kubectl -n rabbitmq-dev get pods,events
- alert: RabbitMQDown
  case: all nodes are gone with their Service; one of several may be
  series:
    up{$rabbitmq,job="rabbitmq-cluster-dev",instance="1"}: (0x30|_x30)
    up{$rabbitmq,job="rabbitmq-cluster-dev",instance="2..3"}: (1x30|_x30)
  at: 2m
  fires: ["RabbitMQ is down: Prometheus cannot scrape any node. Events are neither accepted nor delivered."]
  next: kubectl -n rabbitmq-dev get pods,events
- alert: RabbitMQNodeMissing
  case: a node is down for longer than a restart takes
  series:
    rabbitmq_unreachable_cluster_peers_count{$rabbitmq,instance="1..2"}: (1x5 0x20|1x25)
  at: 10m
  fires: ["RabbitMQ cannot reach 1 of its nodes. Without a majority, all events stop."]
  next: kubectl -n rabbitmq-dev get pods -o wide
- alert: RabbitMQVolumeFilling
  case: one node has less than twice its limit
  series:
    rabbitmq_disk_space_available_bytes{$rabbitmq,instance="1"}: (4000000000|3000000000)x10
    rabbitmq_disk_space_available_bytes{$rabbitmq,instance="2"}: 9000000000x10
    rabbitmq_disk_space_available_limit_bytes{$rabbitmq,instance="1..2"}: 2000000000x10
  at: 5m
  fires: ["A RabbitMQ volume has only 3GB free. At its limit, all events stop."]
  next: kn-lambda ls
- alert: DeliveryPartDown
  case: no pod takes dead letters
  series:
    up{$dead_letters}: (1|0)x10
  at: 2m
  labels: {component: dead-letters}
  fires: ["Prometheus cannot scrape any pod of dead-letters. Events sent to it may be lost."]
  next: kubectl -n knative-lambda-dev get deployments,pods -l app.kubernetes.io/component=dead-letters
- alert: DeliveryStalled
  case: one replica makes no progress
  series:
    knative_lambda_consumer_stalled_seconds{$ours,job="knative-lambda-consumer",pod="1"}: (60|90)x10
    knative_lambda_consumer_stalled_seconds{$ours,job="knative-lambda-consumer",pod="2"}: 0x10
  at: 1m
  fires: ["Events are waiting, but the consumer has made no progress for 1m 30s."]
  next: kubectl -n knative-lambda-dev logs --tail=50 -l app.kubernetes.io/component=consumer
- alert: RabbitMQNoConsumers
  case: the consumer is gone; it never subscribes to the queue of a backlog, and its leader's record is no event
  series:
    rabbitmq_detailed_queue_consumers{$rabbitmq,queue="lambda-events-dev-backlog-internal-leader"}: 0x10
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="lambda-events-dev-backlog-internal-leader"}: 1x10
    rabbitmq_detailed_queue_consumers{$rabbitmq,queue="lambda-events-dev-backlog-internal"}: (1|0)x10
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="lambda-events-dev-backlog-internal"}: 3x10
    rabbitmq_detailed_queue_consumers{$rabbitmq,queue="lambda-events-dev-backlog-of-lambda-a-b"}: 0x10
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="lambda-events-dev-backlog-of-lambda-a-b"}: 3x10
  at: 2m
  labels: {queue: lambda-events-dev-backlog-internal}
  fires: ["Queue lambda-events-dev-backlog-internal has no consumer, and 3 events are waiting."]
- alert: RabbitMQNoConsumers
  case: a Trigger's dispatcher is gone, events wait, no later Broker has replaced it, and its function starts
  series:
    rabbitmq_detailed_queue_consumers{$rabbitmq,queue="knative-lambda-dev.lambda-a-b.1f"}: (1|0|0|0|0)x10
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="knative-lambda-dev.lambda-a-b.1f"}: (3|0|3|3|3)x10
    rabbitmq_detailed_queue_consumers{$rabbitmq,queue="knative-lambda-dev.lambda-a-b.2e"}: (_|_|1|_|_)x10
    knative_lambda_broken_functions{$service,$ab}: (_|_|_|1|_)x10
    rabbitmq_detailed_queue_consumers{$rabbitmq,queue="knative-lambda-dev.lambda-c-d.1f"}: 1x10
  at: 2m
  labels: {queue: knative-lambda-dev.lambda-a-b.1f, function: lambda-a-b}
  fires: ["Queue knative-lambda-dev.lambda-a-b.1f has no consumer, and 3 events are waiting."]
- alert: RabbitMQNoConsumers
  case: only the source is gone; some queues, and those of other environments, need no consumer here
  series:
    rabbitmq_detailed_queue_consumers{$rabbitmq,queue="lambda-events-dev"}: (1|0)x10
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="lambda-events-dev"}: 3x10
    rabbitmq_detailed_queue_consumers{$rabbitmq,queue="lambda-dlq-queue-dev-incoming"}: 1x10
    rabbitmq_detailed_queue_consumers{$rabbitmq,queue="build-events"}: 0x10
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="build-events"}: 3x10
    rabbitmq_detailed_queue_consumers{$rabbitmq,queue="lambda-dlq-queue-dev"}: 0x10
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="lambda-dlq-queue-dev"}: 3x10
    rabbitmq_detailed_queue_consumers{$rabbitmq,queue="knative-lambda-stg.lambda-a-b.1f"}: 0x10
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="knative-lambda-stg.lambda-a-b.1f"}: 3x10
  at: 2m
  labels: {queue: lambda-events-dev}
  fires: ["Queue lambda-events-dev has no consumer, and 3 events are waiting."]
- alert: RabbitMQQueueBacklog
  severity: critical
  case: more than a thousand events wait; a queue's replicas count once, and a function's is its own business
  series:
    rabbitmq_detailed_queue_messages{$rabbitmq,instance="node-1..2",queue="knative-lambda-dev.knative-lambda-foreign-events.1f"}: (1000|1001)x20
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="knative-lambda-dev.lambda-a-b.1f"}: 2000x20
  at: 5m
  labels: {queue: knative-lambda-dev.knative-lambda-foreign-events.1f}
  fires: ["1001 events are waiting in queue knative-lambda-dev.knative-lambda-foreign-events.1f."]
- alert: RabbitMQQueueBacklog
  severity: warning
  case: a route of the control plane has a backlog in the consumer
  series:
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="lambda-events-dev-backlog-of-custom-events"}: (100|101)x20
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="lambda-events-dev-backlog-of-lambda-a-b"}: 2000x20
  at: 10m
  labels: {queue: lambda-events-dev-backlog-of-custom-events}
  fires: ["101 events are waiting in queue lambda-events-dev-backlog-of-custom-events."]
- alert: RabbitMQQueueBacklog
  severity: warning
  case: more than a hundred events wait
  series:
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="lambda-events-dev"}: (100|101)x20
  at: 10m
  labels: {queue: lambda-events-dev}
  fires: ["101 events are waiting in queue lambda-events-dev."]
- alert: DLQGrowingRapidly
  case: more than one a second
  series:
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="lambda-dlq-queue-dev"}: 0x9 0+(57|72)x40
  at: 19m
  fires: ["1.2 events per second are being dead-lettered."]
- alert: DLQAboveThreshold
  case: the Broker's and the last queue hold more than a hundred together; events to deliver do not count
  series:
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="b.knative-lambda-dev.knative-la6a40"}: 60x20
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="lambda-dlq-queue-dev"}: (40|41)x20
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="knative-lambda-dev.lambda-a-b.1f"}: 900x20
  at: 10m
  fires: ["101 events are in the dead-letter queue."]
- alert: DeadLettersTooOld
  case: there are some for an hour, since Prometheus began
  series:
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="lambda-dlq-queue-dev"}: (0|1)x140
  at: 60m
  fires: ["The dead-letter queue has not been empty for an hour, which is the longest that a dead letter should wait."]
- alert: DeadLetterQueueNotEmpty
  case: one for five minutes
  series:
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="lambda-dlq-queue-dev"}: (0|1)x20
  at: 5m
  fires: ["1 events could not be delivered."]
- alert: DeadLettersPoison
  case: one letter came back after its last replay; others may still be replayed
  series:
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="lambda-dlq-queue-dev-poison"}: (0|1)x20
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="lambda-dlq-queue-dev"}: 5x20
  at: 1m
  fires: ["1 events failed on every replay and will not be retried again."]
- alert: OutcomesWaiting
  case: an outcome has waited for more than 15 minutes; a younger one does not count
  series:
    knative_lambda_waiting_outcome_age_seconds{$ours,pod="1..2",tenant="acme"}: 60 (900|960)x20
    knative_lambda_waiting_outcome_age_seconds{$ours,pod="1",tenant="other"}: 600x20
  at: 1m
  labels: {tenant: acme}
  fires: ["An outcome of tenant acme has waited 16m 0s for its callback. It is deleted after seven days."]
  next: kn-lambda doctor
- alert: OutcomesDiscarded
  case: the series appears with the first loss, and its pod ends; another environment does not count
  series:
    dlq_outcome_discarded_timestamp_seconds{$dead_letters,tenant="acme"}: _x5 (_|290) stale
    dlq_outcome_discarded_timestamp_seconds{namespace="knative-lambda-prd",tenant="other"}: _x5 290x90
  at: 5m
  ends: 65m
  labels: {tenant: acme}
  fires: ["Outcomes of tenant acme were discarded. Their callbacks will not arrive."]
  next: kn-lambda doctor
- alert: OutcomesDiscarded
  case: consumers know of an old loss, and one of them restarts before the next
  series:
    dlq_outcome_discarded_timestamp_seconds{$ours,pod="1",tenant="acme"}: -4000x4 stale _x4 (-4000|590)x90
    dlq_outcome_discarded_timestamp_seconds{$ours,pod="2..3",tenant="acme"}: -4000x10 (-4000|590)x90
  at: 10m
  ends: 70m
  labels: {tenant: acme}
  fires: ["Outcomes of tenant acme were discarded. Their callbacks will not arrive."]
- alert: DeadLetterReplaysFail
  case: five replays and passes within half an hour come to nothing
  series:
    dlq_replay_failure_total{$dead_letters,category="transient"}: 0+.05x90
    dlq_replay_passes_total{$dead_letters,outcome="held_back"}: 0+(.11|.12)x90
    dlq_replay_passes_total{$dead_letters,outcome="done"}: 0+1x90
  at: 35m
  fires: ["5.1 dead-letter replays or replay passes failed in the last 30 minutes."]

- alert: FunctionErrorRateHigh
  case: over a hundredth of a function's calls, and five in ten minutes, fail; replicas count the same ones
  series:
    knative_lambda_function_invocations_total{$ours,function="lambda-a-b",pod="1",status="success"}: 0+(50|0|49)x60
    knative_lambda_failed_calls{$service,$ab,pod="1..2"}: _x10 (5|4|5)x9 stale
    knative_lambda_function_invocations_total{$ours,function="lambda-c-d",pod="2",status="success"}: 0+300x60
  at: 15m
  ends: 20m
  labels: {function: lambda-a-b, name: a/b}
  fires: ["5 invocations of a/b failed in the last 10 minutes."]
  next: kn-lambda describe a/b
- alert: FunctionErrorRateHigh
  case: its processes die before they are scraped
  series:
    knative_lambda_failed_calls{$service,$ab}: 27x20
  at: 5m
  labels: {function: lambda-a-b, name: a/b}
  fires: ["27 invocations of a/b failed in the last 10 minutes."]
- alert: FunctionErrorRateHigh
  case: its pod restarts three times in an hour, and no call is known
  series:
    up{$ours,$ab,pod="1"}: 0x40
    kube_pod_container_status_restarts_total{$ours,pod="1"}: 0x9 (2|3)x30
    kube_pod_container_status_restarts_total{$ours,pod="of-another"}: 0+1x40
  at: 15m
  labels: {function: lambda-a-b, name: a/b}
  fires: ["3 invocations of a/b failed in the last 10 minutes."]
- alert: FunctionErrorRateHigh
  case: one event is delivered again and again
  series:
    knative_lambda_function_invocations_total{$ours,function="lambda-a-b",pod="1",status="error"}: 0+6x40
    knative_lambda_failed_calls{$service,$ab}: 1x40
  at: 15m
  fires: []
- alert: FunctionDoesNotWork
  case: its revision does not start, until it is deleted
  series:
    knative_lambda_broken_functions{$service,$ab,pod="1..2"}: (_|1)x5 stale
  at: 2m
  ends: 6m
  labels: {function: lambda-a-b, name: a/b}
  fires: ["a/b is unavailable: its revision does not start, or events cannot reach it."]
  next: kn-lambda describe a/b
- alert: FunctionEventsFail
  case: they go on failing; a single failure is remembered for five minutes
  series:
    knative_lambda_failing_events{$service,$ab,event_type="t"}: 1x(5|30) stale
  at: 10m
  labels: {function: lambda-a-b, name: a/b, event_type: t}
  fires: ["Events of type t for a/b are failing repeatedly."]
- alert: FunctionsWaitForCapacity
  case: an autoscaler adds a node in four minutes, or none; replicas see the same functions
  series:
    knative_lambda_functions_without_capacity{$service,function="lambda-a-1..3",pod="a"}: 1x(3|9) stale
    knative_lambda_functions_without_capacity{$service,function="lambda-a-1..3",pod="b"}: 1x(3|9) stale
  at: 5m
  fires: ["3 functions are waiting for capacity: the nodes or a resource quota are full."]
- alert: FunctionsUnknown
  case: the state's bucket is empty; replicas see the same functions
  series:
    knative_lambda_unknown_functions{$service,function="lambda-a-1..12",pod="a"}: (_|1)x9
    knative_lambda_unknown_functions{$service,function="lambda-a-1..12",pod="b"}: (_|1)x9
  at: 2m
  fires: ["12 running functions are missing from the state backend. Their invocations and deployments fail."]
- alert: FunctionBacklog
  severity: critical
  case: more than a thousand events wait; the platform's queues have another alert
  series:
    rabbitmq_detailed_queue_messages{$rabbitmq,instance="node-1..2",queue="knative-lambda-dev.lambda-a-b.1f"}: (1000|1001)x20
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="lambda-events-dev"}: 2000x20
    up{$ours,$ab,pod="1..2"}: 1x20
  at: 5m
  labels: {function: lambda-a-b, name: a/b}
  fires: ["1001 events are queued for a/b, which processes them more slowly than they arrive. Their age is unknown."]
  next: kn-lambda describe a/b
- alert: FunctionBacklog
  severity: critical
  case: the consumer has a queue for the function, and its replicas know the age
  series:
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="lambda-events-dev-backlog-of-lambda-a-b"}: (1000|1001)x20
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="lambda-events-dev-backlog-of-custom-events"}: 2000x20
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="lambda-events-dev-backlog-internal"}: 2000x20
    knative_lambda_backlog_age_seconds{$ours,function="lambda-a-b",pod="1..2"}: 150x20
    knative_lambda_backlog_age_seconds{$ours,function="lambda-c-d",pod="1"}: 900x20
    up{$ours,$ab,pod="1"}: 1x20
  at: 5m
  labels: {function: lambda-a-b, name: a/b}
  fires: ["1001 events are queued for a/b, which processes them more slowly than they arrive. The oldest has waited for 2m 30s."]
  next: kn-lambda describe a/b
- alert: FunctionBacklog
  severity: warning
  case: more than a hundred wait, and no pod tells its name
  series:
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="knative-lambda-dev.lambda-a-b.1f"}: (100|101)x20
  at: 10m
  labels: {function: lambda-a-b}
  fires: ["101 events are queued for lambda-a-b, which processes them more slowly than they arrive. Their age is unknown."]
  next: kn-lambda ls
- alert: FunctionBacklog
  severity: warning
  case: the function is ordered
  series:
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="lambda-events-dev-backlog-of-ordered:lambda-a-b"}: (100|101)x20
  at: 10m
  labels: {function: lambda-a-b}
  fires: ["101 events are queued for lambda-a-b, which processes them more slowly than they arrive. Their age is unknown."]
  next: kn-lambda ls
- alert: FunctionBlocked
  case: both replicas of the consumer know the blocking event
  series:
    knative_lambda_backlog_blocked{$ours,$ab,pod="1..2"}: (_|1)x9
    knative_lambda_backlog_age_seconds{$ours,function="lambda-a-b",pod="1..2"}: 150x9
  at: 2m
  labels: {function: lambda-a-b, name: a/b}
  fires: ["a/b is ordered, and has stopped at an event that fails or that it has missed. The oldest has waited for 2m 30s."]
  next: kn-lambda describe a/b
- alert: ParserConsistentlySlow
  case: most calls of ten minutes take longer than half a minute; Prometheus 2 and 3 write the bound differently
  series:
    knative_lambda_function_duration_seconds_bucket{$ours,function="lambda-a-b",pod="1",le="30"}: 0+100x9 1000+(51|49)x60
    knative_lambda_function_duration_seconds_count{$ours,function="lambda-a-b",pod="1"}: 0+100x70
    knative_lambda_function_duration_seconds_bucket{$ours,function="lambda-a-b",pod="2",le="30.0"}: 0+100x9 1000+(51|49)x60
    knative_lambda_function_duration_seconds_count{$ours,function="lambda-a-b",pod="2"}: 0+100x70
  at: 30m
  labels: {function: lambda-a-b}
  fires: ["Most invocations of lambda-a-b take longer than 30 seconds."]
- alert: FunctionColdStartSlow
  case: more than ten seconds
  series:
    knative_lambda_function_cold_start_seconds{$ours,function="lambda-a-b",pod="1"}: _ (10|11) stale
    knative_lambda_function_cold_start_seconds{$ours,function="lambda-a-b",pod="2"}: 1x20
  at: 1m
  ends: 12m
  labels: {function: lambda-a-b}
  fires: ["lambda-a-b took 11s to start."]
- alert: FunctionsDrifted
  case: one of two that were found was not put back
  series:
    knative_lambda_drift_checks_total{$service,outcome="drifted",pod="1"}: 0 2x40
    knative_lambda_drift_checks_total{$service,outcome="healed",pod="1"}: 0 (2|1)x40
  at: 1m
  ends: 31m
  fires: ["Functions have drifted: their Kubernetes objects were modified after deployment."]
- alert: DriftChecksFailing
  case: three looks in half an hour
  series:
    knative_lambda_drift_checks_total{$service,outcome="failed",pod="1"}: 0+(.09|.11)x90
  at: 38m
  fires: ["Drift detection or drift correction is failing."]

- alert: EventsAvailabilityBudgetBurn
  severity: critical
  case: six in a thousand, and of ten events at least, fail; refused ones are the sender's
  series:
    knative_lambda_events_total{$service,event_type="t",outcome="success"}: 0+(995|0|993)x10
    knative_lambda_events_total{$service,event_type="t",outcome="failed"}: 0+(5|1|7)x10
    knative_lambda_events_total{$service,event_type="t",outcome="refused"}: 0+500x10
    knative_lambda_failing_events{$service,function="lambda-a-1..2"}: 1x90
  at: 3m
  labels: {namespace: knative-lambda-dev, slo: events-availability}
  fires: ["The objective \"Events are processed successfully\" is at risk: the error rate is 0.7%, and the error budget is 0.1 %."]
- alert: EventsAvailabilityBudgetBurn
  severity: critical
  case: they failed for a while, and no longer do
  series:
    knative_lambda_events_total{$service,event_type="t",outcome="success"}: 0+95x30 2945+100x60
    knative_lambda_events_total{$service,event_type="t",outcome="failed"}: 0+5x30 150x60
    knative_lambda_failing_events{$service,function="lambda-a-1..2"}: 1x90
  at: 80m
  fires: []
- alert: EventsAvailabilityBudgetBurn
  severity: critical
  case: they are all of one function
  series:
    knative_lambda_events_total{$service,event_type="t",outcome="failed"}: 0+50x30
    knative_lambda_failing_events{$service,$ab}: 250x30
  at: 10m
  fires: []
- alert: EventsAvailabilityBudgetBurn
  severity: warning
  case: more than one in a thousand fails, which wakes nobody
  interval: 5m
  series:
    knative_lambda_events_total{$service,event_type="t",outcome="success"}: 0+(9991|9989)x10
    knative_lambda_events_total{$service,event_type="t",outcome="failed"}: 0+(9|11)x10
    knative_lambda_failing_events{$service,function="lambda-a-1..2"}: 1x90
  at: 20m
  labels: {namespace: knative-lambda-dev, slo: events-availability}
  fires: ["The objective \"Events are processed successfully\" is at risk: the error rate is 0.11%, and the error budget is 0.1 %."]
- alert: EventsLatencyBudgetBurn
  severity: critical
  case: more than thirty of a hundred take longer than three seconds
  series:
    knative_lambda_event_processing_time_seconds_bucket{$service,event_type="t",le="3.0"}: 0+(71|69)x10
    knative_lambda_event_processing_time_seconds_count{$service,event_type="t"}: 0+100x10
  at: 3m
  labels: {namespace: knative-lambda-dev, slo: events-latency}
  fires: ["The objective \"Events receive a response within 3 s\" is at risk: the error rate is 31%, and the error budget is 5 %."]
- alert: EventsLatencyBudgetBurn
  severity: warning
  case: more than five do
  interval: 5m
  series:
    knative_lambda_event_processing_time_seconds_bucket{$service,event_type="t",le="3.0"}: 0+(96|94)x10
    knative_lambda_event_processing_time_seconds_count{$service,event_type="t"}: 0+100x10
  at: 20m
  labels: {namespace: knative-lambda-dev, slo: events-latency}
  fires: ["The objective \"Events receive a response within 3 s\" is at risk: the error rate is 6%, and the error budget is 5 %."]
- alert: BuildsBudgetBurn
  severity: critical
  case: more than thirty of a hundred cannot be pushed; wrong Dockerfiles do not count
  series:
    builds_total{$service,status="success"}: 0+(71|69)x10
    builds_total{$service,status="failed"}: 0+(129|131)x10
    build_failures_total{$service,reason="registry_access"}: 0+(29|31)x10
    build_failures_total{$service,reason="dockerfile"}: 0+100x10
  at: 3m
  labels: {namespace: knative-lambda-dev, slo: builds}
  fires: ["The objective \"Builds succeed (excluding errors in function code)\" is at risk: the error rate is 31%, and the error budget is 5 %."]
- alert: BuildsBudgetBurn
  severity: warning
  case: more than five cannot
  interval: 5m
  series:
    builds_total{$service,status="success"}: 0+(96|94)x10
    builds_total{$service,status="failed"}: 0+(104|106)x10
    build_failures_total{$service,reason="registry_access"}: 0+(4|6)x10
    build_failures_total{$service,reason="dockerfile"}: 0+100x10
  at: 20m
  labels: {namespace: knative-lambda-dev, slo: builds}
  fires: ["The objective \"Builds succeed (excluding errors in function code)\" is at risk: the error rate is 6%, and the error budget is 5 %."]
- alert: FunctionsBudgetBurn
  severity: critical
  case: more than six of a hundred calls fail, of three functions
  series:
    knative_lambda_function_invocations_total{$ours,function="lambda-a-b",pod="1",status="success"}: 0+(95|93|93)x20
    knative_lambda_function_invocations_total{$ours,function="lambda-a-b",pod="1",status="error"}: 0+(5|7|7)x20
    knative_lambda_failed_calls{$service,function="lambda-a-1..2"}: 9x20
    knative_lambda_failed_calls{$service,function="lambda-a-3"}: (5|4|5)x20
  at: 7m
  labels: {namespace: knative-lambda-dev, slo: functions}
  fires: ["The objective \"Function invocations succeed\" is at risk: the error rate is 7%, and the error budget is 1 %."]
- alert: FunctionsBudgetBurn
  severity: warning
  case: more than one of a hundred fails
  interval: 5m
  series:
    knative_lambda_function_invocations_total{$ours,function="lambda-a-b",pod="1",status="success"}: 0+(991|989)x10
    knative_lambda_function_invocations_total{$ours,function="lambda-a-b",pod="1",status="error"}: 0+(9|11)x10
    knative_lambda_failed_calls{$service,function="lambda-a-1..3"}: 5x10
  at: 20m
  labels: {namespace: knative-lambda-dev, slo: functions}
  fires: ["The objective \"Function invocations succeed\" is at risk: the error rate is 1.1%, and the error budget is 1 %."]
