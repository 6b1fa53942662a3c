# The configuration of the stack stg. See docs/reference/stack-keys.md.
config:
  knative-lambda:environment: stg
  # On EKS, set the next key and the region. For other providers, see registryAddress and storageEndpoint.
  # knative-lambda:awsEksCluster: my-cluster
  aws:region: us-west-2
