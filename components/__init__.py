"""Pulumi components of the platform and its functions. `manifests` has the pure builders.

  naming          names derived from the IDs of environments and functions (pure)
  settings        the platform's stack configuration, typed and validated
  component_args  maps the configuration to each component's arguments (pure)
  aws_account     completes the configuration from the AWS provider and the EKS cluster
  aws_names       makes default names in AWS unique, and keeps existing ones
  platform        Platform: all objects of an environment, composed of the following
  namespace       PlatformNamespace: the namespace with its Pod Security level
  storage         Storage: the buckets for code, build contexts and state
  bucket          Bucket: one S3 bucket with its policies
  registry        Registry: repositories, or credentials for another registry
  repository      Repository: one ECR repository with its lifecycle policy
  roles           Roles: IAM roles of service accounts
  dependencies    Dependencies: Knative, certificates, RabbitMQ and its queues, external Secrets
  access          Access: service accounts, Roles and the storage Secret
  quotas          Quotas: ResourceQuota and LimitRange
  network         Network: NetworkPolicies
  admission       Admission: ValidatingAdmissionPolicies
  public_api      PublicApi: the control plane's public address
  gitops          Gitops: Flux's Receivers, alerts and service account
  broker          Broker: the Broker and the control plane's Triggers
  observability   Observability: monitors, rules and dashboards
  function        FunctionComponent: a function's account, configuration, Service and Trigger
  build           BuildComponent: the Kaniko Job with its monitor

Import modules by name (`from components.function import FunctionComponent`). This file imports none of them,
so the pure ones can be used without loading the Pulumi SDK.
"""
