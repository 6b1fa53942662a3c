"""Pulumi components of the platform and its functions, one in each module.

An environment:

  platform          Platform: all objects of an environment, composed of the following
  operators         Operators: the operators that the stack installs
  namespace         PlatformNamespace: the namespace with its Pod Security level
  stores            Stores: a registry and object storage inside the cluster
  storage           Storage: the buckets for code, build contexts and state
    bucket            Bucket: one S3 bucket with its policies
  registry          Registry: repositories, or credentials for another registry
    repository        Repository: one ECR repository with its lifecycle policy
  roles             Roles: IAM roles of service accounts
  access            Access: service accounts, Roles and the storage Secret
  dependencies      Dependencies: the in-cluster services that the platform uses
    knative           Knative: Serving and Eventing
    certificates      Certificates: the environment's CA and its certificates
    rabbitmq          Rabbitmq: the RabbitMQ cluster
    topology          Topology: its exchanges, queues and users
    external_secrets  ExternalSecrets: Secrets from an external store
  quotas            Quotas: ResourceQuota and LimitRange
  network           Network: NetworkPolicies
  service_image     ServiceImage: the build of the control plane's image
  admission         Admission: ValidatingAdmissionPolicies
  dead_letters      DeadLetters: the service that stores undeliverable events
  consumer          Consumer: the program that delivers events with `amqp`
  service           Service: the control plane
  public_api        PublicApi: the control plane's public address
  broker            Broker: the Broker and the control plane's Triggers
  gitops            Gitops: Flux's Receivers, alerts and service account
  observability     Observability: monitors, rules and dashboards

A function:

  build             BuildComponent: the Kaniko Job with its monitor
  function          FunctionComponent: its account, configuration, Knative Service, Trigger and schedules

`required_operators` is a transformation that a project's `__main__.py` applies to the Platform. The packages
have what the components are made of: `settings`, `composition`, `manifests`, `resources`, `checks`,
`sources`, `naming` and `constants`.

Import modules by name (`from components.function import FunctionComponent`). This file imports none of them,
so the pure packages can be used without loading the Pulumi SDK.
"""
