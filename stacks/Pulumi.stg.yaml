# Before the first `up`, uncomment the two lines below and enter your AWS account ID. To run without AWS, set
# registryAddress and storageEndpoint instead. See docs/reference/stack-keys.md.
config:
  knative-lambda:environment: stg
  # knative-lambda:awsAccountId: "123456789012"
  # aws:allowedAccountIds: '["123456789012"]'
  aws:region: us-west-2
